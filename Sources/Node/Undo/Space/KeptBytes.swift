import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform

/// The bytes that this node's disk holds only for acts: whole kept topics, and hidden records.
package struct KeptBytes: Sendable {
    /// An estimate, which includes hidden records that share a segment with visible ones.
    package private(set) var byTopic: [KafkaUUID: Int] = [:]
    /// What the end of each act frees, once the earlier acts of its topic have ended.
    private(set) var byAct: [Int64: Int] = [:]
    /// The topics in which a full disk made a replica drop records of an act that is not final.
    private(set) var incomplete: Set<KafkaUUID> = []

    var total: Int { byTopic.values.reduce(0, +) }

    /// A `planned` act counts as if it kept all that its topic's other acts do not.
    package init(
        on shards: [PartitionShard],
        in image: MetadataImage,
        planned: [UndoAct] = []
    ) async {
        let acts = Dictionary(grouping: planned, by: \.topicID)
        for shard in shards { self = await adding(shard, image, acts) }
        for act in image.undo.all + planned where !act.isPurging {
            // Only the tables in this node's data directory use its disk.
            for table in image.tables.all(of: act.topicID)
            where table.node == shards.first?.localNode.leaders.nodeID
                && (act.kind == .topicDeletion
                    ? table.state == .live : act.deletedTable == table.folder)
            {
                byAct[act.id, default: 0] += Int(clamping: table.progress.totals.bytes)
            }
        }
    }

    private func adding(
        _ shard: isolated PartitionShard,
        _ image: MetadataImage,
        _ planned: [KafkaUUID: [UndoAct]]
    ) -> Self {
        var sum = self
        let (now, undo) = (shard.localNode.clusterClock.now, image.undo)
        for partition in shard.partitions.values {
            let source = partition.configuration.undo.copyOf
            let acts = undo.acts(of: source ?? partition.topicID)
                .filter { $0.holdingTopicID == partition.topicID && !$0.isPurging }
            let rest = acts.isEmpty ? partition.log.byteCount : sum.add(partition, acts, now: now)
            for act in planned[partition.topicID] ?? [] where act.deletedTable == nil {
                sum.byAct[act.id, default: 0] += rest
            }
        }
        return sum
    }

    /// Returns the bytes that no act hides.
    private mutating func add(_ partition: Partition, _ acts: [UndoAct], now: ClusterTime) -> Int {
        let log = partition.log
        var (end, counted) = (log.logStartOffset, 0)
        for act in acts where act.movesStart {
            if let entry = log.hidden.entries.first(where: { $0.act == act.id }) {
                end = max(end, min(entry.offsets.upperBound, log.logEndOffset))
                if entry.offsets.lowerBound < log.hidden.droppedBefore {
                    incomplete.insert(partition.topicID)
                }
            }
            // Includes the records that the next retention check will hide instead of deleting.
            if case let limits = partition.configuration, limits.undo.retention?.act == act.id,
                limits.hasOwnRetention
            {
                let next = log.visibleStart(
                    retainingBytes: limits.retentionBytes,
                    milliseconds: limits.retentionMilliseconds,
                    now: now
                )
                if next > log.visibleStartOffset { end = next }
            }
            let freed = log.freedByteCount(before: end)
            precondition(
                freed >= counted,
                "act \(act.id) frees \(freed) bytes, the earlier ones \(counted)"
            )
            byAct[act.id, default: 0] += freed - counted
            counted = freed
        }
        if let whole = acts.last(where: { !$0.movesStart }) {
            byAct[whole.id, default: 0] += log.byteCount - counted
            byTopic[partition.topicID, default: 0] += log.byteCount
        } else {
            byTopic[partition.topicID, default: 0] += log.localByteCount(before: end)
        }
        return log.byteCount - counted
    }
}
