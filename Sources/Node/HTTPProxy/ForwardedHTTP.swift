import Admin
import Bytes
import ControlPlane
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Synchronization

/// A request that goes on to the node with its consumer or its locks.
struct ForwardedHTTP: BinaryCodable {
    let caller: NodeCaller
    let request: AdminRequest

    static let layout = Layout(
        Self.init,
        fields: Field(\Self.caller),
        Field(\Self.request, as: request)
    ).version(1)

    private static let request = Layout.constant(AdminRequest(method: "", path: ""))
        .then(\.method, as: .shortText)
        .then(\.segments, as: .list(.longText))
        .then(
            \.query,
            as: .list(
                Layout.pair(.longText, .longText).map({ ($0.0, $0.1) }, encoding: { ($0.0, $0.1) })
            )
        )
        .then(\.host, as: .optional(.longText))
        .then(\.accept, as: .optional(.longText))
        .then(\.usesTLS)
        .then(\.body, as: Layout<ByteSlice>.rest.map(\.array, encoding: { ByteSlice($0) }))

    static let response = Layout.constant(AdminResponse.noContent)
        .then(
            \.status,
            as: Layout<Int>.uint16.require(
                { (200...599).contains($0) },
                else: { .invalidLength(Int64($0)) }
            )
        )
        .then(\.contentType, as: .shortText)
        .then(
            \.body,
            as: Layout<ByteSlice>.rest.map(
                { $0.withUnsafeBytes { String(decoding: $0, as: UTF8.self) } },
                encoding: { ByteSlice($0) }
            )
        )
}

extension ProxyCall {
    /// Has another node serve this request, or the same one with another body.
    func forward(
        to other: NodeID,
        body: JSONValue? = nil,
        within timeout: Nanoseconds
    ) async throws -> AdminResponse {
        var request = request
        if let body { request.body = Array(body.text.utf8) }
        try reserve(2 * request.body.count)
        defer { exchange.release(2 * request.body.count) }
        let payload = ByteRope(ForwardedHTTP(caller: caller, request: request).encoded())
        do throws(LongCalls.Failure) {
            let (id, bytes) = try await node.clients.calls.call(
                .httpRequest,
                payload,
                at: other,
                within: timeout,
                departure
            )
            // Only the last response has jobs or records.
            if let lastForward { departure.forget(lastForward) }
            lastForward = departure.onCancel { [node] in node.clients.calls.cancel(id, at: other) }
            if let response = try? ForwardedHTTP.response.decode(bytes) {
                return response.status == 429 ? response.adding("Retry-After", "1") : response
            }
        } catch {
            if error == .notSent { throw ProxyError(.unavailable, "node \(other) is down; retry") }
        }
        throw ProxyError(
            .unavailable,
            "node \(other) did not respond, and may have served the request; retry"
        )
    }
}

/// The exchange of a request that another node has forwarded.
final class ForwardedExchange: HTTPExchange {
    private let cancellation: Cancellation
    private let lease: PortMemory.Lease

    init(_ cancellation: Cancellation, _ node: ProxyNode) {
        self.cancellation = cancellation
        lease = PortMemory.Lease(of: node.memory, clock: node.cluster.loop.clock)
    }

    // The proxy calls these two on the first event loop, and sets one body.
    var hasEnded: Bool { cancellation.isCancelled }
    func onEnd(_ body: @escaping @Sendable () -> Void) { cancellation.onCancel(body) }

    func reserve(_ bytes: Int) -> Bool { lease.grow(by: bytes) }
    func release(_ bytes: Int) { lease.shrink(by: bytes) }
}
