import KafkaProtocol

/// A topic's configuration, on one node or by the cluster's settings alone.
extension MetadataImage {
    /// The configuration of a topic's replicas on one node.
    ///
    /// The node's own values never cause a deletion for the whole cluster.
    package func configuration(
        of topic: Topic,
        on node: NodeID,
        staticBroker: [String: String]
    ) -> EffectiveTopicConfiguration {
        let lookup = ConfigurationLookup(
            topic: topic.configs,
            on: node,
            in: self,
            staticBroker: staticBroker
        )
        var configuration = lookup.effective
        configuration.replicationPath = ReplicationPath(of: topic.name, lookup, at: featureLevel)
        configuration.restrict(to: clusterConfiguration(of: topic, staticBroker: staticBroker))
        configuration.mirror = links.configuration(of: topic.id)
        configuration.undo = undoConfiguration(of: topic)
        configuration.tieringEnd = tieringEnd(of: topic)
        return configuration
    }

    /// The configuration without any one node's ``RetentionDefault``s and dynamic values.
    ///
    /// `staticBroker` supplies the other keys, and all of them below feature level 3.
    package func clusterConfiguration(
        of topic: Topic,
        staticBroker: [String: String] = [:]
    ) -> EffectiveTopicConfiguration {
        clusterLookup(topic.configs, staticBroker: staticBroker).effective
    }

    /// The value that a majority of the nodes uses; `nil` below the key's feature level.
    package func clusterValue(of key: RetentionDefault) -> String? {
        guard featureLevel >= key.level else { return nil }
        let agreed = policies.cluster.retention[key] ?? key.builtIn
        let whenOmitted = key.keepsAll(with: key.builtIn, as: agreed) ? key.builtIn : agreed
        let values = brokers.map { policies[node: $0.id].wanted.retention[key] ?? whenOmitted }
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
        let only = brokers.count == 1 ? brokers.first.map { self.configs(of: .broker($0.id)) } : nil
        return ConfigurationLookup(
            topic: configs,
            dynamicBroker: brokerConfigs.merging(only ?? [:]) { _, own in own },
            staticBroker: staticBroker.merging(clusterValues) { _, cluster in cluster }
        )
    }
}
