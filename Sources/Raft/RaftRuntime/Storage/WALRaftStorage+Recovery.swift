package import Bytes
import Platform
package import Raft
package import WriteAheadLog

/// What of a group may have been lost with a damaged part of the WAL.
///
/// | doubt | ends with | because |
/// |---|---|---|
/// | entries | an entry that follows the last one in its term, or the committed ones | none before it was replaced |
/// | entries | a state record that names the log's end as it was found | equal ends are equal logs |
/// | votes | a state record | it has term and vote as of then |
///
/// Until then entries are passed over: what lies between them and the log's end is not known.
struct Doubt {
    /// Above every term in which the group may have written what is lost or passed over.
    var fence: Term
    /// Known before the damage: up to here no entry was ever replaced.
    var committed: LogIndex
    var entries = true
    var votes = true
    /// The last change of membership among the entries that are passed over.
    var hiddenChange = LogIndex.zero
}

extension WALRaftStorage {
    /// Takes in a record the WAL found on start; called in log order.
    ///
    /// - Returns: The log's end according to a state record, if the entries up to it were not found.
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
            // Few and small; needed to know the membership where the log begins.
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

    /// The entries through `index` went with released files, so the state machine must have them.
    ///
    /// The recorded commit index may be lower: it is not written each time that it advances.
    func recoverReleased(through index: LogIndex) {
        hardState.commit = max(hardState.commit, index)
    }

    private func take(_ record: GroupStateRecord, at position: WALPosition) {
        hardState = record.hardState
        abstention = record.abstention
        earlierEnd = record.earlierEnd
        hasCacheMark = record.hasCacheMark
        stateFile = position.file
    }

    private func recover(base recorded: SnapshotMetadata) {
        if recorded.index >= recordedBase.index { recordedBase = recorded }
        guard recorded.index >= window.base else {
            // The entries between went with files that were freed; a change of membership among
            // them would have its own record, durable before its file could go.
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

    /// What was found beyond the end that a state record names was no part of the log any more:
    /// damage that went with its file since had parted it from the rest.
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
        // Moved to a later file, maybe not together with those that follow it: where it was counts,
        // as long as that is there.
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
            // The entries before it went with a file that was freed: the state machine has them, or
            // ``finishRecovery(applied:term:)`` will tell. Or what was first so far, this one
            // replaces, and those it follows were in that file.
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

    /// Records of this group may have been lost here, none of a term above `highestTerm`.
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

    /// Whether entries or a vote may have been lost that this replica had promised to keep.
    package var isInDoubt: Bool { doubt != nil }

    /// Whether any other replica has what this one may have lost.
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

    /// Of a group of two voters, for sure, the other: it has all that was ever committed.
    ///
    /// They became two jointly (``PartitionReplica/proposeChange(_:)``), so it has what was committed
    /// before, too. With a learner, the change that makes a third voter of it may be among what is
    /// lost.
    private func otherOfTwo(than replica: ReplicaID?, from commit: LogIndex) -> ReplicaID? {
        // What the state machine has it knows with the membership as of then.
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

    /// No other voter has what this one may have lost: a gap in its log is an error, whatever the
    /// reason.
    func cannotBeRepaired() { lost = nil }

    /// Everything this replica may ever have promised was in terms below `until`.
    ///
    /// What was lost before is missing as well: who gets its vote must have had that, too.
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

    /// What is lost nobody else has: it takes no part any more, and tells the next start.
    func refuse() {
        doubt = nil
        abstain(until: .unreachable, .damagedLog)
    }

    /// It was refused, in this start or an earlier one.
    var isRefused: Bool { abstention?.isForGood == true && abstention?.reason == .damagedLog }

    /// Goes on without what may be lost, in a way that breaks no promise.
    ///
    /// A vote it forgot was for a term below the fence, and it takes part in none of those any
    /// more; of entries it abstains. The new state is staged at once: read after the damage, it says
    /// that this log is all there is.
    func settleDoubt() {
        guard let doubt else { return }
        if doubt.entries {
            let other = otherOfTwo(than: replica, from: doubt.committed)
            abstain(until: doubt.fence, .damagedLog, votingFor: other)
            // What replaced the entries behind that may be what is lost.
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

    /// It has no entry, but knows of some that were committed: only the state machine had them, and
    /// the files of the log they had been in are freed.
    package var leavesAllToStateMachine: Bool {
        lastIndex == window.base && hardState.commit > lastIndex && !isInDoubt
            && abstention?.mayLackSyncedEntries != true
    }

    /// Goes on after an unclean stop that may have taken entries which were acknowledged from memory.
    ///
    /// As after damage it goes to the fence and abstains; a graver reason for that stays.
    func settleCacheMark() {
        guard hasCacheMark else { return }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cachedReplicaVotes { return clearCacheMark() }
        #endif
        CoverageMark.cacheAbstention.hit(group)
        let fence = max(hardState.term, lastTerm).fence
        let other = otherOfTwo(than: replica, from: hardState.commit)
        let reason = abstention?.reason ?? .cachedEntries
        goToFence(fence, reason, votingFor: other, commit: hardState.commit)
        clearCacheMark()
    }

    /// What the state machine had is gone: the replica starts over with an empty log, to be filled
    /// by a leader, in a way that breaks no promise.
    ///
    /// The entries it acknowledged were committed, or may have been; as after damage it goes to the
    /// fence and abstains, so that the next leader is elected by those that have them. That there are
    /// others is for the caller to make sure of.
    package func startOverWithoutState() {
        startOver(after: .zero, .zero, .lostState)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .refilledReplicaVotes { abstention = nil }
        #endif
    }

    /// Goes on without the entries from `index` on, because the store has lost that one's payload.
    ///
    /// They may have been acknowledged, so as after damage to the WAL the replica goes to the fence
    /// and abstains. Call it after `finishRecovery`, and only if there are other voters.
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

    /// The log is an old copy, which lacks promises of terms below `fence`.
    ///
    /// What it has was true once, and stays. Call it after `finishRecovery`; a log that has been
    /// taken to the fence before is left as it is.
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

    /// A leader of `term` counts on entries that are gone, and no damage was found: it was at the end
    /// of the WAL, where it looks as if a crash had torn what was being written.
    ///
    /// A vote may be gone with them, for a term that had no leader yet: not many above this one. What
    /// is left was all committed: `leader` counted on more.
    ///
    /// - Returns: How to go on, in the term it names.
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

    /// Nothing of the log counts but what the state machine holds, through `index`.
    private func startOver(after index: LogIndex, _ term: Term, _ reason: Abstention.Reason) {
        let fence = max(hardState.term, lastTerm, doubt?.fence ?? .zero, lost ?? .zero).fence
        let membership = base.membership
        let other = otherOfTwo(than: replica, from: hardState.commit)
        doubt = nil
        startOver(at: SnapshotMetadata(index: index, term: term, membership: membership))
        goToFence(fence, reason, votingFor: other, commit: index)
        stage(.snapshotMetadata)
    }

    /// Ends recovery: the state machine holds everything through `index`.
    ///
    /// - Parameters:
    ///   - index: The last entry applied.
    ///   - term: Its term.
    ///   - membership: The membership as of there, if the state machine keeps it; else it is what
    ///     the log knows.
    /// - Throws: when entries that were acknowledged are nowhere and there was no damage to explain
    ///   it: `.compacted` if they should lie between there and the first that was found,
    ///   `.beyondLastIndex` if after the last.
    package func finishRecovery(
        applied index: LogIndex,
        term: Term,
        membership: Membership? = nil
    ) throws(RaftLogReadError) {
        if index < window.base {
            // Moved to a file that is damaged, from one that was freed, and not all of them.
            guard lost != nil else { throw .compacted }
            startOver(after: index, term, .damagedLog)
        }
        dropPrefix(through: min(index, lastIndex))
        // A snapshot was installed that the log knows nothing of, or contradicts.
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
        // Before any entry behind it: else the next recovery takes those for the old log's.
        if isNews { stage(.snapshotMetadata) }
    }
}
