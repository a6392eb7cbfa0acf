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
import ServerDefaults

/// DescribeConfigs: every key of a resource, with its source and synonyms.
struct DescribeConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4
    let cache: MetadataCache
    let settings: BrokerSettings
    let listeners: [ListenerSettings]
    let queues: QueueChecks

    private typealias Resource = DescribeConfigsRequest.DescribeConfigsResource
    private typealias ResourceResult = DescribeConfigsResponse.DescribeConfigsResult

    /// Each lookup goes through all keys of its resource, however few of them are asked for.
    private static let maxRepeats = 1_000

    private struct Asked: Hashable {
        let resource: ConfigResource.Name
        let keys: [String]?
    }

    func handle(
        _ request: DescribeConfigsRequest,
        _ context: RequestContext
    ) async -> DescribeConfigsResponse? {
        let image = cache.image
        let isLink = ClusterLink.isClientID(context.clientID)
        let resources = request.resources.distinct {
            Asked(resource: Self.name(of: $0), keys: $0.configurationKeys)
        }
        // A short name can ask for kilobytes. The other half of the limit is reserved for the
        // errors, which are about as long as the request's entries.
        let limit = context.limits.maxResponseBytes / 2
        var bytes = 0
        var response = DescribeConfigsResponse()
        var seen: Set<ConfigResource.Name> = []
        for (index, resource) in resources.enumerated() {
            var result = ResourceResult(Self.name(of: resource))
            let isRepeat = !seen.insert(Self.name(of: resource)).inserted
            if isRepeat && index + 1 - seen.count > Self.maxRepeats {
                result.errorCode = ErrorCode.policyViolation.rawValue
                result.errorMessage =
                    "too many repeats; ask for all keys of a resource in one entry"
            } else if bytes <= limit {
                result = describe(resource, of: request, in: image, forLink: isLink)
                bytes += Self.encodedBytes(of: result)
                if bytes > limit {
                    result.configs = []
                    result.errorMessage =
                        "the response would exceed \(limit) bytes; ask for this resource and those"
                        + " after it in another request"
                }
            }
            if bytes > limit { result.errorCode = ErrorCode.policyViolation.rawValue }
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
        in image: MetadataImage,
        forLink: Bool
    ) -> ResourceResult {
        var result = ResourceResult(Self.name(of: resource))
        do {
            let known = try ConfigResource(Self.name(of: resource), on: cache.nodeID, in: image)
            let all = try keys(of: known, image, forLink: forLink)
            // A null or empty list asks for every key.
            let wanted = Set(resource.configurationKeys ?? [])
            result.configs = all.filter { wanted.isEmpty || wanted.contains($0.name) }
                .map { $0.entry(of: known, for: request) }
        } catch {
            result.errorCode = error.code.rawValue
            result.errorMessage = error.message
        }
        return result
    }

    private func keys(
        of resource: ConfigResource,
        _ image: MetadataImage,
        forLink: Bool
    ) throws(MetadataError) -> [DescribedKey] {
        switch resource {
        case .topic(let name): return try topicKeys(name, image, forLink: forLink)
        case .allBrokers:
            let lookup = ConfigurationLookup(
                topic: [:],
                dynamicBroker: image.brokerConfigs,
                staticBroker: settings.brokerConfigs
            )
            // As in Kafka, this resource has only the keys that were set for it.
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
                return DescribedKey(key, [layer])
            }
        case .group(let id):
            let lookup = ConfigurationLookup(
                group: id,
                on: cache.nodeID,
                in: image,
                staticBroker: settings.brokerConfigs
            )
            return GroupConfigurationKey.all.map(\.definition).map {
                DescribedKey($0, lookup.layers(of: $0))
            }
        }
    }

    private static func logger(_ name: String) -> DescribedKey {
        let documentation = "The lowest level that this logger writes, until the node restarts."
        var key = DescribedKey(
            name,
            BrokerLoggers.level(of: name),
            from: .logger,
            .string,
            documentation
        )
        key.synonyms = []
        return key
    }

    private func topicKeys(
        _ name: String,
        _ image: MetadataImage,
        forLink: Bool
    ) throws(MetadataError) -> [DescribedKey] {
        try TopicName.check(name)
        guard let topic = image.topic(name) else {
            throw .init(.unknownTopicOrPartition, "topic '\(name)' does not exist")
        }
        let lookup = ConfigurationLookup(
            topic: topic.configs,
            on: cache.nodeID,
            in: image,
            staticBroker: settings.brokerConfigs
        )
        // A mirror applies these values on all its replicas, so one node's mistake must not reach it.
        let agreed =
            forLink
            ? TopicConfigurationResolver(image).clusterLookup(
                topic.configs,
                staticBroker: settings.brokerConfigs
            ) : nil
        let path = ReplicationPath(of: name, lookup, at: image.featureLevel)
        return TopicConfigurationKey.listed(for: topic.configs, path: path).map { key in
            let own = lookup.layers(of: key)
            guard let layers = agreed?.layers(of: key), layers.first?.value != own.first?.value
            else { return DescribedKey(key, own) }
            return DescribedKey(key, layers)
        }
    }

    /// The keys of a broker that can change while it runs.
    private static func brokerKeys(
        _ lookup: ConfigurationLookup,
        over settings: [DescribedKey] = []
    ) -> [DescribedKey] {
        let defaults = BrokerConfigurationKeys.topicDefaults.map { key -> DescribedKey in
            let layers = lookup.layers(of: key)
            return DescribedKey(key, as: layers[0].name, layers)
        }
        let dynamic = BrokerConfigurationKeys.ofNode.compactMap { key -> DescribedKey? in
            let layers = lookup.layers(of: key).filter {
                $0.source == .dynamicBroker || $0.source == .dynamicDefaultBroker
            }
            guard !layers.isEmpty else { return nil }
            let overridden = settings.first { $0.name == key.name }?.synonyms ?? []
            return DescribedKey(key, layers + overridden)
        }
        return defaults + dynamic
    }

    /// The defaults for a new topic.
    private var creationDefaults: [DescribedKey] {
        [
            resolved("num.partitions", "\(settings.options.defaultPartitions)", .int),
            resolved("default.replication.factor", "\(settings.defaultReplicationFactor)", .int),
        ]
    }

    private var ownSettings: [DescribedKey] {
        // The port may have been chosen when the listener was bound.
        let advertised = listeners.map { "\($0.name)://\($0.advertisedAddress)" }.joined(
            separator: ","
        )
        return [resolved("advertised.listeners", advertised, .list)]
            + dynamicStores + settings.reported.map { DescribedKey($0) }
    }

    private var dynamicStores: [DescribedKey] {
        (settings.stores?.described ?? [:]).sorted { $0.key.name < $1.key.name }.map { key, value in
            let documentation = "Part of a listener's key or trust store, kept on this broker."
            let type: ConfigType = key.key.isHidden ? .password : .string
            return DescribedKey(key.name, value, from: .dynamicBroker, type, documentation)
        }
    }

    /// A setting whose value the node has resolved.
    private func resolved(_ name: String, _ value: String, _ type: ConfigType) -> DescribedKey {
        let reported = settings.reported.first { $0.name == name }
        return DescribedKey(
            ReportedSetting(
                name: name,
                value: value,
                type: type,
                isGiven: reported?.isGiven ?? false,
                documentation: reported?.documentation ?? ""
            )
        )
    }
}
