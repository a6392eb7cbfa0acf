import Platform
package import Raft
import WriteAheadLog

/// What a replica takes from the others and says to them, and what it leaves out while it has no room.
extension PartitionReplica {
    /// Takes a message of another replica; one that makes no sense is counted and forgotten.
    package func step(_ message: Message) { step(message, under: manager.pressure) }

    /// The same for one of a frame's messages, for all of which the pressure is read once.
    func step(_ message: Message, under pressure: LoopPressure) {
        guard !isStopped && !hasFailed, !isFromStaleReplica(message) else { return }
        switch message.body {
        case .propose(let proposals) where proposals.isEmpty:
            // Somebody asks whether this group's leader still leads, or takes nothing any more; see
            // ReplicaTime.
            probe(message.from)
            node.wake()
            markDirty()
            return
        case .propose:
            // Whoever leads checks what it appends; nobody does for others.
            refusedMessages += 1
            return manager.metrics.refusedMessages.increment()
        case .snapshot(let snapshot)
        where message.to == id && message.term >= node.term
            && snapshot.metadata.index > node.commit:
            leadersCommit = snapshot.metadata.index
            return offered(message, snapshot)
        case .append(let append):
            if message.term >= node.term { leadersCommit = append.commit }
            // One without entries too: its answer would bring all that there are.
            if isFull(under: pressure) { return }
        default: break
        }
        if isEcho(message) { return }
        if predatesForcedLeadership(message) {
            node.wake()
            return markDirty()
        }
        stepCore(message)
        if case .appendResponse(let response) = message.body {
            manager.catchUp(of: message.from).received(response, by: self)
        }
        if message.from == node.leader { quiescedTicks = 0 }
        if !message.body.isRoutine { idleTicks = 0 }
        markDirty()
    }

    /// Has a leader count on a peer again only once that responds.
    ///
    /// Entries in flight demand a response already, and probing would send them again. If they are
    /// lost, the peer rejects the append that follows its next heartbeat.
    func probe(_ peer: ReplicaID) {
        if node.lastInFlight(to: peer) == nil { node.reportUnreachable(peer) }
    }

    func stepCore(_ message: Message) {
        do throws(RaftStepError) {
            try node.step(message)
        } catch {
            refusedMessages += 1
            manager.metrics.refusedMessages.increment()
            switch error {
            // Said of a replica that knows it lost all: the core has told the leader.
            case .commitBeyondLog where storage.abstention?.isForGood == true: break
            // It has acknowledged nothing yet: this was on its way to who was here before.
            case .commitBeyondLog where storage.lastIndex == .zero: break
            case .commitBeyondLog(let commit, let last):
                lostEnd(commit: commit, last: last, reportedBy: message.from)
            case .conflictsWithCommitted(let index, let commit):
                fail(.logConflict(index: index, commit: commit))
            default: break
            }
        }
    }

    /// The leader counts on entries that are gone, in a way recovery takes for a crash's.
    private func lostEnd(commit: LogIndex, last: LogIndex, reportedBy leader: ReplicaID) {
        CoverageMark.logEndLost.hit(group)
        guard let walStorage else {
            return fail(
                .storageFailed,
                because: AcknowledgedEntriesLost(commit: commit, last: last)
            )
        }
        let abstention = walStorage.lostEnd(in: node.term, of: id, reportedBy: leader)
        node.goOnWithoutLostEntries(in: abstention.until, votingFor: abstention.votesFor)
        delegate?.replica(self, lostEntriesAfter: last, commit: commit)
    }

    func send(_ messages: [Message]) {
        let manager = manager
        for message in messages {
            switch message.body {
            case .snapshot: manager.sending.offer(message, from: self)
            case .append(let append):
                sendAppend(message, isEmpty: append.entries.isEmpty, through: manager)
            case .heartbeatResponse where staysQuiesced(): break
            case .voteResponse(granted: true, _):
                CoverageMark.voteGranted.hit()
                manager.post(message, of: group)
            default: manager.post(message, of: group)
            }
        }
    }

    // MARK: Back-pressure

    /// Whether it takes no further entries: what is lost of them is sent again.
    ///
    /// Held back it is only once the leader has committed something of its own term: before that it
    /// could not serve, and nobody could be read from.
    private func isFull(under pressure: LoopPressure) -> Bool {
        mustWait(under: pressure) && (try? storage.term(at: node.commit)) == node.term
            || waitsForFreeSpace && (walStorage?.staged.payloadBytes ?? 0) >= Self.waitingBytes
    }

    private static let waitingBytes = 1 << 20

    /// It is held back for its own sake, or its node is overloaded.
    private func mustWait(under pressure: LoopPressure) -> Bool {
        let shared = walStorage == nil ? .accept : pressure.admission(of: writeKind)
        return max(flushPressure.admission(of: writeKind), shared) == .wait
    }

    /// Whether a heartbeat is not answered: with each answer a leader may send again what is not
    /// acknowledged.
    ///
    /// Some are, for the leader needs to hear of a majority.
    private func staysQuiesced() -> Bool {
        guard mustWait(under: manager.pressure) || waitsForFreeSpace else { return false }
        let silence = UInt64(manager.config.electionTicks) / 2
        guard manager.ticks >= lastResponse + silence else { return true }
        lastResponse = manager.ticks
        return false
    }
}

extension Message.Body {
    /// What goes to and fro in a group where nothing happens.
    var isRoutine: Bool {
        switch self {
        case .heartbeat, .heartbeatResponse: true
        default: false
        }
    }
}

extension [Message] {
    /// Adds what is to be sent later; while it cannot be, each heartbeat may bring the same again.
    mutating func add(_ later: [Message]) {
        for message in later where message != last { append(message) }
    }
}
