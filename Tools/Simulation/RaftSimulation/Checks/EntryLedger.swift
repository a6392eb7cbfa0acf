import Raft

/// Every entry that was ever in any log, by index and term, and which of them is committed.
struct EntryLedger {
    struct Known {
        var term: Term
        var hash: UInt64
        var previousTerm: Term
    }

    /// The first index there can be; the group starts from a snapshot at it.
    let start: LogIndex
    private var known: [[Known]] = []
    private var committed: [Term?] = []
    private var states: [UInt64?] = []
    /// The commit indexes that leaders have reached, with their terms; both grow.
    private(set) var frontiers: [(index: LogIndex, term: Term)] = []
    private(set) var highestCommit: LogIndex

    init(start: LogIndex, term: Term) {
        self.start = start
        highestCommit = start
        frontiers = [(start, term)]
    }

    private func slot(_ index: LogIndex) -> Int { start.distance(to: index) }

    /// Records an entry, and returns a description of any conflict.
    mutating func note(_ entry: RaftEntry, hash: UInt64, previousTerm: Term?) -> String? {
        let slot = slot(entry.index)
        while known.count <= slot { known.append([]) }
        if let other = known[slot].first(where: { $0.term == entry.term }) {
            if other.hash != hash {
                return "two entries at \(entry.index) in term \(entry.term)"
            }
            if let previousTerm, other.previousTerm != previousTerm {
                return "entry \(entry.index) of term \(entry.term) follows term "
                    + "\(previousTerm) here and \(other.previousTerm) elsewhere"
            }
            return nil
        }
        let entry = Known(term: entry.term, hash: hash, previousTerm: previousTerm ?? .zero)
        known[slot].append(entry)
        return nil
    }

    /// A leader's commit index has moved further than any did before.
    mutating func advance(to index: LogIndex, inTerm term: Term) {
        highestCommit = index
        frontiers.append((index, term))
    }

    /// Records a committed entry, and returns another term that was committed at its index, if any.
    mutating func commit(_ index: LogIndex, term: Term) -> Term? {
        let slot = slot(index)
        while committed.count <= slot { committed.append(nil) }
        if let other = committed[slot] { return other == term ? nil : other }
        committed[slot] = term
        return nil
    }

    func committedTerm(at index: LogIndex) -> Term? {
        let slot = slot(index)
        return slot >= 0 && slot < committed.count ? committed[slot] : nil
    }

    /// Records a state machine's hash at an index, and returns whether it equals the others' there.
    mutating func state(at index: LogIndex, hash: UInt64) -> Bool {
        let slot = slot(index)
        guard slot >= 0 else { return true }
        while states.count <= slot { states.append(nil) }
        if let other = states[slot] { return other == hash }
        states[slot] = hash
        return true
    }

    /// The last entry that a leader of an earlier term had committed.
    func frontier(before term: Term) -> (index: LogIndex, term: Term)? {
        frontiers.last { $0.term < term }
    }
}
