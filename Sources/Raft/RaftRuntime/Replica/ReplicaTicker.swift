import Raft

/// A replica's timers: when a follower campaigns, and when a leader quiesces or wakes.
///
/// An idle group is quiescent: none of its replicas is ticked, and only the heartbeats between nodes
/// (see `NodeLiveness`) show that its leader is alive. These are the events that a quiescent group
/// could miss, and how each is detected:
///
/// | event | detection and effect |
/// |---|---|
/// | the leader's last heartbeat was lost | the follower stays active; its election timeout starts a pre-vote, which wakes the leader |
/// | the leader's node died or was cut off | its node heartbeats stop: followers forget the leader, and the first in line campaigns |
/// | the leader's process restarted | its node heartbeats carry a new incarnation, which counts as a death |
/// | the leader's replica failed or stopped on a running node | it resigns: it asks the best follower to campaign, until it sees a later term |
/// | a follower's replica failed on a running node | it wakes the leader, which counts on it again once it responds |
/// | a follower's node died | the leader ignores it while the remaining voters are a majority |
/// | a majority of the nodes died | the leader wakes, and check-quorum makes it step down |
/// | the leader's node can send but not receive | its node heartbeats go unacknowledged, so the leader wakes and steps down |
/// | a node came back | the leaders of its groups wake, and send it what it missed |
/// | a follower restarted | it is active and has no leader, so its pre-vote wakes the leader |
/// | a follower that must not campaign restarted | it sends a wake-up to every voter, and the leader sends a heartbeat |
/// | another replica woke a follower whose leader is quiescent | the follower sends a wake-up to the leader, which sends a heartbeat |
/// | a last heartbeat arrives from a node that counts as dead | the follower stays active |
/// | frames to a peer were lost while node heartbeats continued | the transport reports the loss, which counts as the peer's return |
/// | a client sends a request to a quiescent replica | the core wakes it |
package final class ReplicaTicker {
    /// Set while another replica would serve better; this one then campaigns after the others.
    package var avoidsLeadership = false

    private var ticksSinceLeaderContact = 0
    private var idleTicks = 0
    /// Whether the follower campaigns as soon as it may, without waiting for its election timeout.
    private var isFirstInLine = false

    /// The group has work, so it must not quiesce soon.
    func noteActivity() { idleTicks = 0 }

    func note(_ message: Message, leader: ReplicaID?) {
        if message.from == leader { ticksSinceLeaderContact = 0 }
        switch message.body {
        case .heartbeat, .heartbeatResponse: break
        default: idleTicks = 0
        }
    }

    func noteNewLeader() {
        ticksSinceLeaderContact = 0
        isFirstInLine = false
    }

    // MARK: Ticks

    /// Whether the replica must start getting ticks.
    func isNeeded(by replica: PartitionReplica) -> Bool {
        if replica.isAlone || !replica.isRunning { return replica.hasPendingReads }
        return !replica.node.isQuiescent || replica.hasPendingReads
    }

    /// Whether the replica may stop getting ticks; wakes a follower whose leader's node is dead.
    func mayStop(for replica: PartitionReplica) -> Bool {
        guard replica.isRunning else { return true }
        guard !replica.hasPendingReads else { return false }
        if replica.isAlone { return true }
        guard replica.node.isQuiescent else { return false }
        if replica.node.role == .leader { return true }
        if let leader = replica.node.leader, replica.manager.peers.isResponsive(leader) {
            return true
        }
        replica.node.wake()
        return false
    }

    func tickLeader(_ node: inout RaftNode, isAlone: Bool, in manager: RaftReplicaManager) {
        idleTicks += 1
        let quiesceTicks = manager.config.quiesceTicks
        if quiesceTicks > 0, idleTicks >= quiesceTicks, !isAlone, quiesce(&node, manager.peers) {
            return
        }
        node.tick()
    }

    private func quiesce(_ node: inout RaftNode, _ peers: PeerView) -> Bool {
        guard isMajorityLinked(of: node, peers) else { return false }
        let id = node.id
        return node.quiesce(
            ignoring: node.membership.members.filter { $0 != id && !peers.isLinked($0) }
        )
    }

    private func isMajorityLinked(of node: borrowing RaftNode, _ peers: PeerView) -> Bool {
        let (id, voters) = (node.id, node.membership.voters)
        return voters.count { $0 == id || peers.isLinked($0) } > voters.count / 2
    }

    func tickFollower(_ replica: PartitionReplica) {
        let manager = replica.manager
        let electionTicks = manager.config.electionTicks
        ticksSinceLeaderContact += 1
        if avoidsLeadership, ticksSinceLeaderContact < 4 * electionTicks {
            let stagger = Int(replica.node.id.rawValue % UInt64(electionTicks))
            replica.node.setElectionTimeout(ticks: 4 * electionTicks + stagger)
        }
        let isRetryDue = ticksSinceLeaderContact % 3 == 0
        // The core's election timeout is never shorter, so no election slot is needed earlier.
        if ticksSinceLeaderContact >= electionTicks && replica.node.mayLead {
            guard manager.mayHoldElection(replica) else { return }
            // At the last pre-vote the voters may not have known yet that the leader is gone.
            if isFirstInLine && replica.node.role == .preCandidate && isRetryDue {
                replica.node.campaign()
            }
        }
        replica.node.tick()
        if isRetryDue { wakeLeader(of: replica) }
    }

    /// A follower that knows no leader and cannot campaign sends the wake-up to all voters.
    private func wakeLeader(of replica: PartitionReplica) {
        let (manager, id) = (replica.manager, replica.node.id)
        let asked: [ReplicaID]
        if let leader = replica.node.leader {
            asked = [leader]
        } else {
            asked = replica.node.mayLead ? [] : replica.node.membership.voters
        }
        for peer in asked where peer != id && manager.peers.isResponsive(peer) {
            manager.post(.wakeUp(from: id, to: peer), of: replica.group)
        }
    }

    /// The replica has got the election slot that it was queued for.
    func electionMayBegin(for replica: PartitionReplica) {
        guard replica.isRunning, replica.node.leader == nil else {
            return replica.manager.electionEnded(replica)
        }
        if isFirstInLine { replica.node.campaign() }
        replica.markDirty()
    }

    // MARK: Other nodes

    /// A peer's node has died or restarted, and so leads nothing any more.
    func leaderIsGone(_ peer: ReplicaID, for replica: PartitionReplica) {
        guard replica.node.leader == peer, replica.node.role == .follower, replica.isRunning
        else { return }
        let (manager, id) = (replica.manager, replica.node.id)
        // The leader's lease ends only with the election timeout.
        guard !manager.config.usesLeases else { return wake(replica) }
        replica.node.forgetLeader()
        let candidates = replica.node.membership.voters.filter {
            $0 != peer && ($0 == id || manager.peers.isResponsive($0))
        }
        isFirstInLine =
            !avoidsLeadership && !candidates.isEmpty
            && candidates[Int(replica.group % UInt64(candidates.count))] == id
        let electionTicks = manager.config.electionTicks
        ticksSinceLeaderContact = isFirstInLine ? electionTicks : electionTicks / 2
        if isFirstInLine && replica.node.mayLead && manager.mayHoldElection(replica) {
            replica.node.campaign()
        }
        replica.markDirty()
    }

    /// A peer's node is back and may have missed messages, so a leader probes it.
    func peerIsBack(_ peer: ReplicaID, for replica: PartitionReplica) {
        guard replica.node.leads(peer) else { return }
        replica.node.probe(peer)
        if replica.node.isQuiescent { wake(replica) }
    }

    /// A peer's node is gone; a quiescent leader wakes if it has lost its majority.
    func peerIsGone(_ peer: ReplicaID, for replica: PartitionReplica) {
        guard replica.node.role == .leader, replica.node.isQuiescent,
            replica.node.membership.isVoter(peer),
            !isMajorityLinked(of: replica.node, replica.manager.peers)
        else { return }
        wake(replica)
    }

    private func wake(_ replica: PartitionReplica) {
        replica.node.wake()
        idleTicks = 0
        replica.markDirty()
    }
}

extension RaftNode {
    /// Whether this replica leads a group of which `peer` is a member.
    func leads(_ peer: ReplicaID) -> Bool { role == .leader && membership.contains(peer) }
}
