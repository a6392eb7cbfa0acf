import Platform

/// Finds the newest matching records of several partitions, by reading each backwards.
///
/// A log can only be read forwards, so each round scans a window below the scanned offsets, and the
/// windows grow. A partition is read only while it may hold a record newer than the oldest of the
/// page. Partitions are merged by time, and each keeps the order of its offsets.
struct NewestRecords: Sendable {
    private struct Partition {
        let index: Int32
        let start: Int64
        let end: Int64
        /// All offsets from here to `end` have been scanned.
        var floor: Int64
        /// The time of the lowest record scanned, whether it matches or not.
        var floorTime = Int64.max
        var window: Int64 = 1
        var isReadable: Bool
        /// In ascending order of offsets.
        var matches: [RecordScan.Match] = []

        var hasMore: Bool { isReadable && floor > start }
    }

    struct Page {
        /// Oldest first.
        let records: [JSONValue]
        /// Where each partition's next page ends; `nil` if nothing older exists.
        let older: [(index: Int32, position: Int64)]?
        /// The partitions from which nothing was read before a limit was reached.
        let unreached: [Int32]
    }

    /// A window with this many records stops growing, since a window that a limit cuts short is
    /// discarded.
    private static let fullWindow = 1_000

    private let limit: Int
    private var partitions: [Partition]

    /// Each range goes from a partition's start to where the page ends.
    init(_ ranges: [RecordScan.Partition], limit: Int) {
        self.limit = limit
        partitions = ranges.map {
            let end = $0.end ?? $0.position
            return Partition(
                index: $0.index,
                start: $0.position,
                end: end,
                floor: end,
                isReadable: $0.end != nil
            )
        }
    }

    /// The windows to scan next; empty once the page is final.
    var windows: [RecordScan.Partition] {
        let (taken, left) = merge { _, _ in true }
        let oldest = isFull(taken) ? taken.map(\.timestamp).min() : nil
        return zip(partitions, left).compactMap { partition, left in
            guard partition.hasMore, left == 0, oldest.map({ partition.floorTime > $0 }) ?? true
            else { return nil }
            let from = partition.floor - min(partition.window, partition.floor - partition.start)
            return RecordScan.Partition(partition.index, from: from, to: partition.floor)
        }
    }

    /// Adds the results of scanned windows.
    mutating func add(_ windows: [RecordScan.Partition]) {
        let byIndex = Dictionary(windows.map { ($0.index, $0) }) { first, _ in first }
        for index in partitions.indices {
            var partition = partitions[index]
            guard let window = byIndex[partition.index] else { continue }
            partition.isReadable = window.end != nil
            if let end = window.end, window.position >= end {
                partition.floor -= min(partition.window, partition.floor - partition.start)
                partition.floorTime = window.firstTimestamp ?? partition.floorTime
                partition.matches = window.matches + partition.matches
                if window.scanned < Self.fullWindow, partition.window < 1 << 59 {
                    partition.window *= 8
                }
            }
            partitions[index] = partition
        }
    }

    /// The page, without matches that may be older than an unscanned record.
    ///
    /// An unreached partition holds no match back, or the next page might make no progress.
    var page: Page {
        let (taken, left) = merge { time, left in
            !zip(partitions, left).contains {
                $0.hasMore && $1 == 0 && $0.floor < $0.end && $0.floorTime > time
            }
        }
        let positions = zip(partitions, left).map {
            $1 > 0 ? $0.matches[$1 - 1].offset + 1 : $0.floor
        }
        let hasOlder = zip(partitions, positions).contains { !$0.isReadable || $1 > $0.start }
        return Page(
            records: taken.reversed().map(\.json),
            older: hasOlder ? zip(partitions, positions).map { ($0.index, $1) } : nil,
            unreached: partitions.filter { $0.hasMore && $0.floor == $0.end }.map(\.index).sorted()
        )
    }

    private func isFull(_ taken: [RecordScan.Match]) -> Bool {
        taken.count >= limit || taken.reduce(0) { $0 + $1.byteCount } >= RecordScan.maxResponseBytes
    }

    /// Merges the matches, newest first; also returns how many each partition has left.
    private func merge(
        while mayTake: (_ time: Int64, _ left: [Int]) -> Bool
    ) -> (taken: [RecordScan.Match], left: [Int]) {
        var (taken, left) = ([RecordScan.Match](), partitions.map(\.matches.count))
        func last(_ index: Int) -> RecordScan.Match { partitions[index].matches[left[index] - 1] }
        while !isFull(taken) {
            let indices = left.indices.filter { left[$0] > 0 }
            guard let index = indices.max(by: { last($0).timestamp < last($1).timestamp }),
                mayTake(last(index).timestamp, left)
            else { break }
            taken.append(last(index))
            left[index] -= 1
        }
        return (taken, left)
    }
}
