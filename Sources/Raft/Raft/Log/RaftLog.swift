/// The log as the algorithm sees it: the durable entries and the in-memory tail.
///
/// Durable entries are read through the reader. Parts of the tail may still be being written.
///
///     first ... applied ... applying ... commit ... last
///                         stable: durable locally; may be below or above commit
///
/// Invariants: applied <= applying <= commit <= last; stable <= last; the tail starts at or before
/// min(stable, applying) + 1.
struct RaftLog {
    /// A Ready whose writes are not known to be durable yet.
    private struct InFlight {
        var number: UInt64
        /// The last entry of this Ready that no later append has replaced.
        var lastEntry: LogIndex?
        var snapshot: LogIndex?
        var hardState: HardState?
    }

    let reader: any RaftLogReader
    private(set) var tail: LogTail
    private(set) var lastTerm: Term
    private(set) var commit: LogIndex
    private(set) var applying: LogIndex
    private(set) var applied: LogIndex
    private(set) var stable: LogIndex

    /// A received snapshot that is not yet durable and installed; the log begins after it.
    private(set) var pendingSnapshot: Snapshot?
    private(set) var snapshotHandedOut = false

    private var inFlight: [InFlight] = []

    /// The last index and size of each batch that was handed out and not yet reported applied.
    private var applyingBytes: [(through: LogIndex, bytes: Int)] = []
    private var applyingBytesTotal = 0

    /// Whether reading committed entries failed; none are handed out until the reader is ready.
    var waitsForReader = false

    init(
        reader: any RaftLogReader,
        commit: LogIndex,
        applied: LogIndex
    ) throws(RaftLogReadError) {
        self.reader = reader
        let last = reader.lastIndex
        lastTerm = last == .zero ? .zero : try reader.term(at: last)
        tail = LogTail(startingAt: last + 1)
        stable = last
        self.commit = commit
        applying = applied
        self.applied = applied
    }

    var lastIndex: LogIndex { tail.end - 1 }

    var firstIndex: LogIndex {
        if let pendingSnapshot { return pendingSnapshot.metadata.index + 1 }
        return reader.firstIndex
    }

    func term(at index: LogIndex) throws(RaftLogReadError) -> Term {
        let last = lastIndex
        if index == last { return lastTerm }
        if index > last { throw .beyondLastIndex }
        if index >= tail.first { return tail[index].term }
        if let metadata = pendingSnapshot?.metadata {
            if index == metadata.index { return metadata.term }
            throw .compacted
        }
        if index == .zero { return .zero }
        return try reader.term(at: index)
    }

    /// Whether the log holds an entry of this term at this index.
    func matches(_ index: LogIndex, _ term: Term) throws(RaftLogReadError) -> Bool {
        do {
            return try self.term(at: index) == term
        } catch .temporarilyUnavailable {
            throw .temporarilyUnavailable
        } catch {
            return false
        }
    }

    /// The position of the last entry, by which elections compare logs (thesis, 3.6.1).
    var end: LogPosition { LogPosition(term: lastTerm, index: lastIndex) }

    /// Returns the last index, at most `index`, whose term is not above `term`.
    ///
    /// One such hint skips a whole run of conflicting entries, where the leader in the paper steps
    /// back one entry at a time (thesis, end of 3.5). The returned term is nil if it is unknown.
    func lastIndex(upTo index: LogIndex, termAtMost term: Term) -> (LogIndex, Term?) {
        var index = index
        while index > .zero {
            guard let own = try? self.term(at: index) else { return (index, nil) }
            if own <= term { return (index, own) }
            index = index - 1
        }
        return (.zero, .zero)
    }

    func entries(
        in range: Range<LogIndex>,
        maxBytes: Int
    ) throws(RaftLogReadError) -> [RaftEntry] {
        guard !range.isEmpty else { return [] }
        if range.lowerBound >= tail.first { return tail.entries(in: range, maxBytes: maxBytes) }
        if range.lowerBound < firstIndex { throw .compacted }
        let stored = range.lowerBound..<min(range.upperBound, tail.first)
        var entries = try reader.entries(in: stored, maxBytes: maxBytes)
        precondition(
            entries.first?.index == stored.lowerBound,
            "asked for \(stored), read \(String(describing: entries.first?.index))"
        )
        guard range.upperBound > stored.upperBound,
            stored.lowerBound + entries.count == stored.upperBound
        else { return entries }
        let remainingBytes = maxBytes - entries.byteCount
        let rest = tail.entries(in: stored.upperBound..<range.upperBound, maxBytes: remainingBytes)
        if let next = rest.first, next.byteCount <= remainingBytes {
            entries.append(contentsOf: rest)
        }
        return entries
    }

    // MARK: - Appending

    mutating func append(_ entry: consuming RaftEntry) {
        let term = entry.term
        precondition(term >= lastTerm, "term \(term) after \(lastTerm)")
        tail.append(entry)
        lastTerm = term
    }

    /// Appends `entries`, replacing any existing entries from the first one's index on.
    mutating func replace(with entries: ArraySlice<RaftEntry>) {
        guard let first = entries.first else { return }
        precondition(first.index > commit, "entry \(first.index) at or below commit \(commit)")
        if first.index <= lastIndex { truncate(from: first.index) }
        for entry in entries { tail.append(entry) }
        lastTerm = entries[entries.endIndex - 1].term
    }

    /// Truncates the log, and the ranges that in-flight writes will make durable.
    ///
    /// A write of entries that were since replaced does not make the new entries at those indexes
    /// durable, even if they come from the same leader. So the range of each in-flight write is
    /// truncated here, once, and is never compared by index again.
    private mutating func truncate(from index: LogIndex) {
        tail.truncate(from: index)
        stable = min(stable, index - 1)
        for slot in inFlight.indices {
            if let last = inFlight[slot].lastEntry {
                inFlight[slot].lastEntry = min(last, index - 1)
            }
        }
    }

    mutating func commit(through index: LogIndex) {
        guard index > commit else { return }
        precondition(index <= lastIndex, "commit \(index) beyond last \(lastIndex)")
        commit = index
    }

    /// Replaces the whole log with a snapshot, discarding all entries.
    mutating func restore(_ snapshot: Snapshot) {
        let index = snapshot.metadata.index
        precondition(index > commit, "snapshot \(index) at or below commit \(commit)")
        for slot in inFlight.indices {
            inFlight[slot].lastEntry = nil
            inFlight[slot].snapshot = nil
        }
        tail = LogTail(startingAt: index + 1)
        lastTerm = snapshot.metadata.term
        commit = index
        stable = index
        pendingSnapshot = snapshot
        snapshotHandedOut = false
    }

    // MARK: - Output

    /// The last index that may be applied now.
    ///
    /// Without `unpersisted`, only locally durable entries qualify. With it, so do entries that
    /// this or an earlier Ready is making durable.
    private func applicable(unpersisted: Bool) -> LogIndex {
        if pendingSnapshot != nil { return applying }
        return unpersisted ? commit : min(commit, stable)
    }

    func hasCommitted(unpersisted: Bool, maxBytes: Int) -> Bool {
        !waitsForReader && applicable(unpersisted: unpersisted) > applying
            && (applyingBytesTotal < maxBytes || applyingBytes.isEmpty)
    }

    /// Returns the next committed entries, keeping the unapplied bytes within `maxBytes`.
    mutating func takeCommitted(unpersisted: Bool, maxBytes: Int) -> [RaftEntry] {
        guard hasCommitted(unpersisted: unpersisted, maxBytes: maxBytes) else { return [] }
        let range = (applying + 1)..<(applicable(unpersisted: unpersisted) + 1)
        let remainingBytes = maxBytes - applyingBytesTotal
        let entries: [RaftEntry]
        do {
            entries = try self.entries(in: range, maxBytes: remainingBytes)
        } catch .temporarilyUnavailable {
            waitsForReader = true
            return []
        } catch {
            preconditionFailure("committed entries \(range) cannot be read: \(error)")
        }
        applying = applying + entries.count
        let bytes = entries.byteCount
        applyingBytes.append((applying, bytes))
        applyingBytesTotal += bytes
        return entries
    }

    mutating func recycle(_ entries: inout [RaftEntry]) { tail.recycle(&entries) }

    mutating func takeSnapshot() -> Snapshot? {
        guard let pendingSnapshot, !snapshotHandedOut else { return nil }
        snapshotHandedOut = true
        return pendingSnapshot
    }

    var hasUnwrittenSnapshot: Bool { pendingSnapshot != nil && !snapshotHandedOut }

    mutating func takePending() -> [RaftEntry] { tail.takePending() }

    // MARK: - Completions

    mutating func wrote(
        _ number: UInt64,
        lastEntry: LogIndex?,
        snapshot: LogIndex?,
        hardState: HardState?
    ) {
        inFlight.append(
            InFlight(
                number: number,
                lastEntry: lastEntry,
                snapshot: snapshot,
                hardState: hardState
            )
        )
    }

    /// Marks the writes through Ready `number` as durable, and returns their last hard state.
    mutating func persisted(through number: UInt64) -> HardState? {
        var hardState: HardState?
        var count = 0
        while count < inFlight.count, inFlight[count].number <= number {
            let write = inFlight[count]
            if let last = write.lastEntry, last > stable { stable = last }
            if let state = write.hardState { hardState = state }
            if let index = write.snapshot, index == pendingSnapshot?.metadata.index {
                pendingSnapshot = nil
                applying = max(applying, index)
                applied(through: index)
            }
            count += 1
        }
        inFlight.removeOldest(count)
        dropTail()
        return hardState
    }

    mutating func applied(through index: LogIndex) {
        precondition(index <= applying, "applied \(index) beyond \(applying), handed out last")
        guard index > applied else { return }
        applied = index
        var count = 0
        while count < applyingBytes.count, applyingBytes[count].through <= index {
            applyingBytesTotal -= applyingBytes[count].bytes
            count += 1
        }
        applyingBytes.removeOldest(count)
    }

    /// Frees entries that are durable and handed out; the reader serves them to slow followers.
    mutating func dropTail() {
        let index = min(stable, applying)
        if index >= tail.first { tail.drop(through: index) }
    }
}
