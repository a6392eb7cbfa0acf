import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// How much of a partition is kept; -1 means no limit.
package struct RetentionLimits: Sendable, Equatable, BinaryCodable {
    /// A size or a duration.
    package typealias Bound = Comparable & ExpressibleByIntegerLiteral

    package static let unlimited = Self(bytes: -1, milliseconds: -1)

    package let bytes: Int64
    package let milliseconds: Milliseconds

    /// Every negative value becomes -1.
    package init(bytes: Int64, milliseconds: Milliseconds) {
        (self.bytes, self.milliseconds) = (max(-1, bytes), max(-1, milliseconds))
    }

    /// The limit that keeps more.
    static func higher<Limit: Bound>(_ limit: Limit, _ other: Limit) -> Limit {
        min(limit, other) < 0 ? -1 : max(limit, other)
    }

    /// These limits where they are lower than `earlier`, and no limit otherwise.
    func lowered(from earlier: Self) -> Self {
        func lower<Limit: Bound>(_ limit: Limit, _ other: Limit) -> Limit {
            other < 0 || limit < other ? limit : -1
        }
        return Self(
            bytes: lower(bytes, earlier.bytes),
            milliseconds: lower(milliseconds, earlier.milliseconds)
        )
    }

    package static let layout = Layout(Self.init(bytes:milliseconds:), \.bytes, \.milliseconds)
}

/// What the end of a topic's tiering keeps, and when it is refused.
package struct TieringEndRules {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// What the end of a topic's tiering keeps of its remote log; `nil` unless the topic asks for it.
    ///
    /// That is the local retention by the cluster's settings, so it is the same on every node. A
    /// local limit of -2 is none: `retention.*` applies by itself, and has acts of its own.
    package func tieringEnd(of topic: MetadataImage.Topic) -> RetentionLimits? {
        tieringEnd(by: topic.configs, staticBroker: [:])
    }

    private func tieringEnd(
        by configs: [String: String],
        staticBroker: [String: String]
    ) -> RetentionLimits? {
        guard TopicTiering.deletesRemote(configs) else { return nil }
        let lookup = TopicConfigurationResolver(image).clusterLookup(
            configs,
            staticBroker: staticBroker
        )
        let configuration = lookup.effective
        guard configuration.tiering.mode == .deletingRemote else { return nil }
        // Neither kind of topic has a local retention.
        guard configuration.compaction == nil,
            lookup.value(of: .known("remote.log.copy.disable")) != "true"
        else { return .unlimited }
        func limit(_ key: String) -> Int64 { Int64(lookup.value(of: .known(key))) ?? -1 }
        return RetentionLimits(
            bytes: limit("local.retention.bytes"),
            milliseconds: Milliseconds(limit("local.retention.ms"))
        )
    }

    /// Throws if new values would end a topic's tiering below feature level 6, and that could break
    /// an earlier act, or delete more once the level rises and the nodes' settings begin to count.
    func checkTieringEnd(
        of topic: MetadataImage.Topic,
        by configs: [String: String],
        staticBroker: [String: String]
    ) throws(MetadataError) {
        guard image.featureLevel < .level6, TopicTiering.deletesRemote(configs) else { return }
        func dependsOnNode(_ configs: [String: String]) -> Bool {
            tieringEnd(by: configs, staticBroker: staticBroker)
                != tieringEnd(by: configs, staticBroker: [:])
        }
        if dependsOnNode(configs), !dependsOnNode(topic.configs),
            mayHaveObjects(topic.id, staticBroker: staticBroker)
        {
            throw .init(
                .invalidConfig,
                "below feature level 6, the nodes' own log.local.retention.* cannot decide what the"
                    + " end of tiering keeps of '\(topic.name)'. Also set local.retention.bytes and"
                    + " local.retention.ms on the topic (-2 keeps all records), or upgrade every node"
            )
        }
        guard !TopicTiering.deletesRemote(topic.configs),
            let act = image.undo.acts(of: topic.id).last(where: { !$0.isPurging })
        else { return }
        throw .init(
            .invalidConfig,
            "below feature level 6, ending the tiering of '\(topic.name)' would delete records that"
                + " act \(act.id) keeps for an undo. Upgrade every node, wait until the topic's acts"
                + " are final, or undo or purge them; see chronik undo list"
        )
    }

    /// Whether the topic uploads, or its configuration shows that it once did.
    package func mayHaveObjects(_ topicID: KafkaUUID, staticBroker: [String: String]) -> Bool {
        guard let configs = image.storedTopic(topicID)?.configs else { return false }
        return TopicTiering.deletesRemote(configs)
            || image.brokers.contains {
                ConfigurationLookup(
                    topic: configs,
                    on: $0.id,
                    in: image,
                    staticBroker: staticBroker
                )
                .value(of: TopicTiering.enableKey) == "true"
            }
    }
}
