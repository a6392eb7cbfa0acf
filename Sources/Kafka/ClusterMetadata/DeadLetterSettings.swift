import KafkaProtocol
import Security

/// Where share groups send their dead letters, and who asked for that.
package struct DeadLetterSettings {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    package var createsTopics: Bool {
        image.brokerConfigs[DeadLetterKeys.autoCreate.name] == "true"
    }

    package var requiresRead: Bool {
        image.brokerConfigs[DeadLetterKeys.requireReadName] == "true"
    }

    package func topic(of group: String) -> String? {
        let key = GroupConfigurationKey.deadLetterTopic.definition.name
        return image.entityConfigs.groups[group]?[key].flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Sorted.
    package func groups(sendingLettersTo topic: String) -> [String] {
        image.entityConfigs.configuredGroups.filter { self.topic(of: $0) == topic }
    }

    /// The clients that set the group's dead-letter topic and that turned copies on afterwards.
    ///
    /// `nil` if they are unknown: the topic was set below feature level 4, by a link, or by a
    /// client whose groups could not be stored.
    package func authors(of group: String) -> [ClientIdentity]? {
        image.entityConfigs.deadLetterAuthors[group].flatMap(DeadLetterAuthors.clients)
    }
}
