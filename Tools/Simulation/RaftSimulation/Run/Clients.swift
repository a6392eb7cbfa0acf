import Raft

/// The clients' proposals and reads, and their outcomes.
struct Clients {
    struct Proposal {
        /// The proposal's position in the log; nil while a follower forwards it.
        var receipt: ProposalReceipt?
        var isForwarded = false
        var isAcknowledged = false
        var appliedAt: LogIndex?
    }

    private(set) var proposals: [Proposal] = []
    private var reads: [(committed: LogIndex, isPending: Bool)] = []
    private(set) var acknowledged = 0
    private(set) var completedReads = 0

    /// A new unique payload, followed by `padding` bytes.
    mutating func newContent(padding: Int) -> (content: Int, payload: RaftPayload) {
        proposals.append(Proposal())
        let content = proposals.count
        let bytes = UInt64(content).bigEndianBytes + [UInt8](repeating: 7, count: padding)
        return (content, RaftPayload(copying: bytes))
    }

    mutating func proposed(_ content: Int, _ receipt: ProposalReceipt) {
        proposals[content - 1].receipt = receipt
    }

    mutating func forwarded(_ content: Int) { proposals[content - 1].isForwarded = true }

    func isAcknowledged(_ content: Int) -> Bool { proposals[content - 1].isAcknowledged }

    /// Records that a replica applied an entry, and returns a description of any violation.
    mutating func applied(_ entry: RaftEntry) -> String? {
        guard entry.kind == .normal, !entry.payload.isEmpty else { return nil }
        let content = Int(truncatingIfNeeded: UInt64(leadingBytes: entry.payload))
        guard content > 0, content <= proposals.count else { return "\(content) was not proposed" }
        let proposal = proposals[content - 1]
        guard proposal.isForwarded || proposal.receipt != nil else {
            return "\(content) was refused, and applied at \(entry.index)"
        }
        if let other = proposal.appliedAt, other != entry.index, !proposal.isForwarded {
            return "\(content) applied at \(other) and \(entry.index)"
        }
        proposals[content - 1].appliedAt = entry.index
        guard let receipt = proposal.receipt else { return nil }
        if receipt.first != entry.index || receipt.term != entry.term {
            return "\(content) applied at \(entry.index), its place was \(receipt.first)"
        }
        if !proposal.isAcknowledged {
            proposals[content - 1].isAcknowledged = true
            acknowledged += 1
        }
        return nil
    }

    mutating func newRead(committed: LogIndex) -> UInt64 {
        reads.append((committed, true))
        return UInt64(reads.count)
    }

    /// Completes a read; returns the commit index at its start, or nil if it was completed before.
    mutating func completeRead(_ context: UInt64) -> LogIndex? {
        let position = Int(truncatingIfNeeded: context) - 1
        guard reads.indices.contains(position), reads[position].isPending else { return nil }
        reads[position].isPending = false
        completedReads += 1
        return reads[position].committed
    }

    func isCompleted(_ context: UInt64) -> Bool { !reads[Int(context) - 1].isPending }
}
