package import Bytes
import Platform
package import Raft
package import WriteAheadLog

/// The state of a group that may have been lost in a damaged part of the WAL.
///
/// | doubt | is resolved by | because |
/// |---|---|---|
/// | entries | an entry that follows the last one in its term, or the committed ones | no earlier entry was replaced |
/// | entries | a state record that names the log's end as it was found | logs with equal ends are equal |
/// | votes | a state record | it has the term and vote of that time |
///
/// Until then, entries are skipped, because the entries between them and the log's end are unknown.
struct Doubt {
    /// A term above all terms in which the group may have written lost or skipped records.
    var fence: Term
    /// The commit index before the damage, up to which no entry was ever replaced.
    var committed: LogIndex
    var entries = true
    var votes = true
    /// The index of the last membership change among the skipped entries.
    var hiddenChange = LogIndex.zero
}

extension WALRaftStorage {
    /// Replays a record that the WAL found at startup; called in log order.
    ///
    /// - Returns: The log's end according to a state record, if the entries up to it were not
    ///   found.
    @discardableResult
    package func recover(
        kind: WALRecord.Kind,
        term: UInt64,
        index: UInt64,
        payload: ByteSlice,
        at position: WALPosition,
        keepsPayload: Bool = false
    ) throws(MalformedBytes) -> LogIndex? {
        let index = try LogIndex(stored: index)
        if let fence = doubt?.fence { doubt?.fence = max(fence, Term(term).fence) }
        switch kind {
        case .entry:
            recover(index, term, .normal, payload, in: keepsPayload ? .memory : .wal, at: position)
        case .entryReference:
            _ = try EntryReference.decode(payload)
            recover(index, term, .normal, payload, in: .store, at: position)
        case .configurationEntry:
            // Keep these in memory: they are few and small, and determine the membership at the
            // log's base.
            recover(index, term, .configuration, payload, in: .memory, at: position)
        case .hardState:
            let record = try GroupStateRecord(decoding: payload, term: term)
            take(record, at: position)
            isRemoved = false
            recover(base: record.base)
            if doubt == nil { recoverEnd(of: record) } else { resolveDoubt(record) }
            if doubt == nil, record.last > lastIndex { return record.last }
        case .snapshotMetadata, .groupRemoved:
            let record = try GroupStateRecord(decoding: payload, term: term)
            take(record, at: position)
            isRemoved = kind == .groupRemoved
            recordedBase = record.base
            startOver(at: record.base)
            doubt = nil
        case .truncateSuffix: break
        }
        return nil
    }

    /// Records that the entries through `index` were in released files, so the state machine must
    /// have them.
    ///
    /// The recorded commit index may be lower, because it is not written each time that it
    /// advances.
    func recoverReleased(through index: LogIndex) {
        hardState.commit = max(hardState.commit, index)
    }

    private func take(_ record: GroupStateRecord, at position: WALPosition) {
        hardState = record.hardState
        abstention = record.abstention
        earlierEnd = record.earlierEnd
        cache.mark = record.cacheMark
        stateFile = position.file
    }

    private func recover(base recorded: SnapshotMetadata) {
        if recorded.index >= recordedBase.index { recordedBase = recorded }
        guard recorded.index >= window.base else {
            // The entries in between were in released files. A membership change among them would
            // have its own state record, which was durable before its file was released.
            base.membership = recorded.membership
            return
        }
        if recorded.index == window.base {
            base = recorded
            window.setBaseTerm(recorded.term)
        } else if window.contains(recorded.index), window[recorded.index].term == recorded.term {
            dropPrefix(through: recorded.index)
            base = recorded
        } else {
            startOver(at: recorded)
        }
        if let committed = doubt?.committed { doubt?.committed = max(committed, recorded.index) }
    }

    /// Drops recovered entries beyond the end that a state record names.
    ///
    /// They are no longer part of the log: damage, in a file that has since been released, had
    /// separated them from the rest.
    private func recoverEnd(of record: GroupStateRecord) {
        guard record.last < lastIndex else { return }
        guard record.last < window.base else { return truncateSuffix(from: record.last + 1) }
        startOver(
            at: SnapshotMetadata(
                index: record.last,
                term: record.lastTerm,
                membership: base.membership
            )
        )
    }

    private func recover(
        _ index: LogIndex,
        _ rawTerm: UInt64,
        _ kind: RaftEntry.Kind,
        _ payload: ByteSlice,
        in residence: Residence,
        at position: WALPosition
    ) {
        let term = Term(rawTerm)
        guard index > min(window.base, recordedBase.index) else { return }
        // This is a copy that was moved to a later file, possibly without the entries after it. The
        // original position is used as long as it exists.
        if window.contains(index), window[index].term == term { return }
        if let doubt, doubt.entries {
            let follows = index == lastIndex + 1 && term == lastTerm
            guard follows || index <= doubt.committed + 1 else {
                if kind == .configuration {
                    self.doubt?.hiddenChange = max(index, doubt.hiddenChange)
                }
                return
            }
            self.doubt?.entries = false
            self.doubt?.hiddenChange = .zero
        }
        if index > lastIndex + 1 || index <= window.base {
            // The preceding entries were in a released file. The state machine must have them,
            // which ``finishRecovery(applied:term:)`` checks. Or this entry replaces the first one
            // found so far, and its predecessors were in that file.
            startOver(before: index)
        } else if index <= lastIndex {
            truncateSuffix(from: index)
        }
        if kind == .configuration { changes.append(index) }
        window.append(
            Slot(
                term: term,
                kind: kind,
                residence: residence,
                payload: residence == .wal ? .empty : RaftPayload(payload.copied()),
                position: position
            )
        )
    }

    private func startOver(before index: LogIndex) {
        let known = recordedBase.index < index ? recordedBase : base
        startOver(
            at: SnapshotMetadata(
                index: index - 1,
                term: known.index == index - 1 ? known.term : .zero,
                membership: index <= window.base ? known.membership : base.membership
            )
        )
    }

    // MARK: Damage

    /// Records damage in which this group may have lost records of terms up to `highestTerm`.
    package func recoverDamage(highestTerm: Term) {
        let known = min(window.base, recordedBase.index)
        let committed = min(max(hardState.commit, known), lastIndex)
        let fence = max(highestTerm.fence, doubt?.fence ?? .zero)
        doubt = Doubt(
            fence: fence,
            committed: min(committed, doubt?.committed ?? committed),
            hiddenChange: doubt?.hiddenChange ?? .zero
        )
        lost = fence
    }

    private func resolveDoubt(_ record: GroupStateRecord) {
        guard var doubt else { return }
        doubt.votes = false
        if doubt.entries, record.last >= window.base, record.last <= lastIndex,
            (try? window.term(at: record.last)) == record.lastTerm
        {
            truncateSuffix(from: record.last + 1)
            doubt.entries = false
        }
        self.doubt = doubt.entries ? doubt : nil
    }

    /// Whether this replica may have lost a vote or entries that it had acknowledged.
    package var isInDoubt: Bool { doubt != nil }

    /// Returns whether the group has another voter, which would have what this replica may have
    /// lost.
    package func hasOtherVoters(than replica: ReplicaID) -> Bool {
        let membership = memberships(from: hardState.commit)[0]
        return (membership.voters + membership.outgoingVoters).contains { $0 != replica }
    }

    /// The membership as of `commit`, and after each change that follows.
    private func memberships(from commit: LogIndex) -> [Membership] {
        var known = base
        var all = [known.membership]
        for change in changes {
            known.advance(over: entry(at: change))
            if change <= commit { all = [] }
            all.append(known.membership)
        }
        return all
    }

    /// Returns the other voter if the group certainly has two; that voter has every committed
    /// entry.
    ///
    /// The group became two voters through a joint change (``PartitionReplica/proposeChange(_:)``),
    /// so the other voter also has the entries committed before that. If there is a learner, the
    /// lost entries may include the change that promotes it to a third voter.
    private func otherOfTwo(than replica: ReplicaID?, from commit: LogIndex) -> ReplicaID? {
        // A skipped change is harmless only at or below the base, whose membership includes it.
        guard doubt?.hiddenChange ?? .zero <= base.index else { return nil }
        let memberships = memberships(from: commit)
        let areTwo = memberships.allSatisfy { membership in
            !membership.isJoint && membership.voters.count == 2
                && membership.members == membership.voters
                && membership.voters.contains { $0 == replica }
        }
        let others = Set(memberships.flatMap(\.voters).filter { $0 != replica })
        return areTwo && others.count == 1 ? others.first : nil
    }

    /// Makes any gap in the log an error, because no other voter has the lost entries.
    func cannotBeRepaired() { lost = nil }

    /// Abstains until `term`, which is above all terms in which this replica voted or acknowledged.
    ///
    /// Data lost earlier is still missing, so `other` gets the vote only if any earlier abstention
    /// names it too.
    @discardableResult
    package func abstain(
        until term: Term,
        _ reason: Abstention.Reason,
        votingFor other: ReplicaID? = nil
    ) -> Abstention {
        let hasAll = abstention.map { $0.votesFor == other } ?? true
        let abstention = Abstention(
            until: max(term, abstention?.until ?? .zero),
            reason: reason,
            votesFor: hasAll ? other : nil
        )
        self.abstention = abstention
        return abstention
    }

    /// Stops the replica permanently, also for later starts, because no other has its lost data.
    func refuse() {
        doubt = nil
        abstain(until: .unreachable, .damagedLog)
    }

    /// Whether the replica was refused, in this start or an earlier one.
    var isRefused: Bool { abstention?.isForGood == true && abstention?.reason == .damagedLog }

    /// Continues safely without the records that may be lost.
    ///
    /// Any forgotten vote was in a term below the fence, and the replica no longer takes part in
    /// those terms. If entries are in doubt, it also abstains. The new state record is staged at
    /// once: when read after the damage, it shows that this log is complete.
    func settleDoubt() {
        guard let doubt else { return }
        if doubt.entries {
            let other = otherOfTwo(than: replica, from: doubt.committed)
            abstain(until: doubt.fence, .damagedLog, votingFor: other)
            // The lost records may have replaced the entries after `doubt.committed`.
            hardState.commit = min(hardState.commit, doubt.committed)
        }
        self.doubt = nil
        if hardState.term < doubt.fence {
            hardState.term = doubt.fence
            hardState.vote = nil
        }
        hardState.commit = min(hardState.commit, lastIndex)
        stageState()
    }

    /// Whether the log has no entries, but a commit index beyond its end.
    ///
    /// Only the state machine then has those entries, since their WAL files were released.
    package var leavesAllToStateMachine: Bool {
        lastIndex == window.base && hardState.commit > lastIndex && !isInDoubt
            && abstention?.mayLackSyncedEntries != true
    }

    /// The cached entries that an earlier process has left, until the WAL has them.
    package var journalRecords: [JournalRecord] {
        cache.recovered.map { $0.journal.records(of: $0.run) } ?? []
    }

    /// Gives those entries up, so that the replica starts as after a power cut.
    package func discardJournalRecords() { cache.releaseRecovered() }

    /// Continues after a stop with cached entries: moves them from their journal to the WAL.
    ///
    /// If any may be lost, the replica moves to the fence and abstains, as after damage. An
    /// existing, more serious reason for the abstention is kept.
    func settleCacheMark() {
        guard cache.mark != nil else { return }
        cache.clearRecoveredMark()
        defer { stageState() }
        if appendJournalRecords(), let journal = cache.recovered?.journal, journal.doubt == nil {
            return CoverageMark.cacheRecovered.hit(group)
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cachedReplicaVotes { return }
        #endif
        CoverageMark.cacheAbstention.hit(group)
        let fence = max(hardState.term, lastTerm).fence
        let other = otherOfTwo(than: replica, from: hardState.commit)
        let reason = abstention?.reason ?? .cachedEntries
        goToFence(fence, reason, votingFor: other, commit: hardState.commit)
    }

    /// Appends the journal's entries as far as they continue the log; false if some are cut off.
    private func appendJournalRecords() -> Bool {
        for record in journalRecords where record.index > lastIndex.rawValue {
            guard record.index == lastIndex.rawValue + 1 else { return false }
            // Unless the log is damaged, a snapshot has replaced these entries.
            guard record.previousTerm == lastTerm.rawValue else { return abstention == nil }
            let payload = RaftPayload(record.payload)
            append([RaftEntry(index: lastIndex + 1, term: Term(record.term), payload: payload)])
            // The entry can be written before the state record with its term.
            if hardState.term < lastTerm { (hardState.term, hardState.vote) = (lastTerm, nil) }
        }
        return true
    }

    /// Starts over safely with an empty log, for a leader to fill, after the state machine's data
    /// was lost.
    ///
    /// The entries that the replica acknowledged may have been committed. As after damage, it moves
    /// to the fence and abstains, so that the next leader is elected by replicas that have those
    /// entries. The caller must make sure that there are other voters.
    package func startOverWithoutState() {
        startOver(after: .zero, .zero, .lostState)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .refilledReplicaVotes { abstention = nil }
        #endif
    }

    /// Continues without the entries from `index` on, because the store has lost that entry's
    /// payload.
    ///
    /// The entries may have been acknowledged, so as after damage to the WAL, the replica moves to
    /// the fence and abstains. Call this after `finishRecovery`, and only if there are other
    /// voters.
    package func loseEntries(from index: LogIndex) {
        precondition(
            window.contains(index),
            "group \(group) loses entry \(index) of \(firstIndex)...\(lastIndex)"
        )
        let fence = max(hardState.term, lastTerm).fence
        let other = otherOfTwo(than: replica, from: hardState.commit)
        // Until the abstention is durable, only the references show that something is lost.
        hold(oldestFile)
        truncateSuffix(from: index)
        replacedFile = nil
        goToFence(fence, .damagedLog, votingFor: other, commit: min(hardState.commit, lastIndex))
        stageState()
    }

    /// Handles a log that is an old copy, which may lack votes and entries of terms below `fence`.
    ///
    /// The log's entries were valid once, and are kept. Call this after `finishRecovery`. A log
    /// that has already reached the fence is left unchanged.
    package func wentBack(below fence: Term, votingFor other: ReplicaID?) {
        guard hardState.term < fence else { return }
        goToFence(fence, .lostState, votingFor: other, commit: hardState.commit)
        stageState()
    }

    /// Abstains, and moves above every term in which it may have voted; the caller stages the state.
    private func goToFence(
        _ fence: Term,
        _ reason: Abstention.Reason,
        votingFor other: ReplicaID?,
        commit: LogIndex
    ) {
        abstain(until: fence, reason, votingFor: other)
        hardState = HardState(term: fence, vote: nil, commit: commit)
    }

    /// Handles entries that a leader of `term` counts on, and that were lost without visible
    /// damage.
    ///
    /// The damage was at the end of the WAL, where it looks like a write torn by a crash. A vote
    /// may have been lost too, in a term that had no leader yet and so is not far above `term`. All
    /// remaining entries are committed, since `leader` counted on more.
    ///
    /// - Returns: The abstention, which names the term to move to.
    func lostEnd(
        in term: Term,
        of replica: ReplicaID,
        reportedBy leader: ReplicaID
    ) -> Abstention {
        let other = otherOfTwo(than: replica, from: lastIndex)
        let fence = Term(term.rawValue + Self.lostVotes)
        return abstain(until: fence, .damagedLog, votingFor: other == leader ? other : nil)
    }

    private static let lostVotes: UInt64 = 16

    /// Discards the whole log, keeping only the state machine's data through `index`.
    private func startOver(after index: LogIndex, _ term: Term, _ reason: Abstention.Reason) {
        let fence = max(hardState.term, lastTerm, doubt?.fence ?? .zero, lost ?? .zero).fence
        let membership = base.membership
        let other = otherOfTwo(than: replica, from: hardState.commit)
        doubt = nil
        startOver(at: SnapshotMetadata(index: index, term: term, membership: membership))
        goToFence(fence, reason, votingFor: other, commit: index)
        stage(.snapshotMetadata)
    }

    /// Ends recovery, given that the state machine holds all entries through `index`.
    ///
    /// - Parameters:
    ///   - index: The index of the last applied entry.
    ///   - term: The term of that entry.
    ///   - membership: The membership at that index, if the state machine stores it. Otherwise the
    ///     log's membership is used.
    /// - Throws: An error if acknowledged entries are missing and no damage explains it:
    ///   `.compacted` if they are between `index` and the first entry that was found, and
    ///   `.beyondLastIndex` if they are after the last one.
    package func finishRecovery(
        applied index: LogIndex,
        term: Term,
        membership: Membership? = nil
    ) throws(RaftLogReadError) {
        if index < window.base {
            // Entries were moved from a released file to a damaged one, and only some survived.
            guard lost != nil else { throw .compacted }
            startOver(after: index, term, .damagedLog)
        }
        dropPrefix(through: min(index, lastIndex))
        // The state machine installed a snapshot that the log has not recorded, or contradicts.
        let isNews = window.base < index || (window.baseTerm != .zero && window.baseTerm != term)
        if isNews {
            let file = oldestFile
            startOver(
                at: SnapshotMetadata(
                    index: index,
                    term: term,
                    membership: membership ?? base.membership
                )
            )
            hold(file)
        }
        replacedFile = nil
        window.setBaseTerm(term)
        base.term = term
        if let membership { base.membership = membership }
        settleDoubt()
        if abstention?.mayLackSyncedEntries == true {
            hardState.commit = min(hardState.commit, lastIndex)
        }
        guard hardState.commit <= lastIndex else { throw .beyondLastIndex }
        hardState.commit = max(hardState.commit, window.base)
        if hardState.term < term { hardState.term = term }
        // Stage this before any later entry, or the next recovery would add that entry to the old
        // log.
        if isNews { stage(.snapshotMetadata) }
    }
}
