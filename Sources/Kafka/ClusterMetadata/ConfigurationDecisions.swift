import KafkaProtocol
import KafkaWire

/// What requests change in configurations.
extension MetadataController {
    /// One change of one key (KIP-339).
    package enum ConfigChange: Sendable, Equatable {
        case set(String)
        /// Of a key that is not set, known or not, it changes nothing: tools clean up like that.
        case delete
        /// Adds to, or takes from, a list.
        case append(String)
        case subtract(String)
    }

    /// The overrides of a new topic as they are stored; of a repeated key the last value counts.
    func overrides(
        of topic: String,
        from configs: [(key: String, value: String?)]
    ) throws(MetadataError) -> [String: String] {
        var overrides: [String: String] = [:]
        for (key, value) in configs.reversed() {
            guard let value else {
                throw .init(.invalidConfig, "\(key.quotedInput) is null; give a value or omit it")
            }
            guard overrides[key] == nil else { continue }
            overrides[key] = try Self.topicKey(key).validated(value, at: decided.featureLevel)
        }
        try checkCompactionLags(topic: overrides, broker: decided.brokerConfigs)
        try checkTiering(of: topic, from: nil, to: overrides)
        try TopicWriteCaching.check(overrides, of: topic)
        return overrides
    }

    package mutating func alterTopicConfigs(
        _ name: String,
        _ changes: [(key: String, change: ConfigChange)],
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        guard !name.isEmpty else {
            throw .init(.invalidRequest, "topics have no default resource; name a topic")
        }
        try Self.checkName(name)
        guard let topic = decided.topic(name) else {
            throw .init(.unknownTopicOrPartition, "topic '\(name)' does not exist")
        }
        var configs = topic.configs
        var records: [MetadataRecord] = []
        for (key, change) in changes {
            let old = configs[key]
            if change == .delete && old == nil { continue }
            let value = try changed(try Self.topicKey(key), change, old: old)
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
        try checkCompactionLags(topic: configs, broker: decided.brokerConfigs)
        try checkTiering(of: name, from: topic.configs, to: configs)
        try TopicWriteCaching.check(configs, of: name)
        return validateOnly ? Decision(records: [], result: ()) : decide(records, ())
    }

    /// Changes the defaults of all brokers.
    package mutating func alterBrokerConfigs(
        _ changes: [(key: String, change: ConfigChange)],
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        var configs = decided.brokerConfigs
        let changed = try apply(changes, to: &configs, badValue: .invalidRequest, Self.brokerKey)
        try checkBroker(configs, changed: changed)
        for own in decided.entityConfigs.brokers.values {
            try DynamicSetting.checkReachable(with: own.merging(configs) { own, _ in own })
        }
        let records = changed.map { MetadataRecord.brokerConfig(key: $0, value: configs[$0]) }
        return validateOnly ? Decision(records: [], result: ()) : decide(records, ())
    }

    package mutating func alterConfigs(
        of entity: ConfigEntity,
        _ changes: [(key: String, change: ConfigChange)],
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        if let refusal = entity.refusal(at: decided.featureLevel) { throw refusal }
        let records: [MetadataRecord]
        switch entity {
        case .broker(let id): records = try configRecords(ofBroker: id, changes)
        case .group(let id): records = try configRecords(ofGroup: id, changes)
        case .clientMetrics(let name): records = try configRecords(ofSubscription: name, changes)
        }
        return validateOnly ? Decision(records: [], result: ()) : decide(records, ())
    }

    private func configRecords(
        ofBroker id: Int32,
        _ changes: [(key: String, change: ConfigChange)]
    ) throws(MetadataError) -> [MetadataRecord] {
        guard decided.broker(id) != nil else {
            throw .init(.invalidRequest, "there is no broker \(id)")
        }
        var configs = decided.configs(of: .broker(id))
        let changed = try apply(changes, to: &configs, badValue: .invalidRequest, Self.brokerKey)
        let clusterWide = DeadLetterKeys.all + BrokerConfigurationKeys.sinceLevel4
        if let key = clusterWide.first(where: { configs[$0.name] != nil }) {
            throw .init(
                .invalidRequest,
                "\(key.name) holds for the whole cluster; set it with --entity-default"
            )
        }
        var defaults = decided.brokerConfigs
        var records: [MetadataRecord] = []
        for name in changed {
            records.append(.entityConfig(.broker(id), key: name, value: configs[name]))
            if decided.defaultsOwnedByOnlyBroker.contains(name) {
                defaults[name] = nil
                records.append(.brokerConfig(key: name, value: nil))
            }
        }
        let merged = configs.merging(defaults) { own, _ in own }
        try checkBroker(merged, changed: changed)
        return records
    }

    private func configRecords(
        ofGroup id: String,
        _ changes: [(key: String, change: ConfigChange)]
    ) throws(MetadataError) -> [MetadataRecord] {
        let maxBytes = GroupConfigurationKey.maxGroupIDBytes
        guard (1...maxBytes).contains(id.wireByteCount) else {
            throw .init(
                .invalidRequest,
                "the id of a group with a configuration has 1 to \(maxBytes) bytes"
            )
        }
        var configs = decided.configs(of: .group(id))
        let isNew = configs.isEmpty
        let changed = try apply(changes, to: &configs, badValue: .invalidConfig, Self.groupKey)
        let authors = DeadLetterAuthors.records(
            of: id,
            after: changes,
            leadingTo: configs,
            by: origin,
            in: decided
        )
        guard !changed.isEmpty else { return authors }
        try GroupConfigurationKey.check(
            changed,
            of: configs,
            in: decided,
            staticBroker: settings.brokerConfigs
        )
        guard !isNew || decided.entityConfigs.groups.count < GroupConfigurationKey.maxGroups else {
            throw .init(
                .policyViolation,
                "at most \(GroupConfigurationKey.maxGroups) groups have a configuration; delete"
                    + " the values of a group that is no longer used"
            )
        }
        return changed.map { .entityConfig(.group(id), key: $0, value: configs[$0]) } + authors
    }

    private func configRecords(
        ofSubscription name: String,
        _ changes: [(key: String, change: ConfigChange)]
    ) throws(MetadataError) -> [MetadataRecord] {
        typealias Subscription = ClientMetricsSubscription
        guard (1...Subscription.maxNameBytes).contains(name.wireByteCount) else {
            throw .init(
                .invalidRequest,
                "the name of a subscription has 1 to \(Subscription.maxNameBytes) bytes"
            )
        }
        var configs = decided.configs(of: .clientMetrics(name))
        let isNew = configs.isEmpty
        let changed = try apply(changes, to: &configs, badValue: .invalidRequest, Subscription.key)
        guard !changed.isEmpty else { return [] }
        _ = try Subscription(configs)
        guard !isNew || decided.clientMetricsConfigs.count < Subscription.maxCount else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(Subscription.maxCount) client metrics subscriptions;"
                    + " delete one"
            )
        }
        return changed.map { .entityConfig(.clientMetrics(name), key: $0, value: configs[$0]) }
    }

    /// The rules for a broker's dynamic values beyond their types.
    private func checkBroker(_ configs: [String: String], changed: [String]) throws(MetadataError) {
        let level = decided.featureLevel
        for name in changed {
            guard let value = configs[name] else { continue }
            if level < .level3,
                BrokerConfigurationKeys.sinceLevel3.contains(where: { $0.name == name })
            {
                throw .init(.invalidRequest, name, needs: .level3, at: level)
            }
            if level < .level4,
                BrokerConfigurationKeys.sinceLevel4.contains(where: { $0.name == name })
            {
                throw .init(.invalidRequest, name, needs: .level4, at: level)
            }
            if let key = GroupConfigurationKey.all.first(where: { $0.definition.brokerKey == name })
            {
                try key.checkBounds(
                    of: value,
                    staticBroker: settings.brokerConfigs,
                    or: .invalidRequest
                )
            }
        }
        try checkCompactionLags(topic: [:], broker: configs, or: .invalidRequest)
        try DynamicSetting.checkReachable(with: configs)
    }

    /// Returns the keys whose values changed.
    private func apply(
        _ changes: [(key: String, change: ConfigChange)],
        to configs: inout [String: String],
        badValue code: ErrorCode,
        _ definition: (String) throws(MetadataError) -> ConfigurationKey
    ) throws(MetadataError) -> [String] {
        var keys: [String] = []
        for (key, change) in changes {
            let old = configs[key]
            if change == .delete && old == nil { continue }
            let value = try changed(try definition(key), change, old: old, badValue: code)
            guard value != old else { continue }
            if key == "log.remote.storage.enable", value == "true" {
                try settings.requireObjectStore(for: key, or: code)
            }
            configs[key] = value
            keys.append(key)
        }
        return keys
    }

    /// Kafka answers a bad key or value of a broker with `INVALID_REQUEST`, unlike a topic's.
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

    private static func topicKey(_ name: String) throws(MetadataError) -> TopicConfigurationKey {
        guard let key = TopicConfigurationKey.named(name) else {
            throw .init(.invalidConfig, "unknown topic configuration \(name.quotedInput)")
        }
        return key
    }

    private func changed(
        _ key: TopicConfigurationKey,
        _ change: ConfigChange,
        old: String?,
        badValue code: ErrorCode = .invalidConfig
    ) throws(MetadataError) -> String? {
        let value: String
        switch change {
        case .set(let new): value = new
        case .delete: return nil
        case .append(let text), .subtract(let text):
            guard key.type.isList else {
                throw .init(.invalidConfig, "\(key.name) is not a list; use SET")
            }
            let given = ConfigurationValueType.elements(of: text).filter { !$0.isEmpty }
            var list = ConfigurationValueType.elements(of: old ?? key.defaultValue)
            if case .append = change {
                var present = Set(list)
                list += given.filter { present.insert($0).inserted }
            } else {
                let removed = Set(given)
                list.removeAll { removed.contains($0) }
            }
            value = list.joined(separator: ",")
        }
        do {
            return try key.validated(value, at: decided.featureLevel)
        } catch {
            throw .init(code, error.message)
        }
    }

    private func checkTiering(
        of topic: String,
        from old: [String: String]?,
        to new: [String: String]
    ) throws(MetadataError) {
        try TopicTiering.Change(
            topic: topic,
            old: old,
            new: new,
            defaults: decided.brokerConfigs,
            settings: settings
        ).check()
    }

    /// The one rule of Kafka's that spans two keys of a topic without tiered storage.
    private func checkCompactionLags(
        topic: [String: String],
        broker: [String: String],
        or code: ErrorCode = .invalidConfig
    ) throws(MetadataError) {
        let lookup = ConfigurationLookup(
            topic: topic,
            dynamicBroker: broker,
            staticBroker: settings.brokerConfigs
        )
        guard let least = Int64(lookup.value(of: try Self.topicKey("min.compaction.lag.ms"))),
            let most = Int64(lookup.value(of: try Self.topicKey("max.compaction.lag.ms"))),
            least > most
        else { return }
        throw .init(
            code,
            "min.compaction.lag.ms is \(least); expected at most max.compaction.lag.ms, \(most)"
        )
    }
}
