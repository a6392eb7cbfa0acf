import ClusterMetadata
import KafkaMessages
import NodeCore

/// A configuration key as DescribeConfigs reports it.
struct DescribedKey {
    let name: String
    let value: String?
    let source: ConfigurationSource
    /// The layers that set the key, the effective one first.
    var synonyms: [ConfigurationLookup.Layer]
    let type: ConfigType
    let documentation: String
    var isReadOnly = false

    /// A key that a single layer sets.
    init(
        _ name: String,
        _ value: String?,
        from source: ConfigurationSource,
        _ type: ConfigType,
        _ documentation: String
    ) {
        (self.name, self.value, self.source) = (name, value, source)
        (self.type, self.documentation) = (type, documentation)
        synonyms = value.map { [.init(name: name, value: $0, source: source)] } ?? []
    }

    init(_ setting: ReportedSetting) {
        let source: ConfigurationSource = setting.isGiven ? .staticBroker : .builtIn
        self.init(setting.name, setting.value, from: source, setting.type, setting.documentation)
        isReadOnly =
            DynamicSetting(rawValue: setting.name) == nil
            && !BalancerSettings.keys.contains { $0.name == setting.name }
    }

    /// A key with its layers, the effective one first; `name` replaces the key's own name.
    init(
        _ key: TopicConfigurationKey,
        as name: String? = nil,
        _ layers: [ConfigurationLookup.Layer]
    ) {
        let (first, type) = (layers[0], ConfigType(key.type))
        self.init(name ?? key.name, first.value, from: first.source, type, key.documentation)
        // Kafka lists a default as a synonym only under a broker-wide name.
        synonyms = key.brokerKey == nil ? layers.filter { $0.source != .builtIn } : layers
    }

    func entry(
        of resource: ConfigResource,
        for request: DescribeConfigsRequest
    ) -> DescribeConfigsResponse.DescribeConfigsResourceResult {
        var entry = DescribeConfigsResponse.DescribeConfigsResourceResult()
        (entry.name, entry.value) = (name, value)
        (entry.configSource, entry.configType) = (source.rawValue, type.rawValue)
        (entry.readOnly, entry.isSensitive) = (isReadOnly, type == .password)
        // Version 0 has this flag in place of the source.
        entry.isDefault =
            switch resource {
            case .topic: source != .topic
            case .group: source != .group
            case .allBrokers, .broker, .loggers, .clientMetrics: source == .builtIn
            }
        entry.documentation = request.includeDocumentation ? documentation : nil
        guard request.includeSynonyms else { return entry }
        entry.synonyms = synonyms.map { layer in
            var synonym = DescribeConfigsResponse.DescribeConfigsSynonym()
            (synonym.name, synonym.value) = (layer.name, layer.value)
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
