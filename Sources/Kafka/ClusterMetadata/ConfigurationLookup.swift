import KafkaProtocol

/// Where the value of a configuration key comes from, as DescribeConfigs names it.
package enum ConfigurationSource: Int8, Sendable {
    case topic = 1
    case dynamicBroker = 2
    case dynamicDefaultBroker = 3
    case staticBroker = 4
    case builtIn = 5
    case logger = 6
    case clientMetrics = 7
    case group = 8
}

/// Resolves a key in Kafka's order: the topic's or group's value, the broker's own dynamic value,
/// the dynamic default of all brokers, the node's setting, the built-in default.
///
/// The cluster's value of a ``RetentionDefault`` stands in for a node's setting that would lose records.
package struct ConfigurationLookup {
    package struct Layer: Equatable {
        package let name: String
        package let value: String
        package let source: ConfigurationSource

        package init(name: String, value: String, source: ConfigurationSource) {
            self.name = name
            self.value = value
            self.source = source
        }
    }

    private let overrides: [String: String]
    private var overrideSource = ConfigurationSource.topic
    private var ownBroker: [String: String] = [:]
    private let dynamicBroker: [String: String]
    private let staticBroker: [String: String]
    private var clusterRetention: [RetentionDefault: String]?

    /// Without the values of any single broker.
    package init(
        topic: [String: String],
        dynamicBroker: [String: String],
        staticBroker: [String: String]
    ) {
        overrides = topic
        self.dynamicBroker = dynamicBroker
        self.staticBroker = staticBroker
    }

    package init(
        topic: [String: String],
        on broker: NodeID,
        in image: MetadataImage,
        staticBroker: [String: String]
    ) {
        self.init(topic: topic, dynamicBroker: image.brokerConfigs, staticBroker: staticBroker)
        ownBroker = image.configs(of: .broker(broker))
        clusterRetention = TopicConfigurationResolver(image).retentionDefaults
    }

    package init(group: [String: String], staticBroker: [String: String]) {
        self.init(topic: group, dynamicBroker: [:], staticBroker: staticBroker)
        overrideSource = .group
    }

    package init(
        group id: String,
        on broker: NodeID,
        in image: MetadataImage,
        staticBroker: [String: String]
    ) {
        self.init(
            topic: image.configs(of: .group(id)),
            on: broker,
            in: image,
            staticBroker: staticBroker
        )
        overrideSource = .group
    }

    /// Every layer that sets the key, in order of precedence; never empty.
    package func layers(of key: TopicConfigurationKey) -> [Layer] {
        var layers: [Layer] = []
        visitLayers(of: key) { name, value, source in
            layers.append(Layer(name: name, value: value, source: source))
            return true
        }
        return layers
    }

    /// The value of the layer with the highest precedence.
    func value(of key: TopicConfigurationKey) -> String {
        var found = ""
        visitLayers(of: key) { _, value, _ in
            found = value
            return false
        }
        return found
    }

    package var effective: EffectiveTopicConfiguration {
        var effective = EffectiveTopicConfiguration { value(of: $0) }
        if TopicTiering.deletesRemote(overrides) { effective.tiering.mode = .deletingRemote }
        if overrides[SchemasTopic.key] == "true" { effective.protectSchemas() }
        return effective
    }

    /// Visits the layers that set the key, until `body` returns false.
    private func visitLayers(
        of key: TopicConfigurationKey,
        _ body: (_ name: String, _ value: String, ConfigurationSource) -> Bool
    ) {
        if let value = overrides[key.name], !body(key.name, value, overrideSource) { return }
        if let brokerKey = key.brokerKey {
            if let value = ownBroker[brokerKey], !body(brokerKey, value, .dynamicBroker) { return }
            if let value = dynamicBroker[brokerKey], !body(brokerKey, value, .dynamicDefaultBroker)
            {
                return
            }
            if let value = staticValue(of: brokerKey, default: key.defaultValue),
                !body(brokerKey, value, .staticBroker)
            {
                return
            }
        }
        _ = body(key.brokerKey ?? key.name, key.defaultValue, .builtIn)
    }

    private func staticValue(of brokerKey: String, default builtIn: String) -> String? {
        let own = staticBroker[brokerKey]
        guard let clusterRetention, let key = RetentionDefault(brokerKey: brokerKey), !key.isLocal
        else {
            return own
        }
        let agreed = clusterRetention[key]
        guard let own else {
            return agreed.flatMap { key.keepsAll(with: builtIn, as: $0) ? nil : $0 }
        }
        // The leader of a tiered partition deletes records for all replicas.
        let isTiered = value(of: TopicTiering.enableKey) == "true"
        return isTiered && key.keepsAll(with: agreed ?? builtIn, as: own) ? agreed : own
    }
}
