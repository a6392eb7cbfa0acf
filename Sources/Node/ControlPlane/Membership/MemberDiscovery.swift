import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import RaftTransport

/// Keeps the ``PeerTable`` current, and the transport connected to its peers.
///
/// The table follows the metadata. In addition, the node exchanges member lists with each peer that
/// it is not linked with. The exchange admits a new node, brings new members to a node whose
/// metadata is old, and notifies a node of its removal.
package actor MemberDiscovery: LoopActor {
    private static let interval = Nanoseconds.seconds(1)

    package nonisolated let loop: EventLoop

    private let peers: ClusterPeers
    private let settings: ClusterSettings
    private let network: ClusterNetwork
    private let metadata: MetadataService
    private let shard: PartitionShard
    private let log = Logger("cluster")
    private var connected: (addresses: [NodeID: SocketAddress], unasked: Set<NodeID>)?
    private var asking: [SocketAddress] = []
    /// Why each of these refused the last exchange, so that a reason is logged once.
    private var refusals: [SocketAddress: String] = [:]
    private var stored: MemberList
    private var isStoring = false
    private var isStopped = false

    package init(_ network: ClusterNetwork, metadata: MetadataService) {
        loop = metadata.loop
        peers = network.peers
        settings = network.settings
        self.network = network
        self.metadata = metadata
        shard = metadata.shard
        stored = network.peers.table.list
    }

    package func start() {
        peers.attach(self)
        tableChanged()
        if settings.seeds.isEmpty { scheduleRound() } else { runRound() }
    }

    package func stop() { isStopped = true }

    func tableChanged() {
        guard !isStopped else { return }
        let table = peers.table
        if table.addresses != connected?.addresses || table.unasked != connected?.unasked {
            connect(table)
        }
        guard !isStoring else { return }
        isStoring = true
        Task.immediate(executorPreference: loop) { await self.store() }
    }

    private func connect(_ table: PeerTable) {
        let current = table.addresses
        connected = (current, table.unasked)
        let byReplica = table.replicaAddresses
        var hosts = byReplica.mapValues(\.host)
        hosts[network.identity.node] =
            settings.nodes.first { $0.id == table.own.id }?.raft.host ?? table.own.raft.host
        (settings.stage as? any HostCheckingStage)?.setHosts(hosts)
        network.setPeers(byReplica)
        metadata.onLoop { [network] in
            $0.connect(network, others: current.keys.sorted(), owner: network.settings.observer)
        }
    }

    /// Writes the file until it is current; only then may a removed node end.
    private func store() async {
        defer { isStoring = false }
        while true {
            let table = peers.table
            if table.exceedsConfiguration, table.list != stored {
                stored = table.list
                await write(table.description)
                continue
            }
            if table.list.hasRemoved(table.own.directoryID), !isStopped {
                isStopped = true
                settings.observer?.nodeWasRemoved()
            }
            return
        }
    }

    private func write(_ description: ClusterDescription) async {
        let dataDisk = shard.dataDisk
        let (directory, files) = (dataDisk.dataDirectory, dataDisk.files)
        let result = await dataDisk.coldReader.run {
            Result { try description.write(in: directory, files) }
        }
        guard case .failure(let error) = result else { return }
        log.warning(
            "the member list cannot be stored; the next start learns it from the other nodes",
            ["error": "\(error)"]
        )
    }

    // MARK: Exchanging lists

    private func scheduleRound() {
        _ = loop.schedule(in: Self.interval) { [weak self] in self?.onLoop { $0.runRound() } }
    }

    private func runRound() {
        guard !isStopped else { return }
        scheduleRound()
        let now = loop.clock.monotonic
        let links = shard.manager.peers
        let linked = Set(peers.table.addresses.keys.filter { links.isLinked(ReplicaID(node: $0)) })
        peers.update { $0.refresh(linked: linked, now: now) }
        let table = peers.table
        // Below feature level 2 the peers may be of a release that does not know the call.
        guard table.list.version > 0 || metadata.image.brokers.isEmpty else { return }
        let all = table.addresses.sorted { $0.key < $1.key }
        var targets = all.filter { !linked.contains($0.key) }.map(\.value)
        if targets.count == all.count { targets += settings.seeds }
        for address in targets where !asking.contains(address) {
            asking.append(address)
            Task.immediate(executorPreference: loop) { await self.ask(address) }
        }
    }

    private func ask(_ address: SocketAddress) async {
        await exchange(with: address)
        asking.removeAll { $0 == address }
    }

    /// Exchanges lists with these nodes now, and returns whether one of them refused.
    ///
    /// A node that is down, has another cluster name or does not know the call refuses nothing.
    func isRefused(byAnyOf addresses: [SocketAddress]) async -> Bool {
        for address in addresses { await exchange(with: address) }
        return addresses.contains { refusals[$0] != nil }
    }

    /// The transport logs why a peer cannot be reached.
    private func exchange(with address: SocketAddress) async {
        let request = peers.table.request.encoded()
        let bytes = try? await settings.dialer.send(request, to: address, as: network.identity)
        let earlier = refusals.removeValue(forKey: address)
        switch bytes.flatMap({ try? MemberResponse(decoding: $0) }) {
        case .cluster(let cluster): peers.update { $0.merge(cluster.list) }
        case .removed: peers.update { $0.markRemoved() }
        case .refused(let reason):
            refusals[address] = reason
            guard reason != earlier else { break }
            log.warning("a peer refuses this node", ["address": "\(address)", "reason": reason])
        // The transport logs a peer of another name.
        case .unavailable, .otherName, nil: break
        }
        peers.update { $0.markAsked(address) }
        // At once: a member that has just admitted this node is dialing it.
        tableChanged()
    }
}
