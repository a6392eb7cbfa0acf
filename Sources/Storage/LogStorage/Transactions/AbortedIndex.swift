import Bytes
import KafkaProtocol
import Platform

/// The offsets within which a producer's batches belong to an aborted transaction.
package struct AbortedTransaction: Sendable, Equatable {
    package let producerID: Int64
    package let firstOffset: Offset
    package let markerOffset: Offset
}

/// A partition's aborted transactions, in the order of their markers.
///
/// Full chunks never change, so each is written once, as a file next to the segments, and a
/// checkpoint holds only the entries after them (docs/decisions/0043).
package struct AbortedIndex: Sendable, Equatable {
    /// Exactly ``AbortedIndex/chunkEntries`` entries.
    struct Chunk: Sendable, Equatable {
        let entries: [AbortedTransaction]
        let lowestOffset: Offset
        let file: AbortedFile

        init(_ entries: [AbortedTransaction]) {
            self.entries = entries
            lowestOffset = entries.lazy.map(\.firstOffset).min() ?? .zero
            file = AbortedFile(holding: entries)
        }
    }

    static let chunkEntries = 1024

    private(set) var chunks: [Chunk] = []
    /// How many entries of the first chunk are removed.
    private(set) var skipped = 0
    /// The entries after the chunks.
    private(set) var recent: [AbortedTransaction] = []
    /// Entries were removed because compaction has removed their records below this offset.
    package private(set) var compactedBefore = Offset.zero

    init() {}

    /// - Throws: Unless the markers ascend below `logEnd`, each after its transaction's start.
    init(
        chunks: [Chunk],
        skipped: Int,
        recent: [AbortedTransaction],
        compactedBefore: Offset,
        logEnd: Offset
    ) throws(MalformedBytes) {
        guard skipped < (chunks.isEmpty ? 1 : Self.chunkEntries) else {
            throw .invalidLength(Int64(skipped))
        }
        var last = Offset.zero
        for entry in (chunks.map(\.entries) + [recent]).joined() {
            guard entry.firstOffset >= .zero, max(last, entry.firstOffset) < entry.markerOffset,
                entry.markerOffset < logEnd
            else { throw .invalidLength(entry.markerOffset.rawValue) }
            last = entry.markerOffset
        }
        self.chunks = chunks
        self.skipped = skipped
        self.compactedBefore = compactedBefore
        for entry in recent { append(entry) }
    }

    package var count: Int { chunks.count * Self.chunkEntries - skipped + recent.count }

    mutating func append(_ entry: AbortedTransaction) {
        recent.append(entry)
        guard recent.count == Self.chunkEntries else { return }
        chunks.append(Chunk(recent))
        recent = []
    }

    /// The transactions that have their start, their marker or anything between them in `offsets`.
    ///
    /// Of the chunks after the first, only those that contribute to the result are read.
    package func overlapping(_ offsets: Range<Offset>) -> [AbortedTransaction] {
        guard !offsets.isEmpty else { return [] }
        var found: [AbortedTransaction] = []
        func add(_ entries: ArraySlice<AbortedTransaction>) {
            let first = entries.firstPosition { $0.markerOffset >= offsets.lowerBound }
            for entry in entries[first...] where entry.firstOffset < offsets.upperBound {
                found.append(entry)
            }
        }
        let first = chunks.firstPosition { $0.file.lastMarker >= offsets.lowerBound }
        for index in first..<chunks.count where chunks[index].lowestOffset < offsets.upperBound {
            add(chunks[index].entries.dropFirst(index == 0 ? skipped : 0))
        }
        add(recent[...])
        return found
    }

    /// Removes the transactions whose markers lie below `offset`; returns the last such marker.
    @discardableResult
    mutating func remove(before offset: Offset) -> Offset? {
        var last: Offset?
        let whole = chunks.firstPosition { $0.file.lastMarker >= offset }
        if whole > 0 {
            last = chunks[whole - 1].file.lastMarker
            chunks.removeFirst(whole)
            skipped = 0
        }
        let entries = chunks.first?.entries ?? recent
        let count = entries.firstPosition { $0.markerOffset >= offset }
        guard count > skipped else { return last }
        if chunks.isEmpty { recent.removeFirst(count) } else { skipped = count }
        return entries[count - 1].markerOffset
    }

    /// Removes the transactions below `offset`, whose records compaction has removed, and possibly
    /// their markers too.
    ///
    /// An entry without its marker would hide the producer's later transactions from a consumer.
    mutating func removeCompacted(before offset: Offset) {
        if let last = remove(before: offset) { compactedBefore = max(compactedBefore, last + 1) }
    }
}

extension RandomAccessCollection where Index == Int {
    /// Binary search for the first element that satisfies `isReached`, which must also hold for all
    /// later elements.
    ///
    /// It is inlined because, unspecialized, it allocates at every step.
    @inlinable @inline(__always)
    package func firstPosition(where isReached: (Element) -> Bool) -> Int {
        var (low, high) = (startIndex, endIndex)
        while low < high {
            let middle = (low + high) / 2
            if isReached(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
