import KafkaProtocol
import Platform

/// Finds the newest matching records of several partitions, by reading each backwards.
///
/// A log can only be read forwards, so each round scans a window below the scanned offsets, and the
/// windows grow. A partition is read only while it may hold a record newer than the oldest of the
/// page. Partitions are merged by time, and each keeps the order of its offsets.
///
/// A window that has grown over a gap may reach far into the records below it. So the records of a
/// wide window are counted first, and it is halved while they are too many.
struct NewestRecords: Sendable {
    private enum Search { case growing, halving, counted }

    private struct Partition {
        let index: Int32
        let start: Offset
        let end: Offset
        /// All offsets from here to `end` have been scanned.
        var floor: Offset
        /// The time of the lowest record scanned, whether it matches or not.
        var floorTime = Int64.max
        var window: Int64 = 1
        var search = Search.growing
        var scanned = 0
        var isReadable: Bool
        /// In ascending order of offsets.
        var matches: [RecordScan.Match] = []

        var hasMore: Bool { isReadable && floor > start }
        var windowStart: Offset { floor - min(window, floor - start) }

        /// The most records that the window may have; `nil` if it cannot have more.
        var countLimit: Int? {
            let limit = min(max(8 * scanned, 64), 4_096)
            return search != .counted && floor - windowStart > limit ? limit : nil
        }

        mutating func addCount(_ count: Int, isComplete: Bool, limit: Int) {
            if count > limit {
                (window, search) = ((floor - windowStart) / 2, .halving)
            } else if isComplete, count > 0 {
                search = .counted
            } else if isComplete {
                floor = windowStart
                if search == .halving { window /= 2 } else { grow() }
            }
        }

        mutating func addScan(_ found: RecordScan.Partition) {
            (floor, search) = (windowStart, .growing)
            floorTime = found.firstTimestamp ?? floorTime
            matches = found.matches + matches
            scanned += found.scanned
            if found.scanned < NewestRecords.fullWindow { grow() }
        }

        private mutating func grow() { if window < 1 << 59 { window *= 8 } }
    }

    struct Page {
        /// Oldest first.
        let records: [JSONValue]
        /// Where each partition's next page ends; `nil` if nothing older exists.
        let older: [(index: Int32, position: Offset)]?
        /// The partitions from which nothing was read before a limit was reached.
        let unreached: [Int32]
        /// The offsets below the page, in the partitions that can be read.
        let remaining: [Int64]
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
            var window = RecordScan.Partition(
                partition.index,
                from: partition.windowStart,
                to: partition.floor
            )
            window.countLimit = partition.countLimit
            return window
        }
    }

    /// Adds the results of scanned windows.
    mutating func add(_ windows: [RecordScan.Partition]) {
        let byIndex = Dictionary(windows.map { ($0.index, $0) }) { first, _ in first }
        for index in partitions.indices {
            var partition = partitions[index]
            guard let window = byIndex[partition.index] else { continue }
            // A gap between two windows would hide its records from every page.
            precondition(
                window.end == nil || window.end == partition.floor,
                "a window ends at \(window.end ?? -1), but the scanned offsets begin at \(partition.floor)"
            )
            partition.isReadable = window.end != nil
            let isComplete = window.end.map { window.position >= $0 } ?? false
            if let limit = window.countLimit {
                partition.addCount(window.scanned, isComplete: isComplete, limit: limit)
            } else if isComplete {
                partition.addScan(window)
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
            unreached: partitions.filter { $0.hasMore && $0.floor == $0.end }.map(\.index).sorted(),
            remaining: zip(partitions, positions).map { $0.isReadable ? $1 - $0.start : 0 }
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
