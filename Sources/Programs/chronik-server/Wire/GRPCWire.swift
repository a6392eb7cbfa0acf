import Bytes
import ControlPlane
import Platform
import Raft
import RaftGRPC
import RaftRuntime
import RaftTransport
import Synchronization
import TLS

/// Uses gRPC for everything, including the traffic between the nodes.
///
/// Without TLS the node accepts connections and hands them over; with TLS, gRPC terminates it and
/// listens itself.
final class GRPCWire: ClusterWire {
    private struct Running {
        let calls: CallListener
        let listener: Listener?
    }

    private static let log = Logger("raft-transport")

    private let settings: WireSettings
    private let security: CallSecurity?
    private let streams: GRPCTransport
    private let responses: CallResponses
    private let running = Mutex<Running?>(nil)

    init(_ settings: WireSettings, security: CallSecurity? = nil) {
        self.settings = settings
        self.security = security
        let loop = settings.platform.loops[0]
        let failures = LogLimiter(every: .seconds(10), clock: settings.platform.clock)
        let outages = PeerOutages(log: Self.log, clock: settings.platform.clock)
        var configuration = GRPCTransport.Configuration()
        // Only heartbeats go out all the time, so only they show when an outage ends.
        configuration.onHeartbeat = { peer, error in
            if let error { outages.failed(peer, at: nil, error) } else { outages.connected(peer) }
        }
        configuration.credentials = security?.files
        configuration.token = security?.token
        configuration.verifier = settings.verifier
        configuration.sentBytes = settings.sentBytes
        streams = GRPCTransport(
            identity: ServiceIdentity(settings),
            loop: loop,
            configuration: configuration
        ) { peer, error in
            guard !error.isUnreachable else { return }
            failures.limited { suppressed in
                Self.log.error(
                    "another node refuses this one",
                    ["peer": "\(peer)", "error": "\(error)", "suppressed": "\(suppressed)"]
                )
            }
        }
        responses = CallResponses(over: streams)
    }

    var transport: any RaftTransport { responses }

    func setPeers(_ addresses: [ReplicaID: SocketAddress]) { streams.setPeers(addresses) }

    // Of two processes with one id the later wins; see `NodeIncarnations`.
    func setDirectories(_ directories: [ReplicaID: String]) {}

    func start(_ node: ClusterNode, delegate: any RaftTransportDelegate) throws {
        try GRPCLibrary.load()
        let loop = settings.platform.loops[0]
        let calls = CallListener(
            settings,
            responses: responses,
            node: node,
            delegate: delegate,
            security: security,
            onArrival: { [streams] in streams.peerIsAlive($0) }
        )
        let listener = security?.files == nil ? try loop.listen(settings.listen) : nil
        if listener == nil { try calls.listen(on: settings.listen) }
        running.withLock { $0 = Running(calls: calls, listener: listener) }
        streams.start(delegate: delegate)
        guard let listener else { return }
        let connectionLogLimiter = LogLimiter(every: .seconds(10), clock: settings.platform.clock)
        Task.immediate(executorPreference: loop) {
            await listener.acceptAll(on: loop, log: Self.log, connectionLogLimiter) {
                calls.enter($0)
            }
        }
    }

    func stop() async {
        let running = running.withLock { running in
            defer { running = nil }
            return running
        }
        guard let running else { return }
        settings.platform.loops[0].execute { running.listener?.close() }
        await running.calls.close()
        let streams = streams
        let worker = settings.platform.makeWorker(name: "grpc-streams")
        await worker.run { streams.stop() }
        worker.stop()
    }
}

final class GRPCMemberDialer: MemberDialer {
    private struct Failure: Error, CustomStringConvertible {
        let cause: RaftCallError

        var description: String {
            "\(cause); name the Raft port of a running member, and use the members' raft.transport,"
                + " secret and TLS settings"
        }
    }

    private let token: ByteSlice?
    /// Made with the first call, when the node's stores are open.
    private let shared = Mutex<MemberClient?>(nil)

    init(secret: SharedSecret?) { token = secret?.proof(of: CallSecurity.memberTokenMessage) }

    func send(
        _ request: ByteSlice,
        to address: SocketAddress,
        as caller: WireSettings
    ) async throws -> ByteSlice {
        try GRPCLibrary.load()
        let files = (caller.stage as? NodeTLS)?.pemFiles
        let client = shared.withLock { shared in
            let client = shared ?? MemberClient(credentials: files, token: token)
            shared = client
            return client
        }
        do {
            return try await client.send(request, to: address)
        } catch {
            throw Failure(cause: error)
        }
    }
}
