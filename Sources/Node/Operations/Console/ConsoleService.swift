import Bytes
import ControlPlane
import KafkaMessages
import KafkaServer
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Security

/// Serves requests from the console of any node, including this one.
///
/// A request goes through the router like one from a connection, so the same code authorizes,
/// audits and handles it.
package final class ConsoleService: NodeCallHandler {
    static let requestCall = NodeCall(
        .consoleRequest,
        request: ForwardedRequest.layout,
        response: .rest
    )
    static let activityCall = NodeCall(
        .nodeActivity,
        request: .nothing,
        response: NodeActivity.layout
    )
    static let errorsCall = NodeCall(.recentErrors, request: .nothing, response: ErrorSample.list)
    static let trafficCall = NodeCall(
        .trafficRates,
        request: .nothing,
        response: BilledTraffic.layout
    )

    package let activity: ActivityRecorder
    let history: ClusterHistory
    private let listeners: [ListenerSettings]
    private let reader: Worker
    private let router: RequestRouter
    private let loop: EventLoop
    private let log = Logger("broker")
    private let limiter: LogLimiter

    package init(
        listeners: [ListenerSettings],
        router: RequestRouter,
        server: SocketServer,
        statistics: ClusterStatistics,
        history: ClusterHistory,
        cluster: ClusterState,
        metrics: MetricsRegistry
    ) {
        self.listeners = listeners
        reader = cluster.dataDisk.coldReader
        self.router = router
        self.history = history
        loop = cluster.loop
        limiter = LogLimiter(every: .seconds(1), clock: loop.clock)
        activity = ActivityRecorder(
            router: router,
            server: server,
            statistics: statistics,
            history: history,
            cluster: cluster,
            metrics: metrics
        )
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.requestCall.route { request, _ in await self.respondToPeer(request) },
            Self.activityCall.route { _, _ in await self.activity.current() },
            Self.errorsCall.route { _, _ in self.activity.recentErrors },
            Self.trafficCall.route { _, _ in self.activity.trafficRates },
        ]
    }

    private func respondToPeer(_ request: ForwardedRequest) async -> ByteSlice {
        guard admits(request) else { return ByteSlice(ForwardedRequest.loginRequired) }
        let response = await respond(to: request)
        return response.count <= PeerCalls.Limits().maxPayloadBytes ? response : ByteSlice()
    }

    /// Whether an anonymous caller may read this node's records and commit offsets here.
    var admitsAnonymousToData: Bool { listeners.allSatisfy(\.admitsAnonymousClients) }

    /// Limits an anonymous caller's Kafka requests to what this node's own console would allow.
    ///
    /// Other nodes cannot decide that: the metadata does not say which listeners require
    /// certificates.
    private func admits(_ request: ForwardedRequest) -> Bool {
        guard request.principal == .anonymous else { return true }
        return request.touchesData
            ? admitsAnonymousToData : listeners.contains(where: \.admitsAnonymousClients)
    }

    /// The response to a request; empty if a connection would be closed instead.
    func respond(to request: ForwardedRequest) async -> ByteSlice {
        var listener = listeners[0]
        listener.name = "admin"
        let client = ClientConnection(
            peer: "\(SocketAddress(host: request.host, port: 0))",
            listener: listener,
            loop: loop,
            log: log,
            limiter: limiter
        )
        client.authenticate(as: request.principal, groups: request.groups)
        guard let rope = await router.respond(to: request.frame, from: client) else {
            return ByteSlice()
        }
        if let whole = rope.contiguous { return whole.dropFirst(4) }
        return await reader.run { Self.read(rope)?.dropFirst(4) ?? ByteSlice() }
    }

    /// Reads a response into memory; it blocks, because a fetch may respond with regions of files.
    ///
    /// `nil` if a file cannot be read; the console then reports an unreadable response.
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
