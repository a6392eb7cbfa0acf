import KafkaProtocol
import KafkaWire

extension MetadataImage.Topic {
    /// A partition's directory is named like a partition of ``directoryName``.
    package func directory(of index: Int32) -> TopicPartition {
        TopicPartition(topic: directoryName, partition: index)
    }
}

extension MetadataImage {
    /// Sorted by name.
    package var keptTopics: [Topic] {
        undo.all.compactMap { $0.keptTopicID.flatMap { storedTopic($0) } }.filter(\.isKept)
            .sorted { $0.name < $1.name }
    }

    package func isKept(group: UInt64) -> Bool {
        groups[group].map { Self.isKept($0.topic) } ?? false
    }

    /// The act for which a topic is kept.
    package func act(keeping topic: Topic) -> UndoAct? {
        undo.acts(of: copySources[topic.id] ?? topic.id).last { $0.keptTopicID == topic.id }
    }

    /// How a message names a kept topic, whose own name means nothing to an operator.
    package func description(ofKept topic: Topic) -> String {
        guard let act = act(keeping: topic) else { return "kept topic \(topic.name)" }
        let kind = act.kind == .topicDeletion ? "deleted topic" : "uncompacted copy of"
        return "\(kind) '\(act.topic)' (act \(act.id))"
    }

    package func keptReplicaCount(on node: NodeID) -> Int {
        keptTopics.reduce(0) { $0 + $1.partitions.count { $0.replicas.contains(node) } }
    }
}
