import Platform
import Raft
public import RaftRuntime
import RaftTransport
import Security
import Synchronization

/// `FramedNetwork` with mutual TLS 1.3.
///
/// A peer is accepted as a node if a trusted authority signed its certificate, and a subject
/// alternative name is the host that `RaftHost.setPeers(_:)` gives for that node. The files are read
/// again before each handshake; if they have become unusable, the old ones stay in use.
public struct FramedTLSNetwork: RaftNetwork {
    /// The worker that reads the files of all hosts.
    ///
    /// Like their event loops, it runs until the process exits.
    private static let worker = Mutex<Worker?>(nil)

    private let network: FramedNetwork
    private let files: KeyStoreOptions

    /// Creates a network in which this node listens on an address and dials its peers.
    ///
    /// All files are PEM, and are checked when a host opens.
    ///
    /// - Parameters:
    ///   - listenAddress: The address to listen on, as for `FramedNetwork`.
    ///   - certificateFile: This node's certificate, valid for server and client use, followed by
    ///     any intermediate certificates.
    ///   - keyFile: The certificate's private key, not encrypted.
    ///   - authorityFile: The certificates of the trusted authorities, roots or intermediates.
    public init(
        listen listenAddress: String,
        certificateFile: String,
        keyFile: String,
        authorityFile: String
    ) {
        network = FramedNetwork(listen: listenAddress)
        files = KeyStoreOptions(
            certificate: certificateFile,
            key: keyFile,
            authority: authorityFile
        )
    }

    /// Throws `RaftHostError.invalidConfiguration` with the reason if the files cannot be used.
    public func makeTransport(for seat: HostSeat) throws(RaftHostError) -> any HostTransport {
        let platform = seat.threads.platform
        let worker = Self.worker.withLock { shared in
            let worker = shared ?? platform.makeWorker(name: "tls")
            shared = worker
            return worker
        }
        let tls: NodeTLS
        do {
            tls = try NodeTLS(
                files,
                hosts: [:],
                checking: .chainAndUnknownHost(peers: []),
                fileSystem: platform.files,
                worker: worker,
                clock: platform.clock
            )
        } catch {
            throw .invalidConfiguration("\(error)")
        }
        return TLSHostTransport(frames: try network.makeTransport(for: seat, stage: tls), tls: tls)
    }
}

/// Keeps the hosts that certificates are checked against in step with the peers' addresses.
private final class TLSHostTransport: HostTransport {
    private let frames: any HostTransport
    private let tls: NodeTLS

    init(frames: any HostTransport, tls: NodeTLS) {
        self.frames = frames
        self.tls = tls
    }

    func start(delegate: any RaftTransportDelegate) async throws(RaftHostError) -> String {
        try await frames.start(delegate: delegate)
    }

    func setPeers(_ addresses: [ReplicaID: String]) throws(RaftHostError) {
        let hosts = addresses.compactMapValues { SocketAddress($0)?.host }
        // Set the hosts before the transport dials, unless it will refuse the list for a malformed
        // address.
        if hosts.count == addresses.count { tls.setHosts(hosts) }
        try frames.setPeers(addresses)
    }

    func send(_ frame: PeerFrame, to peer: ReplicaID) { frames.send(frame, to: peer) }

    func stop() async { await frames.stop() }
}
