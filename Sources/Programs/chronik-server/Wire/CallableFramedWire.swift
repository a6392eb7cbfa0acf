import ControlPlane
import Platform
import Raft
import RaftGRPC
import RaftRuntime
import Synchronization
import TLS

/// The framed transport between the nodes, plus gRPC on the same port for callers that use it.
final class CallableFramedWire: ClusterWire {
    private let settings: WireSettings
    private let security: CallSecurity?
    private let frames: FramedWire
    private let responses: CallResponses
    private let listener = Mutex<CallListener?>(nil)

    init(_ settings: WireSettings, security: CallSecurity? = nil) {
        self.settings = settings
        self.security = security
        frames = FramedWire(settings, secret: security?.secret)
        responses = CallResponses(over: frames.transport)
    }

    var transport: any RaftTransport { responses }

    func setPeers(_ addresses: [ReplicaID: SocketAddress]) { frames.setPeers(addresses) }

    func setDirectories(_ directories: [ReplicaID: String]) { frames.setDirectories(directories) }

    func start(_ node: ClusterNode, delegate: any RaftTransportDelegate) throws {
        let listener = CallListener(
            settings,
            responses: responses,
            node: node,
            delegate: delegate,
            security: security
        )
        self.listener.withLock { $0 = listener }
        try frames.start(delegate: delegate) { listener.enter($0, read: $1) }
    }

    func stop() async {
        await frames.stop()
        await listener.withLock { $0 }?.close()
    }
}
