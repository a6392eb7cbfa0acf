import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore

/// The leader information for a client that asked the wrong node, which saves it a metadata request
/// (KIP-951).
package enum LeaderHints {
    /// The endpoints of the leaders, each once; `addresses` is evaluated only if there are any.
    package static func endpoints<Outcome, Endpoint: LeaderEndpoint>(
        at addresses: @autoclosure () -> ClientAddresses?,
        among outcomes: some Sequence<Outcome>,
        leader: (Outcome) -> KnownLeader?
    ) -> [Endpoint] {
        var ids: [NodeID] = []
        for outcome in outcomes {
            if let id = leader(outcome)?.id, !ids.contains(id) { ids.append(id) }
        }
        guard !ids.isEmpty, let addresses = addresses() else { return [] }
        return ids.compactMap { id in
            guard let broker = addresses.image.broker(id), let address = addresses.address(of: id)
            else { return nil }
            var endpoint = Endpoint()
            endpoint.nodeId = broker.id.rawValue
            endpoint.host = address.host
            endpoint.port = Int32(address.port)
            endpoint.rack = broker.rack
            return endpoint
        }
    }
}

/// A leader's endpoint in a produce or fetch response.
package protocol LeaderEndpoint {
    init()
    var nodeId: Int32 { get set }
    var host: String { get set }
    var port: Int32 { get set }
    var rack: String? { get set }
}

extension FetchResponse.NodeEndpoint: LeaderEndpoint {}
extension ProduceResponse.NodeEndpoint: LeaderEndpoint {}
