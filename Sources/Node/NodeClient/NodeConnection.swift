import Bytes
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RaftRuntime
import RecordAPIs

/// A connection that acts for a ``NodeCaller``, to this node's router or to another node's.
///
/// It is confined to the first event loop, and holds nothing that needs closing unless it has
/// opened a share session.
final class NodeConnection: BrokerConnection {
    private enum Route {
        case local(InternalSession)
        case remote(NodeID, connection: UInt64)
    }

    let address: SocketAddress
    let settings: ClientSettings
    var versions: [Int16: ClosedRange<Int16>] = [:]
    private let caller: NodeCaller
    private let clients: NodeClients
    private let route: Route
    private let closing = Cancellation()
    private var lastCorrelationID: Int32 = 0

    init(
        to node: NodeID,
        for caller: NodeCaller,
        _ settings: ClientSettings,
        _ clients: NodeClients
    ) {
        address = SocketAddress(insideNode: node)
        (self.caller, self.settings, self.clients) = (caller, settings, clients)
        route =
            node == clients.cluster.nodeID
            ? .local(clients.sessions.open(for: caller))
            : .remote(node, connection: clients.calls.nextID())
    }

    var isOpen: Bool { !closing.isCancelled }
    var isReusable: Bool { isOpen }

    func nextCorrelationID() -> Int32 {
        lastCorrelationID &+= 1
        return lastCorrelationID
    }

    func close() {
        closing.cancel()
        if case .local(let session) = route { session.client.end() }
    }

    /// A request to this node ends by its own time limit; `timeout` limits its wait for a quota.
    func exchange(
        _ frame: ByteRope,
        of api: APIKey,
        timeout: Nanoseconds
    ) async throws(ClientError) -> ByteSlice {
        guard isOpen, let bytes = frame.joined()?.dropFirst(4) else {
            throw .disconnected(address, request: nil)
        }
        let outcome: SessionOutcome
        do throws(LongCalls.Failure) {
            outcome = try await send(bytes, timeout: timeout)
        } catch {
            close()
            switch error {
            case .notSent: throw .unreachable(address, reason: "it is down")
            case .timedOut: throw .timedOut(address, request: api)
            case .lost, .cancelled: throw .disconnected(address, request: api)
            }
        }
        switch outcome {
        case .response(let response): return response
        case .overQuota: throw .refused(.throttlingQuotaExceeded, "the quota is used up")
        case .loginRequired:
            throw .authentication(address, reason: "a Kafka listener demands a login")
        case .closed:
            close()
            throw .disconnected(address, request: api)
        }
    }

    private func send(
        _ frame: ByteSlice,
        timeout: Nanoseconds
    ) async throws(LongCalls.Failure) -> SessionOutcome {
        let quotaTimeout = timeout / 4
        switch route {
        case .local(let session):
            return await clients.sessions.serve(frame, in: session, quotaTimeout: quotaTimeout)
        case .remote(let node, _) where !clients.reachesAllNodes:
            return try await forward(frame, to: node, timeout: timeout)
        case .remote(let node, let id):
            let request = RemoteRequest(
                connection: id,
                caller: caller,
                quotaTimeout: quotaTimeout,
                frame: frame
            )
            let payload = ByteRope(request.encoded())
            let (_, response) = try await clients.calls.call(
                .kafkaRequest,
                payload,
                at: node,
                within: timeout,
                closing
            )
            return (try? SessionOutcome(decoding: response)) ?? .closed
        }
    }

    /// Nodes below feature level 6 take only the console's requests, one by one.
    private func forward(
        _ frame: ByteSlice,
        to node: NodeID,
        timeout: Nanoseconds
    ) async throws(LongCalls.Failure) -> SessionOutcome {
        guard caller.port == .console, let network = clients.cluster.network else { throw .notSent }
        let request = ForwardedRequest(from: caller.identity, frame: frame)
        do {
            let bytes = try await network.send(
                ForwardedRequest.call,
                request,
                to: node,
                within: timeout
            )
            if bytes == ByteSlice(ForwardedRequest.loginRequired) { return .loginRequired }
            return bytes.isEmpty ? .closed : .response(bytes)
        } catch .failed(.timedOut) {
            throw .timedOut
        } catch {
            throw .lost
        }
    }
}
