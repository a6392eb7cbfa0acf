import KafkaMessages
import KafkaProtocol
import Platform

/// The broker that a request is for.
package enum Destination: Hashable, Sendable {
    case any
    case broker(Int32)
    /// Any broker, if the cluster names no controller.
    case controller
    case leader(TopicPartition)
    case coordinator(CoordinatorKind, String)

    package static func group(_ id: String) -> Destination { .coordinator(.group, id) }
    package static func transaction(_ id: String) -> Destination { .coordinator(.transaction, id) }
}

/// The raw values are FindCoordinator's key types.
package enum CoordinatorKind: Int8, Sendable {
    case group, transaction
}

/// The last known broker of each destination.
package struct ClusterRoutes: Sendable {
    /// The advertised addresses, by node id.
    package private(set) var brokers: [Int32: SocketAddress] = [:]
    private var nodes: [Destination: Int32] = [:]
    private var leaders: [String: [Int32: Int32]] = [:]

    /// The node id, if it is known and has an address.
    package func node(of destination: Destination) -> Int32? {
        let node: Int32? =
            switch destination {
            case .broker(let id): id
            case .leader(let partition): leaders[partition.topic]?[partition.partition]
            case .any, .controller, .coordinator: nodes[destination]
            }
        return node.flatMap { brokers[$0] == nil ? nil : $0 }
    }

    func address(of destination: Destination) -> SocketAddress? {
        node(of: destination).flatMap { brokers[$0] }
    }

    mutating func learn(_ response: MetadataResponse) {
        brokers = [:]
        for broker in response.brokers { brokers[broker.nodeId] = broker.address }
        let hasController = brokers[response.controllerId] != nil
        nodes[.controller] = hasController ? response.controllerId : brokers.keys.min()
        for topic in response.topics {
            guard let name = topic.name else { continue }
            let pairs = topic.partitions.map { ($0.partitionIndex, $0.leaderId) }
            leaders[name] = Dictionary(pairs) { first, _ in first }
        }
    }

    mutating func learn(_ coordinator: FindCoordinatorResponse.Coordinator, _ kind: CoordinatorKind)
    {
        guard coordinator.errorCode == 0, let port = UInt16(exactly: coordinator.port) else {
            return
        }
        brokers[coordinator.nodeId] = SocketAddress(host: coordinator.host, port: port)
        nodes[.coordinator(kind, coordinator.key)] = coordinator.nodeId
    }

    mutating func forget(_ destination: Destination) {
        if case .leader(let partition) = destination {
            leaders[partition.topic]?[partition.partition] = nil
        }
        nodes[destination] = nil
    }
}

extension MetadataResponse.MetadataResponseBroker {
    package var address: SocketAddress? {
        UInt16(exactly: port).map { SocketAddress(host: host, port: $0) }
    }
}
