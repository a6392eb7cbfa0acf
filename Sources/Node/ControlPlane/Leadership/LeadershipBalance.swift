import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Transfers leaderships from this node until every node leads its share.
///
/// Each node reads the committed metadata and moves its own leaderships. It waits a few seconds
/// after a broker came or went, moves a few at a time, and backs off from a group after an attempt.
/// It runs no checks while nothing has changed and every disk has free space.
actor LeadershipBalance: LoopActor {
    private static let settleDelay = Nanoseconds.seconds(3)
    private static let pause = Nanoseconds.milliseconds(500)
    /// The pause while only waiting for free space on a disk.
    private static let longPause = Nanoseconds.seconds(2)
    private static let transfersPerRound = 8
    /// The backoff after a transfer, doubled each time the group's leadership returns, for example
    /// from a node that cannot read the whole log.
    private static let backoff = Nanoseconds.seconds(10)
    private static let longestBackoff = Nanoseconds.seconds(3_600)
    /// The backoff for a group that could not be transferred.
    private static let shortBackoff = Nanoseconds.seconds(1)
    /// The backoff for a group whose preferred leader has trimmed its replica.
    private static let trimmedBackoff = Nanoseconds.seconds(60)

    nonisolated let loop: EventLoop

    /// The result of one check of the committed metadata.
    private struct Finding: Sendable {
        /// Whether every partition has its preferred leader.
        let isSettled: Bool
        let transfers: [LeaderBalance.Transfer]
        /// Leaderships that this node should take from a running node that may not know it is
        /// fenced.
        let claims: [LeaderBalance.Transfer]
        /// Whether a disk is full; this needs polling, since no event reports free space.
        let hasFullDisk: Bool
    }

    private let nodeID: NodeID
    private let moves: LeadershipMoves
    /// One per loop.
    private let duties: [LeaderDuties]
    private let worker: Worker
    private var settlesAt: MonotonicTime = 0
    private var needsCheck = true
    /// Whether the last check found every partition with its preferred leader.
    private var isSettled = false
    private var isRunning = false
    private var isEnabled = false
    /// When groups that were tried may be tried again.
    private var retryTimes: [UInt64: MonotonicTime] = [:]
    /// The next backoff for each group that was transferred.
    private var backoffs: [UInt64: Nanoseconds] = [:]

    init(_ moves: LeadershipMoves, duties: [LeaderDuties], worker: Worker) {
        loop = moves.cluster.metadata.loop
        nodeID = moves.cluster.nodeID
        self.moves = moves
        self.duties = duties
        self.worker = worker
    }

    func start() {
        isEnabled = true
        settlesAt = loop.clock.monotonic + Self.settleDelay
        begin()
    }

    /// Notes a change that may have unbalanced leadership or made a replica able to lead.
    func changed(_ delta: MetadataDelta) {
        let image = moves.cluster.image
        if !delta.brokers.isEmpty || !delta.removedBrokers.isEmpty {
            settlesAt = loop.clock.monotonic + Self.settleDelay
            needsCheck = true
            backoffs = [:]
        }
        if !needsCheck {
            needsCheck = delta.partitions.contains { change in
                !isSettled || !(change.new.map { LeaderBalance.isSettled($0, in: image) } ?? true)
            }
        }
        // A topic's preferred rack may have changed.
        for topic in delta.reconfiguredTopics {
            for partition in topic.partitions where !LeaderBalance.isSettled(partition, in: image) {
                needsCheck = true
                backoffs[partition.groupID] = nil
                retryTimes[partition.groupID] = nil
            }
        }
        begin()
    }

    private func begin() {
        guard !isRunning, isEnabled, needsCheck else { return }
        isRunning = true
        Task.immediate(executorPreference: loop) { await self.run() }
    }

    /// The node stops.
    func stop() { isEnabled = false }

    private func run() async {
        while needsCheck && isEnabled {
            let now = loop.clock.monotonic
            guard now >= settlesAt else {
                await loop.sleep(for: settlesAt - now)
                continue
            }
            // Changes that arrive meanwhile are handled in the next round.
            needsCheck = false
            let found = await plan()
            isSettled = found.isSettled
            let own = found.transfers.filter { $0.from == nodeID } + found.claims
            retryTimes = retryTimes.filter { $0.value > now }
            var begun = 0
            for wanted in own where retryTimes[wanted.groupID] == nil {
                guard begun < Self.transfersPerRound, isEnabled else { break }
                if await isTrimmed(wanted) {
                    retryTimes[wanted.groupID] = now + Self.trimmedBackoff
                    continue
                }
                let isUnderWay = await transfer(wanted)
                let backoff =
                    isUnderWay ? backoffs[wanted.groupID] ?? Self.backoff : Self.shortBackoff
                if isUnderWay {
                    begun += 1
                    backoffs[wanted.groupID] = min(2 * backoff, Self.longestBackoff)
                }
                retryTimes[wanted.groupID] = now + backoff
            }
            // Check again for groups in backoff or over the round's limit, and for free space.
            if !own.isEmpty || found.hasFullDisk { needsCheck = true }
            await loop.sleep(
                for: own.isEmpty && found.hasFullDisk ? Self.longPause : Self.pause
            )
        }
        isRunning = false
    }

    /// Nodes that cannot write at the moment get no leaderships.
    private func plan() async -> Finding {
        let cluster = moves.cluster
        var all = await cluster.statusOfOthers()
        all[nodeID] = await cluster.status()
        let full = Set(all.filter(\.value.isFull).keys)
        let image = cluster.image
        let fenced = cluster.nodeIDs.filter {
            $0 != nodeID && cluster.isLive($0) && image.broker($0)?.isFenced == true
        }
        let own = image.broker(nodeID)?.isFenced == false ? nodeID : -1
        return await worker.run {
            let balance = LeaderBalance(image, full: full)
            let isSettled = balance.isSettled
            let transfers = balance.transfers(limit: .max)
            return Finding(
                isSettled: isSettled,
                transfers: transfers,
                claims: transfers.filter { $0.to == own && fenced.contains($0.from) },
                hasFullDisk: !full.isEmpty
            )
        }
    }

    private func isTrimmed(_ wanted: LeaderBalance.Transfer) async -> Bool {
        guard wanted.from == nodeID else { return false }
        let shard = moves.cluster.shards[Placement.loop(of: wanted.groupID, of: duties.count)]
        return await shard.isMoreTrimmed(wanted.to, of: wanted.groupID)
    }

    private func transfer(_ wanted: LeaderBalance.Transfer) async -> Bool {
        guard wanted.from == nodeID else { return await moves.claim(wanted) }
        let index = Placement.loop(of: wanted.groupID, of: duties.count)
        let shard = moves.cluster.shards[index]
        if await shard.isMoreDamaged(wanted.to, of: wanted.partition) { return false }
        if await shard.isLessFilled(wanted.to, of: wanted.partition) { return false }
        return await duties[index].transfer(wanted.groupID, to: wanted.to)
    }
}
