import ClusterMetadata
import KafkaMessages
import KafkaProtocol

extension RecoveryPlan {
    /// What the recovery may lose.
    var differences: [Difference] {
        let short = Dictionary(
            grouping: partitions.filter { $0.outcome != .complete },
            by: \.id.topic
        )
        var kinds = Set(InternalTopic.clusterMetadata.kinds)
        if image.featureLevel < .level5 { kinds.remove(.delegationToken) }
        if image.featureLevel < .level6 { kinds.remove(.table) }
        var found: [Difference] = []
        for (name, partitions) in short.sorted(by: { $0.key < $1.key }) {
            if let topic = InternalTopic(rawValue: name) {
                kinds.formUnion(topic.kinds)
            } else if image.topic(name)?.holdsSchemas == true {
                kinds.insert(.schemas)
            } else {
                // A partition's log has its delivery state, and groups go back to its end.
                kinds.formUnion([.deliveryState, .positions])
                found.append(Self.lostRecords(of: name, in: partitions))
            }
        }
        return found + kinds.map { $0.lostChanges("after the survivors' last entries") }
    }

    /// The logs that continue, but may end earlier than they did.
    var shortenedLogs: [TopicPartition: (topicID: KafkaUUID, end: Offset)] {
        let short = partitions.filter { [.mayBeShort, .reset].contains($0.outcome) }
        return Dictionary(short.map { ($0.id, ($0.topicID, $0.endOffset)) }) { first, _ in first }
    }

    private static func lostRecords(of topic: String, in partitions: [Partition]) -> Difference {
        let lost = partitions.count { $0.outcome != .mayBeShort }
        let detail =
            lost > 0
            ? "no replica survives of \(lost) of the partitions of \(topic)"
            : "the newest records of \(topic) may be lost, and their offsets are used again"
        return Difference(.records, topic, .loses, .decision, detail)
    }
}
