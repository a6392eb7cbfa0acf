import ClusterMetadata
import KafkaProtocol

/// A resource that has a configuration.
enum ConfigResource {
    case topic(String)
    /// The defaults that all brokers share.
    case allBrokers
    case broker(Int32)

    /// A resource as a request names it.
    struct Name: Hashable {
        let type: Int8
        let name: String
    }

    private static let topicType: Int8 = 2
    private static let brokerType: Int8 = 4

    /// A broker must be registered; a topic need not exist.
    init(_ asked: Name, in image: MetadataImage) throws(MetadataProblem) {
        switch asked.type {
        case Self.topicType: self = .topic(asked.name)
        case Self.brokerType where asked.name.isEmpty: self = .allBrokers
        case Self.brokerType:
            guard let id = Int32(asked.name), image.broker(id) != nil else {
                throw .init(.invalidRequest, "there is no broker \(asked.name.quotedInput)")
            }
            self = .broker(id)
        default:
            throw .init(
                .invalidRequest,
                "resources of type \(asked.type) have no configuration; topics and brokers have"
            )
        }
    }
}
