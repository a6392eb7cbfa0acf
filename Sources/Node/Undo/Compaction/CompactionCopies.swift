import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogMaintenance
import NodeCore
import Partitions
import Platform

/// Keeps the records of topics whose compaction was turned on, in a copy per act.
package struct CompactionCopies: Sendable {
    /// How many partitions are asked at the same time.
    private static let concurrentCalls = 256

    private let cluster: ClusterState
    private let calls: CopyCalls

    package init(
        cluster: ClusterState,
        maintenance: [ShardMaintenance],
        calls router: NodeCallRouter
    ) async {
        self.cluster = cluster
        calls = CopyCalls(cluster.localNode)
        var shards: [ShardCopies] = []
        for each in maintenance {
            shards.append(await Self.attach(to: each.shard, each.cleaner, calls))
        }
        calls.connect(shards)
        router.register(calls)
    }

    private static func attach(
        to shard: isolated PartitionShard,
        _ cleaner: LogCleaner,
        _ calls: CopyCalls
    ) -> ShardCopies {
        let copies = ShardCopies(of: shard, calls: calls)
        let gate = CopyGate(calls: calls, on: shard.loop)
        shard.features.add(copies)
        shard.features.add(gate)
        cleaner.use(gate)
        return copies
    }

    /// Describes the effect of compaction on the act's topic; `nil` if a partition's leader does
    /// not respond.
    ///
    /// `missing` has a sentence for each loss that the copy cannot restore.
    func describe(_ act: UndoAct) async -> (isCompacted: Bool, missing: [String])? {
        let image = cluster.image
        guard let source = image.storedTopic(act.topicID), let copyID = act.keptTopicID else {
            return nil
        }
        let copied = image.storedTopic(copyID)?.partitions.count ?? 0
        let reports = await each(of: source) { [calls] index in
            let report = await calls.send(.inspect, to: source.id, partition: index)
            guard index < copied else { return (report, CopyReport?.some(CopyReport())) }
            return (report, await calls.send(.advance, to: copyID, partition: index))
        }
        var (isCompacted, missing): (Bool, [String]) = (false, [])
        var (lacking, hidden): (Int64, Int64) = (0, 0)
        for (source, copy) in reports {
            guard let source, let copy else { return nil }
            let visible = source.visibleStart..<source.end
            let compacted = (0..<source.compactedBefore).clamped(to: visible)
            let kept = (min(copy.lostBefore, copy.end)..<copy.end).clamped(to: compacted)
            let uncopied = (0..<copy.lostBefore)
                .clamped(to: compacted.upperBound..<visible.upperBound)
            isCompacted = isCompacted || source.compactedBefore > source.start
            lacking &+= Int64(compacted.count - kept.count + uncopied.count)
            hidden &+= max(0, min(source.visibleStart, source.compactedBefore) - source.start)
        }
        if lacking > 0 {
            missing.append(
                "Records at up to \(lacking) offsets: the copy does not have them, as after a restore"
                    + " or an earlier compaction."
            )
        }
        if hidden > 0 {
            missing.append(
                "What compaction has removed among \(hidden) deleted records. To get those too, undo"
                    + " their deletion first."
            )
        }
        if copied < source.partitions.count {
            missing.append(
                "The partitions from \(copied) on: they were added later, are not compacted, and stay"
                    + " only in topic '\(source.name)'."
            )
        }
        return (isCompacted, missing)
    }

    /// Whether the copy has caught up with its source and become an ordinary log.
    func finish(_ act: UndoAct) async -> Bool {
        guard let copy = act.keptTopicID.flatMap({ cluster.image.storedTopic($0) }) else {
            return false
        }
        return await each(of: copy) { [calls] index in
            await calls.send(.finish, to: copy.id, partition: index)?.isFinished == true
        }.allSatisfy { $0 }
    }

    private func each<Value: Sendable>(
        of topic: MetadataImage.Topic,
        _ body: @escaping @Sendable (Int32) async -> Value
    ) async -> [Value] {
        let indexes = topic.partitions.map(\.index)
        var values: [Value] = []
        for first in stride(from: 0, to: indexes.count, by: Self.concurrentCalls) {
            let some = Array(indexes[first...].prefix(Self.concurrentCalls))
            values += await cluster.loop.mapInTasks(some, body)
        }
        return values
    }
}
