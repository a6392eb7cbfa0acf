import KafkaProtocol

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
struct EntityConfigs: Sendable {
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
    private(set) var clientMetrics: [String: [String: String]] = [:]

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
}

extension MetadataImage {
    /// The dynamic defaults of all brokers.
    package var brokerConfigs: [String: String] { entityConfigs.defaults }

    /// The groups that have a configuration, sorted.
    package var configuredGroups: [String] { entityConfigs.groups.keys.sorted() }

    /// The values of each client metrics subscription, by its name.
    package var clientMetricsConfigs: [String: [String: String]] { entityConfigs.clientMetrics }

    /// The values that were set for this entity alone.
    package func configs(of entity: ConfigEntity) -> [String: String] {
        switch entity {
        case .group(let id): return entityConfigs.groups[id] ?? [:]
        case .clientMetrics(let name): return entityConfigs.clientMetrics[name] ?? [:]
        case .broker(let id):
            var own = entityConfigs.brokers[id] ?? [:]
            for key in defaultsOwnedByOnlyBroker where own[key] == nil {
                own[key] = brokerConfigs[key]
            }
            return own
        }
    }

    /// See ``EntityConfigs/initialLevelKeys``.
    var defaultsOwnedByOnlyBroker: Set<String> {
        brokers.count == 1 ? entityConfigs.initialLevelKeys : []
    }
}
