import Admin
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs

/// UnregisterBroker: removes a node that has no replicas, and is down or drained.
///
/// In Kafka the broker may register again. Here its data directory never joins again, so a node
/// that still has a replica is refused.
struct UnregisterBrokerHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let metadata: MetadataService
    let removal: NodeRemoval

    func handle(
        _ request: UnregisterBrokerRequest,
        _ context: RequestContext
    ) async -> UnregisterBrokerResponse? {
        let outcome = await remove(NodeID(request.brokerId), context)
        var response = UnregisterBrokerResponse()
        (response.errorCode, response.errorMessage) = (outcome.code.rawValue, outcome.message)
        return response
    }

    /// REQUEST_TIMED_OUT is the only error that clients retry.
    private func remove(_ id: NodeID, _ context: RequestContext) async -> MetadataResult.Outcome {
        do {
            // A removal first gives the node's directory up, which a stale image must not decide.
            try await PlacementRules(metadata.linearizableImage()).checkWithoutReplicas(id)
        } catch {
            return error.code == .invalidRequest
                ? error.outcome : .init(.requestTimedOut, error.message)
        }
        var removal = removal
        removal.client = context.identity
        switch await removal.removeNode(id) {
        case .done: return .done
        case .unknownNode: return .init(.brokerIdNotRegistered, "no broker \(id) is registered")
        case .refused(let reason): return .init(.invalidRequest, reason)
        case .unavailable(let reason), .movingKeptReplicas(let reason):
            return .init(.requestTimedOut, reason)
        }
    }
}
