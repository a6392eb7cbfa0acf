import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// What a repair of a standalone node would change, and what it cannot bring back.
///
/// A repaired partition moves its entries from the WAL into its segments, so that its new
/// checkpoint matches the WAL's end. If the WAL or the metadata lost records, every partition does
/// so, and the node starts with an empty WAL.
package struct RepairPlan {
    /// The number of offsets skipped after an unknown end, so that none is assigned twice.
    package static let skippedOffsets: Int64 = 1_000_000_000

    package private(set) var steps: [String] = []
    package private(set) var losses: [Loss] = []
    /// Effects other than lost records.
    package private(set) var warnings: [String] = []

    let replacesWAL: Bool
    let rewritesProperties: Bool
    let partitions: [PartitionInspection]

    init(_ inspection: DirectoryInspection) {
        let replacesWAL = inspection.wal.isDamaged || !inspection.metadata.isComplete
        self.replacesWAL = replacesWAL
        rewritesProperties = replacesWAL || !inspection.hasIntactProperties
        partitions = inspection.partitions.filter { replacesWAL || $0.isDamaged }
        for partition in partitions {
            add(partition)
            if inspection.metadata.image.bucketClaim != nil { addRemoteWarning(partition) }
            addWarnings(partition, topic: inspection.metadata.image.storedTopic(partition.topicID))
        }
        if !inspection.metadata.isComplete { addMetadata(inspection) }
        if replacesWAL {
            steps.append("wal: move its files to the quarantine; the node starts a new one")
        } else if !inspection.wal.dispensable.isEmpty {
            steps.append("wal: move the damaged files that hold no record to the quarantine")
        }
        if rewritesProperties { steps.append("meta.properties: write it anew") }
        if inspection.properties == nil {
            warnings.append("the node gets a new cluster id; restart its clients")
        }
    }

    /// Where the partition's log ends after the repair; only clients see offsets of user topics.
    static func newEnd(of partition: PartitionInspection) -> Offset {
        let skips = !partition.isEndKnown && InternalTopic(rawValue: partition.id.topic) == nil
        return partition.endOffset + (skips ? skippedOffsets : 0)
    }

    private mutating func add(_ partition: PartitionInspection) {
        let (id, survey) = (partition.id, partition.survey)
        var actions: [String] = []
        if partition.identity != .intact { actions.append("write partition.metadata") }
        for state in survey.segments {
            let name = state.segment.files.logPath.split(separator: "/").last ?? ""
            if survey.isRepairedFromBucket(state) {
                actions.append("leave \(name), which the node repairs from the object store")
            } else if !state.damage.isEmpty {
                actions.append("rewrite \(name) from what is readable")
            } else if partition.needsRewrite(state) {
                actions.append("rewrite \(name) up to its checkpoint")
            } else if survey.needsNewIndexes(state) {
                actions.append("rebuild the indexes of \(name)")
            }
        }
        let batches = partition.unflushed.count { $0.offsets != nil && $0.location == nil }
        if batches > 0 { actions.append("copy \(batches) batches from the write-ahead log") }
        let referenced = partition.unflushed.count { $0.location != nil }
        if referenced > 0 {
            actions.append("copy \(referenced) batches from beyond the checkpoint")
        }
        let end = Self.newEnd(of: partition)
        if end > partition.endOffset { actions.append("continue at offset \(end)") }
        let unexplained = partition.unexplainedFiles.count
        if unexplained > 0 {
            actions.append("move \(unexplained) unexplained files to the quarantine")
        }
        steps.append("\(id): " + (actions + ["write the checkpoint"]).joined(separator: ", "))
        losses += partition.lost.map { .offsets(id, $0) }
        if !partition.isEndKnown { losses.append(.unknownEnd(id, from: partition.endOffset)) }
    }

    private mutating func addWarnings(_ partition: PartitionInspection, topic: MetadataImage.Topic?)
    {
        let (id, survey) = (partition.id, partition.survey)
        if survey.checkpointState != .intact, survey.checkpointState != .notWritten {
            warnings.append(
                "\(id): without its checkpoint the log starts at offset \(survey.logStartOffset), so"
                    + " deleted records may return; idempotent producers are known only from the"
                    + " remaining batches; a lost oldest or newest segment may go unnoticed"
            )
        }
        guard !partition.lost.isEmpty || !partition.isEndKnown else { return }
        if survey.hasTransactions {
            warnings.append(
                "\(id) has transactions: one that lost records stays incomplete, and one that lost its"
                    + " marker may stay open or share the outcome of its producer's next one"
            )
        }
        if id.topic == InternalTopic.consumerOffsets.rawValue {
            let warning = "consumer groups may return to earlier committed offsets, or have none"
            if !warnings.contains(warning) { warnings.append(warning) }
        } else if survey.wasCompacted
            || topic?.configs["cleanup.policy"]?.contains("compact") == true
        {
            warnings.append(
                "\(id) is compacted: where a lost record was the last of its key, an older value may"
                    + " be the last now, and a deleted key may return"
            )
        }
    }

    /// Warns conditionally, because a topic may be tiered by a node's default, which is unknown
    /// here.
    private mutating func addRemoteWarning(_ partition: PartitionInspection) {
        let (id, survey) = (partition.id, partition.survey)
        guard InternalTopic(rawValue: id.topic) == nil else { return }
        if survey.checkpointState != .intact, partition.isDamaged {
            warnings.append(
                "\(id): the checkpoint listed its records in the object store. If the topic is"
                    + " tiered, those that are no longer local are lost and their objects are"
                    + " deleted; `chronik-server restore` brings them back from a recovery point"
            )
        } else if survey.remote.isTiered, !partition.isEndKnown {
            warnings.append(
                "\(id): its last uploads may be forgotten. Objects that they replaced may be"
                    + " deleted already; reads of those offsets fail once they are no longer local"
            )
        }
    }

    private mutating func addMetadata(_ inspection: DirectoryInspection) {
        let metadata = inspection.metadata
        for topic in metadata.adoptedTopics.compactMap({ metadata.image.storedTopic($0) }) {
            steps.append(
                "metadata: add \(topic.name) with \(topic.partitions.count) partitions from its"
                    + " directories; a lost configuration becomes unlimited retention"
            )
        }
        warnings.append(
            "changes to topics may be lost: a deleted topic may return, and a changed configuration"
                + " may be the earlier one. Check each topic's retention after the start"
        )
        let named = Set(metadata.image.topics.allGroups + [DirectoryLayout.metadataGroup])
        for (group, log) in inspection.wal.groups.sorted(by: { $0.key < $1.key })
        where !named.contains(group) {
            let offsets = log.entries.filter { $0.index > log.base }.compactMap(\.offsets)
            guard let first = offsets.first?.lowerBound, let end = offsets.last?.upperBound,
                first < end
            else { continue }
            losses.append(.unknownPartition(raftGroup: group, first..<end))
        }
    }
}
