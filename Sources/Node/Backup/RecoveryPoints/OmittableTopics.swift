import ClusterMetadata
import KafkaMessages
import ObjectStorage

/// The topics whose partitions a cut may leave out, because the point would hold none of their records.
struct OmittableTopics: Sendable {
    /// The topics with records in the last point; they may have stopped uploading since.
    private let saved: Set<KafkaUUID>
    private let staticConfigs: [String: String]

    init(after previous: RecoveryPoint?, staticConfigs: [String: String]) {
        saved = Set(
            (previous.map { $0.topics + $0.keptTopics } ?? []).filter { $0.byteCount > 0 }.map(\.id)
        )
        self.staticConfigs = staticConfigs
    }

    func contains(_ topic: MetadataImage.Topic, in image: MetadataImage) -> Bool {
        !topic.isInternal && !saved.contains(topic.id)
            && topic.configs["remote.storage.enable"] != "true"
            && image.brokers.allSatisfy {
                ConfigurationLookup(
                    topic: topic.configs,
                    on: $0.id,
                    in: image,
                    staticBroker: staticConfigs
                )
                .effective.tiering.mode != .uploading
            }
    }
}
