import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft

/// Which nodes this one talks to, and where.
///
/// | a node is | it is reached at |
/// |---|---|
/// | configured, and its id was never removed | the configured address |
/// | asking to be let in, and not linked elsewhere | the address it gave, until it stops asking |
/// | in the member list | the address it registered |
struct PeerTable: Sendable {
    private struct Candidate {
        let node: MemberList.Member
        let expires: MonotonicTime
    }

    static let maxCandidates = 64
    static let candidateLifetime = Nanoseconds.seconds(60)

    let own: MemberList.Member
    private let settings: ClusterSettings
    private(set) var list: MemberList
    private var candidates: [NodeID: Candidate] = [:]
    /// Whether some cluster has registered this data directory.
    private var isRegistered: Bool
    private var linked: Set<NodeID> = []
    /// The members that a joining node has yet to ask: until then they would refuse its connections.
    private(set) var unasked: Set<NodeID> = []

    init(
        own: MemberList.Member,
        _ settings: ClusterSettings,
        list: MemberList,
        isRegistered: Bool
    ) {
        self.own = own
        self.settings = settings
        self.list = list
        self.isRegistered = isRegistered
        if !settings.seeds.isEmpty, !isRegistered { unasked = Set(list.members.map(\.id)) }
    }

    private var configured: [ClusterSettings.Node] {
        settings.nodes.filter { node in !list.removed.contains { $0.id == node.id } }
    }

    /// The cluster's nodes, this one among them, without those that only ask to be let in.
    var nodeIDs: [NodeID] { Set(configured.map(\.id) + list.members.map(\.id) + [own.id]).sorted() }

    var addresses: [NodeID: SocketAddress] {
        var all: [NodeID: SocketAddress] = [:]
        for member in list.members { all[member.id] = member.raft }
        for (id, candidate) in candidates { all[id] = candidate.node.raft }
        for node in configured { all[node.id] = node.raft }
        all[own.id] = nil
        return all
    }

    /// The peers of the transport.
    var replicaAddresses: [ReplicaID: SocketAddress] {
        let asked = addresses.filter { !unasked.contains($0.key) }
        return Dictionary(uniqueKeysWithValues: asked.map { (ReplicaID(node: $0.key), $0.value) })
    }

    /// Whether the list has more information than the configuration, and so needs a file.
    var exceedsConfiguration: Bool {
        !list.removed.isEmpty || !settings.seeds.isEmpty
            || list.members.contains { member in !settings.nodes.contains { $0.id == member.id } }
    }

    var description: ClusterDescription {
        ClusterDescription(
            clusterID: settings.clusterID,
            defaultReplicationFactor: settings.defaultReplicationFactor,
            list: list
        )
    }

    var request: MemberRequest {
        MemberRequest(
            clusterID: settings.clusterID,
            caller: own,
            isJoining: !settings.seeds.isEmpty,
            list: list
        )
    }

    /// Whether this node may begin as an initial voter, after the nodes `agreeing` have agreed.
    ///
    /// Other empty nodes agree too. So once a cluster is known, only a late initial voter
    /// qualifies: its id was never registered, and a member agrees.
    func mayFormCluster(agreeing: [NodeID]) -> Bool {
        guard list.version > 0 else { return true }
        return list.member(own.id) == nil && !list.removed.contains { $0.id == own.id }
            && agreeing.contains { list.member($0) != nil }
    }

    /// Takes a peer's list, if it is a later one of this node's cluster.
    mutating func merge(_ other: MemberList) {
        guard other.version > list.version, !other.isForeign(to: list) else { return }
        if isRegistered, list.directories.isEmpty, !other.directories.contains(own.directoryID) {
            return
        }
        take(other)
    }

    /// Takes the list of this node's own metadata, unless it is older than a peer's.
    ///
    /// A list of the same version may differ in which directories were given up.
    mutating func follow(_ image: MetadataImage) {
        let isNamed = image.broker(own.id)?.registration.directoryID == own.directoryID
        isRegistered = isRegistered || isNamed
        let other = MemberList(image)
        if other.version >= list.version || (isNamed && other.isForeign(to: list)) { take(other) }
    }

    private mutating func take(_ other: MemberList) {
        let before = list
        list = other
        candidates = candidates.filter { id, _ in other.member(id) == before.member(id) }
    }

    mutating func markRemoved() {
        guard !list.hasRemoved(own.directoryID) else { return }
        list.removed.append(RemovedNode(id: own.id, directoryID: own.directoryID))
    }

    mutating func refresh(linked: Set<NodeID>, now: MonotonicTime) {
        self.linked = linked
        candidates = candidates.filter { $0.value.expires > now }
    }

    /// Records that an exchange with this address has ended, whatever its result.
    mutating func markAsked(_ address: SocketAddress) {
        let all = addresses
        unasked = unasked.filter { all[$0] != address }
    }

    mutating func respond(
        to request: MemberRequest,
        now: MonotonicTime,
        isHost: (String) -> Bool
    ) -> MemberResponse {
        let caller = request.caller
        if let name = request.clusterID, name != settings.clusterID {
            return .otherName(
                "node \(own.id) is of cluster '\(settings.clusterID)', not of '\(name)'; check join,"
                    + " cluster.name and data.dir"
            )
        }
        if !list.hasRemoved(caller.directoryID), request.list.isForeign(to: list) {
            return .refused(
                "nodes \(own.id) and \(caller.id) are of two clusters named '\(settings.clusterID)';"
                    + " check the nodes' addresses, or join with an empty data.dir"
            )
        }
        // A caller is dropped if it joined after the metadata that a recovery kept.
        if list.hasRemoved(caller.directoryID) || isDropped(caller, since: request.list) {
            return .removed
        }
        if let refusal = refusal(of: caller, isHost) { return .refused(refusal) }
        if request.clusterID != nil { merge(request.list) }
        guard list.version > 0 else {
            return .unavailable(
                "node \(own.id) knows of no cluster at feature level 2 yet; start or upgrade every"
                    + " node, and unset feature.level.max"
            )
        }
        let isInvited = request.isJoining || settings.nodes.contains { $0.id == caller.id }
        if isInvited, !admit(caller, now: now) {
            return .unavailable(
                "another node is up or joining as node \(caller.id), or too many join at once;"
                    + " check node.id"
            )
        }
        return .cluster(description)
    }

    private func isDropped(_ caller: MemberList.Member, since earlier: MemberList) -> Bool {
        earlier.version < list.version && list.member(caller.id) == nil
            && earlier.member(caller.id)?.directoryID == caller.directoryID
    }

    private func refusal(of caller: MemberList.Member, _ isHost: (String) -> Bool) -> String? {
        // The configuration vouches for a host also after its id was removed.
        let listed = settings.nodes.first { $0.id == caller.id }?.raft
        for case let known? in [addresses[caller.id], listed] where isHost(known.host) {
            return nil
        }
        guard settings.admitsByCertificate else {
            return "clients authenticate, so a certificate alone admits no new node; give every"
                + " node raft.secret.file"
        }
        guard isHost(caller.raft.host) else {
            return "the certificate of node \(caller.id) does not name \(caller.raft.host); issue"
                + " one with that subject alternative name, or set advertised.raft.addr"
        }
        return nil
    }

    /// Lets in a new node, a new disk, or a member at a new address; false if it has to wait.
    private mutating func admit(_ caller: MemberList.Member, now: MonotonicTime) -> Bool {
        guard caller.directoryID != .zero, caller.id != own.id else { return true }
        if let member = list.member(caller.id) {
            let isSameNode = [.zero, caller.directoryID].contains(member.directoryID)
            guard isSameNode else { return true }
            guard member.raft != caller.raft else {
                candidates[caller.id] = nil
                return true
            }
            if linked.contains(caller.id), addresses[caller.id] == member.raft { return false }
        }
        if let existing = candidates[caller.id]?.node {
            guard existing.directoryID == caller.directoryID || existing.raft == caller.raft else {
                return false
            }
        } else if candidates.count >= Self.maxCandidates {
            return false
        }
        candidates[caller.id] = Candidate(node: caller, expires: now + Self.candidateLifetime)
        return true
    }
}
