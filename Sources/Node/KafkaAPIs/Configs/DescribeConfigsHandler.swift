import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import KafkaWire
import NodeCore
import RecordAPIs
import Security

/// DescribeConfigs: every key of a resource, with its source and synonyms.
struct DescribeConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4
    let cache: MetadataCache
    let settings: BrokerSettings
    let listeners: [ListenerSettings]
    let queues: QueueChecks

    private typealias Resource = DescribeConfigsRequest.DescribeConfigsResource
    private typealias ResourceResult = DescribeConfigsResponse.DescribeConfigsResult
    private typealias Entry = DescribeConfigsResponse.DescribeConfigsResourceResult

    /// Each lookup goes through all keys of its resource, however few of them are asked for.
    private static let maxRepeats = 1_000

    private struct Asked: Hashable {
        let resource: ConfigResource.Name
        let keys: [String]?
    }

    /// A key with the layers that set it, the one that counts first.
    private struct Described {
        let name: String
        let value: String?
        let source: ConfigurationSource
        let synonyms: [ConfigurationLookup.Layer]
        let type: ConfigType
        let isReadOnly: Bool
        let documentation: String
        /// What version 0 says in place of the source.
        let isDefault: Bool
    }

    func handle(
        _ request: DescribeConfigsRequest,
        _ context: RequestContext
    ) async -> DescribeConfigsResponse? {
        let image = cache.image
        let resources = request.resources.distinct {
            Asked(resource: Self.name(of: $0), keys: $0.configurationKeys)
        }
        // A name of a few bytes asks for kilobytes. The other half of the limit is left for the
        // refusals, which are about as long as the request's entries.
        let limit = context.limits.maxResponseBytes / 2
        var bytes = 0
        var response = DescribeConfigsResponse()
        var seen: Set<ConfigResource.Name> = []
        for (index, resource) in resources.enumerated() {
            var result = ResourceResult()
            let isRepeat = !seen.insert(Self.name(of: resource)).inserted
            if isRepeat && index + 1 - seen.count > Self.maxRepeats {
                result.errorCode = ErrorCode.policyViolation.rawValue
                result.errorMessage =
                    "too many repeats; ask for all keys of a resource in one entry"
            } else if bytes <= limit {
                result = describe(resource, of: request, in: image)
                bytes += Self.encodedBytes(of: result)
                if bytes > limit {
                    result.configs = []
                    result.errorMessage =
                        "the response would exceed \(limit) bytes; ask for this resource and those"
                        + " after it in another request"
                }
            }
            if bytes > limit { result.errorCode = ErrorCode.policyViolation.rawValue }
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            response.results.append(result)
        }
        // One resource at most, since its warnings take a call to every coordinator.
        if request.unknownTaggedFields.contains(where: { $0.tag == PrivateTag.queueWarnings }),
            let first = resources.first, response.results[0].errorCode == 0
        {
            let lines = await queues.warnings(about: Self.name(of: first), for: context.access)
            let text = ByteSlice(lines.joined(separator: "\n"))
            response.results[0].unknownTaggedFields = [
                TaggedField(tag: PrivateTag.queueWarnings, data: text)
            ]
        }
        return response
    }

    private static func name(of resource: Resource) -> ConfigResource.Name {
        .init(type: resource.resourceType, name: resource.resourceName)
    }

    /// An upper bound in every version, without the resource's name.
    private static func encodedBytes(of result: ResourceResult) -> Int {
        var bytes = result.errorMessage?.utf8.count ?? 0
        for entry in result.configs {
            bytes += 16 + entry.name.utf8.count + (entry.value?.utf8.count ?? 0)
            bytes += entry.documentation?.utf8.count ?? 0
            for synonym in entry.synonyms {
                bytes += 8 + synonym.name.utf8.count + (synonym.value?.utf8.count ?? 0)
            }
        }
        return bytes
    }

    private func describe(
        _ resource: Resource,
        of request: DescribeConfigsRequest,
        in image: MetadataImage
    ) -> ResourceResult {
        var result = ResourceResult()
        do {
            let known = try ConfigResource(Self.name(of: resource), on: cache.nodeID, in: image)
            let all = try keys(of: known, image)
            // No list asks for every key, and so does an empty one.
            let wanted = Set(resource.configurationKeys ?? [])
            result.configs = all.filter { wanted.isEmpty || wanted.contains($0.name) }
                .map { Self.entry($0, request) }
        } catch {
            result.errorCode = error.code.rawValue
            result.errorMessage = error.message
        }
        return result
    }

    private func keys(
        of resource: ConfigResource,
        _ image: MetadataImage
    ) throws(MetadataError) -> [Described] {
        switch resource {
        case .topic(let name): return try topicKeys(name, image)
        case .allBrokers:
            let lookup = ConfigurationLookup(
                topic: [:],
                dynamicBroker: image.brokerConfigs,
                staticBroker: settings.brokerConfigs
            )
            // As in Kafka, this resource has only what was set for it.
            return Self.brokerKeys(lookup).filter { $0.source == .dynamicDefaultBroker }
        case .broker(let id):
            let lookup = ConfigurationLookup(
                topic: [:],
                on: id,
                in: image,
                staticBroker: settings.brokerConfigs
            )
            // The settings of another node are not known here.
            let nodeSettings = id == cache.nodeID ? ownSettings : []
            return (Self.brokerKeys(lookup, over: nodeSettings) + creationDefaults + nodeSettings)
                .distinct(by: \.name)
        case .loggers: return BrokerLoggers.names.map(Self.logger)
        case .clientMetrics(let name):
            let configs = image.configs(of: .clientMetrics(name))
            return ClientMetricsSubscription.keys.map { key in
                let layer = ConfigurationLookup.Layer(
                    name: key.name,
                    value: configs[key.name] ?? key.defaultValue,
                    source: configs[key.name] == nil ? .builtIn : .clientMetrics
                )
                return Self.described(
                    key,
                    as: key.name,
                    [layer],
                    isDefault: layer.source == .builtIn
                )
            }
        case .group(let id):
            let lookup = ConfigurationLookup(
                group: id,
                on: cache.nodeID,
                in: image,
                staticBroker: settings.brokerConfigs
            )
            return GroupConfigurationKey.all.map(\.definition).map { key in
                let layers = lookup.layers(of: key)
                let isDefault = layers[0].source != .group
                return Self.described(key, as: key.name, layers, isDefault: isDefault)
            }
        }
    }

    private static func logger(_ name: String) -> Described {
        Described(
            name: name,
            value: BrokerLoggers.level(of: name),
            source: .logger,
            synonyms: [],
            type: .string,
            isReadOnly: false,
            documentation: "The lowest level that this logger writes, until the node restarts.",
            isDefault: false
        )
    }

    private func topicKeys(
        _ name: String,
        _ image: MetadataImage
    ) throws(MetadataError) -> [Described] {
        try MetadataController.checkName(name)
        guard let topic = image.topic(name) else {
            throw .init(.unknownTopicOrPartition, "topic '\(name)' does not exist")
        }
        let lookup = ConfigurationLookup(
            topic: topic.configs,
            on: cache.nodeID,
            in: image,
            staticBroker: settings.brokerConfigs
        )
        return TopicConfigurationKey.listed(for: topic.configs).map { key in
            let layers = lookup.layers(of: key)
            return Self.described(key, as: key.name, layers, isDefault: layers[0].source != .topic)
        }
    }

    /// The keys of a broker that can change while it runs.
    private static func brokerKeys(
        _ lookup: ConfigurationLookup,
        over settings: [Described] = []
    ) -> [Described] {
        let defaults = BrokerConfigurationKeys.topicDefaults.map { key -> Described in
            let layers = lookup.layers(of: key)
            return described(
                key,
                as: layers[0].name,
                layers,
                isDefault: layers[0].source == .builtIn
            )
        }
        let dynamic = BrokerConfigurationKeys.ofNode.compactMap { key -> Described? in
            let layers = lookup.layers(of: key).filter {
                $0.source == .dynamicBroker || $0.source == .dynamicDefaultBroker
            }
            guard !layers.isEmpty else { return nil }
            let overridden = settings.first { $0.name == key.name }?.synonyms ?? []
            return described(key, as: key.name, layers + overridden, isDefault: false)
        }
        return defaults + dynamic
    }

    /// What a topic gets that names neither number.
    private var creationDefaults: [Described] {
        [
            Self.described(
                "num.partitions",
                "\(settings.defaultPartitions)",
                .int,
                in: settings
            ),
            Self.described(
                "default.replication.factor",
                "\(settings.defaultReplicationFactor)",
                .int,
                in: settings
            ),
        ]
    }

    private var ownSettings: [Described] {
        // The port may have been chosen when the listener was bound.
        let advertised = listeners.map { "\($0.name)://\($0.advertisedAddress)" }.joined(
            separator: ","
        )
        return [Self.described("advertised.listeners", advertised, .list, in: settings)]
            + dynamicStores + settings.reported.map { Self.described($0) }
    }

    private var dynamicStores: [Described] {
        (settings.stores?.described ?? [:]).sorted { $0.key.name < $1.key.name }.map { key, value in
            Described(
                name: key.name,
                value: value,
                source: .dynamicBroker,
                synonyms: value.map { [.init(name: key.name, value: $0, source: .dynamicBroker)] }
                    ?? [],
                type: key.key.isHidden ? .password : .string,
                isReadOnly: false,
                documentation: "Part of a listener's key or trust store, kept on this broker.",
                isDefault: false
            )
        }
    }

    /// A setting whose value the node has resolved.
    private static func described(
        _ name: String,
        _ value: String,
        _ type: ConfigType,
        in settings: BrokerSettings
    ) -> Described {
        let reported = settings.reported.first { $0.name == name }
        return described(
            ReportedSetting(
                name: name,
                value: value,
                type: type,
                isGiven: reported?.isGiven ?? false,
                documentation: reported?.documentation ?? ""
            )
        )
    }

    private static func described(_ setting: ReportedSetting) -> Described {
        let source: ConfigurationSource = setting.isGiven ? .staticBroker : .builtIn
        let layer = setting.value.map {
            ConfigurationLookup.Layer(name: setting.name, value: $0, source: source)
        }
        return Described(
            name: setting.name,
            value: setting.value,
            source: source,
            synonyms: layer.map { [$0] } ?? [],
            type: setting.type,
            isReadOnly: DynamicSetting(rawValue: setting.name) == nil,
            documentation: setting.documentation,
            isDefault: !setting.isGiven
        )
    }

    private static func described(
        _ key: TopicConfigurationKey,
        as name: String,
        _ layers: [ConfigurationLookup.Layer],
        isDefault: Bool
    ) -> Described {
        Described(
            name: name,
            value: layers[0].value,
            source: layers[0].source,
            // Kafka lists a default as a synonym only under a broker-wide name.
            synonyms: key.brokerKey == nil ? layers.filter { $0.source != .builtIn } : layers,
            type: ConfigType(key.type),
            isReadOnly: false,
            documentation: key.documentation,
            isDefault: isDefault
        )
    }

    private static func entry(_ key: Described, _ request: DescribeConfigsRequest) -> Entry {
        var entry = Entry()
        entry.name = key.name
        entry.value = key.value
        entry.isDefault = key.isDefault
        entry.configSource = key.source.rawValue
        entry.configType = key.type.rawValue
        entry.readOnly = key.isReadOnly
        entry.isSensitive = key.type == .password
        entry.documentation = request.includeDocumentation ? key.documentation : nil
        guard request.includeSynonyms else { return entry }
        entry.synonyms = key.synonyms.map { layer in
            var synonym = DescribeConfigsResponse.DescribeConfigsSynonym()
            synonym.name = layer.name
            synonym.value = layer.value
            synonym.source = layer.source.rawValue
            return synonym
        }
        return entry
    }
}

extension ConfigType {
    fileprivate init(_ type: ConfigurationValueType) {
        self =
            switch type {
            case .boolean: .boolean
            case .choice, .addressLimits, .text: .string
            case .int: .int
            case .long: .long
            case .ratio: .double
            case .list, .textList, .replicaList: .list
            }
    }
}
