import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// The kinds of resource that have a configuration.
private enum ConfigResource {
    static let topic: Int8 = 2
    static let broker: Int8 = 4
}

/// DescribeConfigs: every key of a topic, or of the broker, with its source and synonyms.
struct DescribeConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4
    let broker: BrokerServices

    private struct Asked: Hashable {
        let type: Int8
        let name: String
        let keys: [String]?
    }

    func handle(
        _ request: DescribeConfigsRequest,
        _ context: RequestContext
    ) async -> DescribeConfigsResponse? {
        var response = DescribeConfigsResponse()
        let resources = request.resources.distinct {
            Asked(type: $0.resourceType, name: $0.resourceName, keys: $0.configurationKeys)
        }
        for resource in resources {
            var result = DescribeConfigsResponse.DescribeConfigsResult()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            switch resource.resourceType {
            case ConfigResource.topic: describeTopic(resource, request, &result)
            case ConfigResource.broker: describeBroker(resource, request, &result)
            default:
                result.errorCode = ErrorCode.invalidRequest.rawValue
                result.errorMessage =
                    "resources of type \(resource.resourceType) have no configuration"
            }
            response.results.append(result)
        }
        return response
    }

    private func describeTopic(
        _ resource: DescribeConfigsRequest.DescribeConfigsResource,
        _ request: DescribeConfigsRequest,
        _ result: inout DescribeConfigsResponse.DescribeConfigsResult
    ) {
        guard let topic = broker.image.topic(resource.resourceName) else {
            result.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
            return
        }
        let lookup = ConfigurationLookup(
            topic: topic.configs,
            dynamicBroker: broker.image.brokerConfigs,
            staticBroker: broker.settings.brokerConfigs
        )
        for key in TopicConfigurationKey.all where resource.asks(for: key.name) {
            result.configs.append(
                entry(
                    key.name,
                    lookup.layers(of: key),
                    key,
                    request,
                    isDefault: topic.configs[key.name] == nil
                )
            )
        }
    }

    private func describeBroker(
        _ resource: DescribeConfigsRequest.DescribeConfigsResource,
        _ request: DescribeConfigsRequest,
        _ result: inout DescribeConfigsResponse.DescribeConfigsResult
    ) {
        guard broker.isBroker(resource.resourceName) else {
            result.errorCode = ErrorCode.invalidRequest.rawValue
            result.errorMessage = "there is no broker \(resource.resourceName)"
            return
        }
        let isOwn = !resource.resourceName.isEmpty && !broker.hasSeveralBrokers
        let lookup = ConfigurationLookup(
            topic: [:],
            dynamicBroker: broker.image.brokerConfigs,
            dynamicSource: isOwn ? .dynamicBroker : .dynamicDefaultBroker,
            staticBroker: broker.settings.brokerConfigs
        )
        for key in TopicConfigurationKey.all {
            guard let name = key.brokerKey, resource.asks(for: name) else { continue }
            let layers = lookup.layers(of: key)
            result.configs.append(
                entry(name, layers, key, request, isDefault: layers[0].source == .builtIn)
            )
        }
        let defaults = [
            ("num.partitions", "\(broker.settings.defaultPartitions)"),
            ("default.replication.factor", "\(broker.settings.defaultReplicationFactor)"),
        ]
        for (name, value) in defaults where resource.asks(for: name) {
            var entry = DescribeConfigsResponse.DescribeConfigsResourceResult()
            entry.name = name
            entry.value = value
            entry.configSource = ConfigurationSource.staticBroker.rawValue
            entry.configType = TopicConfigurationKey.Kind.int(0...0).wireType
            entry.readOnly = true
            result.configs.append(entry)
        }
    }

    private func entry(
        _ name: String,
        _ layers: [ConfigurationLookup.Layer],
        _ key: TopicConfigurationKey,
        _ request: DescribeConfigsRequest,
        isDefault: Bool
    ) -> DescribeConfigsResponse.DescribeConfigsResourceResult {
        var entry = DescribeConfigsResponse.DescribeConfigsResourceResult()
        entry.name = name
        entry.value = layers[0].value
        entry.isDefault = isDefault
        entry.configSource = layers[0].source.rawValue
        entry.configType = key.kind.wireType
        entry.readOnly = key.whyFixed != nil
        if request.includeDocumentation { entry.documentation = key.documentation }
        if request.includeSynonyms {
            entry.synonyms = layers.map { layer in
                var synonym = DescribeConfigsResponse.DescribeConfigsSynonym()
                synonym.name = layer.name
                synonym.value = layer.value
                synonym.source = layer.source.rawValue
                return synonym
            }
        }
        return entry
    }
}

extension DescribeConfigsRequest.DescribeConfigsResource {
    /// No list asks for every key, and so does an empty one.
    fileprivate func asks(for key: String) -> Bool {
        guard let configurationKeys, !configurationKeys.isEmpty else { return true }
        return configurationKeys.contains(key)
    }
}

extension TopicConfigurationKey.Kind {
    /// The type as DescribeConfigs numbers it (KIP-569).
    fileprivate var wireType: Int8 {
        switch self {
        case .boolean: 1
        case .choice: 2
        case .int: 3
        case .long: 5
        case .double: 6
        case .list: 7
        }
    }
}

/// IncrementalAlterConfigs: changes single keys (KIP-339).
struct IncrementalAlterConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    let broker: BrokerServices

    func handle(
        _ request: IncrementalAlterConfigsRequest,
        _ context: RequestContext
    ) async -> IncrementalAlterConfigsResponse? {
        var response = IncrementalAlterConfigsResponse()
        for resource in request.resources {
            var result = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            do {
                try await broker.alterConfigs(
                    of: resource.resourceType,
                    resource.resourceName,
                    try resource.configs.map(Self.alteration),
                    validateOnly: request.validateOnly
                )
            } catch {
                result.errorCode = error.code.rawValue
                result.errorMessage = error.message
            }
            response.responses.append(result)
        }
        return response
    }

    private static func alteration(
        _ config: IncrementalAlterConfigsRequest.AlterableConfig
    ) throws(MetadataProblem) -> MetadataCommand.ConfigAlteration {
        if config.configOperation == 1 { return .init(config.name, .delete) }
        guard let value = config.value else { throw .noValue(of: config.name) }
        switch config.configOperation {
        case 0: return .init(config.name, .set(value))
        case 2: return .init(config.name, .append(value))
        case 3: return .init(config.name, .subtract(value))
        default:
            throw .init(.invalidRequest, "unknown operation \(config.configOperation)")
        }
    }
}

/// AlterConfigs: what is given takes the place of all that was set.
struct AlterConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    let broker: BrokerServices

    func handle(
        _ request: AlterConfigsRequest,
        _ context: RequestContext
    ) async -> AlterConfigsResponse? {
        var response = AlterConfigsResponse()
        for resource in request.resources {
            var result = AlterConfigsResponse.AlterConfigsResourceResponse()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            do {
                try await broker.alterConfigs(
                    of: resource.resourceType,
                    resource.resourceName,
                    try Self.replacement(resource),
                    validateOnly: request.validateOnly
                )
            } catch {
                result.errorCode = error.code.rawValue
                result.errorMessage = error.message
            }
            response.responses.append(result)
        }
        return response
    }

    /// Takes away every other key, whatever is set by the time this is decided.
    private static func replacement(
        _ resource: AlterConfigsRequest.AlterConfigsResource
    ) throws(MetadataProblem) -> [MetadataCommand.ConfigAlteration] {
        var changes: [MetadataCommand.ConfigAlteration] = []
        for config in resource.configs {
            guard let value = config.value else { throw .noValue(of: config.name) }
            changes.append(.init(config.name, .set(value)))
        }
        let given = Set(changes.map(\.key))
        let keys = TopicConfigurationKey.all.compactMap {
            resource.resourceType == ConfigResource.topic ? $0.name : $0.brokerKey
        }
        return changes + keys.filter { !given.contains($0) }.map { .init($0, .delete) }
    }
}

extension MetadataProblem {
    fileprivate static func noValue(of key: String) -> MetadataProblem {
        .init(.invalidRequest, "'\(key)' has no value")
    }
}

extension BrokerServices {
    /// All have one configuration, which is that of a single broker only where there is no other.
    fileprivate var hasSeveralBrokers: Bool { image.brokers.count > 1 }

    /// Changes the configuration of a topic or of the brokers.
    fileprivate func alterConfigs(
        of type: Int8,
        _ name: String,
        _ changes: [MetadataCommand.ConfigAlteration],
        validateOnly: Bool
    ) async throws(MetadataProblem) {
        var keys: Set<String> = []
        for change in changes where !keys.insert(change.key).inserted {
            throw .init(.invalidRequest, "'\(change.key)' is named twice")
        }
        switch type {
        case ConfigResource.topic:
            try await metadata.write(
                MetadataCommand(
                    .alterTopicConfigs(topic: name, changes, validateOnly: validateOnly)
                )
            ).requireDone()
        case ConfigResource.broker:
            guard isBroker(name) else {
                throw .init(.invalidRequest, "there is no broker \(name)")
            }
            if !name.isEmpty && hasSeveralBrokers {
                return try Self.checkChangesNothing(changes)
            }
            try await metadata.write(
                MetadataCommand(.alterBrokerConfigs(changes, validateOnly: validateOnly))
            ).requireDone()
        default:
            throw .init(.invalidRequest, "resources of type \(type) have no configuration")
        }
    }

    /// One broker of several can be given no value, so it has none to delete either; that is asked for
    /// all the same, by kafka-reassign-partitions after each reassignment.
    private static func checkChangesNothing(
        _ changes: [MetadataCommand.ConfigAlteration]
    ) throws(MetadataProblem) {
        guard changes.contains(where: { $0.change != .delete }) else { return }
        throw .init(
            .invalidRequest,
            "a single broker has no configuration of its own; set it for all of them, with"
                + " kafka-configs --entity-type brokers --entity-default"
        )
    }
}
