import KafkaProtocol
import KafkaWire
import Platform

extension MetadataImage.Topic {
    /// A partition's directory is named like a partition of ``directoryName``.
    package func directory(of index: Int32) -> TopicPartition {
        TopicPartition(topic: directoryName, partition: index)
    }
}

/// The topics that exist only for an undo, and how messages name them.
package struct KeptTopics {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// Sorted by name.
    package var all: [MetadataImage.Topic] {
        image.undo.all.compactMap { $0.keptTopicID.flatMap { image.storedTopic($0) } }.filter(
            \.isKept
        )
        .sorted { $0.name < $1.name }
    }

    /// The deleted topics that had this name, oldest first.
    package func all(formerlyNamed name: String) -> [MetadataImage.Topic] {
        (image.undo.kept.byName[name] ?? []).compactMap { image.storedTopic($0) }
    }

    /// The name that a kept topic had, and what it is now; `nil` for any other name.
    package func origin(ofKept name: String) -> (topic: String, keptAs: String)? {
        guard MetadataImage.isKept(name),
            let act = image.storedTopic(name).flatMap(image.undo.act(keeping:))
        else {
            return nil
        }
        return (act.topic, act.kind == .topicDeletion ? "deleted" : "uncompacted copy")
    }

    /// The text with each kept topic, or partition of one, named as in `orders-3 (deleted)`.
    ///
    /// Replicas write their messages without the metadata, and know only the stored name.
    package func namingKeptTopics(in text: String) -> String {
        let length = MetadataImage.keptName(of: KafkaUUID(high: 0, low: 0)).count
        var (named, rest) = ("", text[...])
        while let start = rest.firstIndex(of: "~") {
            named += rest[..<start]
            rest = rest[start...]
            // Within a word, it is part of a directory's name.
            let beginsWord = named.last.map { " ('`".contains($0) } ?? true
            guard beginsWord, let (topic, kind) = origin(ofKept: String(rest.prefix(length))) else {
                named.append(rest.removeFirst())
                continue
            }
            rest = rest.dropFirst(length)
            let index = rest.first == "-" ? rest.dropFirst().prefix(while: \.isNumber) : ""
            if !index.isEmpty { rest = rest[index.endIndex...] }
            named += "\(topic)\(index.isEmpty ? "" : "-")\(index) (\(kind))"
        }
        return named + rest
    }

    package func replicaCount(on node: NodeID) -> Int {
        all.reduce(0) { $0 + $1.partitions.count { $0.replicas.contains(node) } }
    }

    /// Without those that are kept for undo, which yield to new ones.
    package var livePartitionCount: Int {
        all.reduce(image.partitionCount) { $0 - $1.partitions.count }
    }

    /// Returns the current name of the act's topic, or its name when it was deleted.
    package func topicName(of act: UndoAct) -> String {
        let deletion = image.undo.acts(of: act.topicID).last { $0.kind == .topicDeletion }
        return image.topics.names[act.topicID] ?? deletion?.topic ?? act.topic
    }
}
