import Bytes
import Configuration
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftTransport
import Security
import TLS

/// The settings with which the nodes of a cluster authenticate each other by certificate.
struct NodeSecurity {
    private let stores: KeyStoreOptions
    /// The listener that has those stores, if one does.
    private let listener: String?
    private let marker: String
    private let hosts: [ReplicaID: String]
    private let check: NodeCertificateCheck

    /// `nil` if the nodes communicate without TLS.
    init?(_ configuration: ClusterConfiguration) {
        guard let tls = configuration.tls else { return nil }
        stores = tls
        listener = configuration.server.cluster.tlsListener
        marker = configuration.server.nodeTLSMarker
        hosts = Dictionary(
            uniqueKeysWithValues: configuration.nodes.map {
                (ReplicaID(node: NodeID(Int32($0.id))), $0.raftAddress.host)
            }
        )
        let own = configuration.raftAdvertisedAddress.host
        let peers =
            configuration.peers.map(\.raftAddress.host)
            + (configuration.server.cluster.seeds ?? []).map(\.host)
        if peers.isEmpty {
            check = .withoutPeers
        } else if configuration.server.origins["advertised.raft.addr"] != nil {
            check = .chainAndHost(own, peers: peers)
        } else if own == configuration.raftListenAddress.host {
            check = .chainAndBoundHost(own, peers: peers)
        } else {
            // The node listens on all interfaces, and its host name is a guess.
            check = .chainAndUnknownHost(peers: peers)
        }
    }

    /// Reads and checks the files, and changes nothing.
    func load(
        listeners: ListenerStores?,
        worker: Worker,
        on platform: RealPlatform
    ) throws -> NodeTLS {
        try NodeTLS(
            listener.flatMap { listeners?[$0] } ?? stores,
            hosts: hosts,
            checking: check,
            fileSystem: platform.files,
            worker: worker,
            clock: platform.clock
        )
    }

    func stage(listeners: ListenerStores?, on platform: RealPlatform) throws -> any StreamStage {
        let worker = platform.makeWorker(name: "tls")
        let tls = try load(listeners: listeners, worker: worker, on: platform)
        guard let listener else { return tls }
        listeners?.attach(tls, to: listener)
        try Self.mark(marker, with: listener, platform.files)
        return tls
    }

    /// Records for later starts that the node has protected its Raft port with a listener's
    /// settings.
    static func mark(_ marker: String, with listener: String, _ files: FileSystem) throws {
        guard !files.exists(marker) else { return }
        let directory = FileSystem.parent(of: marker)
        try files.createDirectory(directory)
        try files.syncName(of: directory)
        try files.replaceAtomically(marker, with: ByteSlice("\(listener)\n"))
    }
}
