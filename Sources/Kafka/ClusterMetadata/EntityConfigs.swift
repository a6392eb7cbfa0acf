import KafkaProtocol
import Platform

/// A single broker, a group or a client metrics subscription, as the owner of a configuration.
package enum ConfigEntity: Sendable, Hashable {
    case broker(NodeID)
    case group(String)
    /// Needs ``FeatureLevel/level3``.
    case clientMetrics(String)

    /// The error for configuring this entity at `level`; `nil` if that is allowed.
    package func refusal(at level: FeatureLevel) -> MetadataError? {
        let needed: FeatureLevel = if case .clientMetrics = self { .level3 } else { .level2 }
        guard level < needed else { return nil }
        let subject =
            switch self {
            case .broker:
                "a value for all brokers is set with --entity-type brokers --entity-default; one"
                    + " for a single broker"
            case .group: "a group's configuration"
            case .clientMetrics: "a client metrics subscription"
            }
        return MetadataError(.invalidRequest, subject, needs: needed, at: level)
    }
}

/// The dynamic configurations of brokers, groups and client metrics subscriptions.
package struct EntityConfigs: Sendable {
    /// The defaults of all brokers.
    private(set) var defaults: [String: String] = [:]
    /// Keys of `defaults` that were set at the initial feature level.
    ///
    /// That level stores the values of a cluster's only broker as defaults, so such a value may have
    /// been given under either name, and can be read and deleted under both.
    private(set) var initialLevelKeys: Set<String> = []
    /// This map and the following ones have no empty entries.
    private(set) var brokers: [NodeID: [String: String]] = [:]
    private(set) var groups = PersistentMap<String, [String: String]>()
    /// By group; see ``DeadLetterAuthors``.
    private(set) var deadLetterAuthors = PersistentMap<String, [String: String]>()
    package private(set) var clientMetrics: [String: [String: String]] = [:]

    mutating func setDefault(_ key: String, to value: String?, at level: FeatureLevel) {
        defaults[key] = value
        if value != nil && level == .initial {
            initialLevelKeys.insert(key)
        } else {
            initialLevelKeys.remove(key)
        }
    }

    mutating func set(_ key: String, to value: String?, of entity: ConfigEntity) {
        func updated(_ old: [String: String]?) -> [String: String]? {
            var configs = old ?? [:]
            configs[key] = value
            return configs.isEmpty ? nil : configs
        }
        switch entity {
        case .broker(let id): brokers[id] = updated(brokers[id])
        case .group(let id) where DeadLetterAuthors.keys.contains(key):
            deadLetterAuthors[id] = updated(deadLetterAuthors[id])
        case .group(let id): groups[id] = updated(groups[id])
        case .clientMetrics(let name): clientMetrics[name] = updated(clientMetrics[name])
        }
    }

    mutating func removeBroker(_ id: NodeID) { brokers[id] = nil }

    /// The records of the defaults whose keys pass the filter, sorted.
    func defaultRecords(where isIncluded: (String) -> Bool) -> [MetadataRecord] {
        defaults.keys.filter(isIncluded).sorted().map {
            .brokerConfig(key: $0, value: defaults[$0])
        }
    }

    /// The records of all entities, sorted.
    var entityRecords: [MetadataRecord] {
        func records(_ entity: ConfigEntity, _ configs: [String: String]?) -> [MetadataRecord] {
            (configs ?? [:]).sorted { $0.key < $1.key }.map {
                .entityConfig(entity, key: $0.key, value: $0.value)
            }
        }
        let ofGroups = groups.keys.sorted().flatMap {
            records(.group($0), groups[$0]) + records(.group($0), deadLetterAuthors[$0])
        }
        return brokers.keys.sorted().flatMap { records(.broker($0), brokers[$0]) } + ofGroups
            + clientMetrics.keys.sorted().flatMap { records(.clientMetrics($0), clientMetrics[$0]) }
    }

    /// The groups that have a configuration, sorted.
    package var configuredGroups: [String] { groups.keys.sorted() }

    package var configuredGroupCount: Int { groups.count }

    /// The broker's own dynamic value, or else that of all brokers; `nil` leaves the setting in force.
    package func number(of setting: DynamicSetting, on broker: NodeID) -> Int? {
        text(of: setting, on: broker).flatMap { Int($0) }
    }

    /// Like ``number(of:on:)``, for a Boolean setting.
    package func flag(of setting: DynamicSetting, on broker: NodeID) -> Bool? {
        text(of: setting, on: broker).flatMap { Bool($0) }
    }

    /// Like ``number(of:on:)``, for ``DynamicSetting/addressLimits``.
    package func addressLimits(on broker: NodeID) -> [String: Int]? {
        text(of: .addressLimits, on: broker).flatMap(ConfigurationValueType.limitsByAddress)
    }

    private func text(of setting: DynamicSetting, on broker: NodeID) -> String? {
        brokers[broker]?[setting.rawValue] ?? defaults[setting.rawValue]
    }

    /// The time in the last ``ClockAcceptance``.
    package var acceptedClockTime: WallTime? {
        defaults[ClockAcceptance.key.name].flatMap { Int64($0) }
            .map { (seconds: Int64) in WallTime(min(max(0, seconds), 1 << 40) * 1_000) }
    }

    package func isCordoned(_ id: NodeID) -> Bool {
        !Cordon.directories(in: brokers[id]?[Cordon.key.name]).isEmpty
    }
}
