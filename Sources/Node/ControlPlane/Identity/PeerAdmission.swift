import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftRuntime
import Synchronization
import WriteAheadLog

/// Compares this node's ``DirectoryStamp`` with each peer's, on any thread, and keeps the results.
package final class PeerAdmission: PeerVerifier {
    /// A fact that a peer has proved about this node's own directory.
    enum Finding: Sendable {
        case replaced(by: KafkaUUID)
        case rolledBack(seen: Lineage.Position, by: NodeID, Rollback)
    }

    /// A peer of another cluster.
    struct ForeignPeer: Sendable {
        let cluster: KafkaUUID?
        let lastSeen: MonotonicTime
    }

    package struct State: Sendable {
        /// Its lineage is durable; its witnesses may not be yet.
        package var record: GenerationRecord
        /// From `meta.properties`, or from the member that introduced this node.
        var cluster: KafkaUUID?
        /// The last stamp of each peer that was admitted with one.
        var admitted: [NodeID: DirectoryStamp] = [:]
        var foreignPeers: [NodeID: ForeignPeer] = [:]
        /// When each peer's latest run of overtaken stamps began.
        var overtakenSince: [NodeID: MonotonicTime] = [:]
        var finding: Finding?
        weak var keeper: GenerationKeeper?
    }

    /// The overtaken stamps of one stall arrive within this time; an old copy keeps sending them.
    private static let overtakenBurst = Nanoseconds.seconds(1)
    private static let overtakenMemory = Nanoseconds.seconds(10)

    private let state: Mutex<State>
    private let stageAtStart: DirectoryStamp.Stage
    private let peers: ClusterPeers
    private let published: PublishedImage
    private let wal: GroupCommitWAL
    private let clock: any Clock

    init(
        _ record: GenerationRecord,
        _ properties: DirectoryProperties,
        hasMetadata: Bool,
        peers: ClusterPeers,
        published: PublishedImage,
        wal: GroupCommitWAL,
        clock: any Clock
    ) {
        state = Mutex(State(record: record, cluster: properties.clusterUUID))
        stageAtStart = properties.isRegistered ? .registered : hasMetadata ? .unregistered : .empty
        self.peers = peers
        self.published = published
        self.wal = wal
        self.clock = clock
    }

    package var current: State { state.withLock { $0 } }

    package var cluster: KafkaUUID? {
        state.withLock { $0.cluster } ?? published.current.clusterUUID
    }

    /// From now on `keeper` acts on a finding at once.
    func attach(_ keeper: GenerationKeeper) { state.withLock { $0.keeper = keeper } }

    /// An empty directory adopts the id of the cluster that admits it.
    func adoptCluster(of member: NodeID) {
        state.withLock { $0.cluster = $0.cluster ?? $0.admitted[member]?.cluster }
    }

    /// Takes over a record that is durable now, but keeps the witnesses, which may be later.
    func publish(_ stored: GenerationRecord) {
        state.withLock { state in
            let witnesses = state.record.witnesses
            state.record = stored
            state.record.witnesses = witnesses
        }
    }

    package func stamp(for peer: ReplicaID) -> ByteSlice {
        stamp(for: peer.node).encoded()
    }

    private func stamp(for node: NodeID) -> DirectoryStamp {
        let record = current.record
        return DirectoryStamp(
            cluster: cluster,
            directory: record.directory,
            stage: record.epoch > 0 ? .registered : stageAtStart,
            epoch: record.epoch,
            lineage: record.lineage,
            highestTerm: wal.highestTerm,
            nodeCount: Int32(clamping: peers.table.nodeIDs.count),
            registeredPeer: published.current.broker(node)?.registration.directoryID.unlessZero,
            witness: record.witnesses[node]
        )
    }

    package func verify(
        _ peer: ReplicaID,
        stamp bytes: ByteSlice?,
        after earlier: ByteSlice?
    ) throws(PeerRefusal) {
        let node = peer.node
        guard current.finding == nil else {
            throw PeerRefusal("the data directory of node \(peers.table.own.id) is out of date")
        }
        guard let bytes else {
            let own = stamp(for: node)
            guard own.cluster == nil || !own.knowsPeer else {
                throw PeerRefusal(FeatureLevel.level3.refusal(of: node, supports: .level2))
            }
            return state.withLock { $0.admitted[node] = nil }
        }
        _ = try admit(node, bytes, after: earlier.flatMap { try? DirectoryStamp(decoding: $0) })
    }

    /// Remembers the state of a peer that has sent its stamp over admitted connections.
    func witness(_ node: NodeID, stamp bytes: ByteSlice) {
        // A refused stamp is not witnessed; `admit` has recorded what it shows about this node.
        guard let stamp = try? admit(node, bytes, after: nil) else { return }
        state.withLock { $0.record.witness(stamp, of: node) }
    }

    private func admit(
        _ node: NodeID,
        _ bytes: ByteSlice,
        after earlier: DirectoryStamp?
    ) throws(PeerRefusal) -> DirectoryStamp {
        guard let peer = try? DirectoryStamp(decoding: bytes) else {
            throw PeerRefusal("node \(node) sent a malformed description of its data directory")
        }
        let own = stamp(for: node)
        let (ours, theirs) = (own.objection(to: peer, after: earlier), peer.objection(to: own))
        let now = clock.monotonic
        state.withLock { state in
            if ours == .otherCluster || theirs == .otherCluster {
                state.foreignPeers[node] = ForeignPeer(cluster: peer.cluster, lastSeen: now)
            }
            if ours == nil, theirs == nil {
                (state.admitted[node], state.foreignPeers[node]) = (peer, nil)
            }
            state.finding = state.finding ?? Self.finding(theirs, own, peer, of: node)
        }
        if current.finding != nil, let keeper = current.keeper {
            Task(executorPreference: keeper.loop) { await keeper.runRound() }
        }
        if let ours {
            let isRetriable = own.isAhead(of: peer) && beganLately(overtaken: node, now: now)
            throw PeerRefusal(ours.reason(about: node, peer), isRetriable: isRetriable)
        }
        if let theirs { throw PeerRefusal(theirs.reason(about: peers.table.own.id, own)) }
        return peer
    }

    private func beganLately(overtaken node: NodeID, now: MonotonicTime) -> Bool {
        state.withLock { state in
            let known = state.overtakenSince[node]
            let since = known.flatMap { now - $0 < Self.overtakenMemory ? $0 : nil } ?? now
            state.overtakenSince[node] = since
            return now - since < Self.overtakenBurst
        }
    }

    private static func finding(
        _ objection: DirectoryStamp.Objection?,
        _ own: DirectoryStamp,
        _ peer: DirectoryStamp,
        of node: NodeID
    ) -> Finding? {
        switch objection {
        case .replaced(let successor): return .replaced(by: successor)
        case .rolledBack(let seen):
            let rollback = Rollback(
                fence: Rollback.fence(above: max(own.highestTerm, peer.highestTerm)),
                onlyPeer: own.nodeCount == 2 && peer.nodeCount == 2 ? node : nil
            )
            return .rolledBack(seen: seen, by: node, rollback)
        case .otherCluster, .unknownDirectory, nil: return nil
        }
    }
}

extension DirectoryStamp.Objection {
    fileprivate func reason(about node: NodeID, _ stamp: DirectoryStamp) -> String {
        let subject = "the data directory \(stamp.directory) of node \(node)"
        return switch self {
        case .otherCluster:
            "\(subject) is of another cluster with the same name; check both nodes' volumes"
        case .unknownDirectory: "\(subject) is not known in the cluster; check that node's volume"
        case .replaced(let successor):
            "\(subject) was replaced by \(successor); mount the replacement"
        case .rolledBack(let seen):
            "\(subject) lacks its generation \(seen.generation), as an old copy would"
        }
    }
}
