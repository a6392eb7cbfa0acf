import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Raises the data directory's generation, has the peers witness it, and handles their objections.
package actor GenerationKeeper: LoopActor, NodeCallHandler {
    struct Parts {
        let admission: PeerAdmission
        let peers: ClusterPeers
        let file: GenerationFile
        let worker: Worker
        let wal: GroupCommitWAL
        let published: PublishedImage
        let conditions: NodeConditions
        let observer: (any MembershipObserver)?
    }

    private enum Stage { case starting, registered, stopped }

    private static let call = NodeCall(.exchangeStamps, request: .rest, response: .rest)
    private static let interval = Nanoseconds.seconds(1)
    /// The first rounds come quickly, since that is when peers connect.
    private static let quickInterval = Nanoseconds.milliseconds(100)
    private static let quickRounds = 20
    private static let foreignPeerLifetime = Nanoseconds.seconds(15)

    package nonisolated let loop: EventLoop

    private let parts: Parts
    /// For a directory whose first branch did not fit on the disk at the start.
    private let branch: UInt64
    private let log = Logger("cluster")
    private let unwritable: LastingCondition
    private weak var network: ClusterNetwork?
    private var stage = Stage.starting
    private var rounds = 0
    private var stored: GenerationRecord
    private var isStoring = false
    private var waitingToStore: [UnsafeContinuation<Void, Never>] = []
    private var lastAdvance: (time: MonotonicTime, walCommits: UInt64)
    private var asking: Set<NodeID> = []

    init(_ parts: Parts, branch: UInt64, on loop: EventLoop) {
        self.loop = loop
        self.parts = parts
        self.branch = branch
        unwritable = LastingCondition(clock: loop.clock)
        stored = parts.admission.current.record
        lastAdvance = (loop.clock.monotonic - Self.interval, 0)
    }

    package func start(_ network: ClusterNetwork) {
        self.network = network
        parts.admission.attach(self)
        scheduleRound()
        guard let rollback = stored.rollback, rollback.hadServed, rollback.firstLaterGroup == nil
        else { return }
        let condition = NodeCondition(
            severity: .error,
            kind: "old_copy_served",
            message: "the node served from an old copy of its data directory before a witness"
                + " returned, so acknowledged records may be lost; look into the other nodes'"
                + " quarantines, then restart this node to clear this error"
        )
        parts.conditions.set("old-copy", to: condition)
    }

    /// The cluster has registered the node, so its directory is not a foreign one.
    package func registered() async {
        if stage == .starting { stage = .registered }
        await runRound()
    }

    func stop() async {
        await store()
        stage = .stopped
    }

    /// The rollback, now durably limited to the groups below `group`; the metadata is current.
    package func limitRollback(toGroupsBelow group: UInt64) async -> Rollback? {
        while stage != .stopped, let rollback = stored.rollback, rollback.firstLaterGroup == nil {
            let isStored = await store { $0.rollback?.firstLaterGroup = group }
            if !isStored { await loop.sleep(for: Self.interval) }
        }
        return stored.rollback
    }

    package nonisolated var routes: [any NodeCallRoute] {
        [Self.call.route { stamp, sender in await self.witness(stamp, of: sender) }]
    }

    /// Witnesses a peer's stamp, and responds with this node's.
    private func witness(_ stamp: ByteSlice, of node: NodeID) async -> ByteSlice {
        parts.admission.witness(node, stamp: stamp)
        let seen = parts.admission.current.record.witnesses[node]
        // A restart is stored at once, and later generations with the next round.
        if seen?.position.branch != stored.witnesses[node]?.position.branch { await store() }
        return parts.admission.stamp(for: ReplicaID(node: node))
    }

    // MARK: Rounds

    private func scheduleRound() {
        guard stage != .stopped else { return }
        rounds += 1
        let delay = rounds <= Self.quickRounds ? Self.quickInterval : Self.interval
        _ = loop.schedule(in: delay) { [weak self] in
            guard let self else { return }
            Task.immediate(executorPreference: self.loop) {
                await self.runRound()
                await self.scheduleRound()
            }
        }
    }

    func runRound() async {
        guard stage != .stopped else { return }
        let state = parts.admission.current
        if let finding = state.finding { return await act(on: finding) }
        reviewForeignPeers(state)
        await store { update(&$0) }
        announce()
    }

    private func update(_ record: inout GenerationRecord) {
        if record.epoch == 0, let broker = parts.published.current.broker(nodeID),
            broker.registration.directoryID == record.directory
        {
            record.epoch = broker.epoch
        }
        let position = record.lineage.current
        if position.branch == 0 { return record.lineage.start(branch: branch) }
        let (now, commits) = (loop.clock.monotonic, parts.wal.commitCount)
        guard commits != lastAdvance.walCommits, now - lastAdvance.time >= Self.interval,
            parts.admission.current.admitted.values.contains(where: {
                $0.witness?.position == position
            })
        else { return }
        record.lineage.advance()
        lastAdvance = (now, commits)
    }

    /// Sends the stamp only to peers whose heartbeats arrive.
    ///
    /// A copy of this node that runs at another address receives no heartbeats, and must not make
    /// the original look old.
    private func announce() {
        guard stored.epoch > 0, stage != .stopped, let network else { return }
        for (node, stamp) in parts.admission.current.admitted.sorted(by: { $0.key < $1.key })
        where stamp.witness?.position != stored.lineage.current && network.isLive(node) {
            guard asking.insert(node).inserted else { continue }
            Task.immediate(executorPreference: loop) { await self.exchange(with: node, network) }
        }
    }

    private func exchange(with node: NodeID, _ network: ClusterNetwork) async {
        let own = parts.admission.stamp(for: ReplicaID(node: node))
        // Each round asks again until the peer has witnessed the generation.
        if let stamp = try? await network.send(Self.call, own, to: node, within: Self.interval) {
            parts.admission.witness(node, stamp: stamp)
        }
        asking.remove(node)
    }

    // MARK: Objections

    private var nodeID: NodeID { parts.peers.table.own.id }

    /// Two nodes of different clusters cannot know whose volume is wrong, so a majority decides.
    private func reviewForeignPeers(_ state: PeerAdmission.State) {
        let now = loop.clock.monotonic
        let foreign = state.foreignPeers.filter {
            now - $0.value.lastSeen < Self.foreignPeerLifetime
        }
        .sorted { $0.key < $1.key }
        let names = foreign.map { "node \($0.key)" }.joined(separator: ", ")
        let condition = NodeCondition(
            severity: .warning,
            kind: "foreign_node",
            message: "refused with the data directory of another cluster: \(names); mount the"
                + " right volume, or correct the other cluster's addresses"
        )
        parts.conditions.set("foreign-nodes", to: foreign.isEmpty ? nil : condition)
        guard stage == .starting, rounds > Self.quickRounds, state.admitted.isEmpty,
            let other = foreign.first?.value,
            foreign.count(where: { $0.value.cluster == other.cluster })
                > parts.peers.table.nodeIDs.count / 2
        else { return }
        refuse(.foreignDirectory(nodeID, of: parts.admission.cluster, among: other.cluster))
    }

    private func act(on finding: PeerAdmission.Finding) async {
        switch finding {
        case .replaced(let successor):
            refuse(.directoryReplaced(nodeID, stored.directory, by: successor))
        case .rolledBack(let seen, let witness, var rollback):
            rollback.hadServed = stage == .registered
            // This process has replicas that do not abstain, so it never shows the new lineage.
            stage = .stopped
            var record = parts.admission.current.record
            record.lineage.supersede(seen)
            record.rollback = rollback
            guard await write(record) else { return refuse(.rolledBack(nodeID)) }
            log.error(
                "the data directory is an old copy; the node restarts, and its replicas abstain"
                    + " until they are refilled",
                [
                    "generation": "\(stored.lineage.current.generation)",
                    "seen": "\(seen.generation)", "seen-by": "\(witness)",
                ]
            )
            parts.observer?.nodeMustRestart()
        }
    }

    private func refuse(_ failure: NodeError) {
        stage = .stopped
        parts.observer?.nodeWasRefused(failure)
    }

    // MARK: The file

    /// Makes the witnesses and a change durable, and only then shows the change to peers.
    @discardableResult
    private func store(_ change: (inout GenerationRecord) -> Void = { _ in }) async -> Bool {
        while isStoring { await suspend(unless: !isStoring) { waitingToStore.append($0) } }
        guard stage != .stopped else { return false }
        var record = parts.admission.current.record
        precondition(
            record.lineage == stored.lineage,
            "peers are shown \(record.lineage.current), but \(stored.lineage.current) is durable"
        )
        change(&record)
        guard record != stored else { return true }
        isStoring = true
        defer {
            isStoring = false
            for waiter in waitingToStore { waiter.resume() }
            waitingToStore = []
        }
        guard await write(record) else { return false }
        stored = record
        parts.admission.publish(record)
        return true
    }

    private func write(_ record: GenerationRecord) async -> Bool {
        let file = parts.file
        let result = await parts.worker.run { Result { try file.write(record) } }
        guard case .failure(let error) = result else {
            unwritable.ended { log.info("the generation is stored again", ["seconds": $0]) }
            return true
        }
        unwritable.holds {
            log.warning(
                "the generation cannot be stored, so a recent copy of a data directory may go"
                    + " undetected; check the disk",
                ["error": "\(error)"]
            )
        }
        return false
    }
}
