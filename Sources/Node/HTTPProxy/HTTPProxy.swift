import Admin
import Bytes
import ControlPlane
import NodeClient
import NodeCore
import Platform
import Security

/// Serves the HTTP port's routes on any node: docs/internals/http-port.md.
package final class HTTPProxy: ProxyBackend, LongCallHandler, @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    package let node: ProxyNode
    private let writer = RecordWriter()
    private let queues = QueueRoutes()
    private let consumers = ConsumerRoutes()

    package init(_ node: ProxyNode) {
        self.node = node
        node.clients.calls.register(self, for: .httpRequest)
    }

    package var isCancellableAfterResponse: Bool { true }

    /// Ends the consumer instances, and releases the locked jobs.
    package func stop() async {
        queues.sessions.closeAll()
        await consumers.stop(on: node.cluster.loop)
    }

    package func respond(
        to request: AdminRequest,
        from client: ClientIdentity,
        in exchange: any HTTPExchange
    ) async -> AdminResponse {
        node.cluster.loop.preconditionInEventLoop()
        let caller = NodeCaller(client, at: request.isPortOpen ? .openHTTP : .http)
        let start = node.cluster.loop.clock.monotonic
        node.metrics.waiting.add(1)
        let (kind, response) = await serve(request, from: caller, at: .port, in: exchange)
        node.metrics.waiting.add(-1)
        node.metrics.count(
            kind,
            status: response.status,
            nanoseconds: node.cluster.loop.clock.monotonic - start
        )
        return response
    }

    package func respond(to payload: ByteSlice, _ cancellation: Cancellation) async -> ByteRope {
        let exchange = ForwardedExchange(cancellation, node)
        var response = ProxyError(.failed, "a forwarded request is malformed").response()
        if let forwarded = try? ForwardedHTTP(decoding: payload) {
            if !node.clients.admitsToData(forwarded.caller) {
                let message =
                    "a Kafka listener of node \(node.cluster.nodeID) demands a login; log in"
                response = ProxyError(.forbidden, message).response()
            } else if exchange.reserve(payload.count) {
                response = await serve(
                    forwarded.request,
                    from: forwarded.caller,
                    at: .otherNode,
                    in: exchange
                ).response
            } else {
                response = ProxyError.noMemory.response()
            }
        }
        return ByteRope(ForwardedHTTP.response.encode(response))
    }

    private func serve(
        _ request: AdminRequest,
        from caller: NodeCaller,
        at origin: ProxyCall.Origin,
        in exchange: any HTTPExchange
    ) async -> (kind: Route.Kind, response: AdminResponse) {
        var kind = Route.Kind.metadata
        do {
            let path = try Route.match(request.method, request.segments)
            kind = path.route.kind
            guard node.clients.reachesAllNodes else {
                throw ProxyError(
                    .unavailable,
                    "the HTTP port needs feature level 6; upgrade every node, and raise feature.level.max where it is set"
                )
            }
            let call = ProxyCall(request, path, from: caller, at: origin, in: exchange, on: node)
            return (kind, try await serve(call))
        } catch {
            return (kind, ProxyError(error).response())
        }
    }

    private func serve(_ call: ProxyCall) async throws -> AdminResponse {
        switch call.path.route.kind {
        case .metadata: try await MetadataRoutes(call: call).respond()
        case .produce where call.path.route == .produceV3:
            try await ProduceV3.respond(to: call, writer)
        case .produce: try await ProduceV2.respond(to: call, writer)
        case .read: try await ReadRoutes(call: call).records()
        case .events: try await ReadRoutes(call: call).events()
        case .receive: try await queues.receive(call)
        case .acknowledge: try await queues.acknowledge(call)
        case .consumer: try await consumers.respond(to: call)
        case .catalog: try await CatalogRoutes(call: call).respond()
        }
    }
}
