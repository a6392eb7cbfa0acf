import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import Platform

/// How the survivors of a lost majority continue, and what that may lose.
///
/// The plan follows from their states alone, so each survivor computes the same plan with the same
/// id. For each Raft group the most up-to-date surviving log is chosen, as in an election.
package struct RecoveryPlan {
    enum Outcome {
        /// A majority of the replicas survives, so every acknowledged record does.
        case complete
        case mayBeShort
        /// No replica survives, and the partition stays offline.
        case lost
        /// No replica survives, and the partition begins again at offset 0.
        case reset
    }

    struct Partition {
        let id: TopicPartition
        let directory: TopicPartition
        let topicID: KafkaUUID
        let groupID: UInt64
        let outcome: Outcome
        /// The node whose log is chosen; `nil` if the partition is lost.
        let source: NodeID?
        let endOffset: Offset
        let wasInSync: Bool
    }

    /// More elections than the lost nodes can have held without a survivor's knowledge.
    private static let skippedTerms: UInt64 = 100_000

    package let id: String
    let clusterID: String
    /// The new directory id of each survivor, so that a survivor that has not applied the plan is
    /// refused.
    let survivors: [NodeID: KafkaUUID]
    let lostNodes: [NodeID]
    let metadataSource: NodeID
    let epoch: LeaderEpoch
    let partitions: [Partition]
    /// The newest surviving metadata, without users and ACLs.
    let image: MetadataImage

    /// `states` are those of all survivors of one cluster, in ascending order of node id.
    init(_ states: [SurvivorState], resetsLostPartitions: Bool) throws(InspectionError) {
        let logs = states.map { state in
            (node: state.nodeID, replicas: Dictionary(state.replicas.map { ($0.key, $0) }) { $1 })
        }
        func copies(
            _ key: SurvivorState.Replica.Key
        ) -> [(node: NodeID, log: SurvivorState.Replica)] {
            logs.compactMap { log in log.replicas[key].map { (log.node, $0) } }
                .sorted {
                    ($0.log.term, $0.log.index, $1.log.condition.rawValue, $1.node)
                        > ($1.log.term, $1.log.index, $0.log.condition.rawValue, $0.node)
                }
        }
        guard let source = copies(.metadata).first?.node,
            let image = states.first(where: { $0.nodeID == source })?.image
        else {
            throw InspectionError(
                "no survivor has the whole metadata; restore a recovery point into a new cluster"
            )
        }
        try Self.check(states, image)
        let checksum = Self.checksum(of: states, resetsLostPartitions: resetsLostPartitions)
        id = String(String(UInt64(checksum) | 1 << 32, radix: 16).dropFirst())
        clusterID = states[0].clusterID
        let survivors = states.reduce(into: [NodeID: KafkaUUID]()) { ids, state in
            let old = state.directoryID
            ids[state.nodeID] = KafkaUUID(high: old.high, low: old.low &+ UInt64(checksum) &+ 1)
        }
        self.survivors = survivors
        lostNodes = image.brokers.map(\.id).filter { survivors[$0] == nil }
        metadataSource = source
        self.image = image
        var term = states.map(\.highestTerm).max() ?? 0
        var partitions: [Partition] = []
        for topic in image.storedTopics {
            for partition in topic.partitions {
                term = max(term, UInt64(max(0, partition.leadership.epoch.rawValue)))
                let found = copies(.init(topicID: topic.id, index: partition.index))
                let intact = found.count {
                    $0.log.condition == .intact && partition.replicas.contains($0.node)
                }
                let isComplete =
                    intact > partition.replicas.count / 2 && !partition.assignment.isMoving
                    && found.first?.log.condition == .intact
                let outcome: Outcome =
                    found.isEmpty
                    ? (resetsLostPartitions ? .reset : .lost)
                    : (isComplete ? .complete : .mayBeShort)
                let spare = states[partitions.count % states.count].nodeID
                partitions.append(
                    Partition(
                        id: TopicPartition(topic: topic.name, partition: partition.index),
                        directory: topic.directory(of: partition.index),
                        topicID: topic.id,
                        groupID: partition.groupID,
                        outcome: outcome,
                        source: outcome == .reset ? spare : found.first?.node,
                        endOffset: found.first?.log.endOffset ?? 0,
                        wasInSync: partition.leadership.inSync.contains { $0 == found.first?.node }
                    )
                )
            }
        }
        self.partitions = partitions
        guard term < UInt64(Int32.max) - 2 * Self.skippedTerms else {
            throw InspectionError("the leader epochs are used up; restore a recovery point")
        }
        epoch = LeaderEpoch(Int32(term + Self.skippedTerms))
    }

    private static func checksum(of states: [SurvivorState], resetsLostPartitions: Bool) -> UInt32 {
        states.reduce(resetsLostPartitions ? 1 : 0) { sum, state in
            // Skips the state's own checksum, which would make every CRC the same.
            state.encoded().dropFirst(4).withUnsafeBytes { CRC32C.checksum($0, continuing: sum) }
        }
    }

    private static func check(
        _ states: [SurvivorState],
        _ image: MetadataImage
    ) throws(InspectionError) {
        guard !image.isRestoring else {
            throw InspectionError(
                "the cluster was being restored; restore the recovery point again"
            )
        }
        for state in states
        where image.broker(state.nodeID)?.registration.directoryID != state.directoryID {
            throw InspectionError(
                "the newest metadata does not know node \(state.nodeID) with its data directory: it"
                    + " was removed, replaced or already recovered. Recover without it"
            )
        }
    }

    /// The metadata of `metadataSource`, as the recovered cluster begins with it.
    func applied(to image: MetadataImage) -> MetadataImage {
        var sources: [UInt64: NodeID] = [:]
        for partition in partitions { sources[partition.groupID] = partition.source }
        var image = image
        MajorityRecovery.recover(&image, survivors: survivors, sources: sources, epoch: epoch)
        return image
    }

    var members: MemberList { MemberList(applied(to: image)) }

    package var text: String {
        let list = { (ids: [NodeID]) in
            ids.isEmpty ? "none" : ids.sorted().map(String.init).joined(separator: ", ")
        }
        let count = { (outcome: Outcome) in partitions.count { $0.outcome == outcome } }
        var lines = [
            "Plan \(id) for cluster \(Logger.escapingControls(clusterID))",
            "Surviving nodes: \(list(Array(survivors.keys)))",
            "Nodes permanently removed: \(list(lostNodes))",
            "Metadata: that of node \(metadataSource)",
            "",
        ]
        let names = partitions.map {
            Logger.escapingControls(KeptTopics(image).namingKeptTopics(in: "\($0.id)"))
        }
        let width = names.map(\.count).max() ?? 0
        for (partition, name) in zip(partitions, names) {
            let padding = String(repeating: " ", count: max(0, width - name.count) + 2)
            let kept = image.storedTopic(partition.topicID).flatMap { $0.isKept ? $0 : nil }
            let remark = kept.map { "; of the \(image.undo.description(ofKept: $0))" } ?? ""
            lines.append(
                name + padding + Self.describe(partition) + Logger.escapingControls(remark)
            )
        }
        lines += ["", "May be lost:"] + differences.lines.map(Logger.escapingControls)
        lines += [
            "",
            "\(count(.complete)) partitions are complete, \(count(.mayBeShort)) may lack records, and"
                + " \(count(.lost) + count(.reset)) have no surviving replica.",
            image.featureLevel >= .level3
                ? "Topics return to their replication factors once enough nodes have joined."
                : "Below feature level 3, partitions keep only their surviving replicas until you reassign them.",
        ]
        return lines.joined(separator: "\n") + "\n"
    }

    private static func describe(_ partition: Partition) -> String {
        let kept = "node \(partition.source ?? -1) has it up to offset \(partition.endOffset)"
        return switch partition.outcome {
        case .complete: "complete: \(kept)"
        case .mayBeShort:
            "may lack records: \(kept), and was \(partition.wasInSync ? "" : "not ")in sync"
        case .lost: "LOST: no replica survives; it stays offline"
        case .reset: "LOST: no replica survives; it begins again empty, at offset 0"
        }
    }
}
