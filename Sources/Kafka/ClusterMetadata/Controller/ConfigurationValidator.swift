import KafkaProtocol

/// Computes and checks configuration values, given the feature level and the brokers' defaults.
struct ConfigurationValidator {
    private let level: FeatureLevel
    private let defaults: [String: String]
    private let brokers: [MetadataImage.Broker]
    private let settings: MetadataController.Settings

    init(_ draft: MetadataDraft) {
        level = draft.image.featureLevel
        defaults = draft.image.brokerConfigs
        brokers = draft.image.brokers
        settings = draft.settings
    }

    // MARK: Values

    /// Applies the changes to `configs`, and returns the keys whose values changed.
    func apply(
        _ changes: ConfigurationManager.Changes,
        to configs: inout [String: String],
        badValue code: ErrorCode,
        _ definition: (String) throws(MetadataError) -> ConfigurationKey
    ) throws(MetadataError) -> [String] {
        var keys: [String] = []
        for (key, change) in changes {
            let old = configs[key]
            if change == .delete && old == nil { continue }
            let value = try value(of: try definition(key), after: change, old: old, badValue: code)
            guard value != old else { continue }
            if key == "log.remote.storage.enable", value == "true" {
                try settings.requireObjectStore(for: "\(key)=true", or: code)
            }
            if key == ReplicationPath.defaultKey, value == ReplicationPath.bucket.rawValue {
                try ReplicationPath.checkBucket(for: nil, among: brokers, settings, or: code)
            }
            configs[key] = value
            keys.append(key)
        }
        return keys
    }

    /// The value to store after a change; `nil` if the change deletes the key.
    func value(
        of key: TopicConfigurationKey,
        after change: MetadataController.ConfigChange,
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
            return try key.validated(value, at: level)
        } catch {
            throw .init(code, error.message)
        }
    }

    // MARK: Topics

    static func topicKey(_ name: String) throws(MetadataError) -> TopicConfigurationKey {
        guard let key = TopicConfigurationKey.named(name) else {
            throw .init(.invalidConfig, "unknown topic configuration \(name.quotedInput)")
        }
        return key
    }

    /// The overrides of a new topic as they are stored; for a repeated key the last value counts.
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
            overrides[key] = try Self.topicKey(key).validated(value, at: level)
        }
        try checkTopic(topic, from: nil, to: overrides)
        return overrides
    }

    /// Checks the rules that span several keys; `old` is `nil` for a new topic.
    func checkTopic(
        _ topic: String,
        from old: [String: String]?,
        to new: [String: String]
    ) throws(MetadataError) {
        try checkCompactionLags(topic: new, broker: defaults, or: .invalidConfig)
        try TopicTiering.Change(
            topic: topic,
            old: old,
            new: new,
            defaults: defaults,
            settings: settings
        )
        .check()
        try TopicWriteCaching.check(new, of: topic)
        // Only new values: a restore or the removal of nodes may have left a topic without its racks.
        let changed = new.filter { old?[$0.key] != $0.value }
        if changed[ReplicationPath.key] == ReplicationPath.bucket.rawValue {
            try ReplicationPath.checkBucket(
                for: topic,
                among: brokers,
                settings,
                or: .invalidConfig
            )
        }
        if let mode = changed[TableSettings.modeKey.name] {
            try TableSettings.check(mode: mode, of: topic, among: brokers, settings)
        }
        if let rack = PreferredRack.named(in: changed) {
            try PreferredRack.check(rack, among: brokers)
        }
    }

    /// Kafka's only rule that spans two keys of a topic without tiered storage.
    private func checkCompactionLags(
        topic: [String: String],
        broker: [String: String],
        or code: ErrorCode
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

    // MARK: Brokers

    /// Checks the rules for a broker's dynamic values that go beyond their types.
    func checkBroker(_ configs: [String: String], changed: [String]) throws(MetadataError) {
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
            if level < .level5, BalancerSettings.keys.contains(where: { $0.name == name }) {
                throw .init(.invalidRequest, name, needs: .level5, at: level)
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
}
