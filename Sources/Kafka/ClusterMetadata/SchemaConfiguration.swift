import KafkaProtocol
import Platform

/// The topic that holds the schema registry's log.
///
/// It is an ordinary topic, so that it can be adopted, mirrored and restored, until a node with a
/// registry sets ``key`` on it.
package enum SchemasTopic {
    package static let name = "_schemas"
    package static let key = "schema.registry.enable"
    /// The minimum time that tombstones are kept; a reader that was away for nearly as long starts
    /// over.
    package static let tombstoneMilliseconds: Milliseconds = 86_400_000

    package static let refusal =
        "'\(name)' belongs to the schema registry; use its API, or unset schema.registry.addr on"
        + " every node and then remove \(key) from the topic"

    /// Names the last event of each kind that may have lost the end of `_schemas`.
    ///
    /// The names are copied along with the log, so they must differ from those of any other
    /// cluster.
    package static func losses(in image: MetadataImage) -> [String] {
        guard let topic = image.topic(SchemasTopic.name) else { return [] }
        // If the topic never was a mirror, the source may have created its own just before it was
        // lost.
        let mirrors =
            image.links.mirrors[topic.id] == nil ? Array(image.links.mirrors.keys) : [topic.id]
        let failovers = mirrors.compactMap { id -> WallTime? in
            guard case .promoted(let result) = image.links.mirrors[id]?.state else { return nil }
            return result.isForced ? result.time : nil
        }
        let recoveries = MajorityRecovery.count(in: image)
        let events: [(kind: String, number: Int64?)] = [
            ("recovery", recoveries > 0 ? recoveries : nil),
            ("election", image.recovery.schemasElection.map { Int64($0.rawValue) }),
            ("failover", failovers.max()?.rawValue),
        ]
        return events.compactMap { kind, number in number.map { "\(kind)-\($0)-\(topic.id)" } }
    }
}

extension MetadataImage.Topic {
    /// Whether only the schema registry may write to it.
    package var holdsSchemas: Bool {
        name == SchemasTopic.name && configs[SchemasTopic.key] == "true"
    }
}

extension EffectiveTopicConfiguration {
    /// Records refer to their schemas forever, so no setting may expire one or keep it out of the
    /// bucket.
    mutating func protectSchemas() {
        holdsSchemas = true
        (retentionMilliseconds, retentionBytes) = (-1, -1)
        (tiering.mode, tiering.localMilliseconds, tiering.localBytes) = (.uploading, -1, -1)
        tiering.copyLag = nil
        guard var kept = compaction else { return }
        kept.alsoDeletes = false
        kept.deleteRetentionMilliseconds = max(
            kept.deleteRetentionMilliseconds,
            SchemasTopic.tombstoneMilliseconds
        )
        compaction = kept
    }
}

/// Under which subject the schema of a record must be registered.
package enum SubjectNameStrategy: String, Sendable, CaseIterable {
    case topic = "io.confluent.kafka.serializers.subject.TopicNameStrategy"
    case record = "io.confluent.kafka.serializers.subject.RecordNameStrategy"
    case topicRecord = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
}

/// The parts of a topic's records that must name a registered schema; at least one does.
package struct SchemaValidation: Sendable, Equatable {
    package let key: SubjectNameStrategy?
    package let value: SubjectNameStrategy?
    /// The registry's context that has the subjects; it begins with a dot.
    package let context: String

    package init?(key: SubjectNameStrategy?, value: SubjectNameStrategy?, context: String = ".") {
        guard key != nil || value != nil else { return nil }
        (self.key, self.value, self.context) = (key, value, context)
    }

    init?(_ lookup: (TopicConfigurationKey) -> String) {
        func strategy(_ keys: Keys) -> SubjectNameStrategy? {
            lookup(keys.validation) == "true" ? .init(rawValue: lookup(keys.strategy)) : nil
        }
        let named = lookup(Self.contextKey)
        let name = named == Self.contextKey.defaultValue ? "" : named.filter { $0 != ":" }
        self.init(
            key: strategy(Self.keyKeys),
            value: strategy(Self.valueKeys),
            context: name.hasPrefix(".") ? name : "." + name
        )
    }

    static let contextKey = ConfigurationKey(
        "confluent.schema.validation.context.name",
        .text,
        "default",
        support: .since(.level4),
        "The schema registry's context in which the schemas of keys and values must be registered."
    )
    static let keyKeys = Keys(part: "key")
    static let valueKeys = Keys(part: "value")

    struct Keys {
        let validation: ConfigurationKey
        let strategy: ConfigurationKey

        init(part: String) {
            validation = ConfigurationKey(
                "confluent.\(part).schema.validation",
                .boolean,
                "false",
                support: .since(.level3),
                "Whether each record's \(part) must name a registered schema, or be null."
            )
            strategy = ConfigurationKey(
                "confluent.\(part).subject.name.strategy",
                .choice(SubjectNameStrategy.allCases.map(\.rawValue)),
                SubjectNameStrategy.topic.rawValue,
                support: .since(.level3),
                "The subject under which the schema of a \(part) must be registered."
            )
        }
    }
}
