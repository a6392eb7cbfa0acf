import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Partitions
import Platform
import RaftRuntime
import Synchronization

/// Keeps a ``PartitionMirror`` for each mirrored partition that one loop leads, and has those
/// fetched that want records; confined to that loop.
package final class ShardMirrors: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    let loop: EventLoop
    private weak var shard: PartitionShard?
    /// `nil` before the start and after the stop.
    private var environment: MirrorEnvironment?
    /// By Raft group, which a partition keeps when its topic is deleted.
    private var mirrors: [UInt64: PartitionMirror] = [:]
    private var named: [TopicPartition: PartitionMirror] = [:]
    private var routers: [KafkaUUID: LinkRouter] = [:]
    private let startWarnings: LogLimiter

    /// Must be called before any partition starts.
    package init(of shard: isolated PartitionShard) {
        self.shard = shard
        loop = shard.loop
        startWarnings = LogLimiter(every: .seconds(60), clock: loop.clock)
        shard.features.add(self)
    }

    private var ordered: [PartitionMirror] { named.sorted { $0.key < $1.key }.map(\.value) }

    func start(in environment: MirrorEnvironment) {
        self.environment = environment
        ordered.forEach(route)
    }

    package func stop() {
        environment = nil
        ordered.forEach(unroute)
    }

    package func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        if mirrors[partition.groupID]?.partition === partition { forget(partition) }
        configurationChanged(of: partition)
    }

    package func configurationChanged(of partition: Partition) {
        loop.preconditionInEventLoop()
        guard let topic = partition.configuration.mirror else { return forget(partition) }
        guard let epoch = partition.leaderEpoch, let shard else { return }
        if mirrors[partition.groupID]?.id != partition.id { forget(partition) }
        let mirror =
            mirrors[partition.groupID]
            ?? PartitionMirror(
                partition,
                topic: topic,
                epoch: epoch,
                startWarnings: startWarnings,
                on: shard
            )
        (mirrors[partition.groupID], named[mirror.id]) = (mirror, mirror)
        if topic.linkID != mirror.topic.linkID { unroute(mirror) }
        environment?.changes.add(1, ordering: .relaxed)
        activate(mirror)
        mirror.configure(topic)
        route(mirror)
        promoteIfLeftBehind(mirror)
    }

    private func forget(_ partition: Partition) {
        guard let old = mirrors.removeValue(forKey: partition.groupID) else { return }
        environment?.changes.add(1, ordering: .relaxed)
        unroute(old)
        if named[old.id] === old { named[old.id] = nil }
    }

    package func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        guard partition.log.mirror?.isPromoted == false, let mirror = mirrors[partition.groupID]
        else {
            return
        }
        activate(mirror)
        promoteIfLeftBehind(mirror)
    }

    package func hidingChanged(in partition: Partition) {
        mirrors[partition.groupID].map(activate)
    }

    private func activate(_ mirror: PartitionMirror) {
        routers[mirror.topic.linkID]?.activate(mirror)
    }

    /// A recovery point may have a partition from before its promotion and metadata from after it.
    private func promoteIfLeftBehind(_ mirror: PartitionMirror) {
        guard mirror.topic.state == .promoted, let log = mirror.partition.log.mirror,
            !log.isPromoted,
            log.linkID == mirror.topic.linkID
        else { return }
        // The next retention check, or the next leader, tries again.
        Task(executorPreference: loop) { _ = try? await mirror.writer.promote() }
    }

    private func route(_ mirror: PartitionMirror) {
        loop.preconditionInEventLoop()
        guard mirror.wantsRecords, let environment, let shard else { return unroute(mirror) }
        let link = mirror.topic.linkID
        let router = routers[link] ?? LinkRouter(link: link, shard: shard, environment: environment)
        routers[link] = router
        router.add(mirror)
    }

    private func unroute(_ mirror: PartitionMirror) {
        let link = mirror.topic.linkID
        routers[link]?.remove(mirror)
        if routers[link]?.isEmpty == true { routers[link] = nil }
    }

    // MARK: Requests

    var changeCount: Int { environment?.changes.load(ordering: .relaxed) ?? 0 }

    func statuses(of link: KafkaUUID?) -> [MirrorStatus] {
        named.values.filter { link == nil || $0.topic.linkID == link }.map {
            $0.status(isHeldBack: routers[$0.topic.linkID]?.holdsBack($0) == true)
        }
    }

    func allowStart(_ offset: Offset, of id: TopicPartition) async {
        await named[id]?.allowStart(offset)
    }

    func promote(_ id: TopicPartition) async -> Result<MirrorPromotion, MirrorRefusal> {
        guard let mirror = named[id] else { return .failure(.notLeader) }
        guard mirror.topic.state == .committing || mirror.topic.state == .promoted else {
            return .failure(.unavailable("the node has not yet learned of the promotion"))
        }
        defer { if named[id] === mirror { route(mirror) } }
        do {
            return .success(try await mirror.writer.promote())
        } catch {
            return .failure(MirrorRefusal(error))
        }
    }

    func follow(
        _ id: TopicPartition,
        from offset: Offset,
        promotedAt time: WallTime?
    ) async -> Result<Void, MirrorRefusal> {
        guard let mirror = named[id] else { return .failure(.notLeader) }
        guard mirror.topic.state == .stopped || mirror.topic.state == .mirroring else {
            return .failure(.notMirrored)
        }
        do {
            let now = loop.clock.wall
            let since = max(0, min(time ?? now, now))
            let end = try await mirror.follow(from: offset, promotedAt: since)
            if named[id] === mirror { route(mirror) }
            return end == offset ? .success(()) : .failure(.endsElsewhere(end))
        } catch {
            return .failure(MirrorRefusal(error))
        }
    }
}

extension MirrorRefusal {
    fileprivate init(_ error: RaftError) {
        switch error {
        case .notLeader, .stopped, .outcomeUnknown: self = .notLeader
        default: self = .unavailable("\(error)")
        }
    }
}
