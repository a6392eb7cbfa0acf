extension RaftNode {
    /// Appends what the leader sends, if the log matches (3.5).
    mutating func accept(
        _ append: Message.Append,
        from leader: ReplicaID
    ) throws(RaftStepError) {
        if append.previousIndex < log.commit {
            try checkCommitted(append.previousIndex, append.previousTerm)
            for entry in append.entries where entry.index <= log.commit {
                try checkCommitted(entry.index, entry.term)
            }
            // The append is stale, and all committed entries match the leader's.
            acknowledge(log.commit, to: leader)
            return
        }
        guard try matches(append.previousIndex, append.previousTerm) else {
            if append.previousIndex == log.commit {
                try checkCommitted(append.previousIndex, append.previousTerm)
            }
            reject(append, from: leader)
            return
        }
        let last = append.previousIndex + append.entries.count
        if let conflict = try firstNew(of: append) {
            let index = append.entries[conflict].index
            guard index > log.commit else {
                throw .conflictsWithCommitted(index: index, commit: log.commit)
            }
            log.replace(with: append.entries[conflict...])
        }
        log.commit(through: min(append.commit, last))
        liftAbstention()
        acknowledge(last, to: leader)
    }

    /// Throws if the leader has a different entry at a committed index, which violates Raft's
    /// safety.
    private func checkCommitted(_ index: LogIndex, _ term: Term) throws(RaftStepError) {
        guard term > .zero, let latest = try? log.term(at: log.commit), latest > .zero else {
            return
        }
        // For a compacted entry, only an upper bound of its term is known.
        let own = (try? log.term(at: index)) ?? .zero
        guard own == .zero ? term <= latest : term == own else {
            throw .conflictsWithCommitted(index: index, commit: log.commit)
        }
    }

    private mutating func acknowledge(_ index: LogIndex, to leader: ReplicaID) {
        send(.appendResponse(Message.AppendResponse(index: index)), to: leader)
    }

    private func matches(_ index: LogIndex, _ term: Term) throws(RaftStepError) -> Bool {
        do throws(RaftLogReadError) {
            return try log.matches(index, term)
        } catch {
            throw .logUnavailable
        }
    }

    /// Returns the position in `append` of the first entry that the log lacks.
    ///
    /// Entries that the log already has are never rewritten, even for a stale or duplicate message.
    private func firstNew(of append: Message.Append) throws(RaftStepError) -> Int? {
        if append.entries.isEmpty { return nil }
        #if CHRONIK_PLANT
        if PlantedFault.inForce == .staleAppendTruncates {
            return append.entries.firstIndex { $0.index > log.commit }
        }
        #endif
        if append.previousIndex == log.lastIndex { return 0 }
        for slot in append.entries.indices {
            let entry = append.entries[slot]
            if entry.index > log.lastIndex { return slot }
            if try !matches(entry.index, entry.term) { return slot }
        }
        return nil
    }

    private mutating func reject(_ append: Message.Append, from leader: ReplicaID) {
        let (index, term) = log.lastIndex(
            upTo: min(append.previousIndex, log.lastIndex),
            termAtMost: append.previousTerm
        )
        let rejection = Message.Rejection(index: index, term: term ?? .zero)
        send(
            .appendResponse(
                Message.AppendResponse(index: append.previousIndex, rejection: rejection)
            ),
            to: leader
        )
        reportLostEntries(to: leader)
    }

    /// Reports lost entries, which the leader believes are replicated and would not resend.
    private mutating func reportLostEntries(to leader: ReplicaID) {
        if isAbstaining { send(.lostEntries(last: log.lastIndex), to: leader) }
    }

    mutating func accept(
        _ heartbeat: Message.Heartbeat,
        from leader: ReplicaID
    ) throws(RaftStepError) {
        if heartbeat.commit > log.lastIndex {
            reportLostEntries(to: leader)
            throw .commitBeyondLog(commit: heartbeat.commit, last: log.lastIndex)
        }
        log.commit(through: heartbeat.commit)
        liftAbstention()
        if heartbeat.quiesce && heartbeat.commit == log.lastIndex {
            isQuiescent = true
        } else {
            send(.heartbeatResponse(round: heartbeat.round), to: leader)
        }
    }

    /// Restores from a snapshot, unless the log already has the entries that it covers (5).
    mutating func accept(
        _ snapshot: Snapshot,
        from leader: ReplicaID
    ) throws(RaftStepError) {
        let metadata = snapshot.metadata
        // The snapshot may predate this replica's addition to the group, which later entries
        // contain.
        if metadata.index <= log.commit {
            acknowledge(log.commit, to: leader)
            return
        }
        if try matches(metadata.index, metadata.term) {
            log.commit(through: metadata.index)
            liftAbstention()
            acknowledge(log.commit, to: leader)
            return
        }
        log.restore(snapshot)
        handedChanges.removeAll()
        membership = metadata.membership
        followMembership()
        liftAbstention()
        acknowledge(log.lastIndex, to: leader)
    }

    /// Continues after ``RaftStepError/commitBeyondLog(commit:last:)`` showed that entries are
    /// lost.
    ///
    /// As when the loss is found at startup, the replica ignores leaders of earlier terms, so that
    /// the next leader is elected by replicas with complete logs. See `init(…, abstainUntilTerm:)`.
    ///
    /// - Parameters:
    ///   - term: The term to move to, which must be above all terms in which the replica may have
    ///     voted or acknowledged.
    ///   - other: See `init(…, votingFor:)`.
    public mutating func goOnWithoutLostEntries(in term: Term, votingFor other: ReplicaID?) {
        precondition(term > self.term, "term \(term) is not above \(self.term)")
        becomeFollower(term: term, leader: nil)
        abstainUntilTerm = max(term, abstainUntilTerm ?? .zero)
        abstainersChoice = AbstainersChoice(other: other)
    }

    /// Ends abstention once every entry that the replica may have acknowledged is committed
    /// locally.
    mutating func liftAbstention() {
        if let abstainUntil, log.commit >= abstainUntil { self.abstainUntil = nil }
        if let abstainUntilTerm, let term = try? log.term(at: log.commit), term >= abstainUntilTerm
        {
            self.abstainUntilTerm = nil
        }
    }
}
