import Bytes
import ClusterMetadata
import Coordinators
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// Evicts idle producers from one loop's partitions while producers use more than half of their
/// memory share.
///
/// Each round halves the idle threshold, down to `producer.id.eviction.idle.ms`, so the longest
/// idle producers go first.
struct ProducerEvictor {
    /// The time that producers get to retry after an outage, during which they only seemed idle.
    private static let reconnectMilliseconds: Milliseconds = 30_000

    private let localNode: LocalNode
    private let memory: StateMemory
    private let expiry: ExpirySettings
    private var idleMilliseconds: Milliseconds
    private var nextRound = MonotonicTime.min

    init(_ localNode: LocalNode, memory: StateMemory, expiry: ExpirySettings) {
        self.localNode = localNode
        self.memory = memory
        self.expiry = expiry
        idleMilliseconds = expiry.producerMilliseconds
    }

    private var clock: ClusterClock { localNode.clusterClock }

    mutating func check(_ partitions: some Sequence<Partition>, at now: MonotonicTime) {
        guard now >= nextRound else { return }
        guard memory.producers.bytes > memory.producers.limit / 2 else {
            idleMilliseconds = expiry.producerMilliseconds
            return
        }
        let least = memory.evictionIdleMilliseconds
        idleMilliseconds = max(least, min(idleMilliseconds / 2, least * 16))
        // A round visits every producer and finds few at the lowest threshold, so those rounds run
        // less often.
        nextRound = now + max(500, idleMilliseconds > least ? 0 : least / 60).inNanoseconds
        // Memory is short, so do not wait for a suspect system clock, which does not move `clock`.
        guard clock.measures(idleMilliseconds) else { return }
        let settled = now - min(least, Self.reconnectMilliseconds).inNanoseconds
        for partition in partitions.sorted(by: { $0.groupID < $1.groupID })
        where partition.hasLeaderSince <= settled {
            evict(from: partition)
        }
    }

    private func evict(from partition: Partition) {
        let (log, now) = (partition.log, clock.now)
        if partition.leaderEpoch != nil, localNode.featureLevel() >= .level3 {
            guard
                let eviction = log.producers.eviction(
                    before: now - idleMilliseconds,
                    logEnd: log.logEndOffset
                )
            else { return }
            let command = PartitionCommand.evictProducers(eviction).encoded()
            // If the proposal is refused, the next round or the next leader evicts them.
            guard (try? partition.replica.propose(RaftPayload(command))) != nil else { return }
            memory.evictedProducers.increment(by: eviction.producerIDs.count)
        } else if memory.producers.isFull {
            // The leader has not evicted them: it has more memory, or the feature level does not
            // allow it.
            let count = log.producers.producers.count
            log.producers.expire(before: now - 2 * idleMilliseconds)
            memory.evictedProducers.increment(by: count - log.producers.producers.count)
            partition.chargeMemory()
        }
    }
}
