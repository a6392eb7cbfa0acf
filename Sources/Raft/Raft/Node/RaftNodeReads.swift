extension RaftNode {
    /// Requests a read index: once it is applied, all earlier commits are visible (6.4).
    ///
    /// The result arrives as a `ReadState`. It may never arrive if leadership or messages are lost,
    /// so the caller retries after a timeout, with a new context.
    ///
    /// - Parameter context: A value that is returned in the `ReadState`.
    /// - Throws: `RaftProposalError` if no leader is known or too many reads are pending.
    public mutating func readIndex(context: UInt64) throws(RaftProposalError) {
        wake()
        guard role == .leader else {
            guard let leader else { throw .notLeader(leader: nil) }
            send(.readIndex(context: context), to: leader, term: .zero)
            return
        }
        guard reads.count < configuration.maxPendingReads else {
            throw .tooManyPendingReads(reads.count)
        }
        takeRead(context: context, from: nil)
    }

    /// Reports that ticks stalled for longer than one interval, so a lease may have expired.
    ///
    /// With lease reads, the caller must report a stall before it requests the next read. Reads
    /// then wait for a majority until a later heartbeat is acknowledged.
    public mutating func onClockStall() { reads.breakLease() }

    mutating func takeRead(context: UInt64, from follower: ReplicaID?) {
        guard reads.count < configuration.maxPendingReads else { return }
        let read = ReadQueue.Read(round: 0, index: .zero, context: context, follower: follower)
        if knowsCommit { begin(read) } else { reads.postpone(read) }
    }

    /// Whether the leader has committed in its own term, before which its commit index may be
    /// stale.
    private var knowsCommit: Bool {
        #if CHRONIK_PLANT
        if PlantedFault.inForce == .readBeforeNoOp { return true }
        #endif
        return log.commit >= termStart
    }

    mutating func releasePostponedReads() {
        guard !reads.postponed.isEmpty, log.commit >= termStart else { return }
        for read in reads.takePostponed() { begin(read) }
    }

    private mutating func begin(_ read: ReadQueue.Read) {
        var read = read
        read.index = log.commit
        let isAlone = membership.allVoters == [id]
        let hasLease =
            configuration.readMode == .lease && transferee == nil && reads.hasLease(at: tickCount)
        if isAlone || hasLease {
            respond(read)
            return
        }
        if !reads.isRoundOpen {
            reads.beginRound(at: tickCount)
            broadcastHeartbeats()
        }
        read.round = reads.currentRound
        reads.wait(read)
    }

    /// Completes the reads of all rounds that a majority of each voter set has acknowledged.
    mutating func confirmReads() {
        let current = reads.currentRound
        let confirmed = membership.committedIndex { voter in
            LogIndex(voter == id ? current : progress.of(voter)?.acknowledgedRound ?? 0)
        }
        guard confirmed > .zero, confirmed != .max else { return }
        let margin = max(1, configuration.electionTicks / 10)
        let ticks = UInt64(configuration.electionTicks - margin)
        for read in reads.confirm(confirmed.rawValue, leaseTicks: ticks) { respond(read) }
    }

    private mutating func respond(_ read: ReadQueue.Read) {
        if let follower = read.follower, follower != id {
            send(.readIndexResponse(index: read.index, context: read.context), to: follower)
        } else {
            readStates.append(ReadState(index: read.index, context: read.context))
        }
    }
}
