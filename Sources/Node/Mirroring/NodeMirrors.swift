import ClusterMetadata
import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform

/// The mirrored partitions that this node leads; it may be called on any loop.
package struct NodeMirrors: Sendable {
    private let shards: [ShardMirrors]
    private let published: PublishedImage

    /// `shards` are in the order of their loops.
    package init(_ shards: [ShardMirrors], published: PublishedImage) {
        self.shards = shards
        self.published = published
    }

    /// Starts fetching.
    package func start(sources: any MirrorSources, gate: any ProduceAdmitting) async {
        let environment = MirrorEnvironment(sources: sources, gate: gate)
        for shard in shards { await run(on: shard) { $0.start(in: environment) }.value }
    }

    /// Returns the statuses of one link or of all, sorted by partition.
    package func statuses(of link: KafkaUUID? = nil) async -> [MirrorStatus] {
        var statuses: [MirrorStatus] = []
        for task in shards.map({ run(on: $0) { $0.statuses(of: link) } }) {
            statuses += await task.value
        }
        // A status is too large to be moved around by a sort.
        let ids = statuses.map(\.partition)
        return ids.indices.sorted { ids[$0] < ids[$1] }.map { statuses[$0] }
    }

    /// Increases when a mirror is added, removed, configured, postponed or fetched again, or fails.
    package func changeCount() async -> Int {
        // All shards share one counter.
        guard let shard = shards.first else { return 0 }
        return await run(on: shard) { $0.changeCount }.value
    }

    /// Lets these partitions follow deletions at the source up to these offsets.
    package func allowStarts(_ starts: [(id: TopicPartition, offset: Offset)]) async {
        let tasks = starts.compactMap { id, offset in
            shard(of: id).map { run(on: $0) { await $0.allowStart(offset, of: id) } }
        }
        for task in tasks { await task.value }
    }

    /// Ends the copying of partitions whose topics are `committing`, all at once.
    ///
    /// Each aborts its open transactions and forgets the source's producers. It can be repeated,
    /// and then has the same result.
    package func promote(
        _ partitions: [TopicPartition]
    ) async -> [Result<MirrorPromotion, MirrorRefusal>] {
        let tasks = partitions.map { id in
            shard(of: id).map { run(on: $0) { await $0.promote(id) } }
        }
        var results: [Result<MirrorPromotion, MirrorRefusal>] = []
        for task in tasks { results.append(await task?.value ?? .failure(.notMirrored)) }
        return results
    }

    /// Has a partition that was written here copy its link's source from `offset` on, if it ends
    /// there; it can be repeated.
    ///
    /// `time` is when the source's partition was promoted at that offset. A compacted topic counts
    /// as behind since then.
    package func follow(
        _ id: TopicPartition,
        from offset: Offset,
        promotedAt time: WallTime? = nil
    ) async -> Result<Void, MirrorRefusal> {
        guard let shard = shard(of: id) else { return .failure(.notMirrored) }
        return await run(on: shard) { await $0.follow(id, from: offset, promotedAt: time) }.value
    }

    private func shard(of id: TopicPartition) -> ShardMirrors? {
        published.read { $0.group(of: id.topic, id.partition)?.id }
            .map { shards[Placement.loop(of: $0, of: shards.count)] }
    }

    private func run<Value: Sendable>(
        on shard: ShardMirrors,
        _ body: @escaping @Sendable (ShardMirrors) async -> Value
    ) -> Task<Value, Never> {
        Task(executorPreference: shard.loop) { await body(shard) }
    }
}
