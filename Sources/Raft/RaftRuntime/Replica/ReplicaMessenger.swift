import Platform
import Raft
import WriteAheadLog

/// Filters the messages that reach a replica's Raft core, and routes those that the core sends.
package final class ReplicaMessenger {
    /// Whether followers get each new commit index without ``RaftConfig/commitDelayMilliseconds``.
    package var sendsCommitsAtOnce = false
    /// While set, every message is dropped, as if the replica had not started.
    package var ignoresPeers = false
    /// Messages that the replica refused; see `RaftStepError`.
    package private(set) var refusedMessages = 0
    /// The last commit index of a leader; `nil` if the replica has seen none since its start.
    var leaderCommit: LogIndex?

    private var heldCommits = HeldCommits()
    /// The tick of the last heartbeat response that was sent under back-pressure.
    private var lastHeartbeatResponse: UInt64 = 0

    // MARK: Receiving

    /// Handles a peer's message; an invalid one is counted and dropped.
    ///
    /// The caller reads `pressure` once per frame.
    func receive(_ message: Message, for replica: PartitionReplica, under pressure: LoopPressure) {
        guard replica.isRunning, !ignoresPeers, !isFromStaleReplica(message, to: replica) else {
            return
        }
        switch message.body {
        case .propose(let proposals) where proposals.isEmpty:
            // A wake-up: the sender looks for its leader, or has failed.
            replica.node.probe(message.from)
            replica.node.wake()
            return replica.markDirty()
        case .propose:
            // Proposals are never forwarded, because a leader validates what it appends.
            return countRefusal(in: replica.manager)
        case .snapshot(let snapshot)
        where message.to == replica.node.id && message.term >= replica.node.term
            && snapshot.metadata.index > replica.node.commit:
            leaderCommit = snapshot.metadata.index
            return replica.installer.offered(message, snapshot, to: replica)
        case .append(let append):
            if message.term >= replica.node.term { leaderCommit = append.commit }
            // An empty append is dropped too: the response would make the leader send entries.
            if dropsAppends(replica, under: pressure) { return }
        case .preVote where cannotWriteVote(replica),
            .preVoteResponse where cannotWriteVote(replica):
            // Each lost election would use up some of the other replicas' reserves.
            replica.node.wake()
            return replica.markDirty()
        default: break
        }
        if isLateHeartbeatResponse(message, to: replica.node) { return }
        if ForcedLeadership.predates(message, term: replica.node.term, log: replica.walStorage) {
            replica.node.wake()
            return replica.markDirty()
        }
        step(message, on: replica)
        if case .appendResponse(let response) = message.body {
            replica.manager.catchUp(of: message.from).received(response, by: replica)
        }
        replica.ticker.note(message, leader: replica.node.leader)
        replica.markDirty()
    }

    /// Passes a message to the core, unfiltered.
    func step(_ message: Message, on replica: PartitionReplica) {
        do throws(RaftStepError) {
            try replica.node.step(message)
        } catch {
            countRefusal(in: replica.manager)
            switch error {
            // The replica knows that it has lost its log, and the core has notified the leader.
            case .commitBeyondLog where replica.storage.abstention?.isForGood == true: break
            // The replica has acknowledged nothing yet: the message was meant for its predecessor.
            case .commitBeyondLog where replica.storage.lastIndex == .zero: break
            case .commitBeyondLog(let commit, let last):
                handleLostEntries(of: replica, after: last, commit: commit, leader: message.from)
            case .conflictsWithCommitted(let index, let commit):
                replica.fail(.logConflict(index: index, commit: commit))
            default: break
            }
        }
    }

    private func countRefusal(in manager: RaftReplicaManager) {
        refusedMessages += 1
        manager.metrics.refusedMessages.increment()
    }

    /// The log lacks entries that the replica has acknowledged; recovery took that for a torn tail.
    private func handleLostEntries(
        of replica: PartitionReplica,
        after last: LogIndex,
        commit: LogIndex,
        leader: ReplicaID
    ) {
        CoverageMark.logEndLost.hit(replica.group)
        guard let log = replica.walStorage else {
            let loss = AcknowledgedEntriesLost(commit: commit, last: last)
            return replica.fail(.storageFailed, because: loss)
        }
        let abstention = log.lostEnd(in: replica.node.term, of: replica.node.id, reportedBy: leader)
        replica.node.goOnWithoutLostEntries(in: abstention.until, votingFor: abstention.votesFor)
        replica.delegate?.replica(replica, lostEntriesAfter: last, commit: commit)
    }

    /// Whether the sender is known to be a replica that a forced leadership left out.
    ///
    /// No margin bounds such a replica's term: after damage or a rollback it exceeds the terms of all
    /// groups. A member's message in the current term costs no lookup.
    private func isFromStaleReplica(_ message: Message, to replica: PartitionReplica) -> Bool {
        (message.term != replica.node.term || !replica.node.membership.contains(message.from))
            && replica.delegate?.replica(replica, isStale: message.from) == true
    }

    /// A response to a heartbeat from before the leader quiesced must not wake the group.
    private func isLateHeartbeatResponse(_ message: Message, to node: borrowing RaftNode) -> Bool {
        guard node.isQuiescent, node.role == .leader, message.term == node.term,
            case .heartbeatResponse = message.body
        else { return false }
        return true
    }

    // MARK: Sending

    func send(_ messages: [Message], from replica: PartitionReplica) {
        let (manager, group) = (replica.manager, replica.group)
        for message in messages {
            switch message.body {
            case .snapshot: manager.sending.offer(message, from: replica)
            case .append(let append)
            where append.entries.isEmpty && !sendsCommitsAtOnce
                && manager.config.commitDelayMilliseconds > 0:
                if heldCommits.isEmpty { manager.holdsCommits(replica) }
                heldCommits.hold(message)
            case .append:
                if !heldCommits.isEmpty { heldCommits.drop(for: message.to) }
                manager.post(message, of: group)
            case .heartbeatResponse where skipsHeartbeatResponse(of: replica): break
            case .voteResponse(granted: true, _):
                CoverageMark.voteGranted.hit()
                manager.post(message, of: group)
            default: manager.post(message, of: group)
            }
        }
    }

    /// Sends the held commit indexes, which no append has carried in the meantime.
    func sendHeldCommits(of replica: PartitionReplica) {
        let messages = heldCommits.takeAll()
        guard replica.isRunning else { return }
        for message in messages { replica.manager.post(message, of: replica.group) }
    }

    // MARK: Back-pressure

    /// How many bytes a follower stages while its disk is full.
    private static let maxWaitingBytes = 1 << 20

    /// Whether the follower drops appends, which its leader will send again.
    ///
    /// Write pressure applies only once the leader has committed an entry of its own term, because
    /// the leader cannot serve reads before that.
    private func dropsAppends(_ replica: PartitionReplica, under pressure: LoopPressure) -> Bool {
        if mustWait(replica, under: pressure),
            (try? replica.storage.term(at: replica.node.commit)) == replica.node.term
        {
            return true
        }
        return replica.scheduling.waitsForFreeSpace
            && (replica.walStorage?.staged.payloadBytes ?? 0) >= Self.maxWaitingBytes
    }

    /// Whether a vote would wait behind records that the full disk does not take.
    private func cannotWriteVote(_ replica: PartitionReplica) -> Bool {
        replica.scheduling.waitsForFreeSpace && replica.walStorage?.hasPending == true
    }

    /// Whether the replica's own flushes fail, or its node is overloaded.
    private func mustWait(_ replica: PartitionReplica, under pressure: LoopPressure) -> Bool {
        let kind = replica.writeKind
        let shared = replica.walStorage == nil ? .accept : pressure.admission(of: kind)
        return max(replica.flushPressure.admission(of: kind), shared) == .wait
    }

    /// Under back-pressure most heartbeats get no response, since each response makes the leader
    /// resend entries.
    ///
    /// One response per half election timeout keeps the leader's quorum check satisfied.
    private func skipsHeartbeatResponse(of replica: PartitionReplica) -> Bool {
        let manager = replica.manager
        guard mustWait(replica, under: manager.pressure) || replica.scheduling.waitsForFreeSpace
        else { return false }
        let interval = UInt64(manager.config.electionTicks) / 2
        guard manager.ticks >= lastHeartbeatResponse + interval else { return true }
        lastHeartbeatResponse = manager.ticks
        return false
    }
}

extension Message {
    /// Wakes a quiescent replica, which sends a heartbeat if it leads; it belongs to no term.
    static func wakeUp(from sender: ReplicaID, to peer: ReplicaID) -> Message {
        Message(from: sender, to: peer, term: .zero, body: .propose([]))
    }
}

extension RaftNode {
    /// Makes a leader count on a peer again only once the peer responds.
    ///
    /// Entries in flight demand a response already, and probing would send them again. If they are
    /// lost, the peer rejects the append that follows its next heartbeat.
    mutating func probe(_ peer: ReplicaID) {
        if lastInFlight(to: peer) == nil { reportUnreachable(peer) }
    }
}
