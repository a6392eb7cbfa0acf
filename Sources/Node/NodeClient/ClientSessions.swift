import Bytes
import ControlPlane
import KafkaMessages
import KafkaServer
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Security

/// Serves the clients inside this node and inside others.
///
/// A request goes through the router like one from a socket, so the same code authorizes, throttles,
/// audits and handles it.
final class ClientSessions: LongCallHandler, NodeCallHandler, @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    private struct Key: Hashable {
        let connection: UInt64
        let caller: NodeCaller
    }

    /// The requests that neither read nor change a partition or a group.
    private static let descriptions: Set<APIKey?> = [
        .apiVersions, .offsetFetch, .describeGroups, .consumerGroupDescribe, .describeConfigs,
        .listTransactions, .describeTransactions, .describeAcls, .describeUserScramCredentials,
        .shareGroupDescribe, .streamsGroupDescribe,
    ]

    private let listeners: [ListenerSettings]
    private let router: RequestRouter
    private let reader: Worker
    private let loop: EventLoop
    private let log = Logger("broker")
    private let limiter: LogLimiter
    /// Another node's connection keeps no state that it needs here, so it may be forgotten at any time.
    private var remote = IdleCache<Key, InternalSession>(limit: 8_192, lifetime: .seconds(60))

    init(listeners: [ListenerSettings], router: RequestRouter, cluster: ClusterState) {
        self.listeners = listeners
        self.router = router
        reader = cluster.dataDisk.coldReader
        loop = cluster.loop
        limiter = LogLimiter(every: .seconds(1), clock: loop.clock)
    }

    var routes: [any NodeCallRoute] {
        [ForwardedRequest.call.route { request, _ in await self.respond(to: request) }]
    }

    var isCancellableAfterResponse: Bool { false }

    var admitsAnonymousToData: Bool { listeners.allSatisfy(\.admitsAnonymousClients) }

    func open(for caller: NodeCaller) -> InternalSession {
        loop.preconditionInEventLoop()
        var listener = listeners[0]
        listener.name = caller.port.listenerName
        let client = ClientConnection(
            peer: "\(SocketAddress(host: caller.host, port: 0))",
            listener: listener,
            loop: loop,
            log: log,
            limiter: limiter,
            isInsideNode: true
        )
        client.authenticate(as: caller.principal, groups: caller.groups)
        return InternalSession(client, router: router)
    }

    func serve(
        _ frame: ByteSlice,
        in session: InternalSession,
        quotaTimeout: Nanoseconds
    ) async -> SessionOutcome {
        guard let outcome = await session.serve(frame, quotaTimeout: quotaTimeout) else {
            return .overQuota
        }
        guard case .response(let rope) = outcome else { return .closed }
        if let whole = rope.contiguous { return .response(whole.dropFirst(4)) }
        router.budget.addResponses(rope.count)
        defer { router.budget.addResponses(-rope.count) }
        return await reader.run { Self.read(rope).map { .response($0.dropFirst(4)) } ?? .closed }
    }

    func respond(to payload: ByteSlice, _ cancellation: Cancellation) async -> ByteRope {
        guard let request = try? RemoteRequest(decoding: payload) else {
            return ByteRope(SessionOutcome.closed.encoded())
        }
        guard admits(request.frame, of: request.caller) else {
            return ByteRope(SessionOutcome.loginRequired.encoded())
        }
        let key = Key(connection: request.connection, caller: request.caller)
        let session = remote.value(of: key, at: loop.clock.monotonic) { open(for: request.caller) }
        cancellation.onCancel { [self] in
            remote.remove(key)
            session.client.end()
        }
        let quotaTimeout = min(max(0, request.quotaTimeout), .seconds(60))
        return ByteRope(
            await serve(request.frame, in: session, quotaTimeout: quotaTimeout).encoded()
        )
    }

    private func respond(to request: ForwardedRequest) async -> ByteSlice {
        let caller = NodeCaller(
            ClientIdentity(
                principal: request.principal,
                groups: request.groups,
                host: request.host,
                listener: ""
            ),
            at: .console
        )
        guard admits(request.frame, of: caller) else {
            return ByteSlice(ForwardedRequest.loginRequired)
        }
        let session = open(for: caller)
        guard case .response(let bytes) = await serve(request.frame, in: session, quotaTimeout: 0),
            bytes.count <= PeerCalls.Limits().maxPayloadBytes
        else { return ByteSlice() }
        return bytes
    }

    /// Limits another node's anonymous caller to what this node's own ports would allow.
    ///
    /// Other nodes cannot decide that: the metadata does not say which listeners require
    /// certificates.
    private func admits(_ frame: ByteSlice, of caller: NodeCaller) -> Bool {
        guard !admitsToData(caller) else { return true }
        var reader = ByteReader(frame)
        return Self.descriptions.contains((try? reader.read(Int16.self)).flatMap(APIKey.init))
            && listeners.contains(where: \.admitsAnonymousClients)
    }

    func admitsToData(_ caller: NodeCaller) -> Bool {
        caller.principal != .anonymous || caller.port == .openHTTP || admitsAnonymousToData
    }

    /// Reads a response into memory; it blocks, because a fetch may respond with regions of files.
    ///
    /// `nil` if a file cannot be read.
    private static func read(_ rope: ByteRope) -> ByteSlice? {
        var whole = ByteRope()
        for piece in rope.pieces {
            switch piece {
            case .bytes(let slice): whole.append(slice)
            case .file(let region):
                let block = ByteStorage(capacity: region.count)
                let space = UnsafeMutableRawBufferPointer(start: block.start, count: region.count)
                guard let file = region.file as? File,
                    (try? file.read(into: space, at: region.offset)) == region.count
                else { return nil }
                whole.append(block.slice(0..<region.count))
            }
        }
        return whole.joined()
    }
}
