import ClusterMetadata
import KafkaMessages
import Platform
import Raft

/// Which nodes this one talks to, and where.
///
/// | a node is | it is reached at |
/// |---|---|
/// | configured, and its id was never removed | the configured address |
/// | asking to be let in | the address it gave, until it stops asking |
/// | in the member list | the address it registered |
struct PeerTable: Sendable {
    private struct Candidate {
        let node: MemberList.Member
        let expires: Int64
    }

    static let maxCandidates = 64
    static let candidateLifetime = Int64.seconds(60)

    let own: MemberList.Member
    private let settings: ClusterSettings
    private(set) var list: MemberList
    private var candidates: [Int32: Candidate] = [:]

    init(own: MemberList.Member, _ settings: ClusterSettings, list: MemberList) {
        self.own = own
        self.settings = settings
        self.list = list
    }

    private var configured: [ClusterSettings.Node] {
        settings.nodes.filter { node in !list.removed.contains { $0.id == node.id } }
    }

    /// The cluster's nodes, this one among them, without those that only ask to be let in.
    var nodeIDs: [Int32] { Set(configured.map(\.id) + list.members.map(\.id) + [own.id]).sorted() }

    var addresses: [Int32: SocketAddress] {
        var all: [Int32: SocketAddress] = [:]
        for member in list.members { all[member.id] = member.raft }
        for (id, candidate) in candidates { all[id] = candidate.node.raft }
        for node in configured { all[node.id] = node.raft }
        all[own.id] = nil
        return all
    }

    var replicaAddresses: [ReplicaID: SocketAddress] {
        Dictionary(uniqueKeysWithValues: addresses.map { (ReplicaID(node: $0.key), $0.value) })
    }

    /// Whether the list says more than the configuration, and so is worth a file.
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

    /// Takes a list that is no older; one of the same version may differ in what was given up.
    mutating func merge(_ other: MemberList, isOwnMetadata: Bool = false) {
        guard other.version > list.version || (isOwnMetadata && other.version == list.version)
        else { return }
        let before = list
        list = other
        candidates = candidates.filter { id, _ in other.member(id) == before.member(id) }
    }

    mutating func markRemoved() {
        guard !list.hasRemoved(own.directoryID) else { return }
        list.removed.append(RemovedNode(id: own.id, directoryID: own.directoryID))
    }

    mutating func expireCandidates(now: Int64) {
        candidates = candidates.filter { $0.value.expires > now }
    }

    mutating func respond(
        to request: MemberRequest,
        now: Int64,
        isHost: (String) -> Bool
    ) -> MemberResponse {
        let caller = request.caller
        if let name = request.clusterID, name != settings.clusterID {
            return .refused(
                "node \(own.id) is of cluster '\(settings.clusterID)', not of '\(name)'; check join,"
                    + " cluster.name and data.dir"
            )
        }
        // The second: it joined after the metadata that a recovery kept.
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
                "another node is joining as node \(caller.id), or too many at once; check node.id"
            )
        }
        return .cluster(description)
    }

    private func isDropped(_ caller: MemberList.Member, since earlier: MemberList) -> Bool {
        earlier.version < list.version && list.member(caller.id) == nil
            && earlier.member(caller.id)?.directoryID == caller.directoryID
    }

    private func refusal(of caller: MemberList.Member, _ isHost: (String) -> Bool) -> String? {
        if let known = addresses[caller.id], isHost(known.host) { return nil }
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
    private mutating func admit(_ caller: MemberList.Member, now: Int64) -> Bool {
        guard caller.directoryID != .zero, caller.id != own.id else { return true }
        if let member = list.member(caller.id) {
            let isSameNode = [.zero, caller.directoryID].contains(member.directoryID)
            guard isSameNode, member.raft != caller.raft else { return true }
        }
        if let rival = candidates[caller.id]?.node {
            guard rival.directoryID == caller.directoryID || rival.raft == caller.raft else {
                return false
            }
        } else if candidates.count >= Self.maxCandidates {
            return false
        }
        candidates[caller.id] = Candidate(node: caller, expires: now + Self.candidateLifetime)
        return true
    }
}
