import Bytes
import KafkaProtocol
import Synchronization

/// A service that other nodes call.
package protocol NodeCallHandler: Sendable {
    /// One per call, from ``NodeCall/route(to:)``.
    var routes: [any NodeCallRoute] { get }
}

/// A call, with the function that responds to it on this node.
package protocol NodeCallRoute: Sendable {
    associatedtype Request
    associatedtype Response

    var call: NodeCall<Request, Response> { get }
    var respond: NodeCall<Request, Response>.Responder { get }
}

extension NodeCallRoute {
    fileprivate var operation: NodeOperation { call.operation }

    /// The encoded response; `nil` refuses the call, as for a malformed request.
    package func serve(_ payload: ByteSlice, from sender: NodeID) async -> ByteSlice? {
        guard let request = try? call.request.decode(payload),
            let response = await respond(request, sender)
        else { return nil }
        return call.response.encode(response)
    }
}

extension NodeCall {
    /// Runs on the first event loop; `nil` refuses the call.
    package typealias Responder = @Sendable (Request, _ sender: NodeID) async -> Response?

    private struct Route: NodeCallRoute {
        let call: NodeCall
        let respond: Responder
    }

    package func route(to respond: @escaping Responder) -> any NodeCallRoute {
        Route(call: self, respond: respond)
    }
}

/// Passes each call from another node to the service that has registered its operation.
package final class NodeCallRouter: Sendable {
    private let routes = Mutex<[NodeOperation: any NodeCallRoute]>([:])

    package init() {}

    /// Registers a handler; until then its operations are refused.
    package func register(_ handler: some NodeCallHandler) {
        for route in handler.routes {
            let earlier = routes.withLock { $0.updateValue(route, forKey: route.operation) }
            precondition(earlier == nil, "\(route.operation) is registered twice")
        }
    }

    package func route(of operation: NodeOperation) -> (any NodeCallRoute)? {
        routes.withLock { $0[operation] }
    }

    /// Ends the reference cycles through handlers that make calls themselves.
    package func removeAll() { routes.withLock { $0 = [:] } }
}
