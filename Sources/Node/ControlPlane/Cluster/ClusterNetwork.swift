import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftRuntime
import Synchronization

/// This node's connections to the others: the transport, heartbeats, and calls in both directions.
package final class ClusterNetwork: NodeCalls, MetadataObserver {
    package let settings: ClusterSettings
    private let incarnation: UInt64
    package let peers: ClusterPeers
    package let admission: PeerAdmission
    package let generations: GenerationKeeper
    let identity: WireSettings
    private let wire: any ClusterWire
    private let calls: PeerCalls
    let nodeID: NodeID
    let directoryID: KafkaUUID
    let loop: EventLoop
    private let router: NodeCallRouter
    /// Set by ``open(_:)``, because the dispatcher needs the replica managers, which need the
    /// transport.
    private let dispatcher = Mutex<RaftDispatcher?>(nil)
    /// The metadata voters, according to this node's copy of the log.
    private let voters = Mutex<[NodeID]>([])

    package init(
        _ settings: ClusterSettings,
        nodeID: NodeID,
        directory: NodeIdentification,
        members: MemberList,
        incarnation: UInt64,
        router: NodeCallRouter,
        platform: any HostPlatform,
        metrics: MetricsRegistry
    ) throws {
        self.settings = settings
        self.nodeID = nodeID
        directoryID = directory.properties.directoryID
        self.router = router
        loop = platform.loops[0]
        self.incarnation = incarnation
        let own = MemberList.Member(
            id: nodeID,
            raft: settings.raftAdvertised,
            directoryID: directoryID
        )
        let isRegistered = directory.properties.isRegistered
        let table = PeerTable(own: own, settings, list: members, isRegistered: isRegistered)
        peers = ClusterPeers(table, clock: platform.clock)
        (admission, generations) = try directory.start(
            among: peers,
            observer: settings.observer,
            on: platform
        )
        identity = WireSettings(
            clusterID: settings.clusterID,
            node: ReplicaID(node: nodeID),
            incarnation: incarnation,
            directory: "\(directoryID)",
            listen: settings.raftListen,
            stage: settings.stage,
            members: peers,
            verifier: admission,
            platform: platform,
            metrics: metrics
        )
        wire = settings.makeWire(identity)
        calls = PeerCalls(
            transport: wire.transport,
            loop: platform.loops[0],
            generator: platform.makeGenerator()
        )
    }

    /// The transport of this node's replicas.
    package var transport: any RaftTransport { wire.transport }

    package var sentBytes: PeerByteCounters { identity.sentBytes }

    package var advertised: SocketAddress { settings.raftAdvertised }

    /// The cluster's nodes, this one among them.
    var nodeIDs: [NodeID] { peers.table.nodeIDs }

    /// Updates the peer table with the members in the metadata.
    package func learnMembers(from image: MetadataImage) {
        peers.update { $0.follow(image) }
    }

    /// Listens for the other nodes; on the first loop.
    package func open(_ node: ClusterNode) async throws {
        let count = node.managers.count
        let dispatcher = RaftDispatcher(
            managers: node.managers,
            transport: transport,
            calls: calls,
            incarnation: incarnation,
            placement: { Placement.loop(of: $0, of: count) }
        )
        self.dispatcher.withLock { $0 = dispatcher }
        wire.setPeers(peers.table.replicaAddresses)
        let wire = wire
        let started: Result<Void, any Error> = await withUnsafeContinuation { done in
            loop.execute {
                done.resume(returning: Result { try wire.start(node, delegate: dispatcher) })
            }
        }
        try started.get()
        calls.serve { [weak router] peer, call in
            guard let operation = NodeOperation(rawValue: call.operation) else { return nil }
            return await router?.route(of: operation)?.serve(call.wholePayload, from: peer.node)
        }
    }

    /// Passes a peer's messages that came by another way than the transport to their replicas.
    package func deliver(_ messages: [GroupMessage], from peer: ReplicaID) {
        dispatcher.withLock { $0 }?.received(.messages(messages), from: peer)
    }

    /// Connects to these nodes, and exchanges heartbeats with them.
    func setPeers(_ addresses: [ReplicaID: SocketAddress]) {
        wire.setPeers(addresses)
        dispatcher.withLock { $0 }?.follow(Array(addresses.keys))
    }

    /// The nodes whose heartbeats arrive, and the incarnation in them.
    package var livePeers: [NodeID: UInt64] {
        let livePeers = dispatcher.withLock { $0 }?.liveIncarnations ?? [:]
        return Dictionary(uniqueKeysWithValues: livePeers.map { ($0.key.node, $0.value) })
    }

    /// Whether this node and those whose heartbeats arrive fall short of a majority of the metadata
    /// voters.
    ///
    /// Only voters count, since other nodes may be configured but not yet started.
    package var isCutOff: Bool {
        let voters = voters.withLock { $0 }
        return voters.count { $0 == nodeID || isLive($0) } <= voters.count / 2
    }

    package var metadataVoters: [NodeID] { voters.withLock { $0 } }

    package func votersChanged(to voters: [NodeID]) { self.voters.withLock { $0 = voters } }

    /// The other nodes whose heartbeats do not arrive.
    package var unreachableNodes: [NodeID] {
        nodeIDs.filter { $0 != nodeID && !isLive($0) }.sorted()
    }

    /// Whether heartbeats of more than one process have come from a node.
    func hasRestarted(_ node: NodeID) -> Bool {
        dispatcher.withLock { $0 }?.hasRestarted(ReplicaID(node: node)) ?? true
    }

    /// Whether another node's heartbeats arrive.
    package func isLive(_ node: NodeID) -> Bool {
        node >= 0 && dispatcher.withLock { $0 }?.isLive(ReplicaID(node: node)) == true
    }

    /// Whether the registered process has sent a heartbeat within that time and is still connected.
    package func hasHeartbeat(
        _ broker: MetadataImage.Broker,
        within nanoseconds: Nanoseconds
    ) -> Bool {
        let incarnation = dispatcher.withLock { $0 }?
            .incarnation(of: ReplicaID(node: broker.id), contactWithin: nanoseconds.rawValue)
        return incarnation.map { NodeIncarnation.id(of: $0) } == broker.registration.incarnation
    }

    /// The nanoseconds since another node's last heartbeat; `nil` if none has arrived.
    package func silence(of node: NodeID) -> Nanoseconds? {
        dispatcher.withLock { $0 }?.silence(of: ReplicaID(node: node)).map(Nanoseconds.init(_:))
    }

    package func call(
        _ node: NodeID,
        _ operation: NodeOperation,
        _ payload: ByteRope,
        within nanoseconds: Nanoseconds
    ) async throws(PeerCallError) -> ByteSlice {
        try await calls.call(
            ReplicaID(node: node),
            operation.rawValue,
            payload,
            within: nanoseconds.rawValue
        )
    }

    /// From now on a peer must have the data directory that it has registered.
    func learnDirectories(from image: MetadataImage) {
        var directories: [ReplicaID: String] = [:]
        for broker in image.brokers where broker.id != nodeID && !broker.mayBeReplaced {
            guard broker.registration.directoryID != .zero else { continue }
            directories[ReplicaID(node: broker.id)] = "\(broker.registration.directoryID)"
        }
        wire.setDirectories(directories)
    }

    /// Stops all communication with the other nodes.
    package func close() async {
        await generations.stop()
        calls.stop()
        router.removeAll()
        dispatcher.withLock { $0 }?.stopHeartbeats()
        await wire.stop()
    }
}
