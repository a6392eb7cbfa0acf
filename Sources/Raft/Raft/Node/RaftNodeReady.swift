extension RaftNode {
    /// Whether `ready()` would return any work.
    public var hasReady: Bool {
        log.tail.hasPending || !messages.isEmpty || !persistedMessages.isEmpty
            || !readStates.isEmpty || owesAppends || log.hasUnwrittenSnapshot
            || hasCommitted || handedHardState != currentHardState
            || handedSoftState != currentSoftState
    }

    private var hasCommitted: Bool {
        log.hasCommitted(
            unpersisted: configuration.appliesWithinReady,
            maxBytes: configuration.maxCommittedBytesPerReady
        )
    }

    var currentHardState: HardState { HardState(term: term, vote: vote, commit: log.commit) }

    var currentSoftState: SoftState { SoftState(role: role, leader: leader) }

    /// Returns the work that has accumulated since the last Ready; see `Ready` for its order.
    public mutating func ready() -> Ready {
        var ready = Ready(number: 0)
        fill(&ready)
        return ready
    }

    /// Combines ``hasReady`` and ``ready()``, filling a new or recycled (``recycle(_:)``) Ready.
    package mutating func takeReady(into ready: inout Ready) -> Bool {
        guard hasReady else { return false }
        fill(&ready)
        return true
    }

    /// Sets only the fields that have content, so the cost is proportional to what changed.
    private mutating func fill(_ ready: inout Ready) {
        readyNumber += 1
        ready.number = readyNumber
        let lastEntry = log.tail.hasPending ? log.lastIndex : nil
        if lastEntry != nil { ready.entries = log.takePending() }
        sendOwedAppends()
        var snapshotIndex: LogIndex?
        if log.hasUnwrittenSnapshot {
            ready.snapshot = log.takeSnapshot()
            snapshotIndex = ready.snapshot?.metadata.index
        }
        if hasCommitted { ready.committedEntries = takeCommitted() }
        let hasVotedOrAcknowledged = handOverState(to: &ready)
        if !messages.isEmpty { swap(&ready.messages, &messages) }
        if !persistedMessages.isEmpty { swap(&ready.persistedMessages, &persistedMessages) }
        if !readStates.isEmpty { swap(&ready.readStates, &readStates) }
        reads.closeRound()
        ready.mustSync = hasVotedOrAcknowledged || lastEntry != nil || snapshotIndex != nil
        // A change of only the commit index need not become durable.
        guard ready.mustSync else { return }
        log.wrote(
            readyNumber,
            lastEntry: lastEntry,
            snapshot: snapshotIndex,
            hardState: ready.hardState
        )
    }

    /// - Returns: Whether the term or the vote has changed.
    private mutating func handOverState(to ready: inout Ready) -> Bool {
        let (softState, hardState) = (currentSoftState, currentHardState)
        (ready.softState, ready.hardState) = (nil, nil)
        if softState != handedSoftState {
            (ready.softState, handedSoftState) = (softState, softState)
        }
        guard hardState != handedHardState else { return false }
        defer { (ready.hardState, handedHardState) = (hardState, hardState) }
        return hardState.term != handedHardState.term || hardState.vote != handedHardState.vote
    }

    private mutating func takeCommitted() -> [RaftEntry] {
        let entries = log.takeCommitted(
            unpersisted: configuration.appliesWithinReady,
            maxBytes: configuration.maxCommittedBytesPerReady
        )
        guard !entries.isEmpty else { return [] }
        var bytes = 0
        for slot in entries.indices {
            bytes += entries[slot].payload.count
            if entries[slot].kind == .configuration { remember(entries[slot]) }
        }
        // Entries of earlier terms were never counted.
        uncommittedBytes = max(0, uncommittedBytes - bytes)
        log.dropTail()
        return entries
    }

    /// Records a membership change; every replica ignores an undecodable one in the same way.
    private mutating func remember(_ entry: RaftEntry) {
        guard let change = try? ConfigurationChange(decoding: entry.payload) else { return }
        handedChanges.append((entry.index, change))
    }

    /// Reports that a Ready and all earlier ones are durable, and their snapshots installed.
    ///
    /// The node's own vote and its own entries count toward a majority only after this call.
    ///
    /// - Parameter number: The number of the Ready.
    public mutating func onPersisted(_ number: UInt64) {
        precondition(number <= readyNumber, "Ready \(number) persisted, \(readyNumber) handed out")
        if let state = log.persisted(through: number) {
            durableTerm = state.term
            durableVote = state.vote
        }
        switch role {
        case .leader: acknowledgeOwnEntries()
        case .candidate where durableTerm == term && durableVote == id && !hasVoted(id):
            record(ownVote, of: id)
        default: break
        }
    }

    private mutating func acknowledgeOwnEntries() {
        guard let own = progress.slot(of: id), progress[own].acknowledge(log.stable) else {
            return
        }
        if advanceCommit() { broadcastAppends() }
    }

    /// Reports that the state machine has applied all entries up to `index`.
    ///
    /// Membership changes among those entries take effect in this call.
    ///
    /// - Parameter index: At most the index of the last committed entry that was delivered.
    public mutating func onApplied(_ index: LogIndex) {
        carryOutChanges(through: index)
        log.applied(through: index)
        leaveJointIfDue()
        if isForcingLeadership { removeNextMember() }
    }

    /// Empties a completed Ready, so that any node can reuse it.
    ///
    /// Its arrays of committed entries and messages are reused if they are short.
    package mutating func recycle(_ ready: inout Ready) {
        if !ready.entries.isEmpty { ready.entries = [] }
        if ready.snapshot != nil { ready.snapshot = nil }
        if !ready.committedEntries.isEmpty { log.recycle(&ready.committedEntries) }
        if !ready.readStates.isEmpty { ready.readStates = [] }
        if !ready.persistedMessages.isEmpty { ready.persistedMessages = [] }
        if ready.messages.count > 4 { ready.messages = [] }
        while !ready.messages.isEmpty { ready.messages.removeLast() }
    }

    /// Reports that entries which were temporarily unavailable can now be read.
    public mutating func onLogReadable() {
        log.waitsForReader = false
        guard role == .leader else { return }
        for slot in progress.replicas.indices where progress[slot].id != id {
            while sendAppend(to: slot, evenIfEmpty: false) {}
        }
    }
}
