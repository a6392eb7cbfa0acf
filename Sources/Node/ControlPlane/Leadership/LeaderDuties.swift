import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// The leader's work for one loop's groups: tracks in-sync replicas, changes membership as the
/// metadata requires, and transfers leadership.
///
/// It checks all groups twice a second and when nodes come or go, and checks sooner those that it
/// has just begun to lead or whose members are changing. It skips a group whose replicas on live
/// nodes all have the whole log, and runs no checks while all groups are such and quiesced.
actor LeaderDuties: LoopActor {
    /// The results of one check of the groups, to be reported to the metadata.
    struct Findings: Sendable {
        var leaderships: [GroupLeadership] = []
        var members: [GroupMembersReport] = []
    }

    private struct Led {
        let term: Term
        let since: MonotonicTime
        var watch: InSyncWatch
        /// Whether the in-sync replicas in the table were reported to the metadata.
        var isReported = false
    }

    private static let interval = Nanoseconds.milliseconds(500)
    private static let soon = Nanoseconds.milliseconds(100)
    /// How long a membership report has to take effect before it is repeated.
    private static let reportTimeout = Nanoseconds.seconds(2)
    /// The minimum time for which a group is led before balancing transfers it.
    private static let stay = Nanoseconds.seconds(10)
    /// The maximum number of concurrent leadership transfers during a planned stop.
    private static let concurrentHandovers = 64

    nonisolated let loop: EventLoop

    private let nodeID: NodeID
    private let manager: RaftReplicaManager
    private let inSync: InSyncTable
    private let published: PublishedImage
    private let removals: RemovalGate
    private let report: @Sendable (Findings) -> Void
    private var led: [UInt64: Led] = [:]
    /// Groups whose members are to change.
    private var moving: Set<UInt64> = []
    /// Groups that have not been checked since this node began to lead them.
    private var begun: Set<UInt64> = []
    /// When the next check of all groups is due.
    private var allDue = MonotonicTime.min
    /// When the members of a group were last reported, and of which revision.
    private var reported: [UInt64: (revision: Int32, at: MonotonicTime)] = [:]
    /// The peers at the last check; `nil` after a change, since a quick restart leaves an equal view.
    private var peers: PeerView? = PeerView()
    private var timer: LoopTimer?
    private var isLeaving = false

    init(
        shard: PartitionShard,
        nodeID: NodeID,
        published: PublishedImage,
        report: @escaping @Sendable (Findings) -> Void
    ) {
        loop = shard.loop
        manager = shard.manager
        inSync = shard.inSync
        removals = RemovalGate(shard: shard)
        self.nodeID = nodeID
        self.published = published
        self.report = report
    }

    // MARK: Events

    /// This node has begun to lead a group.
    func leads(_ groupID: UInt64) {
        guard groupID != MetadataPartition.groupID, let replica = manager.replica(groupID),
            replica.isReadyLeader
        else { return }
        let status = replica.status
        let now = loop.clock.monotonic
        let partition = published.current.partition(ofGroup: groupID)
        led[groupID] = Led(
            term: status.term,
            since: now,
            watch: InSyncWatch(mark: status.commit, inSync: Self.inSync(partition), at: now)
        )
        // Only the group itself knows of a move that was cancelled after it was carried out.
        if let assignment = partition?.assignment,
            assignment.isMoving || GroupMembers(status.membership).lack(assignment.target)
        {
            moving.insert(groupID)
        }
        var findings = Findings()
        examine(groupID, status, &findings)
        // Followers that have not responded yet will do so shortly.
        begun.insert(groupID)
        schedule(after: Self.soon)
        report(findings)
    }

    /// If the partition has never had a leader, all replicas are in sync, since its log is empty.
    private static func inSync(_ partition: MetadataImage.Partition?) -> [ReplicaID] {
        guard let partition else { return [] }
        let known = partition.leadership
        return (known.leader < 0 ? partition.replicas : known.inSync).map(ReplicaID.init(node:))
    }

    /// Subscribes to peer changes and to groups becoming active; until then, groups are only
    /// polled.
    func follow() {
        manager.onActive = { [weak self] in
            self?.onLoop { if !$0.led.isEmpty { $0.schedule(after: Self.interval) } }
        }
        manager.onPeersChanged = { [weak self] in
            self?.onLoop {
                $0.peers = nil
                // One check covers all simultaneous changes.
                if !$0.led.isEmpty { $0.schedule(after: 0) }
            }
        }
    }

    /// The metadata assigns other members to a group, or has recorded the current ones.
    func assignmentChanged(_ groupID: UInt64) {
        guard led[groupID] != nil else { return }
        led[groupID]?.isReported = false
        moving.insert(groupID)
        // One check covers all simultaneous changes.
        schedule(after: 0)
    }

    // MARK: Checks

    private func schedule(after delay: Nanoseconds) {
        let deadline = loop.clock.monotonic + delay
        if let timer, timer.body != nil, MonotonicTime(timer.deadline) <= deadline { return }
        timer?.cancel()
        timer = loop.schedule(in: delay) { [weak self] in
            self?.onLoop { $0.check() }
        }
    }

    private func check() {
        timer?.cancel()
        timer = nil
        guard !isLeaving else { return }
        var findings = Findings()
        let now = loop.clock.monotonic
        let peersChanged = manager.peers != peers
        peers = manager.peers
        let isForAll = peersChanged || now >= allDue
        if isForAll { allDue = now + Self.interval }
        var mayRest = isForAll && manager.onActive != nil
        for groupID in isForAll ? led.keys.sorted() : begun.union(moving).sorted() {
            guard let replica = manager.replica(groupID), replica.isReadyLeader,
                let known = led[groupID]
            else {
                led[groupID] = nil
                inSync.remove(groupID)
                moving.remove(groupID)
                reported[groupID] = nil
                continue
            }
            let isMoving = moving.contains(groupID)
            // A newly led group may have been checked while other nodes were linked.
            if !isMoving && !peersChanged && !begun.contains(groupID) && known.isReported
                && known.watch.hasSeenAll(through: replica.lastIndex)
            {
                // A group that is still ticked could resume work without a notification.
                if replica.scheduling.isActive { mayRest = false }
                continue
            }
            mayRest = false
            let status = replica.status
            // A new term has begun, which is announced separately.
            guard status.term == known.term else { continue }
            // Compares with the mark of the previous check.
            if isMoving { advance(groupID, replica, status, &findings) }
            examine(groupID, status, &findings)
        }
        begun = []
        removals.keep(only: moving)
        if !findings.leaderships.isEmpty || !findings.members.isEmpty { report(findings) }
        guard !led.isEmpty, !mayRest else { return }
        schedule(after: moving.isEmpty ? allDue - now : min(Self.soon, allDue - now))
    }

    private func examine(
        _ groupID: UInt64,
        _ status: RaftStatus,
        _ findings: inout Findings
    ) {
        guard var known = led[groupID], known.term == status.term else {
            preconditionFailure("group \(groupID) is not known to be led in term \(status.term)")
        }
        let voters = known.watch.update(
            status,
            linked: manager.peers,
            cameBack: { manager.cameBack($0).map(MonotonicTime.init(_:)) },
            transportDelay: Nanoseconds(manager.replica(groupID)?.transportDelay ?? 0),
            at: loop.clock.monotonic
        )
        let reported = known.isReported ? inSync.voters(of: groupID, in: status.term) : nil
        inSync.set(groupID, voters, in: status.term)
        if voters != reported ?? [] {
            known.isReported = true
            findings.leaderships.append(
                GroupLeadership(
                    groupID: groupID,
                    PartitionLeadership(
                        leader: nodeID,
                        epoch: LeaderEpoch(status.term),
                        inSync: voters.map(\.node)
                    )
                )
            )
        }
        led[groupID] = known
    }

    // MARK: Members

    /// Takes the next step towards the members the metadata wants.
    private func advance(
        _ groupID: UInt64,
        _ replica: PartitionReplica,
        _ status: RaftStatus,
        _ findings: inout Findings
    ) {
        guard let assignment = published.current.partition(ofGroup: groupID)?.assignment else {
            moving.remove(groupID)
            return
        }
        let members = GroupMembers(status.membership)
        let caughtUp = caughtUp(groupID, status)
        let step = MembershipStep.next(
            for: assignment,
            members: members,
            caughtUp: caughtUp,
            leader: nodeID
        ) { leaving in
            removals.needed(
                among: leaving.filter {
                    $0 == nodeID || manager.peers.isLinked(ReplicaID(node: $0))
                },
                by: assignment.target.filter(caughtUp.contains),
                of: groupID
            )
        }
        switch step {
        case nil:
            if !assignment.isMoving && members.outgoing.isEmpty { moving.remove(groupID) }
        case .awaitCatchUp: break
        case .change(let learners, let voters, let leaving):
            // An obstacle, such as a change in progress, is temporary; a later check retries.
            _ = try? replica.proposeChange(
                ConfigurationChange(addLearners: learners, addVoters: voters, remove: leaving)
            )
        case .transferLeadership(let candidates):
            let preferred = PlacementRules(published.current).preferredLeaders(
                among: candidates,
                ofGroup: groupID
            )
            if let first = preferred.first, status.transferee == nil {
                // After a refusal the group is still moving, so a later check retries.
                try? replica.transferLeadership(to: ReplicaID(node: first))
            }
        case .report:
            // Removed members may delete their replicas because of the report, so it must be final.
            guard replica.settleMembership() else { return }
            let now = loop.clock.monotonic
            if let last = reported[groupID], last.revision == assignment.revision,
                now - last.at < Self.reportTimeout
            {
                return
            }
            reported[groupID] = (assignment.revision, now)
            findings.members.append(
                GroupMembersReport(
                    groupID: groupID,
                    epoch: LeaderEpoch(status.term),
                    revision: assignment.revision,
                    members: members,
                    commit: status.commit.rawValue
                )
            )
        }
    }

    private func caughtUp(_ groupID: UInt64, _ status: RaftStatus) -> [NodeID] {
        (led[groupID]?.watch.caughtUp(status, linked: manager.peers) ?? [])
            .map(\.node)
    }

    // MARK: Handing over

    /// Begins to transfer a group's leadership to a replica that has caught up; returns whether it
    /// did.
    ///
    /// A leadership that has only just arrived stays for a while, whatever brought it here.
    func transfer(_ groupID: UInt64, to target: NodeID) -> Bool {
        guard let replica = manager.replica(groupID), replica.isReadyLeader else { return false }
        guard let known = led[groupID],
            loop.clock.monotonic - known.since >= Self.stay
        else { return false }
        let status = replica.status
        let id = ReplicaID(node: target)
        guard status.transferee == nil, !status.membership.isJoint,
            status.membership.isVoter(id), caughtUp(groupID, status).contains(target)
        else { return false }
        do {
            try replica.transferLeadership(to: id)
            return true
        } catch {
            return false
        }
    }

    /// Transfers this node's leaderships wherever another replica can take them.
    ///
    /// `left` counts the groups that it still leads, or whose new leader is not yet known here or
    /// in the metadata; call this again until it is 0. `counts` is the number of groups that each
    /// other node leads.
    func handOver(
        metadata: Bool,
        _ counts: [NodeID: Int]
    ) -> (left: Int, counts: [NodeID: Int]) {
        isLeaving = true
        var counts = counts
        var left = 0
        var inFlight = 0
        for replica in manager.all
        where (replica.group == MetadataPartition.groupID) == metadata && !replica.isAlone {
            let status = replica.status
            guard status.role == .leader else {
                if awaitsSuccessor(replica.group, status) { left += 1 }
                continue
            }
            let candidates = status.peers.filter {
                $0.id != status.id && manager.peers.isLinked($0.id)
                    && status.membership.voters.contains($0.id) && mayLead($0.id)
            }
            guard !candidates.isEmpty else { continue }
            left += 1
            if status.transferee != nil { inFlight += 1 }
            guard status.transferee == nil, inFlight < Self.concurrentHandovers else { continue }
            let best = candidates.map(\.match).max() ?? .zero
            let ready = candidates.filter { $0.match == best }
                .map(\.id.node)
            let target = PlacementRules(published.current).preferredLeaders(
                among: ready,
                ofGroup: replica.group
            )
            .min { (counts[$0] ?? 0, $0) < (counts[$1] ?? 0, $1) }
            guard let target else { continue }
            inFlight += 1
            counts[target, default: 0] += 1
            // After a refusal the group still counts in `left`, so the caller tries again.
            try? replica.transferLeadership(to: ReplicaID(node: target))
        }
        return (left, counts)
    }

    /// Whether the next leader is still to be elected, or clients are still sent to this node.
    private func awaitsSuccessor(_ groupID: UInt64, _ status: RaftStatus) -> Bool {
        guard isMajorityLinked(of: status.membership) else { return false }
        return status.leader == nil
            || published.current.partition(ofGroup: groupID)?.leadership.leader == nodeID
    }

    /// Excludes a node that is also stopping, since it would have to transfer the leadership again.
    private func mayLead(_ id: ReplicaID) -> Bool {
        let broker = published.current.broker(id.node)
        return broker.map(\.isUsable) ?? true
    }

    private func isMajorityLinked(of membership: Membership) -> Bool {
        let linked = membership.voters.filter(manager.peers.isLinked)
        return linked.count > membership.voters.count / 2
    }
}

extension GroupMembers {
    package init(_ membership: Membership) {
        self.init(
            voters: membership.voters.map(\.node),
            outgoing: membership.outgoingVoters.map(\.node),
            learners: (membership.learners + membership.learnersNext).map(\.node)
        )
    }
}

extension ConfigurationChange {
    init(addLearners learners: [NodeID], addVoters voters: [NodeID], remove leaving: [NodeID]) {
        self.init(
            learners.map { .init(.addLearner, ReplicaID(node: $0)) }
                + voters.map { .init(.addVoter, ReplicaID(node: $0)) }
                + leaving.map { .init(.removeReplica, ReplicaID(node: $0)) }
        )
    }
}
