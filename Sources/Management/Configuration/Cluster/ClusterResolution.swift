import Platform
import Security
import ServerDefaults

/// Builds a ``ClusterConfiguration`` from the settings and `[[nodes]]`, or collects the errors.
struct ClusterResolution {
    private(set) var configuration: ServerConfiguration
    private(set) var errors: [String] = []
    private(set) var warnings: [String] = []
    private let entries: NodeEntries
    private var nodes: [ClusterConfiguration.Node] = []

    init(_ configuration: ServerConfiguration, _ entries: NodeEntries) {
        self.configuration = configuration
        self.entries = entries
    }

    /// `nil` when there are errors.
    mutating func resolve() -> ClusterConfiguration? {
        if configuration.origins["node.id"] == nil {
            errors.append(
                "node.id is not set; give each node its own with --node-id or in the file"
            )
        } else {
            gatherNodes()
        }
        if errors.isEmpty {
            checkNodes()
            checkReplication()
        }
        checkRaft()
        guard errors.isEmpty else { return nil }
        warn()
        return made()
    }

    private var own: ClusterConfiguration.Node? { nodes.first { $0.id == configuration.nodeID } }

    private func origin(_ key: String) -> String {
        configuration.origins[key].map { "\($0)" } ?? "default"
    }

    // MARK: Nodes

    private var isJoining: Bool { configuration.cluster.seeds != nil }

    private mutating func gatherNodes() {
        if isJoining {
            guard configuration.cluster.peers != nil || !entries.entries.isEmpty else {
                return gather([])
            }
            errors.append(
                "join (\(origin("join"))) and a list of nodes are both given; a new cluster needs the "
                    + "list, and a node that joins a running one only join"
            )
            return
        }
        switch (configuration.cluster.peers, entries.entries.isEmpty) {
        case (.some, false):
            errors.append(
                "the nodes are given twice: peers (\(origin("peers"))) and [[nodes]] "
                    + "(\(entries.entries[0].origin)); keep one of them"
            )
        case (nil, true):
            errors.append(
                "no other node is given; expected --peers 2@node2:5001,3@node3:5001, or [[nodes]] "
                    + "in the file"
            )
        case (let peers?, true): gather(peers)
        case (nil, false): gatherEntries()
        }
    }

    private mutating func gatherEntries() {
        errors += entries.shortcomings()
        for entry in entries.entries {
            guard let id = entry.id?.value, let address = entry.reachedAt?.value else { continue }
            nodes.append(
                ClusterConfiguration.Node(
                    id: id,
                    raftAddress: address,
                    kafkaAddress: entry.clientsReachAt?.value,
                    rack: entry.rack?.value
                )
            )
        }
        guard errors.isEmpty else { return }
        guard let mine = entries.entries.first(where: { $0.id?.value == configuration.nodeID })
        else {
            errors.append(ownMissing())
            return
        }
        adopt(mine)
    }

    /// Takes this node's values from its `[[nodes]]` entry, unless another source sets them.
    private mutating func adopt(_ entry: NodeEntries.Entry) {
        if !configuration.isGiven("listen.addr") {
            take(entry.kafkaAddress, "listen.addr") {
                $0.listenerOptions.addresses = [ListenerAddress(address: $1)]
            }
        }
        if !configuration.isGiven("advertised.addr") {
            take(entry.clientsReachAt, "advertised.addr") {
                $0.listenerOptions.advertised = $0.listenerOptions.advertised(
                    reachedAt: $1,
                    boundPort: entry.kafkaAddress?.value.port
                )
            }
        }
        if !configuration.isGiven("raft.addr") {
            take(entry.raftAddress, "raft.addr") { $0.cluster.raftAddress = $1 }
        }
        if configuration.cluster.advertisedRaftAddress == nil {
            take(entry.reachedAt, "advertised.raft.addr") { $0.cluster.advertisedRaftAddress = $1 }
        }
        if configuration.rack == nil {
            take(entry.rack, "broker.rack") { $0.rack = $1 }
        }
        updateOwn()
    }

    private mutating func take<Value>(
        _ located: NodeEntries.Located<Value>?,
        _ key: String,
        _ set: (inout ServerConfiguration, Value) -> Void
    ) {
        guard let located else { return }
        set(&configuration, located.value)
        configuration.origins[key] = located.origin
    }

    /// Updates this node's entry from its own settings, which are what it advertises to the others.
    private mutating func updateOwn() {
        guard let index = nodes.firstIndex(where: { $0.id == configuration.nodeID }) else { return }
        if let address = configuration.cluster.advertisedRaftAddress {
            nodes[index].raftAddress = address
        }
        nodes[index].kafkaAddress = configuration.advertisedAddress ?? nodes[index].kafkaAddress
        nodes[index].rack = configuration.rack
    }

    private mutating func gather(_ peers: [ClusterPeer]) {
        nodes = peers.map { ClusterConfiguration.Node(id: $0.id, raftAddress: $0.address) }
        for peer in peers
        where ServerConfiguration.isWildcard(peer.address.host)
            || peer.address.port == 0
        {
            errors.append("peers (\(origin("peers"))): nobody can connect to \(peer)")
        }
        // The list may name this node too, so that all nodes can use the same list.
        let listed = peers.first { $0.id == configuration.nodeID }
        if configuration.cluster.raftAddress == nil, listed == nil {
            errors.append("raft.addr is not set; the other nodes connect to it")
            return
        }
        let bound = configuration.cluster.raftAddress ?? listed?.address
        configuration.cluster.raftAddress = bound
        if configuration.cluster.advertisedRaftAddress == nil, let bound {
            let reached = listed?.address ?? reachable(bound)
            configuration.cluster.advertisedRaftAddress = reached
            if listed != nil {
                configuration.origins["advertised.raft.addr"] = configuration.origins["peers"]
            }
        }
        if listed == nil, let address = configuration.cluster.advertisedRaftAddress {
            nodes.append(ClusterConfiguration.Node(id: configuration.nodeID, raftAddress: address))
        }
        updateOwn()
    }

    /// Replaces a wildcard host with the machine's name.
    private func reachable(_ bound: SocketAddress) -> SocketAddress {
        guard ServerConfiguration.isWildcard(bound.host) else { return bound }
        let others = nodes.map(\.raftAddress) + (configuration.cluster.seeds ?? [])
        if others.allSatisfy(\.isLoopback) {
            return SocketAddress(host: "127.0.0.1", port: bound.port)
        }
        return SocketAddress(host: ServerConfiguration.machineName(), port: bound.port)
    }

    private func ownMissing() -> String {
        let ids = nodes.map(\.id).sorted().map { "\($0)" }.joined(separator: ", ")
        return
            "node.id is \(configuration.nodeID) (\(origin("node.id"))), and the nodes are \(ids); "
            + "this node must be one of them"
    }

    // MARK: Checks

    private mutating func checkNodes() {
        nodes.sort { $0.id < $1.id }
        if own == nil { errors.append(ownMissing()) }
        for (index, node) in nodes.enumerated() {
            for other in nodes[..<index] {
                if other.id == node.id {
                    errors.append(
                        "two nodes have the id \(node.id): \(other.raftAddress) and "
                            + "\(node.raftAddress); each needs its own"
                    )
                } else if other.raftAddress == node.raftAddress {
                    errors.append(
                        "nodes \(other.id) and \(node.id) have the same raft address "
                            + "\(node.raftAddress)"
                    )
                }
                if let address = node.kafkaAddress, address == other.kafkaAddress,
                    other.id != node.id, !configuration.cluster.producesAreProxied
                {
                    errors.append(
                        "nodes \(other.id) and \(node.id) have the same kafka address \(address)"
                    )
                }
            }
            if node.kafkaAddress == node.raftAddress {
                errors.append(
                    "node \(node.id) has \(node.raftAddress) for clients and for nodes; "
                        + "expected two ports"
                )
            }
        }
        checkReach()
    }

    private mutating func checkReach() {
        if let address = configuration.cluster.advertisedRaftAddress {
            if ServerConfiguration.isWildcard(address.host) || address.port == 0 {
                errors.append(
                    "advertised.raft.addr is \(address), which no node can connect to; expected a "
                        + "name or address that the other nodes reach this machine by"
                )
            }
        }
        let listeners = configuration.listenerOptions
        for address in listeners.addresses.map(\.address)
        where address == configuration.cluster.raftAddress && address.port != 0 {
            errors.append("listen.addr and raft.addr are both \(address); expected two ports")
        }
        let near = nodes.filter { $0.raftAddress.isLoopback }
        if let local = near.first, near.count < nodes.count {
            errors.append(
                "node \(local.id) is at \(local.raftAddress), which other machines cannot connect "
                    + "to, and not all nodes are on this machine"
            )
        }
        if let local = near.first,
            let far = configuration.cluster.seeds?.first(where: { !$0.isLoopback })
        {
            errors.append(
                "this node is at \(local.raftAddress), which \(far) cannot connect to; set raft.addr"
            )
        }
        let advertised = listeners.addresses.map {
            listeners.givenAdvertised(for: $0.effectiveName) ?? $0.address
        }
        if near.isEmpty, advertised.allSatisfy(\.isLoopback) {
            let reported = advertised[0]
            let key = configuration.advertisedAddress == nil ? "listen.addr" : "advertised.addr"
            errors.append(
                "\(key) is \(reported), which is advertised to clients on other machines; expected "
                    + "an address that they reach this machine by, as --listen-addr 0.0.0.0:9092"
            )
        }
    }

    private mutating func checkReplication() {
        let wanted = configuration.cluster.defaultReplicationFactor
        if let wanted, wanted > nodes.count, !isJoining {
            errors.append(
                "default.replication.factor is \(wanted) (\(origin("default.replication.factor"))); "
                    + "expected at most \(nodes.count), which is how many nodes there are"
            )
        }
        let factor = wanted ?? (isJoining ? 3 : min(3, nodes.count))
        configuration.cluster.defaultReplicationFactor = factor
        if let least = configuration.cluster.minInSyncReplicas, least > factor,
            wanted != nil || !isJoining
        {
            errors.append(
                "min.insync.replicas is \(least) (\(origin("min.insync.replicas"))); expected at "
                    + "most default.replication.factor, which is \(factor)"
            )
        }
        if configuration.cluster.minInSyncReplicas == nil {
            configuration.cluster.minInSyncReplicas = factor / 2 + 1
        }
    }

    private mutating func checkRaft() {
        let cluster = configuration.cluster
        if cluster.heartbeatIntervalMilliseconds * 5 > cluster.electionTimeoutMilliseconds {
            errors.append(
                "raft.heartbeat.interval.ms is \(cluster.heartbeatIntervalMilliseconds); expected at "
                    + "most a fifth of raft.election.timeout.ms, which is "
                    + "\(cluster.electionTimeoutMilliseconds)"
            )
        }
        if cluster.secret.file == nil, cluster.secret.required == true {
            errors.append(
                "raft.secret.required is true (\(origin("raft.secret.required"))); raft.secret.file is not set"
            )
        }
        let files = [
            ("raft.tls.cert.file", cluster.tlsCertificateFile),
            ("raft.tls.key.file", cluster.tlsKeyFile),
            ("raft.tls.ca.file", cluster.tlsAuthorityFile),
        ]
        let missing = files.filter { $0.1 == nil }.map(\.0)
        if !missing.isEmpty && missing.count < files.count {
            errors.append(
                "TLS between nodes needs \(files.map(\.0).joined(separator: ", ")); "
                    + "\(missing.joined(separator: " and ")) not set"
            )
        }
    }

    private mutating func warn() {
        let count = nodes.count
        if count == 1, !isJoining {
            warnings.append("a cluster of one node survives the loss of none")
        } else if count % 2 == 0 {
            warnings.append(
                "\(count) nodes survive the loss of \((count - 1) / 2), as \(count - 1) do; use an odd "
                    + "number"
            )
        }
        if count >= 3 { warnOfFewReplicas() }
        if configuration.cluster.metadataAcks == .leader {
            warnings.append(
                "metadata.acks is leader: a leader that dies may take topics and configuration just "
                    + "acknowledged with it"
            )
        }
    }

    /// Warns of too few replicas: in Kafka one of two can continue alone, but here a partition
    /// needs a majority.
    private mutating func warnOfFewReplicas() {
        let factor = configuration.cluster.defaultReplicationFactor ?? 3
        if factor == 2 {
            warnings.append(
                "default.replication.factor is 2: a partition needs both replicas, whatever "
                    + "min.insync.replicas says, so it stops while either node is down; use 3"
            )
        }
        let protection = configuration.protection
        let internalTopics = [
            ("offsets.topic.replication.factor", protection.offsetsReplicas, "consumer groups"),
            (
                "transaction.state.log.replication.factor", protection.transactionReplicas,
                "transactions"
            ),
        ]
        for case (let key, let asked?, let users) in internalTopics where max(asked, factor) < 3 {
            warnings.append(
                "\(key) is \(asked), so some \(users) stop while one node is down"
                    + (max(asked, factor) == 1 ? ", and lose their state with its disk" : "")
                    + "; use 3"
            )
        }
    }

    private func made() -> ClusterConfiguration? {
        let cluster = configuration.cluster
        guard let raft = cluster.raftAddress, let advertised = cluster.advertisedRaftAddress,
            let factor = cluster.defaultReplicationFactor, let least = cluster.minInSyncReplicas
        else { preconditionFailure("a cluster resolved without its addresses: \(cluster)") }
        var tls = cluster.tlsListener.map(configuration.stores(of:))
        if let certificate = cluster.tlsCertificateFile, let key = cluster.tlsKeyFile,
            let authority = cluster.tlsAuthorityFile
        {
            tls = .init(certificate: certificate, key: key, authority: authority)
        }
        return ClusterConfiguration(
            name: cluster.name,
            nodeID: configuration.nodeID,
            rack: configuration.rack,
            nodes: nodes,
            kafkaListenAddress: configuration.listenAddress,
            raftListenAddress: raft,
            raftAdvertisedAddress: advertised,
            tls: tls,
            defaultReplicationFactor: factor,
            minInSyncReplicas: least,
            server: configuration
        )
    }
}
