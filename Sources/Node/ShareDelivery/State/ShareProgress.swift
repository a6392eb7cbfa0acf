import Bytes
import LogStorage

#if CHRONIK_PLANT
import Platform
#endif

/// Which records of a partition one share group has not settled, as committed.
///
/// Locks are not part of it: a record that is in flight looks as it did before its delivery.
///
///     state epoch i64, frontier i64, the four totals i64, the unsettled ranges as ``ShareUpdate``s
package struct ShareProgress: Sendable, Equatable {
    /// Counts of records since the group started here, or was reset.
    package struct Totals: Sendable, Equatable {
        /// Releases and expired locks after which a record is delivered again.
        package var redeliveries: Int64 = 0
        package var deadLetters: Int64 = 0
        package var discarded: Int64 = 0
        package var expired: Int64 = 0

        package init() {}
    }

    /// Sums and differences of lower offsets do not overflow.
    package static let offsetLimit: Int64 = 1 << 62
    private static let undelivered = ShareUpdate.Outcome.released(deliveries: 0, due: 0)

    package private(set) var stateEpoch: Int64
    /// No update has reached this offset or a later one.
    private var frontier: Int64
    /// What is unsettled below the frontier, ascending; each is `released` or `archiving`.
    package private(set) var ranges: [ShareUpdate] = []
    package private(set) var totals = Totals()

    package init(stateEpoch: Int64, start: Int64) {
        self.stateEpoch = stateEpoch
        frontier = start
    }

    /// The first offset that is not settled.
    package var start: Int64 { ranges.first?.offsets.lowerBound ?? frontier }

    package func firstUnsettled(from offset: Int64) -> Int64 {
        let place = ranges.firstPlace { $0.offsets.upperBound > offset }
        return max(offset, place < ranges.count ? ranges[place].offsets.lowerBound : frontier)
    }

    /// The unsettled parts of `offsets`, ascending; each is `released` or `archiving`.
    package func unsettled(in offsets: Range<Int64>) -> [ShareUpdate] {
        guard !offsets.isEmpty else { return [] }
        let first = ranges.firstPlace { $0.offsets.upperBound > offsets.lowerBound }
        var found = ranges[first...].prefix { $0.offsets.lowerBound < offsets.upperBound }.map {
            ShareUpdate($0.offsets.clamped(to: offsets), $0.outcome)
        }
        if frontier < offsets.upperBound {
            let rest = max(frontier, offsets.lowerBound)..<offsets.upperBound
            found.append(ShareUpdate(rest, Self.undelivered))
        }
        return found
    }

    /// Applies updates that ascend and do not overlap; what is settled stays settled.
    package mutating func apply(_ updates: [ShareUpdate]) {
        var old = ranges
        ranges = []
        if let end = updates.last?.offsets.upperBound, end > frontier {
            old.append(ShareUpdate(frontier..<end, Self.undelivered))
            frontier = end
        }
        var next = 0
        for range in old {
            var rest = range.offsets
            while !rest.isEmpty, next < updates.count {
                let update = updates[next]
                guard update.offsets.lowerBound < rest.upperBound else { break }
                let overlap = update.offsets.clamped(to: rest)
                if !overlap.isEmpty {
                    keep(rest.lowerBound..<overlap.lowerBound, range.outcome)
                    record(overlap, update.outcome)
                    rest = overlap.upperBound..<rest.upperBound
                }
                if update.offsets.upperBound <= rest.upperBound { next += 1 }
            }
            keep(rest, range.outcome)
        }
    }

    private mutating func record(_ offsets: Range<Int64>, _ outcome: ShareUpdate.Outcome) {
        let count = offsets.upperBound - offsets.lowerBound
        switch outcome {
        case .accepted, .skipped: break
        case .expired: totals.expired &+= count
        case .discarded: totals.discarded &+= count
        case .deadLettered: totals.deadLetters &+= count
        case .archiving: keep(offsets, outcome)
        case .released:
            totals.redeliveries &+= count
            keep(offsets, outcome)
        }
    }

    private mutating func keep(_ offsets: Range<Int64>, _ outcome: ShareUpdate.Outcome) {
        guard !offsets.isEmpty else { return }
        guard let last = ranges.last, last.offsets.upperBound == offsets.lowerBound,
            last.outcome == outcome
        else { return ranges.append(ShareUpdate(offsets, outcome)) }
        ranges[ranges.count - 1].offsets = last.offsets.lowerBound..<offsets.upperBound
    }

    /// Forgets the offsets from `end` on, which a repaired log will assign again.
    mutating func truncate(at end: Int64) {
        guard frontier > end else { return }
        ranges = unsettled(in: 0..<end)
        frontier = end
    }

    /// This state as a group's start in a new epoch, in a log that ends at `end`.
    package func restarted(in stateEpoch: Int64, end: Int64) -> ShareProgress {
        var progress = self
        progress.stateEpoch = stateEpoch
        progress.truncate(at: end)
        return progress
    }

    /// This state, but with nothing settled that `other` has not settled too.
    package func limited(to other: ShareProgress) -> ShareProgress {
        var progress = self
        progress.truncate(at: other.frontier)
        let (own, end) = (progress.ranges, progress.frontier)
        progress.ranges = []
        var offset: Int64 = 0
        for range in own + [ShareUpdate(end..<end, Self.undelivered)] {
            for reopened in other.unsettled(in: offset..<range.offsets.lowerBound) {
                progress.keep(reopened.offsets, reopened.outcome)
            }
            progress.keep(range.offsets, range.outcome)
            offset = range.offsets.upperBound
        }
        return progress
    }

    /// Whether both would do the same with the records from `offset` on.
    package func agrees(with other: ShareProgress, from offset: Int64) -> Bool {
        let offsets = offset..<max(offset, frontier, other.frontier)
        func merged(_ state: ShareProgress) -> [ShareUpdate] {
            var copy = ShareProgress(stateEpoch: 0, start: offsets.upperBound)
            for range in state.unsettled(in: offsets) { copy.keep(range.offsets, range.outcome) }
            return copy.ranges
        }
        return merged(self) == merged(other)
    }

    /// How many offsets from `offset` on are settled here, and not in `other`.
    package func settledCount(aheadOf other: ShareProgress, from offset: Int64) -> Int64 {
        other.unsettled(in: min(offset, frontier)..<frontier).reduce(0) { count, range in
            unsettled(in: range.offsets).reduce(count + range.offsets.length) {
                $0 - $1.offsets.length
            }
        }
    }

    package func encoded() -> ByteSlice {
        var out = ByteWriter(capacity: 64)
        write(to: &out)
        return out.finishContiguous()
    }

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
    }

    package func write(to out: inout ByteWriter) {
        for number in [
            stateEpoch, frontier, totals.redeliveries, totals.deadLetters, totals.discarded,
            totals.expired,
        ] { out.write(number) }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .unsettledRecordsForgotten {
            return out.write([ShareUpdate]())
        }
        #endif
        out.write(ranges)
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        stateEpoch = try reader.read()
        frontier = try reader.readShareOffset()
        totals.redeliveries = try reader.read()
        totals.deadLetters = try reader.read()
        totals.discarded = try reader.read()
        totals.expired = try reader.read()
        for range in try reader.readShareUpdates() {
            switch range.outcome {
            case .released where range.offsets.upperBound <= frontier,
                .archiving where range.offsets.upperBound <= frontier:
                ranges.append(range)
            default: throw .invalidLength(range.offsets.lowerBound)
            }
        }
    }
}
