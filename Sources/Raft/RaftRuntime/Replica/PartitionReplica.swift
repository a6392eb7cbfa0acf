package import Bytes
import Platform
package import Raft
package import WriteAheadLog

/// One replica of one Raft group: the Raft core, its log and its state machine, on one event loop.
///
/// A request only changes the core and marks the replica dirty. At the end of the turn the
/// `RaftReplicaManager` runs the Ready loop of all dirty replicas. Programs that embed the library
/// use a replica through a ``RaftGroup``.
public final class PartitionReplica: @unchecked Sendable {
    // Unchecked: confined to the manager's loop.
    package let group: UInt64
    package unowned let manager: RaftReplicaManager
    package let storage: any ReplicaStorage
    /// The same storage if it is in the node's WAL; only then do the WAL's space and damage matter.
    package let walStorage: WALRaftStorage?
    package let stateMachine: any StateMachine
    /// Kept until the replica is stopped or its manager is freed, so a delegate may own its replica.
    package var delegate: (any ReplicaDelegate)?
    /// The column of `WritePressure`'s table that applies to the entries from a leader.
    package var writeKind = WriteKind.replication {
        // A node needs the metadata before anything else, so its catch-up is never paced.
        didSet { node.pacesCatchUp = writeKind != .metadata }
    }
    /// Raised by the owner while it fails to make applied entries durable outside the log.
    package var flushPressure = WritePressure.normal
    /// The number of entries and membership changes that were proposed on this replica.
    package private(set) var proposals = 0
    private(set) var isStopped = false
    private(set) var hasFailed = false

    // Delegates and completions may call back into the replica, so no mutating method of a part
    // calls them.
    var node: RaftNode
    package var scheduling = ReplicaScheduling()
    package let messenger = ReplicaMessenger()
    /// The nanoseconds for which the transport may hold back the group's appends.
    package var transportDelay: Int64 = 0 {
        didSet { node.inflightMessagesFactor = transportDelay > 0 ? 16 : 1 }
    }
    package let ticker = ReplicaTicker()
    package let writer: LogWriter
    let installer = SnapshotInstaller()
    private var members: MembershipTracker
    private var leadership = LeadershipState()
    private var waiting = PendingProposals()
    private var reads = PendingReads()
    private let dirty: DirtyReplicas

    init(
        group: UInt64,
        node: consuming RaftNode,
        storage: any ReplicaStorage,
        stateMachine: any StateMachine,
        manager: RaftReplicaManager
    ) {
        self.group = group
        members = MembershipTracker(node.membership, at: node.applied, of: node.id)
        self.node = node
        self.storage = storage
        walStorage = storage as? WALRaftStorage
        writer = LogWriter(group: group, storage: storage, walStorage: walStorage)
        self.stateMachine = stateMachine
        self.manager = manager
        dirty = manager.dirty
        self.node.pacesCatchUp = true
        followMembership()
        storage.attach(to: self)
    }

    // MARK: State

    package var info: Info { Info(of: node) }
    package var lastIndex: LogIndex { storage.lastIndex }
    /// The core's whole state, including a leader's view of its followers.
    package var status: RaftStatus { node.status }
    /// Whether it is the group's only member, which sends no messages and needs no ticks.
    package var isAlone: Bool { members.isAlone }
    /// Whether it accepts proposals: it leads, and has applied all entries of earlier terms.
    package var isReadyLeader: Bool { leadership.ledTerm != nil }
    var isRunning: Bool { !isStopped && !hasFailed }
    var hasPendingReads: Bool { !reads.isEmpty }
    var learnerPacer: LearnerPacer { LearnerPacer(group: group, manager: manager) }

    /// The slowest peer's match index; zero on a follower, which does not know it.
    package var lowestMatch: LogIndex {
        guard node.role == .leader else { return .zero }
        return node.status.peers.filter { $0.id != node.id }.map(\.match).min() ?? node.commit
    }

    /// See `SnapshotSenders.catchUpStart(of:)`.
    package var catchUpStart: LogIndex? { manager.sending.catchUpStart(of: self) }

    /// Whether it has reached its leader's last known commit index, and would vote in an election.
    package var hasCaughtUp: Bool {
        guard let commit = messenger.leaderCommit, node.leader != nil else { return false }
        return !hasFailed && node.commit >= commit && !installer.isInstalling && !node.isAbstaining
    }

    /// Whether it leads in this term and is not transferring leadership.
    ///
    /// The result is current, whereas the delegate is notified only at the end of the turn.
    package func takesProposals(in term: Term) -> Bool {
        isRunning && node.takesProposals(in: term)
    }

    /// Whether more bytes await their commit than may be in flight to a follower.
    package var hasBacklog: Bool { node.uncommittedBytes > node.configuration.maxInflightBytes }

    /// Has the manager process this replica at the end of the turn.
    func markDirty() {
        guard !scheduling.isDirty else { return }
        scheduling.isDirty = true
        dirty.replicas.append(self)
    }

    private func checkUsable() throws(RaftError) {
        guard !isStopped else { throw .stopped }
        guard !hasFailed else { throw .storageFailed }
    }

    // MARK: Proposals

    /// Appends an entry to the leader's log, without waiting.
    ///
    /// Unless `announcesCommit`, followers learn of its commit with the next append or heartbeat,
    /// which saves half of the messages of a lone entry.
    ///
    /// - Returns: The entry's index. The entry is committed once the state machine has applied that
    ///   index with the term of the proposal.
    /// - Throws: ``RaftError`` when nothing was appended.
    @discardableResult
    package func propose(
        _ payload: RaftPayload,
        announcesCommit: Bool = true
    ) throws(RaftError) -> LogIndex {
        try checkUsable()
        let index: LogIndex
        do { index = try node.propose(payload).first } catch { throw RaftError(error) }
        if !announcesCommit { node.deferCommitOfLastEntry() }
        proposals &+= 1
        markDirty()
        return index
    }

    /// Appends an entry and waits until it is applied; returns the state machine's result.
    package func proposeAndWait(_ payload: RaftPayload) async throws(RaftError) -> ByteSlice {
        try await applied { () throws(RaftError) in try propose(payload) }
    }

    /// Like ``proposeAndWait(_:)``, with a completion that is called on the loop.
    package func propose(
        _ payload: RaftPayload,
        _ completion: @escaping (Result<ByteSlice, RaftError>) -> Void
    ) {
        do {
            let index = try propose(payload)
            waiting.add(index, in: node.term, completion)
        } catch {
            completion(.failure(error))
        }
    }

    /// Waits until the entry whose index `entry` returns is applied; for `nil` it returns at once.
    ///
    /// The call of `entry` and the start of the wait are one synchronous step.
    package func applied(
        _ entry: () throws(RaftError) -> LogIndex?
    ) async throws(RaftError) -> ByteSlice {
        let result: Result<ByteSlice, RaftError> = await withUnsafeContinuation { waiter in
            switch Result(catching: entry) {
            case .success(let index?):
                waiting.add(index, in: node.term) { waiter.resume(returning: $0) }
            case let other: waiter.resume(returning: other.map { _ in ByteSlice() })
            }
        }
        return try result.get()
    }

    // MARK: Reads

    /// Waits until all entries that were committed before the call are applied here; returns the
    /// applied index.
    ///
    /// A follower asks its leader for the commit index.
    package func readIndex() async throws(RaftError) -> LogIndex {
        let result: Result<LogIndex, RaftError> = await withUnsafeContinuation { continuation in
            readIndex { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Like ``readIndex()``, with a completion that is called on the loop.
    package func readIndex(_ completion: @escaping (Result<LogIndex, RaftError>) -> Void) {
        do {
            try checkUsable()
            try reads.begin(on: &node, timedBy: manager, completion)
        } catch {
            return completion(.failure(error))
        }
        ticker.noteActivity()
        markDirty()
    }

    // MARK: Membership

    /// The group's membership at an index from the log's base on.
    package func membership(at index: LogIndex) -> Membership { members.membership(at: index) }

    /// Whether every future leader knows the last membership change; if not, appends an entry whose
    /// commit makes it so.
    package func settleMembership() -> Bool {
        if node.commit >= members.settledFrom { return true }
        // If the proposal is refused, the next call makes it again.
        if node.lastIndex < members.settledFrom { _ = try? propose(.empty) }
        return false
    }

    /// Changes the membership, one change at a time.
    ///
    /// Returns once the change is applied here, and an automatic joint configuration has been left.
    package func changeMembership(_ change: ConfigurationChange) async throws(RaftError) {
        _ = try await applied { () throws(RaftError) in try proposeChange(change) }
        _ = try await applied { () throws(RaftError) in
            guard node.membership.autoLeave else { return nil }
            try checkUsable()
            guard node.role == .leader, members.settledFrom > .zero else { throw .outcomeUnknown }
            // The entry that leaves the joint configuration was appended when the change was applied.
            return members.settledFrom - 1
        }
    }

    /// Proposes a membership change, without waiting; see `MembershipTracker.propose(_:to:logBase:)`.
    @discardableResult
    package func proposeChange(_ change: ConfigurationChange) throws(RaftError) -> LogIndex {
        try checkUsable()
        let index = try MembershipTracker.propose(change, to: &node, logBase: storage.base.index)
        proposals &+= 1
        markDirty()
        return index
    }

    private func followMembership() {
        node.pacesLearners = members.hasLearners && learnerPacer.isThrottled
        // The last member gets no ticks, so no election timeout would start its campaign.
        if members.isLastMember && node.role != .leader && node.applied > .zero { campaign() }
    }

    // MARK: Leadership

    /// Campaigns as soon as all entries known to be committed are applied; see `RaftNode.campaign`.
    package func campaign(asksFirst: Bool = true) {
        leadership.dueCampaign = asksFirst ? .withPreVote : .withoutPreVote
        markDirty()
    }

    /// See `RaftNode.campaign(above:)`; not to be called from the delegate's methods.
    package func campaign(above floor: Term) {
        guard isRunning, node.role == .leader, node.term <= floor else { return }
        node.campaign(above: floor)
        if node.role == .follower { campaign() } else { markDirty() }
    }

    /// See `RaftNode.firstTerm`.
    package func expectTerms(above term: Term) { node.firstTerm = term }

    /// Sets the first entry of a term that is won while committed entries may be lost.
    package func announceLoss(with notice: RaftPayload) { node.lossNotice = notice }

    /// Transfers leadership to another voter, once that voter has the whole log.
    ///
    /// Proposals are refused meanwhile, and accepted again after an election timeout if it fails.
    package func transferLeadership(to target: ReplicaID) throws(RaftError) {
        try checkUsable()
        do { try node.transferLeadership(to: target) } catch { throw RaftError(error) }
        markDirty()
    }

    // MARK: Messages and ticks

    /// Handles one message of another replica.
    package func step(_ message: Message) {
        messenger.receive(message, for: self, under: manager.pressure)
    }

    /// Advances the replica's timers by one tick.
    package func tick() {
        guard isRunning else { return }
        if !reads.isEmpty {
            for read in reads.takeExpired(manager.ticks) { read.resume(.failure(.timedOut)) }
            reads.retryUnconfirmed(on: &node, timedBy: manager)
        }
        guard !node.isQuiescent else { return }
        if members.hasLearners {
            learnerPacer.sendEntries(from: &node)
            // A refused promotion is proposed again at a later tick.
            if let change = learnerPacer.promotion(in: node) { _ = try? proposeChange(change) }
        }
        if node.role == .leader {
            ticker.tickLeader(&node, isAlone: isAlone, in: manager)
        } else {
            ticker.tickFollower(self)
        }
        if node.hasReady { markDirty() }
    }

    // MARK: The Ready loop

    /// Handles all Readies of the core; returns the records that it added for the WAL.
    func process(
        in ready: inout Ready,
        under pressure: WritePressure,
        into records: inout [WALRecord]
    ) -> StagedRecords.Prefix? {
        guard !isStopped else { return nil }
        // A failed replica still writes what it has staged, such as its vote, for the next start.
        guard !hasFailed else {
            return mayWrite(under: pressure) ? writer.takeStaged(into: &records) : nil
        }
        while true {
            if leadership.dueCampaign != nil { leadership.startDueCampaign(on: &node) }
            guard node.takeReady(into: &ready) else { break }
            if !ready.messages.isEmpty { messenger.send(ready.messages, from: self) }
            if installer.isInstalling {
                installer.hold(ready)
            } else if ready.snapshot != nil {
                writer.raiseStoreBarrier(ready)
                installer.install(ready, into: self)
            } else {
                stage(ready)
            }
            if !ready.readStates.isEmpty { reads.confirmed(ready.readStates) }
            if !ready.committedEntries.isEmpty { apply(ready.committedEntries) }
            node.recycle(&ready)
            if let soft = ready.softState { follow(soft) }
            guard isRunning else { return nil }
        }
        reportLeadership()
        if !reads.isEmpty {
            let applied = node.applied
            for read in reads.takeServed(applied: applied) { read.resume(.success(applied)) }
        }
        delegate?.turnEnded(for: self)
        if !scheduling.isActive && ticker.isNeeded(by: self) { manager.keepActive(self) }
        // A snapshot repairs the log only once it is installed: until then a crash would lose it.
        if !installer.isInstalling, let walStorage {
            if walStorage.abstention != nil, !node.isAbstaining { walStorage.endAbstention() }
            if walStorage.earlierEnd > .zero, !node.isCatchingUp { walStorage.forgetEarlierEnd() }
        }
        return mayWrite(under: pressure) ? writer.beginWrite(into: &records) : nil
    }

    private func mayWrite(under pressure: WritePressure) -> Bool {
        pressure < .diskLow
            || manager.admitsOnFullDisk(self, follows: node.role != .leader && node.leader != nil)
    }

    /// The WAL has refused the records that were staged through Ready `number`.
    func takeBack(_ records: ArraySlice<WALRecord>, through number: UInt64) {
        writer.takeBack(records, through: number)
        // A later state may have been written since the replica stopped, and must stay the last.
        if isStopped, let walStorage, !walStorage.isRemoved { walStorage.stageState() }
    }

    private func stage(_ ready: Ready) {
        if ready.needsWrite && !isAlone { ticker.noteActivity() }
        let isDurable = writer.stage(
            ready,
            of: self,
            applied: node.applied,
            hasOnlyVoters: !members.hasLearners && !node.membership.isJoint
        )
        guard isDurable else { return }
        acknowledge(ready.number, ready.persistedMessages, through: ready.entries.last?.index)
    }

    /// The records that were staged through Ready `number` are durable.
    func persisted(_ number: UInt64) {
        writer.persisted(number)
        acknowledgeWritten()
    }

    /// Acknowledges the Readies whose writes are complete, in the storage and in the journal.
    func acknowledgeWritten() {
        guard isRunning else { return }
        while let write = writer.takeWritten() {
            acknowledge(write.covers, write.messages, through: write.lastEntry)
        }
        writer.completeWaitIfRemembered()
        markDirty()
    }

    private func acknowledge(_ ready: UInt64, _ messages: [Message], through last: LogIndex?) {
        node.onPersisted(ready)
        if !messages.isEmpty { messenger.send(messages, from: self) }
        if let last, !isAlone { delegate?.replica(self, persistedThrough: last) }
    }

    private func apply(_ entries: [RaftEntry]) {
        for entry in entries where !canApply(entry) {
            return fail(.storageFailed, because: WrittenByLaterVersion(index: entry.index))
        }
        var last = LogIndex.zero
        for entry in entries {
            last = entry.index
            let result = stateMachine.apply(entry)
            if entry.kind == .configuration, members.applyChange(at: entry.index, to: &node) {
                storage.committed(entry.index)
                followMembership()
                delegate?.replica(self, membershipChangedTo: node.membership)
            }
            while let waiter = waiting.take(through: entry.index) {
                let isOwn = waiter.term == entry.term
                waiter.resume(isOwn ? .success(result) : .failure(.outcomeUnknown))
            }
        }
        node.onApplied(last)
        delegate?.entriesApplied(by: self)
    }

    private func canApply(_ entry: RaftEntry) -> Bool {
        switch entry.kind {
        case .configuration: (try? ConfigurationChange(decoding: entry.payload)) != nil
        default: stateMachine.canApply(entry)
        }
    }

    private func follow(_ soft: SoftState) {
        if soft.role != .leader {
            stopLeading()
        } else if !isAlone {
            CoverageMark.electionWon.hit(group, node.term.rawValue)
        }
        guard let leader = soft.leader else { return }
        if scheduling.election != .outside { manager.electionEnded(self) }
        if leader != leadership.leader { ticker.noteNewLeader() }
    }

    private func reportLeadership() {
        if leadership.noteLeader(node.leader, in: node.term) {
            delegate?.replica(self, leaderChangedTo: node.leader, in: node.term)
        }
        guard !isReadyLeader, leadership.beginLeading(node, log: storage) else { return }
        messenger.leaderCommit = node.commit
        manager.metrics.elections.increment()
        delegate?.replica(self, leads: true, in: node.term)
    }

    private func stopLeading() {
        if let term = leadership.endLeading() { delegate?.replica(self, leads: false, in: term) }
        for waiter in waiting.takeAll() { waiter.resume(.failure(.outcomeUnknown)) }
    }

    /// The state machine has restored the snapshot of `ready`; `held` are the Readies since.
    func snapshotInstalled(_ metadata: SnapshotMetadata, of ready: Ready, held: [Ready]) {
        writer.stageSnapshot(metadata, of: ready, lastIndex: node.lastIndex)
        for later in held { stage(later) }
        members.restore(metadata, current: node.membership)
        followMembership()
        markDirty()
        delegate?.replica(self, membershipChangedTo: metadata.membership)
        delegate?.entriesApplied(by: self)
    }

    // MARK: The log

    /// Entries that had to be read from the disk are in memory now.
    func logIsReadable() {
        guard isRunning else { return }
        node.onLogReadable()
        for peer in node.membership.members where node.awaitsCatchUp(peer) {
            manager.catchUp(of: peer).serve(self)
        }
        markDirty()
    }

    /// Calls `body` once the WAL has a record of this replica, or the replica has ended.
    ///
    /// Any other trace of the replica on the disk must wait for that record: a start that finds the
    /// trace without the record concludes that the log was lost.
    package func whenRemembered(_ body: @escaping () -> Void) {
        if isRunning && writer.awaitFirstRecord(body) { markDirty() } else { body() }
    }

    /// Drops the entries through `index`, which the state machine now holds durably by itself.
    package func truncatePrefix(through index: LogIndex) {
        // A flush may complete after the replica has left this node, and then its log is gone.
        guard !isStopped else { return }
        let first = storage.firstIndex
        storage.truncatePrefix(through: min(index, node.applied))
        members.forget(before: storage.base.index)
        if storage.hasPending { markDirty() }
        if storage.firstIndex > first { manager.reclaimBacklog.logWasTruncated() }
    }

    /// Rewrites the entries in the WAL's oldest files, if ``truncatePrefix(through:)`` cannot drop them.
    ///
    /// Otherwise entries that lack a majority, or that the state machine cannot flush, would pin those
    /// files and everything that other groups have written since.
    func moveEntries(outOfFilesBelow file: UInt64, within budget: inout Int) {
        let cannotFlush = flushPressure == .flushFailing || flushPressure == .flushBlocked
        guard
            cannotFlush || hasFailed || storage.firstIndex > node.commit
                || manager.wal.pressure >= .diskLow
        else { return }
        if walStorage?.moveEntries(outOfFilesBelow: file, within: &budget) == true { markDirty() }
    }

    /// Starts a write of the ``EntryStore``, which covers all staged entries to the end of the log.
    ///
    /// - Returns: `nil` if the offer was withdrawn; then ``endStoreWrite(_:)`` need not follow.
    package func beginStoreWrite() -> ClosedRange<LogIndex>? {
        if isRunning { return writer.beginStoreWrite() }
        if !isStopped { markDirty() }
        return nil
    }

    /// Releases the staged records to the WAL, with a reference in place of each stored entry.
    ///
    /// - Parameter stored: Durable in the store; empty if the store failed or never began.
    package func endStoreWrite(_ stored: [StoredEntry]) {
        // The storage of a stopped replica may belong to a new one.
        guard !isStopped else { return }
        writer.endStoreWrite(stored)
        markDirty()
    }

    /// Caches entries as `policy` allows; with `nil`, syncs all and clears the mark.
    package func cacheEntries(by policy: (any EntryCachePolicy)?) {
        writer.cacheEntries(by: policy, after: node.lastIndex)
        if policy == nil { clearCacheMark() }
    }

    /// The first of the entries at the log's end that skipped the WAL.
    package var firstCachedIndex: LogIndex? { walStorage?.firstCached }

    /// Writes the cached entries to the WAL.
    package func syncCachedEntries() { changeStorage { $0.stageCachedEntries() } }

    /// Syncs the cached entries, and records that a power cut loses nothing until the next is cached.
    package func clearCacheMark() { changeStorage { $0.clearCacheMark() } }

    private func changeStorage(_ change: (WALRaftStorage) -> Void) {
        // The storage of a stopped replica may belong to a new one.
        guard let walStorage, !isStopped else { return }
        change(walStorage)
        if walStorage.hasPending { markDirty() }
    }

    // MARK: Stopping and failing

    /// Stops taking part in the group; pending proposals end with an unknown outcome.
    ///
    /// - Parameter handsOver: Whether the group continues, and so needs another leader; false when
    ///   the group is deleted.
    package func stop(handsOver: Bool = true) {
        guard !isStopped else { return }
        let mustResign = handsOver && node.role == .leader && !isAlone && !hasFailed
        isStopped = true
        delegate = nil
        endWaits(proposals: .outcomeUnknown, reads: .stopped)
        if mustResign { manager.resign(self) }
        manager.remove(self)
    }

    /// Removes the replica from this node: log and membership are dropped, term and vote are kept
    /// until ``RaftReplicaManager/forgetRemoved(_:)``.
    ///
    /// The owner deletes the state machine's data once `written` reports that the removal is durable.
    package func remove(written: @escaping @Sendable (_ isDurable: Bool) -> Void = { _ in }) {
        guard let walStorage else { preconditionFailure("group \(group) is not in the WAL") }
        stop()
        walStorage.remove()
        manager.keepRemoved(walStorage, written: written)
    }

    /// The log could not be written, so the replica acknowledges nothing any more.
    func storageFailed(_ error: any Error) { fail(.storageFailed, because: error) }

    /// Stops taking part in the group because of an error, and notifies the other replicas.
    package func fail(_ error: RaftError, because reason: (any Error)? = nil) {
        guard isRunning else { return }
        hasFailed = true
        clearCacheMark()
        if node.role == .leader && !isAlone { manager.resign(self) }
        if let leader = node.leader, leader != node.id {
            manager.post(.wakeUp(from: node.id, to: leader), of: group)
        }
        if scheduling.election != .outside { manager.electionEnded(self) }
        stopLeading()
        endWaits(proposals: error, reads: error)
        delegate?.replica(self, failedWith: reason ?? error)
    }

    private func endWaits(proposals proposalError: RaftError, reads readError: RaftError) {
        for waiter in waiting.takeAll() { waiter.resume(.failure(proposalError)) }
        for read in reads.takeAll() { read.resume(.failure(readError)) }
        installer.cancelRetry(in: manager)
        writer.completeWaitForFirstRecord()
        installer.receiver.abandon(in: manager)
    }
}
