package import Bytes
import Platform
public import Raft
package import WriteAheadLog

/// One replica of one Raft group: the core, its log and its state machine, on one event loop.
///
/// What is asked only changes the core and marks the group dirty; at the end of the turn the
/// `RaftReplicaManager` takes what the core wants done, for all dirty groups at once. Programs that
/// embed the library meet it as a ``RaftGroup``.
public final class PartitionReplica: @unchecked Sendable {
    // Unchecked: confined to the manager's loop.
    public struct Info: Sendable, Equatable {
        public let role: RaftRole
        public let term: Term
        public let commit: LogIndex
        public let applied: LogIndex
        public let firstIndex: LogIndex
        public let lastIndex: LogIndex
        public let leader: ReplicaID?
        public let membership: Membership
        public let isQuiescent: Bool

        public var isLeader: Bool { role == .leader }
    }

    package let group: UInt64
    package let storage: any ReplicaStorage
    /// The same storage if it is in the node's WAL, whose space and damage concern only such replicas.
    package let walStorage: WALRaftStorage?
    package let stateMachine: any StateMachine
    var node: RaftNode
    package unowned let manager: RaftReplicaManager

    /// Kept until the replica is stopped or its manager is freed, so a delegate may own its replica.
    package var delegate: (any ReplicaDelegate)?

    /// Where large entries are written instead of the WAL; ignored unless the log is in the WAL.
    package weak var entryStore: (any EntryStore)?

    /// Set while entries may be acknowledged from memory.
    var entryCache: EntryCache?

    /// Messages this replica refused; see `RaftStepError`.
    package internal(set) var refusedMessages = 0
    /// Entries and changes of the membership that were appended here.
    package internal(set) var proposals = 0

    // MARK: Back-pressure

    /// The column of `WritePressure`'s table that applies to the entries it gets from a leader.
    package var writeKind = WriteKind.replication {
        // A node needs the metadata before anything else, so that waits for no turn.
        didSet { node.pacesCatchUp = writeKind != .metadata }
    }
    /// Set by whoever makes its applied entries durable outside the log, while that fails.
    package var flushPressure = WritePressure.normal

    // MARK: What the manager keeps here

    let dirty: DirtyReplicas
    var isDirty = false
    /// It has something to write that waits for room.
    var waitsForFreeSpace = false
    /// How often in a row the log could not be read for it.
    var readFailures = 0
    /// The tick in which it last answered a heartbeat meanwhile.
    var lastResponse: UInt64 = 0
    /// Whether it is among those that are ticked.
    package internal(set) var isActive = false
    var election = ElectionPlace.outside

    // MARK: Time; see ReplicaTime

    /// Ticks since the leader was last heard of.
    var quiescedTicks = 0
    /// Ticks since there was last something to do.
    var idleTicks = 0
    /// Whether it campaigns as soon as it may, instead of when its timeout is over.
    var isFirstInLine = false
    /// Another replica would serve better, so this one campaigns only after the others' timeouts.
    package var avoidsLeadership = false

    /// The commit index that a leader showed it last; `nil` if none has since its start.
    var leadersCommit: LogIndex?

    var heldCommits = HeldCommits()
    /// Whether the others learn of every commit without delay; see
    /// ``RaftConfig/commitDelayMilliseconds``.
    package var broadcastsCommitsImmediately = false

    // MARK: Membership

    /// Whether it is the only member: then nobody is sent anything, and no time passes.
    package internal(set) var isAlone = false
    var hasLearners = false
    /// Where an entry lies that was sent when the last change of the membership was applied.
    var settledFrom = LogIndex.zero
    /// The memberships from the log's base on, each from the entry that made it.
    var memberships: [(index: LogIndex, membership: Membership)] = []

    // MARK: Private parts

    /// A campaign waits until what is known to be committed is applied: a change of the membership
    /// may be among it.
    private var campaignIsDue = false
    private var campaignAsksFirst = true
    var isStopped = false
    private(set) var hasFailed = false
    private var announcedTerm: Term?
    private var announcedLeader: ReplicaID?
    private var announcedLeaderTerm = Term.zero
    private var waiting = PendingProposals()
    var reads = PendingReads()
    let receiving = SnapshotReceiver()

    /// Readies whose writes are under way, oldest first.
    private var inFlight: [Write] = []
    private var stagedNumber: UInt64 = 0
    /// The Ready that must be durable before the ``entryStore`` may write again.
    ///
    /// Until then a restart may find references to entries that have left the log, whose bytes the
    /// store would overwrite. At first it is the replica's first write, which holds what recovery
    /// decided. It is no index and term: an entry can be replaced and come back.
    private var storeBarrier: UInt64? = 0
    /// A snapshot the state machine is taking over, and what was wanted since.
    var installing: (ready: Ready, held: [Ready])?
    /// When a snapshot that the disk did not take is tried again.
    var installRetry: LoopTimer?
    /// The latest offer of a snapshot that came before the WAL knew of this replica.
    var earlyOffer: Message?
    private var awaitingFirstRecord: [() -> Void] = []

    private struct Write {
        let number: UInt64
        /// The last Ready that follows it without writes of its own.
        var covers: UInt64
        /// What may be said once it is durable.
        var messages: [Message]
        /// The last entry it wrote.
        var last: LogIndex?
    }

    init(
        group: UInt64,
        node: consuming RaftNode,
        storage: any ReplicaStorage,
        stateMachine: any StateMachine,
        manager: RaftReplicaManager
    ) {
        self.group = group
        memberships = [(node.applied, node.membership)]
        self.node = node
        self.storage = storage
        walStorage = storage as? WALRaftStorage
        self.stateMachine = stateMachine
        self.manager = manager
        dirty = manager.dirty
        self.node.pacesCatchUp = true
        followMembership()
        storage.attach(to: self)
    }

    package var info: Info {
        Info(
            role: node.role,
            term: node.term,
            commit: node.commit,
            applied: node.applied,
            firstIndex: node.firstIndex,
            lastIndex: node.lastIndex,
            leader: node.leader,
            membership: node.membership,
            isQuiescent: node.isQuiescent
        )
    }

    /// The end of the log.
    package var lastIndex: LogIndex { storage.lastIndex }

    /// Everything the core knows, what a leader knows of its followers included.
    package var status: RaftStatus { node.status }

    /// How far the replica furthest behind is, as far as a leader knows; otherwise anybody may be
    /// anywhere.
    package var lowestMatch: LogIndex {
        guard node.role == .leader else { return .zero }
        return node.status.peers.filter { $0.id != id }.map(\.match).min() ?? node.commit
    }

    /// Whether proposals are taken: it leads, and everything of earlier terms is applied.
    package var isReadyLeader: Bool { announcedTerm != nil }

    /// Whether it has what its leader is known to have committed, and would vote for a successor.
    package var hasCaughtUp: Bool {
        guard let leadersCommit, node.leader != nil, !hasFailed else { return false }
        return node.commit >= leadersCommit && installing == nil && !node.isAbstaining
    }

    /// Whether it leads in this term and does not hand that over; known at once, where the
    /// delegate learns of it at the end of the turn.
    package func takesProposals(in term: Term) -> Bool {
        !isStopped && !hasFailed && node.takesProposals(in: term)
    }

    var id: ReplicaID { node.id }

    // MARK: Requests

    /// Why nothing can be asked of it any more.
    func checkUsable() throws(RaftError) {
        guard !isStopped else { throw .stopped }
        guard !hasFailed else { throw .storageFailed }
    }

    /// Appends an entry to the leader's log, without waiting for anything.
    ///
    /// - Returns: Its index. It is committed once the state machine has applied it with the term
    ///   it was proposed in.
    /// - Throws: ``RaftError`` when nothing was appended.
    @discardableResult
    package func propose(_ payload: RaftPayload) throws(RaftError) -> LogIndex {
        try checkUsable()
        let index: LogIndex
        do {
            index = try node.propose(payload).first
        } catch {
            throw RaftError(error)
        }
        proposals &+= 1
        markDirty()
        return index
    }

    /// Appends an entry and waits until it is applied; returns what the state machine answered.
    package func proposeAndWait(_ payload: RaftPayload) async throws(RaftError) -> ByteSlice {
        try await applied { () throws(RaftError) in try propose(payload) }
    }

    /// Like ``proposeAndWait(_:)``, for callers that do not wait themselves; `completion` is called
    /// on the loop.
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

    /// Waits until the entry that `entry` proposes or names is applied; for `nil`, for nothing.
    ///
    /// What `entry` checks, its proposal and the start of the wait are one synchronous step.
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

    /// Campaigns as soon as everything known to be committed is applied; see `RaftNode.campaign`.
    package func campaign(asksFirst: Bool = true) {
        campaignIsDue = true
        campaignAsksFirst = asksFirst
        markDirty()
    }

    /// See `RaftNode.campaign(above:)`; not to be called from the delegate's methods.
    package func campaign(above floor: Term) {
        guard !isStopped, !hasFailed, node.role == .leader, node.term <= floor else { return }
        node.campaign(above: floor)
        if node.role == .follower { campaign() } else { markDirty() }
    }

    /// See `RaftNode.firstTerm`.
    package func expectTerms(above term: Term) { node.firstTerm = term }

    private func startDueCampaign() {
        guard campaignIsDue, node.applied == node.commit else { return }
        campaignIsDue = false
        node.campaign(asksFirst: campaignAsksFirst)
    }

    /// Hands leadership to another voter, once that has the whole log.
    ///
    /// Proposals are refused meanwhile, and taken again after an election timeout if that fails.
    package func transferLeadership(to target: ReplicaID) throws(RaftError) {
        try checkUsable()
        do {
            try node.transferLeadership(to: target)
        } catch {
            throw RaftError(error)
        }
        markDirty()
    }

    /// Calls `body` once the WAL knows of this replica, or the replica has ended.
    ///
    /// Whatever else tells of it on the disk must wait for that: found alone, it means a lost log.
    package func whenRemembered(_ body: @escaping () -> Void) {
        guard let walStorage, !walStorage.isRemembered, !isStopped, !hasFailed else {
            return body()
        }
        awaitingFirstRecord.append(body)
        walStorage.stageState()
        markDirty()
    }

    private func endWaitForFirstRecord() {
        while let body = awaitingFirstRecord.popLast() { body() }
    }

    /// Tells that the state machine holds everything through `index` durably by itself.
    package func truncatePrefix(through index: LogIndex) {
        // One that has left this node may learn late of what was written before; its log is gone.
        guard !isStopped else { return }
        let first = storage.firstIndex
        storage.truncatePrefix(through: min(index, node.applied))
        while memberships.count > 1, memberships[1].index <= storage.base.index {
            memberships.removeFirst()
        }
        if storage.hasPending { markDirty() }
        if storage.firstIndex > first { manager.reclaimBacklog.logWasTruncated() }
    }

    /// Has the entries written again, and so moved out of the WAL's oldest files, if they cannot leave
    /// them with ``truncatePrefix(through:)``.
    ///
    /// Entries that too few replicas are there to commit, or that the state machine cannot make
    /// durable, would keep those files, and with them all that is written after by other groups.
    func moveEntries(outOfFilesBelow file: UInt64, within freeSpace: inout Int) {
        let cannotFlush = flushPressure == .flushFailing || flushPressure == .flushBlocked
        guard cannotFlush || hasFailed || storage.firstIndex > node.commit else { return }
        if walStorage?.moveEntries(outOfFilesBelow: file, within: &freeSpace) == true {
            markDirty()
        }
    }

    /// Takes no further part; whoever waits learns that the outcome is unknown.
    ///
    /// - Parameter handsOver: Whether the group goes on without it, and so needs another leader; false
    ///   when the group is deleted.
    package func stop(handsOver: Bool = true) {
        guard !isStopped else { return }
        let mustResign = handsOver && node.role == .leader && !isAlone && !hasFailed
        isStopped = true
        delegate = nil
        fail(waitingWith: .outcomeUnknown)
        failReads(with: .stopped)
        endInstallRetries()
        endWaitForFirstRecord()
        receiving.abandon(in: manager)
        if mustResign { manager.resign(self) }
        manager.remove(self)
    }

    /// Leaves this node: log and membership are forgotten, term and vote are kept; see
    /// ``RaftReplicaManager/forgetRemoved(_:)``.
    ///
    /// What the state machine holds is its owner's to delete, once `written` tells that this is
    /// durable.
    package func remove(written: @escaping @Sendable (_ isDurable: Bool) -> Void = { _ in }) {
        guard let walStorage else { preconditionFailure("group \(group) is not in the WAL") }
        stop()
        walStorage.remove()
        manager.keepRemoved(walStorage, written: written)
    }

    // MARK: The turn

    /// Takes everything the core wants done; tells how many records were added for the WAL.
    func process(
        in ready: inout Ready,
        under pressure: WritePressure,
        into records: inout [WALRecord]
    ) -> StagedRecords.Prefix? {
        guard !isStopped else { return nil }
        // What it promised is kept, for the next start.
        guard !hasFailed else { return takeStaged(into: &records) }
        while true {
            startDueCampaign()
            guard node.takeReady(into: &ready) else { break }
            if !ready.messages.isEmpty { send(ready.messages) }
            if installing != nil {
                hold(ready)
            } else if ready.snapshot != nil {
                raiseStoreBarrier(ready)
                install(ready)
            } else {
                stage(ready)
            }
            if !ready.readStates.isEmpty { reads.confirmed(ready.readStates) }
            if !ready.committedEntries.isEmpty { apply(ready.committedEntries) }
            node.recycle(&ready)
            if let soft = ready.softState { follow(soft) }
            if isStopped || hasFailed { return nil }
        }
        announceLeader()
        if announcedTerm == nil { announceLeadership() }
        if !reads.isEmpty { serveReads() }
        delegate?.turnEnded(for: self)
        if !isActive && needsTicks { manager.keepActive(self) }
        // What a snapshot brings counts once it is installed: until then a crash would lose it.
        if installing == nil, let walStorage {
            if walStorage.abstention != nil, !node.isAbstaining { walStorage.endAbstention() }
            if walStorage.earlierEnd > .zero, !node.isCatchingUp { walStorage.forgetEarlierEnd() }
        }
        // While the disk is full it is a slow follower, which is sent only so much before it answers.
        if pressure.admission(of: writeKind) == .buffer, walStorage?.staged.hasLongEntry == true {
            manager.waitForFreeSpace(self)
            return nil
        }
        if let walStorage, walStorage.hasPending {
            if walStorage.staged.waitsForStore { return nil }
            if storeBarrier == nil, let entryStore, walStorage.offerPending(to: entryStore) {
                return walStorage.staged.queueForStore(takingWrittenInto: &records)
            }
        }
        return takeStaged(into: &records)
    }

    private func takeStaged(into records: inout [WALRecord]) -> StagedRecords.Prefix? {
        let staged = storage.beginWrite(through: stagedNumber, into: &records)
        return staged > 0 ? (staged, stagedNumber) : nil
    }

    /// Puts what must be written into the turn's batch.
    func stage(_ ready: Ready) {
        guard ready.mustSync || !ready.entries.isEmpty else { return skipWrite(of: ready) }
        if !isAlone { idleTicks = 0 }
        if entryCache != nil, cache(ready) { return }
        if supersedesEarlierWrites(ready) { raiseStoreBarrier(ready) }
        storage.append(ready.entries)
        if let hardState = ready.hardState { storage.setHardState(hardState) }
        expect(ready)
    }

    /// Counts a Ready as written once those before it are.
    func skipWrite(of ready: Ready) {
        let lastEntry = ready.entries.last?.index
        if inFlight.isEmpty {
            node.onPersisted(ready.number)
            if !ready.persistedMessages.isEmpty { send(ready.persistedMessages) }
            if let lastEntry, !isAlone { delegate?.replica(self, persistedThrough: lastEntry) }
        } else {
            let last = inFlight.count - 1
            inFlight[last].covers = ready.number
            if let lastEntry { inFlight[last].last = lastEntry }
            if !ready.persistedMessages.isEmpty {
                inFlight[last].messages.add(ready.persistedMessages)
            }
        }
    }

    func expect(_ ready: Ready) {
        stagedNumber = ready.number
        inFlight.append(
            Write(
                number: ready.number,
                covers: ready.number,
                messages: ready.persistedMessages,
                last: ready.entries.last?.index
            )
        )
    }

    private func apply(_ entries: [RaftEntry]) {
        for entry in entries where !canApply(entry) {
            return fail(.storageFailed, because: WrittenByLaterVersion(index: entry.index))
        }
        var last = LogIndex.zero
        for entry in entries {
            last = entry.index
            let response = stateMachine.apply(entry)
            if entry.kind == .configuration { changeMembership(at: entry.index) }
            while let waiter = waiting.take(through: entry.index) {
                let isOwn = waiter.term == entry.term
                waiter.resume(isOwn ? .success(response) : .failure(.outcomeUnknown))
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

    /// Leadership counts once an entry of its own term is applied: then all before it are, too.
    private func announceLeadership() {
        guard node.role == .leader, !node.isForcingLeadership,
            (try? storage.term(at: node.applied)) == node.term
        else {
            return
        }
        announcedTerm = node.term
        leadersCommit = node.commit
        manager.metrics.elections.increment()
        delegate?.replica(self, leads: true, in: node.term)
    }

    private func follow(_ soft: SoftState) {
        if soft.role != .leader {
            stopLeading()
        } else if !isAlone {
            CoverageMark.electionWon.hit(group, node.term.rawValue)
        }
        if soft.leader != nil, election != .outside { manager.electionEnded(self) }
        if soft.leader != announcedLeader, soft.leader != nil {
            quiescedTicks = 0
            isFirstInLine = false
        }
    }

    /// The same replica may lead again, in a later term, without a moment without a leader.
    private func announceLeader() {
        let (leader, term) = (node.leader, node.term)
        guard leader != announcedLeader || (leader != nil && term != announcedLeaderTerm) else {
            return
        }
        announcedLeader = leader
        announcedLeaderTerm = term
        delegate?.replica(self, leaderChangedTo: leader, in: term)
    }

    private func stopLeading() {
        if let term = announcedTerm {
            announcedTerm = nil
            delegate?.replica(self, leads: false, in: term)
        }
        fail(waitingWith: .outcomeUnknown)
    }

    /// The records staged with Ready `number` are durable.
    func persisted(_ number: UInt64) {
        guard !isStopped && !hasFailed else { return }
        if let barrier = storeBarrier, barrier <= number { storeBarrier = nil }
        while !inFlight.isEmpty, inFlight[0].number <= number {
            let first = inFlight.remove(at: 0)
            node.onPersisted(first.covers)
            if !first.messages.isEmpty { send(first.messages) }
            if let last = first.last, !isAlone { delegate?.replica(self, persistedThrough: last) }
        }
        if !awaitingFirstRecord.isEmpty && storage.isRemembered { endWaitForFirstRecord() }
        markDirty()
    }

    func logIsReadable() {
        guard !isStopped && !hasFailed else { return }
        node.onLogReadable()
        for peer in node.membership.members where node.awaitsCatchUp(peer) {
            manager.catchUp(of: peer).serve(self)
        }
        markDirty()
    }

    // MARK: The entry store

    /// Fixes what the store writes: all entries that wait, through the end of the log.
    ///
    /// - Returns: `nil` if the offer was withdrawn; then ``endStoreWrite(_:)`` need not follow.
    package func beginStoreWrite() -> ClosedRange<LogIndex>? {
        guard !isStopped else { return nil }
        guard !hasFailed else {
            markDirty()
            return nil
        }
        return walStorage?.staged.beginStoreWrite(through: stagedNumber)
    }

    /// Lets the waiting records go to the WAL, with a reference in place of each stored entry.
    ///
    /// - Parameter stored: Durable in the store; empty if it failed, or gives up before it began.
    package func endStoreWrite(_ stored: [StoredEntry]) {
        // The storage of a stopped replica may belong to a new one.
        guard !isStopped else { return }
        let rising = stored.sorted { $0.index < $1.index }
        walStorage?.staged.endStoreWrite(rising, through: stagedNumber)
        markDirty()
    }

    /// Whether it replaces entries, or changes the term or the vote.
    func supersedesEarlierWrites(_ ready: Ready) -> Bool {
        if !ready.entries.isEmpty, ready.entries[0].index <= storage.lastIndex { return true }
        guard let state = ready.hardState else { return false }
        let stored = storage.hardState
        return state.term != stored.term || state.vote != stored.vote
    }

    private func raiseStoreBarrier(_ ready: Ready) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .overwriteBeforeReplacement { return }
        #endif
        storeBarrier = ready.number
        walStorage?.staged.withdrawOffer()
    }

    // MARK: Ends

    /// The log could not be written: nothing is acknowledged any more.
    func storageFailed(_ error: any Error) { fail(.storageFailed, because: error) }

    /// Takes no part any more, and lets the others know.
    package func fail(_ error: RaftError, because reason: (any Error)? = nil) {
        guard !hasFailed && !isStopped else { return }
        hasFailed = true
        clearCacheMark()
        if node.role == .leader && !isAlone { manager.resign(self) }
        if let leader = node.leader, leader != id { manager.post(wakeUp(leader), of: group) }
        if election != .outside { manager.electionEnded(self) }
        stopLeading()
        fail(waitingWith: error)
        failReads(with: error)
        endInstallRetries()
        endWaitForFirstRecord()
        receiving.abandon(in: manager)
        delegate?.replica(self, failedWith: reason ?? error)
    }

    private func fail(waitingWith error: RaftError) {
        for waiter in waiting.takeAll() { waiter.resume(.failure(error)) }
    }
}
