extension RaftNode {
    mutating func stepLeader(_ message: Message) throws(RaftStepError) {
        guard role == .leader else { return }
        guard message.from != id, let slot = progress.slot(of: message.from) else {
            throw .unknownPeer(message.from)
        }
        progress[slot].isRecentlyActive = true
        switch message.body {
        case .appendResponse(let response):
            guard response.index <= log.lastIndex else {
                throw .malformed("acknowledges \(response.index), last is \(log.lastIndex)")
            }
            if let rejection = response.rejection {
                handleRejection(slot, rejected: response.index, hint: rejection)
            } else {
                advance(slot, to: response.index)
            }
        case .heartbeatResponse(let round):
            takeHeartbeatResponse(slot, round: round)
        case .lostEntries(let last):
            // Restart only while `match` covers the lost entries. Afterwards the leader is already
            // probing, and must not start over with every report.
            guard progress[slot].match > last else { break }
            progress[slot].restart(next: min(last, log.lastIndex) + 1)
            sendAppend(to: slot, evenIfEmpty: true)
        default:
            break
        }
    }

    /// Handles a rejected append by probing for the index at which the logs match.
    private mutating func handleRejection(
        _ slot: Int,
        rejected: LogIndex,
        hint: Message.Rejection
    ) {
        var index = hint.index
        if hint.term > .zero { (index, _) = log.lastIndex(upTo: hint.index, termAtMost: hint.term) }
        guard progress[slot].decrease(rejected: rejected, hint: index) else { return }
        if progress[slot].state == .replicate { progress[slot].becomeProbe() }
        sendAppend(to: slot, evenIfEmpty: true)
    }

    private mutating func advance(_ slot: Int, to index: LogIndex) {
        let isNews = progress[slot].acknowledge(index)
        guard isNews || (progress[slot].match == index && progress[slot].state == .probe) else {
            return
        }
        switch progress[slot].state {
        case .probe:
            progress[slot].becomeReplicate()
        case .replicate:
            progress[slot].freeInflight(through: index)
        case .snapshot(let pending):
            // The follower has reached the leader's log, so no snapshot report is needed.
            if progress[slot].match + 1 >= log.firstIndex {
                progress[slot].becomeReplicate()
            } else if progress[slot].match >= pending {
                // The follower has the snapshot, but the log was compacted since, so it needs a
                // newer one.
                progress[slot].becomeProbe()
            }
        }
        if advanceCommit() {
            broadcastAppends()
        } else if !configuration.batchesAppends && announcesCommit(to: slot) {
            sendAppend(to: slot, evenIfEmpty: true)
        }
        if configuration.batchesAppends {
            owesAppends = true
        } else {
            while sendAppend(to: slot, evenIfEmpty: false) {}
        }
        finishTransfer(to: slot)
    }

    private mutating func takeHeartbeatResponse(_ slot: Int, round: UInt64) {
        if progress[slot].pendingSnapshot != nil,
            tickCount - progress[slot].snapshotTick >= UInt64(configuration.snapshotTicks)
        {
            // Neither a response nor a report arrived, so the snapshot or its report was lost.
            reportSnapshot(progress[slot].id, success: false)
        }
        if progress[slot].snapshotBlockedUntil <= tickCount {
            progress[slot].isFlowPaused = false
        }
        // In-flight appends may have been lost, which only another append can detect.
        if progress[slot].match < log.lastIndex || progress[slot].state == .probe {
            sendAppend(to: slot, evenIfEmpty: true)
        }
        if round > progress[slot].acknowledgedRound {
            progress[slot].acknowledgedRound = round
            confirmReads()
        }
    }

    /// Commits what a majority of each voter set holds, if it is of this term (3.6.2).
    ///
    /// - Returns: Whether the commit index moved.
    mutating func advanceCommit() -> Bool {
        guard !membership.voters.isEmpty else { return false }
        let index = isForcingLeadership ? log.stable : progress.committedIndex(of: membership)
        guard index >= firstCountable, index > log.commit else { return false }
        log.commit(through: index)
        if isAbstaining { liftAbstention() }
        releasePostponedReads()
        return true
    }

    /// The first index that a majority of replicas is enough to commit.
    private var firstCountable: LogIndex {
        #if CHRONIK_PLANT
        if PlantedFault.inForce == .commitOfOldTerm { return .zero }
        #endif
        return termStart
    }

    /// Sends new entries and the commit index to all followers, now or with the next Ready.
    mutating func broadcastAppends() {
        if configuration.batchesAppends {
            owesAppends = true
            return
        }
        for slot in progress.replicas.indices where progress[slot].id != id {
            sendAppend(to: slot, evenIfEmpty: true)
        }
    }

    /// Sends each follower the entries that have accumulated since the last Ready.
    mutating func sendOwedAppends() {
        guard owesAppends else { return }
        owesAppends = false
        guard role == .leader else { return }
        for slot in progress.replicas.indices where progress[slot].id != id {
            while sendAppend(to: slot, evenIfEmpty: false) {}
            if announcesCommit(to: slot) { sendAppend(to: slot, evenIfEmpty: true) }
        }
    }

    /// Leaves the commit of the log's last entry to the next append or heartbeat.
    package mutating func deferCommitOfLastEntry() {
        let last = log.lastIndex
        unannounced = (unannounced.upperBound == last ? unannounced.lowerBound : last)..<last + 1
    }

    /// Whether the commit index is worth an append without entries.
    private mutating func announcesCommit(to slot: Int) -> Bool {
        configuration.broadcastsCommit && progress[slot].canLearnCommit(log.commit)
            && !(unannounced.contains(progress[slot].sentCommit + 1)
                && unannounced.contains(log.commit))
    }

    /// Sends one append, or the snapshot if the log does not reach back far enough.
    @discardableResult
    mutating func sendAppend(to slot: Int, evenIfEmpty: Bool) -> Bool {
        let isPaced = isPacedLearner(slot) || isPacedCatchUp(slot)
        let maxBytes = isPaced ? nil : configuration.maxMessageBytes
        return sendAppend(to: slot, evenIfEmpty: evenIfEmpty, maxBytes: maxBytes) != nil
    }

    private func isPacedLearner(_ slot: Int) -> Bool { pacesLearners && progress[slot].isLearner }

    private func isPacedCatchUp(_ slot: Int) -> Bool {
        pacesCatchUp && progress[slot].next <= log.commit
    }

    /// Whether `pacesCatchUp`, and nothing else, holds back the entries for a replica.
    package func awaitsCatchUp(_ peer: ReplicaID) -> Bool {
        guard role == .leader, peer != id, let slot = progress.slot(of: peer) else {
            return false
        }
        return isPacedCatchUp(slot) && !isPacedLearner(slot)
    }

    /// Returns the index of the last unacknowledged entry that was sent to a replica.
    package func lastInFlight(to peer: ReplicaID) -> LogIndex? {
        guard role == .leader, let slot = progress.slot(of: peer),
            progress[slot].inflight.count > 0
        else { return nil }
        return progress[slot].next - 1
    }

    /// Sends a paced replica its next entries: as many as fit `maxBytes`, and at least one.
    ///
    /// - Returns: The bytes of the entries; `nil` if there is nothing to send it now.
    package mutating func sendEntries(to peer: ReplicaID, maxBytes: Int) -> Int? {
        guard role == .leader, let slot = progress.slot(of: peer),
            progress[slot].state == .replicate
        else { return nil }
        let limit = min(maxBytes, configuration.maxMessageBytes)
        return sendAppend(to: slot, evenIfEmpty: false, maxBytes: limit)
    }

    /// Sends one append, which has no entries if `maxBytes` is nil.
    ///
    /// - Returns: The bytes of the entries, or `nil` if no message was sent.
    private mutating func sendAppend(to slot: Int, evenIfEmpty: Bool, maxBytes: Int?) -> Int? {
        guard !progress[slot].isPaused else { return nil }
        let previous = progress[slot].next - 1
        if previous == log.lastIndex && !evenIfEmpty { return nil }
        let append: Message.Append
        do throws(RaftLogReadError) {
            let previousTerm = try log.term(at: previous)
            var entries: [RaftEntry] = []
            if let maxBytes, progress[slot].takesEntries {
                entries = try log.entries(
                    in: progress[slot].next..<(log.lastIndex + 1),
                    maxBytes: maxBytes
                )
            }
            if entries.isEmpty && !evenIfEmpty { return nil }
            append = Message.Append(
                previousIndex: previous,
                previousTerm: previousTerm,
                entries: entries,
                commit: log.commit
            )
        } catch .temporarilyUnavailable {
            return nil
        } catch {
            return sendSnapshot(to: slot) ? 0 : nil
        }
        let bytes = append.entries.byteCount
        progress[slot].sent(entries: append.entries.count, bytes: bytes)
        progress[slot].sentCommit = max(progress[slot].sentCommit, log.commit)
        send(.append(append), to: progress[slot].id)
        return bytes
    }

    private mutating func sendSnapshot(to slot: Int) -> Bool {
        // Snapshots are large, so none is sent to an unresponsive replica.
        guard progress[slot].isRecentlyActive,
            progress[slot].snapshotBlockedUntil <= tickCount,
            let snapshot = try? log.reader.snapshot(),
            snapshot.metadata.index > .zero
        else { return false }
        progress[slot].becomeSnapshot(at: snapshot.metadata.index)
        progress[slot].snapshotTick = tickCount
        send(.snapshot(snapshot), to: progress[slot].id)
        return true
    }

    mutating func broadcastHeartbeats(quiesce: Bool = false, except: [ReplicaID] = []) {
        for slot in progress.replicas.indices {
            let peer = progress[slot].id
            if peer == id || except.contains(peer) { continue }
            // The follower may have nothing beyond `match`, and must not commit entries that it
            // lacks.
            let commit = min(progress[slot].match, log.commit)
            progress[slot].sentCommit = max(progress[slot].sentCommit, commit)
            let heartbeat = Message.Heartbeat(
                commit: commit,
                round: reads.currentRound,
                quiesce: quiesce
            )
            send(.heartbeat(heartbeat), to: peer)
        }
    }

    // MARK: - Reports from the transport

    /// Reports that a message to `peer` was lost, which pauses streaming until the peer responds.
    public mutating func reportUnreachable(_ peer: ReplicaID) {
        guard role == .leader, let slot = progress.slot(of: peer) else { return }
        if progress[slot].state == .replicate { progress[slot].becomeProbe() }
    }

    /// Reports whether a snapshot was delivered.
    ///
    /// The next append waits for the replica's response or a heartbeat. Each consecutive failure
    /// doubles the wait, up to sixteen election timeouts.
    ///
    /// - Parameters:
    ///   - peer: The replica to which the snapshot was sent.
    ///   - success: Whether the snapshot arrived. The replica itself acknowledges the installation.
    public mutating func reportSnapshot(_ peer: ReplicaID, success: Bool) {
        guard role == .leader, let slot = progress.slot(of: peer),
            progress[slot].pendingSnapshot != nil
        else { return }
        if success {
            progress[slot].becomeProbe()
        } else {
            progress[slot].abortSnapshot()
            let failures = progress[slot].snapshotFailures
            let ticks = configuration.heartbeatTicks << min(failures, 16)
            progress[slot].snapshotFailures = failures + 1
            progress[slot].snapshotBlockedUntil =
                tickCount + UInt64(min(ticks, 16 * configuration.electionTicks))
        }
        progress[slot].isFlowPaused = true
    }

    /// Reports that part of a snapshot was delivered, which restarts the snapshot's timeout.
    public mutating func reportSnapshotProgress(_ peer: ReplicaID) {
        guard let slot = progress.slot(of: peer) else { return }
        progress[slot].snapshotTick = tickCount
    }

    // MARK: - Leadership transfer (3.10)

    /// Transfers leadership to a voter, once that voter has the whole log.
    ///
    /// Proposals are refused during the transfer, for at most an election timeout. A follower
    /// forwards the request to its leader.
    public mutating func transferLeadership(to target: ReplicaID) throws(RaftProposalError) {
        wake()
        guard role == .leader else {
            guard let leader else { throw .notLeader(leader: nil) }
            if leader != target { send(.transferLeader(to: target), to: leader, term: .zero) }
            return
        }
        guard let slot = progress.slot(of: target), !progress[slot].isLearner else {
            throw .notAVoter(target)
        }
        guard target != id, target != transferee else { throw .nothingToTransfer }
        electionElapsed = 0
        transferee = target
        if progress[slot].match == log.lastIndex {
            sendTimeoutNow(to: target)
        } else {
            sendAppend(to: slot, evenIfEmpty: true)
        }
    }

    private mutating func finishTransfer(to slot: Int) {
        guard let transferee, progress[slot].id == transferee,
            progress[slot].match == log.lastIndex
        else { return }
        sendTimeoutNow(to: transferee)
    }

    /// Resends `timeoutNow`, because it may have been lost and proposals are refused meanwhile.
    ///
    /// A duplicate is harmless: a replica that received the first one has moved to a later term.
    mutating func repeatTransfer() {
        guard let transferee, let slot = progress.slot(of: transferee) else { return }
        finishTransfer(to: slot)
    }

    private mutating func sendTimeoutNow(to target: ReplicaID) {
        // The target's election ignores leases, and may start at any later time.
        reads.forfeitLease()
        send(.timeoutNow, to: target)
    }

    /// Cancels the leadership transfer in progress.
    public mutating func abortTransfer() { transferee = nil }

    /// Makes a follower forget its leader, so that it can vote at once, without a new term.
    ///
    /// Call this when the leader is known to be down. The follower's election timer is not reset.
    public mutating func forgetLeader() {
        wake()
        guard role == .follower, configuration.readMode != .lease else { return }
        leader = nil
    }
}
