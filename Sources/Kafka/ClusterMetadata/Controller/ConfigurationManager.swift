import KafkaProtocol
import KafkaWire

/// Changes the configurations of topics, brokers, groups and client metrics subscriptions.
package enum ConfigurationManager {
    package typealias Changes = [(key: String, change: MetadataController.ConfigChange)]

    package static func alterTopic(
        _ name: String,
        _ changes: Changes,
        validateOnly: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard !name.isEmpty else {
            throw .init(.invalidRequest, "topics have no default resource; name a topic")
        }
        try TopicName.check(name)
        guard let topic = draft.image.topic(name) else {
            throw .init(.unknownTopicOrPartition, "topic '\(name)' does not exist")
        }
        let validator = ConfigurationValidator(draft)
        var configs = topic.configs
        var records: [MetadataRecord] = []
        for (key, change) in changes {
            let old = configs[key]
            if change == .delete && old == nil { continue }
            let definition = try ConfigurationValidator.topicKey(key)
            let value = try validator.value(of: definition, after: change, old: old)
            guard value != old else { continue }
            guard !topic.isInternal || !key.hasPrefix("retention.") else {
                throw .init(
                    .invalidConfig,
                    "'\(name)' is an internal topic that keeps all its records: \(key) cannot be changed"
                )
            }
            configs[key] = value
            records.append(.topicConfig(topicID: topic.id, key: key, value: value))
        }
        try validator.checkTopic(name, from: topic.configs, to: configs)
        try TieringEndRules(draft.image).checkTieringEnd(
            of: topic,
            by: configs,
            staticBroker: draft.settings.brokerConfigs
        )
        if !validateOnly { draft.add(records) }
    }

    /// Changes the defaults of all brokers.
    package static func alterDefaults(
        _ changes: Changes,
        validateOnly: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let validator = ConfigurationValidator(draft)
        var configs = draft.image.brokerConfigs
        let changed = try validator.apply(
            changes,
            to: &configs,
            badValue: .invalidRequest,
            brokerKey
        )
        try validator.checkBroker(configs, changed: changed)
        guard Cordon.directories(in: configs[Cordon.key.name]).isEmpty else {
            throw .init(
                .invalidRequest,
                "\(Cordon.key.name) holds for one broker; name that broker"
            )
        }
        for own in draft.image.entityConfigs.brokers.values {
            try DynamicSetting.checkReachable(with: own.merging(configs) { own, _ in own })
        }
        if !validateOnly { draft.add(changed.map { .brokerConfig(key: $0, value: configs[$0]) }) }
    }

    static func alter(
        _ entity: ConfigEntity,
        _ changes: Changes,
        validateOnly: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        if let refusal = entity.refusal(at: draft.image.featureLevel) { throw refusal }
        let records =
            switch entity {
            case .broker(let id): try records(ofBroker: id, changes, in: draft)
            case .group(let id): try records(ofGroup: id, changes, in: draft)
            case .clientMetrics(let name): try records(ofSubscription: name, changes, in: draft)
            }
        if !validateOnly { draft.add(records) }
    }

    private static func records(
        ofBroker id: NodeID,
        _ changes: Changes,
        in draft: MetadataDraft
    ) throws(MetadataError) -> [MetadataRecord] {
        guard draft.image.broker(id) != nil else {
            throw .init(.invalidRequest, "there is no broker \(id)")
        }
        let validator = ConfigurationValidator(draft)
        var configs = draft.image.configs(of: .broker(id))
        let changed = try validator.apply(
            changes,
            to: &configs,
            badValue: .invalidRequest,
            brokerKey
        )
        let clusterWide =
            DeadLetterKeys.all + BrokerConfigurationKeys.sinceLevel4 + BalancerSettings.keys
        if let key = clusterWide.first(where: { configs[$0.name] != nil }) {
            throw .init(
                .invalidRequest,
                "\(key.name) holds for the whole cluster; set it with --entity-default"
            )
        }
        var defaults = draft.image.brokerConfigs
        var records: [MetadataRecord] = []
        for name in changed {
            records.append(.entityConfig(.broker(id), key: name, value: configs[name]))
            if draft.image.defaultsOwnedByOnlyBroker.contains(name) {
                defaults[name] = nil
                records.append(.brokerConfig(key: name, value: nil))
            }
        }
        try validator.checkBroker(configs.merging(defaults) { own, _ in own }, changed: changed)
        return records
    }

    private static func records(
        ofGroup id: String,
        _ changes: Changes,
        in draft: MetadataDraft
    ) throws(MetadataError) -> [MetadataRecord] {
        let maxBytes = GroupConfigurationKey.maxGroupIDBytes
        guard (1...maxBytes).contains(id.wireByteCount) else {
            throw .init(
                .invalidRequest,
                "the id of a group with a configuration has 1 to \(maxBytes) bytes"
            )
        }
        let validator = ConfigurationValidator(draft)
        var configs = draft.image.configs(of: .group(id))
        let isNew = configs.isEmpty
        let changed = try validator.apply(changes, to: &configs, badValue: .invalidConfig, groupKey)
        let authors = DeadLetterAuthors.records(
            of: id,
            after: changes,
            leadingTo: configs,
            by: draft.origin,
            in: draft.image
        )
        guard !changed.isEmpty else { return authors }
        try GroupConfigurationKey.check(
            changed,
            of: configs,
            in: draft.image,
            staticBroker: draft.settings.brokerConfigs
        )
        guard !isNew || draft.image.entityConfigs.groups.count < GroupConfigurationKey.maxGroups
        else {
            throw .init(
                .policyViolation,
                "at most \(GroupConfigurationKey.maxGroups) groups have a configuration; delete"
                    + " the values of a group that is no longer used"
            )
        }
        return changed.map { .entityConfig(.group(id), key: $0, value: configs[$0]) } + authors
    }

    private static func records(
        ofSubscription name: String,
        _ changes: Changes,
        in draft: MetadataDraft
    ) throws(MetadataError) -> [MetadataRecord] {
        typealias Subscription = ClientMetricsSubscription
        guard (1...Subscription.maxNameBytes).contains(name.wireByteCount) else {
            throw .init(
                .invalidRequest,
                "the name of a subscription has 1 to \(Subscription.maxNameBytes) bytes"
            )
        }
        var configs = draft.image.configs(of: .clientMetrics(name))
        let isNew = configs.isEmpty
        let changed = try ConfigurationValidator(draft)
            .apply(changes, to: &configs, badValue: .invalidRequest, Subscription.key)
        guard !changed.isEmpty else { return [] }
        _ = try Subscription(configs)
        guard !isNew || draft.image.entityConfigs.clientMetrics.count < Subscription.maxCount else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(Subscription.maxCount) client metrics subscriptions;"
                    + " delete one"
            )
        }
        return changed.map { .entityConfig(.clientMetrics(name), key: $0, value: configs[$0]) }
    }

    /// Kafka responds to a broker's bad key or value with `INVALID_REQUEST`, unlike to a topic's.
    private static func brokerKey(_ name: String) throws(MetadataError) -> ConfigurationKey {
        guard let key = BrokerConfigurationKeys.all.first(where: { $0.brokerKey == name }) else {
            throw .init(
                .invalidRequest,
                "\(name.quotedInput) is unknown or cannot be changed while the broker runs; change"
                    + " a setting in the node's configuration, and restart the node"
            )
        }
        return key
    }

    private static func groupKey(_ name: String) throws(MetadataError) -> ConfigurationKey {
        let keys = GroupConfigurationKey.all.map(\.definition)
        guard let key = keys.first(where: { $0.name == name }) else {
            throw .init(
                .invalidConfig,
                "unknown group configuration \(name.quotedInput); expected one of"
                    + " \(keys.map(\.name).joined(separator: ", "))"
            )
        }
        return key
    }
}
