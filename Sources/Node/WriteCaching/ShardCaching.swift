import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Lets the partitions of one loop whose topics have `write.caching` acknowledge without a sync.
///
/// A leader commits an entry that turns caching on or off, and each replica switches when it
/// applies that entry (docs/decisions/0104-write-caching.md).
package final class ShardCaching: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let checkInterval = Nanoseconds.milliseconds(250)

    private let loop: EventLoop
    private weak var shard: PartitionShard?
    private let platform: any HostPlatform
    private let lossNotice = RaftPayload(CachingCommand.suspectLoss.entry)
    private var cached: [UInt64: CachedPartition] = [:]
    /// The cached partitions whose replica is marked.
    private var timed: [CachedPartition] = []
    private var timer: LoopTimer?
    /// The setting that this leader last proposed, per group.
    private var proposed: [UInt64: Bool] = [:]
    private var isStopped = false

    private init(of shard: PartitionShard, on platform: any HostPlatform) {
        self.platform = platform
        self.shard = shard
        loop = shard.loop
    }

    /// Call it before any partition starts.
    package static func register(with shard: isolated PartitionShard, on platform: any HostPlatform)
    {
        shard.features.add(ShardCaching(of: shard, on: platform))
        shard.features.leadershipGates.append(LossRecorder(in: shard.localNode))
    }

    package func started(_ partition: Partition, isReopened: Bool) {
        partition.replica.announceLoss(with: lossNotice)
    }

    package func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        proposed[partition.groupID] = nil
        if let skipped = partition.log.writeCaching.loss?.offsets {
            partition.log.producers.lostBefore = skipped.upperBound
        }
        configurationChanged(of: partition)
    }

    package func configurationChanged(of partition: Partition) {
        loop.preconditionInEventLoop()
        guard partition.leaderEpoch != nil, !partition.isInternal else { return }
        let isWanted = partition.configuration.cachesWrites
        guard isWanted != proposed[partition.groupID] ?? partition.log.writeCaching.isOn else {
            return
        }
        let command: CachingCommand = isWanted ? .turnOn : .turnOff
        if (try? partition.replica.propose(RaftPayload(command.entry))) != nil {
            proposed[partition.groupID] = isWanted
        } else {
            // A transfer of the leadership may fail, and then no event follows.
            _ = loop.schedule(in: Self.checkInterval) { [weak self] in
                self?.configurationChanged(of: partition)
            }
        }
    }

    package func cachingChanged(in partition: Partition, to isOn: Bool) {
        loop.preconditionInEventLoop()
        let policy = isOn && !isStopped ? CachedPartition(partition, owner: self) : nil
        if let old = cached[partition.groupID] { timed.removeAll { $0 === old } }
        cached[partition.groupID] = policy
        if policy != nil { beginJournal(of: partition.replica.manager) }
        partition.replica.cacheEntries(by: policy)
    }

    private func beginJournal(of manager: RaftReplicaManager) {
        guard manager.journal == nil, let shard else { return }
        let limiter = LogLimiter(every: .seconds(60), clock: loop.clock)
        var generator = platform.makeGenerator()
        // A file stays until all its entries are flushed, so the journal holds more than memory does.
        manager.journal = CacheJournal(
            of: manager,
            id: generator.next(),
            worker: platform.makeWorker(name: "cache-journal"),
            maxBytes: 2 * shard.memory.budget.limit / platform.loops.count
        ) { [log = shard.localNode.log] error in
            limiter.limited { _ in
                log.warning(
                    "write.caching is suspended, and its topics are synced; check the WAL's disk"
                        + " and its free space",
                    ["error": "\(error)"]
                )
            }
        }
    }

    package func removed(_ partition: Partition) {
        guard cached[partition.groupID]?.partition === partition else { return }
        cachingChanged(in: partition, to: false)
    }

    /// The shard ends caching only after its last flush, so that those entries need not go to the
    /// WAL.
    package func stop() { isStopped = true }

    func requestFlush(_ partition: Partition) { shard?.onLoop { $0.requestFlush(partition) } }

    /// Starts checking the age of a partition's cached entries, and returns the monotonic time.
    func startTiming(_ partition: CachedPartition) -> MonotonicTime {
        loop.preconditionInEventLoop()
        timed.append(partition)
        scheduleCheck()
        return loop.clock.monotonic
    }

    private func scheduleCheck() {
        guard timer == nil, !timed.isEmpty else { return }
        timer = loop.schedule(in: Self.checkInterval) { [weak self] in self?.check() }
    }

    private func check() {
        timer = nil
        let now = loop.clock.monotonic
        timed = timed.filter { $0.syncOldEntries(now: now) }
        scheduleCheck()
    }
}
