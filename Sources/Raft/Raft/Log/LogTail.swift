/// The newest entries of the log, held in memory.
///
/// Entries that a Ready has carried are stored in immutable chunks. Each chunk is the array that
/// its Ready carried, so making a Ready copies nothing, and an array is never modified once it is
/// handed out. Entries appended since the last Ready accumulate in `pending`.
struct LogTail {
    private struct Chunk {
        var first: LogIndex
        var entries: [RaftEntry]

        var end: LogIndex { first + entries.count }
    }

    /// An idle group keeps space for at most this many entries.
    private static let recycledCapacity = 16

    /// The first index in the tail, or the last index plus one if the tail is empty.
    private(set) var first: LogIndex

    /// The index after the last one held.
    private(set) var end: LogIndex

    /// The first index that no Ready has carried yet.
    private(set) var pendingFirst: LogIndex

    private var chunks: [Chunk] = []
    private var head = 0
    private var pending: [RaftEntry] = []
    private var lastBatch = 0

    init(startingAt index: LogIndex) {
        first = index
        end = index
        pendingFirst = index
    }

    var hasPending: Bool { !pending.isEmpty }

    mutating func append(_ entry: consuming RaftEntry) {
        let index = entry.index
        precondition(index == end, "entry \(index) after \(end)")
        if pending.capacity < lastBatch { pending.reserveCapacity(lastBatch) }
        pending.append(entry)
        end = end + 1
    }

    /// Empties an array that is no longer needed, and reuses a short one for pending entries.
    mutating func recycle(_ entries: inout [RaftEntry]) {
        guard pending.capacity == 0, entries.capacity <= Self.recycledCapacity else {
            entries = []
            return
        }
        swap(&pending, &entries)
        pending.removeOldest(pending.count)
    }

    /// Returns the pending entries and stores them as a chunk.
    mutating func takePending() -> [RaftEntry] {
        guard !pending.isEmpty else { return [] }
        var taken: [RaftEntry] = []
        swap(&taken, &pending)
        lastBatch = min(taken.count, 1024)
        chunks.append(Chunk(first: pendingFirst, entries: taken))
        pendingFirst = end
        return taken
    }

    subscript(index: LogIndex) -> RaftEntry {
        precondition(index >= first && index < end, "\(index) outside \(first)..<\(end)")
        if index >= pendingFirst { return pending[pendingFirst.distance(to: index)] }
        let chunk = chunks[position(of: index)]
        return chunk.entries[chunk.first.distance(to: index)]
    }

    /// Returns entries from the start of `range`: as many as fit in `maxBytes`, and at least one.
    ///
    /// A range that is exactly one chunk is shared, not copied.
    func entries(in range: Range<LogIndex>, maxBytes: Int) -> [RaftEntry] {
        precondition(
            range.lowerBound >= first && range.upperBound <= end,
            "\(range) outside \(first)..<\(end)"
        )
        guard !range.isEmpty else { return [] }
        if range.lowerBound < pendingFirst {
            let chunk = chunks[position(of: range.lowerBound)]
            if chunk.first == range.lowerBound, chunk.end == range.upperBound,
                chunk.entries.count == 1 || chunk.entries.byteCount <= maxBytes
            {
                return chunk.entries
            }
        }
        let upper = limit(range, maxBytes: maxBytes)
        var result: [RaftEntry] = []
        result.reserveCapacity(range.lowerBound.distance(to: upper))
        forEachRun(in: range.lowerBound..<upper) { result.append(contentsOf: $0) }
        return result
    }

    /// Returns the upper bound at which `range` fits in `maxBytes`.
    private func limit(_ range: Range<LogIndex>, maxBytes: Int) -> LogIndex {
        var bytes = 0
        var upper = range.lowerBound
        var full = false
        forEachRun(in: range) { run in
            guard !full else { return }
            for entry in run {
                bytes += entry.byteCount
                if bytes > maxBytes && upper > range.lowerBound {
                    full = true
                    return
                }
                upper = upper + 1
            }
        }
        return upper
    }

    private func forEachRun(in range: Range<LogIndex>, _ body: (ArraySlice<RaftEntry>) -> Void) {
        var index = range.lowerBound
        if index < pendingFirst {
            var slot = position(of: index)
            while index < range.upperBound && slot < chunks.count {
                let chunk = chunks[slot]
                let upper = min(chunk.end, range.upperBound)
                body(
                    chunk.entries[chunk.first.distance(to: index)..<chunk.first.distance(to: upper)]
                )
                index = upper
                slot += 1
            }
        }
        if index < range.upperBound {
            let from = pendingFirst.distance(to: index)
            body(pending[from..<pendingFirst.distance(to: range.upperBound)])
        }
    }

    /// Finds the chunk that contains `index`; most lookups are for the newest or oldest chunk.
    private func position(of index: LogIndex) -> Int {
        var low = head
        var high = chunks.count - 1
        if low == high || chunks[high].first <= index { return high }
        while low < high {
            let middle = (low + high + 1) / 2
            if chunks[middle].first <= index { low = middle } else { high = middle - 1 }
        }
        return low
    }

    /// Removes all entries from `index` on; `index` may be below the first index of the tail.
    mutating func truncate(from index: LogIndex) {
        guard index < end else { return }
        guard index > first else {
            self = LogTail(startingAt: index)
            return
        }
        if index >= pendingFirst {
            pending.removeSubrange(pendingFirst.distance(to: index)...)
        } else {
            pending = []
            while let last = chunks.last, last.first >= index { chunks.removeLast() }
            let slot = chunks.count - 1
            let kept = chunks[slot].first.distance(to: index)
            if kept < chunks[slot].entries.count {
                chunks[slot].entries = Array(chunks[slot].entries[..<kept])
            }
            pendingFirst = index
        }
        end = index
    }

    /// Frees the chunks that contain no entry after `index`.
    mutating func drop(through index: LogIndex) {
        let dropped = head
        while head < chunks.count, chunks[head].end <= index + 1 { head += 1 }
        first = head < chunks.count ? chunks[head].first : pendingFirst
        if head * 2 >= chunks.count {
            chunks.removeOldest(head)
            head = 0
        } else {
            for slot in dropped..<head { chunks[slot].entries = [] }
        }
    }
}
