import KafkaProtocol
import KafkaWire
import Platform

/// A topic's configuration, on one node or by the cluster's settings alone.
package struct TopicConfigurationResolver {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// The configuration of a topic's replicas on one node.
    ///
    /// The node's own values never cause a deletion for the whole cluster.
    package func configuration(
        of topic: MetadataImage.Topic,
        on node: NodeID,
        staticBroker: [String: String]
    ) -> EffectiveTopicConfiguration {
        let lookup = ConfigurationLookup(
            topic: topic.configs,
            on: node,
            in: image,
            staticBroker: staticBroker
        )
        var configuration = lookup.effective
        configuration.replicationPath = ReplicationPath(
            of: topic.name,
            lookup,
            at: image.featureLevel
        )
        configuration.restrict(to: clusterConfiguration(of: topic, staticBroker: staticBroker))
        configuration.mirror = image.links.configuration(of: topic.id)
        configuration.undo = UndoPolicy(image).undoConfiguration(of: topic)
        configuration.tieringEnd = TieringEndRules(image).tieringEnd(of: topic)
        return configuration
    }

    /// The configuration without any one node's ``RetentionDefault``s and dynamic values.
    ///
    /// `staticBroker` supplies the other keys, and all of them below feature level 3.
    package func clusterConfiguration(
        of topic: MetadataImage.Topic,
        staticBroker: [String: String] = [:]
    ) -> EffectiveTopicConfiguration {
        clusterLookup(topic.configs, staticBroker: staticBroker).effective
    }

    /// The value that a majority of the nodes uses; `nil` below the key's feature level.
    package func clusterValue(of key: RetentionDefault) -> String? {
        guard image.featureLevel >= key.level else { return nil }
        let agreed = image.policies.cluster.retention[key] ?? key.builtIn
        let whenOmitted = key.keepsAll(with: key.builtIn, as: agreed) ? key.builtIn : agreed
        let values = image.brokers.map {
            image.policies[node: $0.id].wanted.retention[key] ?? whenOmitted
        }
        return key.agreed(among: values, nodeCount: values.count) ?? agreed
    }

    /// The values of ``clusterValue(of:)``, by the names of the nodes' settings.
    var clusterValues: [String: String] {
        var values: [String: String] = [:]
        for key in RetentionDefault.allCases { values[key.brokerKey] = clusterValue(of: key) }
        return values
    }

    package func clusterLookup(
        _ configs: [String: String],
        staticBroker: [String: String] = [:]
    ) -> ConfigurationLookup {
        // The dynamic values of a cluster's only broker are the cluster's.
        let only =
            image.brokers.count == 1
            ? image.brokers.first.map { image.configs(of: .broker($0.id)) } : nil
        return ConfigurationLookup(
            topic: configs,
            dynamicBroker: image.brokerConfigs.merging(only ?? [:]) { _, own in own },
            staticBroker: staticBroker.merging(clusterValues) { _, cluster in cluster }
        )
    }

    /// `nil` while the feature level allows no policy, and each node uses its own settings.
    var retentionDefaults: [RetentionDefault: String]? {
        image.featureLevel >= .level3 ? image.policies.cluster.retention : nil
    }

    /// The limits by which a node trims its replicas of the topic; `nil` if it uses the cluster's.
    func ownRetention(of topic: MetadataImage.Topic, on node: NodeID) -> RetentionLimits? {
        var declared = clusterValues
        for (key, value) in image.policies[node: node].wanted.retention {
            declared[key.brokerKey] = value
        }
        let configuration = self.configuration(of: topic, on: node, staticBroker: declared)
        guard configuration.tiering.mode != .uploading else { return nil }
        return configuration.ownRetention.map {
            RetentionLimits(bytes: $0.bytes, milliseconds: $0.milliseconds)
        }
    }
}
