import KafkaProtocol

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
        from configs: [(key: String, value: String?)]
    ) throws(MetadataProblem) -> [String: String] {
        var overrides: [String: String] = [:]
        for (key, value) in configs.reversed() {
            guard let value else {
                throw .init(.invalidConfig, "\(key.quotedInput) is null; give a value or omit it")
            }
            guard overrides[key] == nil else { continue }
            overrides[key] = try Self.topicKey(key).validated(value, at: decided.featureLevel)
        }
        try checkCompactionLags(topic: overrides, broker: decided.brokerConfigs)
        return overrides
    }

    package mutating func alterTopicConfigs(
        _ name: String,
        _ changes: [(key: String, change: ConfigChange)],
        validateOnly: Bool
    ) throws(MetadataProblem) -> Decision<Void> {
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
                    "'\(name)' is the broker's own topic and is kept whole: \(key) cannot be changed"
                )
            }
            configs[key] = value
            records.append(.topicConfig(topicID: topic.id, key: key, value: value))
        }
        try checkCompactionLags(topic: configs, broker: decided.brokerConfigs)
        return validateOnly ? Decision(records: [], answer: ()) : decide(records, ())
    }

    /// Kafka answers a bad key or value of a broker with `INVALID_REQUEST`, unlike a topic's.
    package mutating func alterBrokerConfigs(
        _ changes: [(key: String, change: ConfigChange)],
        validateOnly: Bool
    ) throws(MetadataProblem) -> Decision<Void> {
        var configs = decided.brokerConfigs
        var records: [MetadataRecord] = []
        for (key, change) in changes {
            let old = configs[key]
            if change == .delete && old == nil { continue }
            guard let known = TopicConfigurationKey.all.first(where: { $0.brokerKey == key }) else {
                throw .init(
                    .invalidRequest,
                    "\(key.quotedInput) is unknown or cannot be changed while the broker runs"
                )
            }
            let value = try changed(known, change, old: old, badValue: .invalidRequest)
            guard value != old else { continue }
            configs[key] = value
            records.append(.brokerConfig(key: key, value: value))
        }
        try checkCompactionLags(topic: [:], broker: configs, or: .invalidRequest)
        return validateOnly ? Decision(records: [], answer: ()) : decide(records, ())
    }

    private static func topicKey(_ name: String) throws(MetadataProblem) -> TopicConfigurationKey {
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
    ) throws(MetadataProblem) -> String? {
        let value: String
        switch change {
        case .set(let new): value = new
        case .delete: return nil
        case .append(let text), .subtract(let text):
            guard key.type.isList else {
                throw .init(.invalidConfig, "\(key.name) is no list to add to or take from")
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

    /// The one rule of Kafka's that spans two keys of a topic without tiered storage.
    private func checkCompactionLags(
        topic: [String: String],
        broker: [String: String],
        or code: ErrorCode = .invalidConfig
    ) throws(MetadataProblem) {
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
