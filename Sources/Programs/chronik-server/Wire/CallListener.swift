import Bytes
import ControlPlane
import Glibc
import Platform
import Raft
import RaftGRPC
import RaftRuntime
import Synchronization

/// Accepts the connections that speak gRPC.
///
/// Starting gRPC takes time, threads and memory, so it happens with the first connection, on a
/// thread that nothing waits for.
final class CallListener: Sendable {
    private static let log = Logger("raft-calls")

    /// The limit on concurrent relayed connections; further ones are closed.
    private static let maxRelayed = 256

    private let server: GRPCServer
    private let isSecured: Bool
    /// The address at which gRPC listens for relayed connections, once it does.
    private let inner = Mutex<SocketAddress?>(nil)
    private let relayed = Atomic(0)
    private let limiter: LogLimiter
    private let platform: any HostPlatform
    private let worker = Mutex<Worker?>(nil)
    private let isClosed = Atomic(false)

    init(
        _ settings: WireSettings,
        responses: CallResponses,
        node: ClusterNode,
        delegate: any RaftTransportDelegate,
        security: CallSecurity? = nil,
        onArrival: @escaping @Sendable (ReplicaID) -> Void = { _ in }
    ) {
        platform = settings.platform
        limiter = LogLimiter(every: .seconds(10), clock: settings.platform.clock)
        let service = RaftService(
            identity: ServiceIdentity(settings),
            handler: NodeCallHandler(node),
            responses: responses,
            delegate: delegate,
            authenticator: security,
            vouch: security?.vouch,
            members: settings.members,
            verifier: settings.verifier,
            onArrival: onArrival,
            metrics: settings.metrics,
            loops: settings.platform.loops
        )
        var configuration = GRPCServer.Configuration()
        configuration.credentials = security?.files
        isSecured = security?.files != nil
        server = GRPCServer(service, configuration)
    }

    /// Makes gRPC listen by itself, which it needs in order to secure connections.
    func listen(on address: SocketAddress) throws { _ = try server.listen(on: address) }

    /// Serves a connection from which `read` was already read; without TLS that is empty.
    ///
    /// gRPC terminates TLS itself, and only on its own listeners. So a TLS connection is relayed to
    /// a loopback port, which exposes no more than the Raft port itself.
    func enter(_ connection: AcceptedConnection, read: ByteSlice = ByteSlice()) {
        let isLate = worker.withLock { worker in
            guard !isClosed.load(ordering: .relaxed) else { return true }
            start(&worker).execute { [self] in serve(connection, read) }
            return false
        }
        if isLate { Glibc.close(connection.descriptor) }
    }

    private func serve(_ connection: AcceptedConnection, _ read: ByteSlice) {
        do {
            if isSecured {
                try relay(connection, read)
            } else {
                try server.adopt(connection)
            }
        } catch {
            limiter.limited { suppressed in
                Self.log.error(
                    "the response to a call cannot be sent",
                    ["error": "\(error)", "suppressed": "\(suppressed)"]
                )
            }
        }
    }

    private func relay(_ connection: AcceptedConnection, _ read: ByteSlice) throws {
        let address: SocketAddress
        do {
            address = try innerAddress()
        } catch {
            Glibc.close(connection.descriptor)
            throw error
        }
        let loop = platform.loops[0]
        loop.execute { [self] in
            guard let caller = try? loop.adopt(connection) else { return }
            guard relayed.add(1, ordering: .relaxed).newValue <= Self.maxRelayed else {
                relayed.subtract(1, ordering: .relaxed)
                return caller.close()
            }
            Task.immediate(executorPreference: loop) {
                await CallRelay.run(caller, first: read, to: address, on: loop)
                relayed.subtract(1, ordering: .relaxed)
            }
        }
    }

    private func innerAddress() throws -> SocketAddress {
        try inner.withLock { inner throws(any Error) in
            if let inner { return inner }
            try GRPCLibrary.load()
            let any = SocketAddress(host: "127.0.0.1", port: 0)
            let address = SocketAddress(host: any.host, port: try server.listen(on: any))
            inner = address
            return address
        }
    }

    private func start(_ worker: inout Worker?) -> Worker {
        let running = worker ?? platform.makeWorker(name: "grpc-listener")
        worker = running
        return running
    }

    /// Ends every call and connection.
    func close() async {
        let server = server
        let worker = worker.withLock { worker in
            isClosed.store(true, ordering: .relaxed)
            return start(&worker)
        }
        await worker.run { server.stop() }
        worker.stop()
    }
}

extension ServiceIdentity {
    init(_ settings: WireSettings) {
        self.init(
            cluster: settings.clusterID,
            node: settings.node,
            incarnation: settings.incarnation
        )
        directory = settings.directory
    }
}
