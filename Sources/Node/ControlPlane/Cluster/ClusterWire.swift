import Bytes
import Platform
import Raft
import RaftRuntime
import RaftTransport

/// The transport between the nodes of a cluster.
///
/// The node creates it before its replicas, which send through it, and starts it once they can
/// handle incoming messages.
package protocol ClusterWire: AnyObject, Sendable {
    /// Carries Raft messages, heartbeats and calls.
    var transport: any RaftTransport { get }

    /// Sets the addresses of the other nodes; callable at any time, from any thread.
    func setPeers(_ addresses: [ReplicaID: SocketAddress])

    /// Sets the registered data directories of the other nodes; callable at any time, from any
    /// thread.
    func setDirectories(_ directories: [ReplicaID: String])

    /// Starts listening and delivers incoming messages; called once, on the first loop.
    func start(_ node: ClusterNode, delegate: any RaftTransportDelegate) throws

    /// When it returns, the delegate is not called any more.
    func stop() async
}

/// The node's identity and resources, from which its ``ClusterWire`` is created.
package struct WireSettings: Sendable {
    package let clusterID: String
    package let node: ReplicaID
    /// When the process started, in nanoseconds of the wall clock.
    package let incarnation: UInt64
    /// The id of the data directory.
    package let directory: String
    package let listen: SocketAddress
    /// The stream stage between nodes; `nil` for plaintext.
    package let stage: (any StreamStage)?
    package let members: (any MemberService)?
    package var verifier: (any PeerVerifier)?
    package let platform: any HostPlatform
    package let metrics: MetricsRegistry
    /// The transport counts here what it sends to each node.
    package let sentBytes = PeerByteCounters()
}

/// Sends a member request to whichever node listens at an address; on the first loop.
package protocol MemberDialer: Sendable {
    func send(
        _ request: ByteSlice,
        to address: SocketAddress,
        as caller: WireSettings
    ) async throws -> ByteSlice
}

package struct FramedMemberDialer: MemberDialer {
    private let secret: (any PeerSecret)?

    package init(secret: (any PeerSecret)? = nil) { self.secret = secret }

    package func send(
        _ request: ByteSlice,
        to address: SocketAddress,
        as caller: WireSettings
    ) async throws -> ByteSlice {
        let configuration = FramedTransportConfiguration(caller, secret: secret)
        return try await MemberCall.send(
            request,
            to: address,
            configuration,
            on: caller.platform.loops[0]
        )
    }
}

extension FramedTransportConfiguration {
    fileprivate init(_ settings: WireSettings, secret: (any PeerSecret)?) {
        self.init(
            identity: NodeIdentity(
                cluster: settings.clusterID,
                node: settings.node,
                incarnation: settings.incarnation,
                directory: settings.directory
            ),
            listenAddress: settings.listen
        )
        stage = settings.stage
        members = settings.members
        verifier = settings.verifier
        sentBytes = settings.sentBytes
        self.secret = secret
    }
}

/// The framed transport, which can pass HTTP/2 connections on to a handler.
package final class FramedWire: ClusterWire {
    private let frames: FramedTransport

    /// - Parameters:
    ///   - settings: The identity and resources of the node.
    ///   - keepAlive: The longest time between two sends, and between two attempts to reach a peer;
    ///     `nil` for the default.
    ///   - secret: The secret that peers prove in the handshake.
    package init(
        _ settings: WireSettings,
        keepAlive: Nanoseconds? = nil,
        secret: (any PeerSecret)? = nil
    ) {
        var configuration = FramedTransportConfiguration(settings, secret: secret)
        if let keepAlive {
            configuration.keepAliveNanoseconds = keepAlive.rawValue
            configuration.stallNanoseconds = 5 * keepAlive.rawValue
            configuration.maxBackoffNanoseconds = keepAlive.rawValue
        }
        frames = FramedTransport(
            configuration,
            loops: settings.platform.loops,
            generator: settings.platform.makeGenerator(),
            metrics: settings.metrics
        )
    }

    package var transport: any RaftTransport { frames }

    package func setPeers(_ addresses: [ReplicaID: SocketAddress]) { frames.setPeers(addresses) }

    package func setDirectories(_ directories: [ReplicaID: String]) {
        frames.setDirectories(directories)
    }

    package func start(_ node: ClusterNode, delegate: any RaftTransportDelegate) throws {
        try start(delegate: delegate, http2: nil)
    }

    /// Starts the transport; `http2` receives each HTTP/2 connection with the bytes already read.
    package func start(
        delegate: any RaftTransportDelegate,
        http2: (@Sendable (AcceptedConnection, ByteSlice) -> Void)?
    ) throws {
        _ = try frames.start(delegate: delegate, http2: http2)
    }

    package func stop() async { await frames.stop() }
}
