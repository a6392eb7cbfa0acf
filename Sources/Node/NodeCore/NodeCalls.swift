import Bytes
import KafkaProtocol
import Platform
import RaftRuntime

/// A call between nodes: its operation, and the layouts of its request and its response.
package struct NodeCall<Request, Response>: Sendable {
    package let operation: NodeOperation
    package let request: Layout<Request>
    package let response: Layout<Response>

    package init(_ operation: NodeOperation, request: Layout<Request>, response: Layout<Response>) {
        self.operation = operation
        self.request = request
        self.response = response
    }
}

/// Why a call has no response.
package enum NodeCallError: Error {
    case failed(PeerCallError)
    case malformedResponse(MalformedBytes)
}

/// Sends calls to the other nodes of the cluster.
package protocol NodeCalls: Sendable {
    /// The nodes that are sending heartbeats, and the incarnation of each.
    var livePeers: [NodeID: UInt64] { get }

    /// Sends an encoded request; ``send(_:_:to:within:)`` is the typed form.
    func call(
        _ node: NodeID,
        _ operation: NodeOperation,
        _ payload: ByteRope,
        within nanoseconds: Nanoseconds
    ) async throws(PeerCallError) -> ByteSlice
}

extension NodeCalls {
    /// Sends a request to another node, and returns its decoded response.
    package func send<Request, Response>(
        _ call: NodeCall<Request, Response>,
        _ request: Request,
        to node: NodeID,
        within nanoseconds: Nanoseconds
    ) async throws(NodeCallError) -> Response {
        var writer = ByteWriter(capacity: 128)
        call.request.write(request, &writer)
        let payload = writer.finish()
        let bytes: ByteSlice
        do {
            bytes = try await self.call(node, call.operation, payload, within: nanoseconds)
        } catch {
            throw .failed(error)
        }
        do {
            return try call.response.decode(bytes)
        } catch {
            throw .malformedResponse(error)
        }
    }
}
