import Raft

/// The entries that a storage holds, starting after its base.
///
/// `Slot` is the data that is kept per entry, apart from its index.
struct LogWindow<Slot> {
    private(set) var base: LogIndex
    private(set) var baseTerm: Term
    private var slots: [Slot] = []
    private let term: (Slot) -> Term

    init(base: LogIndex, baseTerm: Term, term: @escaping (Slot) -> Term) {
        self.base = base
        self.baseTerm = baseTerm
        self.term = term
    }

    var firstIndex: LogIndex { base + 1 }
    var lastIndex: LogIndex { base + count }
    var count: Int { slots.count }
    var isEmpty: Bool { slots.isEmpty }

    /// The indexes of all entries, in ascending order.
    var indices: some Sequence<LogIndex> { (0..<count).lazy.map { [base] in base + 1 + $0 } }

    func contains(_ index: LogIndex) -> Bool { index > base && index <= lastIndex }

    subscript(index: LogIndex) -> Slot {
        _read {
            precondition(contains(index), "entry \(index) of \(firstIndex)...\(lastIndex)")
            yield slots[base.distance(to: index) - 1]
        }
        _modify {
            precondition(contains(index), "entry \(index) of \(firstIndex)...\(lastIndex)")
            yield &slots[base.distance(to: index) - 1]
        }
    }

    func term(at index: LogIndex) throws(RaftLogReadError) -> Term {
        if index == base { return baseTerm }
        try check(index)
        return term(self[index])
    }

    /// Throws unless the window contains `index`.
    func check(_ index: LogIndex) throws(RaftLogReadError) {
        guard index > base else { throw .compacted }
        guard index <= lastIndex else { throw .beyondLastIndex }
    }

    /// Throws unless the window contains all of `range`.
    func check(_ range: Range<LogIndex>) throws(RaftLogReadError) {
        guard range.lowerBound > base else { throw .compacted }
        guard range.upperBound <= lastIndex + 1 else { throw .beyondLastIndex }
    }

    mutating func append(_ slot: consuming Slot) { slots.append(slot) }

    mutating func truncateSuffix(from index: LogIndex) {
        precondition(index > base, "truncating from \(index), below the base \(base)")
        guard index <= lastIndex else { return }
        slots.removeLast(index.distance(to: lastIndex) + 1)
    }

    mutating func truncatePrefix(through index: LogIndex) {
        guard index > base else { return }
        precondition(index <= lastIndex, "dropping through \(index), past the end \(lastIndex)")
        baseTerm = term(self[index])
        let isAll = index == lastIndex
        // This runs once per flush, and moves few slots compared with the entries written.
        if isAll && slots.capacity >= 4096 {
            slots = []
        } else {
            slots.removeFirst(base.distance(to: index))
        }
        base = index
    }

    /// Sets the base's term, which recovery could not read because its file was released.
    mutating func setBaseTerm(_ term: Term) { baseTerm = term }

    /// Starts over after a snapshot.
    mutating func reset(base: LogIndex, term: Term) {
        self.base = base
        baseTerm = term
        slots = []
    }
}

/// Returns entries from the start of `range`: as many as fit in `maxBytes`, and at least one.
func page(
    of range: Range<LogIndex>,
    maxBytes: Int,
    _ entry: (LogIndex) -> RaftEntry
) -> [RaftEntry] {
    var found: [RaftEntry] = []
    var bytes = 0
    var index = range.lowerBound
    while index < range.upperBound {
        let next = entry(index)
        bytes += next.byteCount
        if bytes > maxBytes && !found.isEmpty { break }
        found.append(next)
        index = index + 1
    }
    return found
}
