import KafkaProtocol
import KafkaWire

/// The topics of the links, each with its mirror and its link.
package struct MirroredTopics {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// `nil` for a topic of no link.
    package func topic(_ topicID: KafkaUUID) -> MirroredTopic? {
        guard let mirror = image.links.mirrors[topicID], let topic = image.topic(topicID),
            let link = image.links[mirror.linkID]
        else { return nil }
        return MirroredTopic(topic: topic, mirror: mirror, link: link)
    }

    /// The link's topics, including the promoted ones, sorted by name.
    package func all(of link: ClusterLink) -> [MirroredTopic] {
        let own = image.links.mirrors.keys.compactMap(topic).filter { $0.link.id == link.id }
        // Sorts indices, because the elements are expensive to move.
        let names = own.map(\.topic.name)
        return own.indices.sorted { names[$0] < names[$1] }.map { own[$0] }
    }

    /// Why a link may not delete this mirror in order to copy it anew.
    package func obstacle(toReplacing old: MirroredTopic) -> String? {
        if image.featureLevel < .level5 { return "that needs feature level 5" }
        if old.topic.holdsSchemas { return "the schema registry reads it" }
        if image.policies.cluster.has(.noTopicDeletion) { return "topic deletion is disabled" }
        return UndoPolicy(image).reasonToKeepNothing(of: old.topic).map {
            "that could not be undone: \($0)"
        }
    }
}
