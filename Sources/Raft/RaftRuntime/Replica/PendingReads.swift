import Raft

/// The linearizable reads of one replica: each waits for its read index, and then until that is applied.
struct PendingReads {
    struct Read {
        /// Identifies the latest request to the core.
        var context: UInt64
        var index: LogIndex?
        let deadline: UInt64
        var nextTry: UInt64
        let resume: (Result<LogIndex, RaftError>) -> Void
    }

    private var reads: [Read] = []
    private var lastContext: UInt64 = 0

    var isEmpty: Bool { reads.isEmpty }

    /// Requests a read index from the core; `resume` is kept only if that does not throw.
    mutating func begin(
        on node: inout RaftNode,
        timedBy manager: RaftReplicaManager,
        _ resume: @escaping (Result<LogIndex, RaftError>) -> Void
    ) throws(RaftError) {
        lastContext += 1
        try requestIndex(from: &node, timedBy: manager)
        reads.append(
            Read(
                context: lastContext,
                index: nil,
                deadline: manager.ticks + manager.config.readTimeoutTicks,
                nextTry: manager.ticks + UInt64(manager.config.electionTicks),
                resume: resume
            )
        )
    }

    /// Repeats the requests that have had no response for an election timeout.
    mutating func retryUnconfirmed(on node: inout RaftNode, timedBy manager: RaftReplicaManager) {
        let now = manager.ticks
        guard reads.contains(where: { $0.index == nil && $0.nextTry <= now }) else { return }
        lastContext += 1
        for slot in reads.indices where reads[slot].index == nil && reads[slot].nextTry <= now {
            reads[slot].context = lastContext
            reads[slot].nextTry = now + UInt64(manager.config.electionTicks)
        }
        // Without a leader the request fails, and the next retry repeats it.
        try? requestIndex(from: &node, timedBy: manager)
    }

    private func requestIndex(
        from node: inout RaftNode,
        timedBy manager: RaftReplicaManager
    ) throws(RaftError) {
        if manager.config.usesLeases && manager.isLate { node.onClockStall() }
        do { try node.readIndex(context: lastContext) } catch { throw RaftError(error) }
    }

    mutating func confirmed(_ states: [ReadState]) {
        for state in states {
            for slot in reads.indices
            where reads[slot].index == nil && reads[slot].context == state.context {
                reads[slot].index = state.index
            }
        }
    }

    /// Removes the reads whose index is applied.
    mutating func takeServed(applied: LogIndex) -> [Read] {
        take { ($0.index ?? .max) <= applied }
    }

    mutating func takeExpired(_ now: UInt64) -> [Read] { take { $0.deadline <= now } }

    mutating func takeAll() -> [Read] { take { _ in true } }

    private mutating func take(_ isTaken: (Read) -> Bool) -> [Read] {
        guard reads.contains(where: isTaken) else { return [] }
        let taken = reads.filter(isTaken)
        reads.removeAll(where: isTaken)
        return taken
    }
}
