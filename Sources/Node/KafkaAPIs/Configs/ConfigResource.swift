import ClusterMetadata
import KafkaProtocol

/// A resource that has a configuration.
enum ConfigResource {
    case topic(String)
    /// The defaults that all brokers share.
    case allBrokers
    case broker(NodeID)
    /// The log levels of this node.
    case loggers
    case group(String)
    case clientMetrics(String)

    /// A resource as a request names it.
    struct Name: Hashable {
        let type: Int8
        let name: String
    }

    /// A broker must be registered; any other resource need not exist.
    init(_ asked: Name, on nodeID: NodeID, in image: MetadataImage) throws(MetadataError) {
        switch ConfigResourceType(rawValue: asked.type) {
        case .topic?: self = .topic(asked.name)
        case .broker? where asked.name.isEmpty: self = .allBrokers
        case .broker?:
            guard let id = Int32(asked.name).map(NodeID.init(_:)), image.broker(id) != nil else {
                throw .init(.invalidRequest, "there is no broker \(asked.name.quotedInput)")
            }
            self = .broker(id)
        case .brokerLogger?:
            guard Int32(asked.name).map(NodeID.init(_:)) == nodeID else {
                throw .init(
                    .invalidRequest,
                    "this is broker \(nodeID), not \(asked.name.quotedInput); ask each broker for"
                        + " its own loggers"
                )
            }
            self = .loggers
        case .group?:
            guard !asked.name.isEmpty else {
                throw .init(.invalidRequest, "groups have no default resource; name a group")
            }
            self = .group(asked.name)
        case .clientMetrics?:
            guard !asked.name.isEmpty else {
                throw .init(.invalidRequest, "name a client metrics subscription")
            }
            self = .clientMetrics(asked.name)
        case nil:
            throw .init(
                .invalidRequest,
                "resources of type \(asked.type) have no configuration; topics, brokers, loggers,"
                    + " groups and client metrics subscriptions have"
            )
        }
    }
}

extension ConfigResourceType {
    /// The keys that can be set.
    var keyNames: [String] {
        switch self {
        case .topic: TopicConfigurationKey.all.map(\.name)
        case .broker: BrokerConfigurationKeys.all.compactMap(\.brokerKey)
        case .group: GroupConfigurationKey.all.map(\.definition.name)
        case .brokerLogger: BrokerLoggers.names
        case .clientMetrics: ClientMetricsSubscription.keys.map(\.name)
        }
    }
}
