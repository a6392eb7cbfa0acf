import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RaftRuntime
import Security

/// A client's ``GroupRequest``, with who has sent it and from where.
struct ForwardedGroupRequest: Sendable, Equatable, BinaryCodable {
    let principal: Principal
    var groups: [Principal] = []
    /// The client's address and port.
    let peer: String
    let listener: String
    /// The Kafka request with its header, without the length.
    let frame: ByteSlice

    /// Version 2 adds the groups.
    static let layout = Layout<Self>(cases: [
        Case(1, fields(groups: .constant([]))) { $0.groups.isEmpty },
        Case(2, fields(groups: .groups)) { _ in true },
    ]) { .unsupportedVersion(Int16($0)) }

    private static func fields(groups: Layout<[Principal]>) -> Layout<Self> {
        Layout(
            Self.init(principal:groups:peer:listener:frame:),
            fields: Field(\.principal, as: Principal.layout),
            Field(\.groups, as: groups),
            Field(\.peer, as: String.layout),
            Field(\.listener, as: String.layout),
            Field(\.frame, as: .rest)
        )
    }

    var api: APIKey? {
        var reader = ByteReader(frame)
        return (try? reader.read(Int16.self)).flatMap(APIKey.init)
    }
}

extension ForwardedGroupRequest {
    init(_ request: some GroupRequest, version: Int16, _ context: RequestContext) throws {
        var writer = ByteWriter(capacity: 256)
        try request.write(
            to: &writer,
            version: version,
            correlationID: context.correlationID,
            clientID: context.clientID
        )
        self.init(
            principal: context.identity.principal,
            groups: context.identity.groups,
            peer: context.client.peer,
            listener: context.identity.listener,
            frame: writer.finishContiguous()
        )
    }
}

/// Serves the requests that other nodes forward, as if their clients had connected to this node.
///
/// So this node authorizes each request once more. The request names no client software here, and
/// is therefore never forwarded again.
package struct ForwardedGroupRequests: NodeCallHandler {
    /// The response is the Kafka response without its length; empty if this node will not give one.
    static let call = NodeCall(
        .forwardGroupRequest,
        request: ForwardedGroupRequest.layout,
        response: .rest
    )

    private let router: RequestRouter
    private let listeners: [ListenerSettings]
    private let loop: EventLoop
    private let limiter: LogLimiter

    package init(router: RequestRouter, listeners: [ListenerSettings], on loop: EventLoop) {
        self.router = router
        self.listeners = listeners
        self.loop = loop
        limiter = LogLimiter(every: .seconds(1), clock: loop.clock)
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await respond(to: request) ?? ByteSlice() }]
    }

    private func respond(to request: ForwardedGroupRequest) async -> ByteSlice? {
        // A client that could not connect to this node must not reach it through another.
        guard request.api?.isGroupRequest == true,
            let listener = listeners.first(where: { $0.name == request.listener }),
            request.principal != .anonymous || listener.admitsAnonymousClients
        else { return nil }
        let client = ClientConnection(
            peer: request.peer,
            listener: listener,
            loop: loop,
            log: Logger("broker"),
            limiter: limiter
        )
        client.authenticate(as: request.principal, groups: request.groups)
        guard let response = await router.respond(to: request.frame, from: client),
            response.count <= PeerCalls.Limits().maxPayloadBytes
        else { return nil }
        return response.joined()?.dropFirst(4)
    }
}
