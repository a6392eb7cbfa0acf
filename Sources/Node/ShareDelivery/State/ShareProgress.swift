import Bytes
import KafkaProtocol
import LogStorage
import Platform

/// Which records of a partition one share group has not settled, as committed.
///
/// Locks are not part of it: a record that is in flight looks as it did before its delivery.
///
///     state epoch i64, frontier i64, the four totals i64, the unsettled ranges as ``ShareUpdate``s
///
/// From feature level 4 on there is a second layout, for a state that the first cannot hold well. Its
/// frontier has all bits inverted, and the totals are followed by ``compactedBefore`` i64 and the
/// packed ``UnsettledRanges``.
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
    package static let offsetLimit = Offset(1 << 62)

    package private(set) var stateEpoch: ShareStateEpoch
    /// No update has reached this offset or a later one.
    private(set) var frontier: Offset
    /// The unsettled ranges below the frontier.
    package private(set) var ranges = UnsettledRanges()
    package private(set) var totals = Totals()
    /// The log was compacted up to here before the group started, so gaps below it are no loss.
    private(set) var compactedBefore: Offset = 0

    package init(stateEpoch: ShareStateEpoch, start: Offset, compactedBefore: Offset = 0) {
        self.stateEpoch = stateEpoch
        self.compactedBefore = compactedBefore
        frontier = start
    }

    /// The first offset that is not settled.
    package var start: Offset { ranges.start ?? frontier }

    /// Records whose dead letters are owed.
    package var archivingCount: Int64 { ranges.archivingCount }

    package func firstUnsettled(from offset: Offset) -> Offset {
        guard offset > start, offset < frontier else { return max(offset, start) }
        var later = ranges.overlapping(offset..<frontier)
        return later.next()?.offsets.lowerBound ?? frontier
    }

    /// The unsettled parts of `offsets`, ascending; each is `released` or `archiving`.
    package func unsettled(in offsets: Range<Offset>) -> UnsettledRanges.Iterator {
        let rest = offsets.clamped(to: frontier..<Offset.max)
        return ranges.overlapping(
            offsets,
            then: rest.isEmpty ? nil : ShareUpdate(rest, .undelivered)
        )
    }

    package func unsettledCount(in offsets: Range<Offset>) -> Int64 {
        ranges.records(in: offsets).all + offsets.clamped(to: frontier..<Offset.max).length
    }

    /// As ``unsettledCount(in:)``, without the records whose dead letters are owed.
    package func releasedCount(in offsets: Range<Offset>) -> Int64 {
        let counts = ranges.records(in: offsets)
        return counts.all - counts.archiving + offsets.clamped(to: frontier..<Offset.max).length
    }

    /// The first `limit` ranges whose dead letters are owed.
    package func archiving(from offset: Offset, limit: Int) -> [ShareUpdate] {
        ranges.archiving(in: offset..<Offset.max, limit: limit)
    }

    /// Applies updates that ascend and do not overlap; what is settled stays settled.
    package mutating func apply(_ updates: [ShareUpdate]) {
        guard let end = updates.last?.offsets.upperBound else { return }
        let oldStart = start
        let added = end > frontier ? ShareUpdate(frontier..<end, .undelivered) : nil
        frontier = max(frontier, end)
        var (next, totals) = (0, totals)
        ranges.rewrite(near: updates, adding: added) { range, kept in
            var rest = range.offsets
            while !rest.isEmpty, next < updates.count {
                let update = updates[next]
                guard update.offsets.lowerBound < rest.upperBound else { break }
                let overlap = update.offsets.clamped(to: rest)
                if !overlap.isEmpty {
                    kept.add(rest.lowerBound..<overlap.lowerBound, range.outcome)
                    totals.add(overlap.length, update.outcome, after: range.outcome)
                    if !update.outcome.isSettled { kept.add(overlap, update.outcome) }
                    rest = overlap.upperBound..<rest.upperBound
                }
                if update.offsets.upperBound <= rest.upperBound { next += 1 }
            }
            kept.add(rest, range.outcome)
        }
        self.totals = totals
        precondition(
            start >= oldStart && ranges.end ?? frontier <= frontier,
            "updates move the start from \(oldStart) to \(start), with the frontier at \(frontier)"
        )
    }

    /// Forgets the offsets from `end` on, which a repaired log will assign again.
    mutating func truncate(at end: Offset) {
        guard frontier > end else { return }
        ranges.rewrite(near: [ShareUpdate(end..<frontier, .skipped)], adding: nil) { range, kept in
            kept.add(range.offsets.clamped(to: .min..<end), range.outcome)
        }
        frontier = end
        precondition(
            ranges.end ?? end <= end,
            "\(ranges.end as Any) remains after a truncation at \(end)"
        )
    }

    /// This state as a group's start in a new epoch, in a log that ends at `end`.
    package func restarted(in stateEpoch: ShareStateEpoch, end: Offset) -> ShareProgress {
        var progress = self
        progress.stateEpoch = stateEpoch
        progress.truncate(at: end)
        return progress
    }

    /// This state, but with nothing settled that `other` has not settled too.
    package func limited(to other: ShareProgress) -> ShareProgress {
        guard !hasSameRanges(as: other) else { return self }
        var progress = self
        progress.truncate(at: other.frontier)
        let end = progress.frontier
        var kept = UnsettledRanges.Builder()
        var theirs = other.ranges.makeIterator()
        var (offset, candidate) = (Offset(0), theirs.next())
        for own in progress.ranges.overlapping(0..<end, then: ShareUpdate(end..<end, .undelivered))
        {
            while let range = candidate {
                kept.add(range.offsets.clamped(to: offset..<own.offsets.lowerBound), range.outcome)
                guard range.offsets.upperBound <= own.offsets.upperBound else { break }
                candidate = theirs.next()
            }
            kept.add(own.offsets, own.outcome)
            offset = own.offsets.upperBound
        }
        progress.ranges = UnsettledRanges(kept)
        precondition(
            progress.start <= min(start, other.start),
            "the starts \(start) and \(other.start) are limited to \(progress.start)"
        )
        return progress
    }

    /// Whether both would do the same with the records from `offset` on.
    package func agrees(with other: ShareProgress, from offset: Offset) -> Bool {
        let offsets = offset..<max(offset, frontier, other.frontier)
        func merged(_ state: ShareProgress) -> UnsettledRanges {
            var kept = UnsettledRanges.Builder()
            for range in state.unsettled(in: offsets) { kept.add(range.offsets, range.outcome) }
            return UnsettledRanges(kept)
        }
        return hasSameRanges(as: other)
            || unsettledCount(in: offsets) == other.unsettledCount(in: offsets)
                && merged(self) == merged(other)
    }

    /// Quick for a copy, as it unpacks no page.
    private func hasSameRanges(as other: ShareProgress) -> Bool {
        frontier == other.frontier && ranges == other.ranges
    }

    /// How many offsets from `offset` on are settled here, and not in `other`.
    package func settledCount(aheadOf other: ShareProgress, from offset: Offset) -> Int64 {
        let offsets = min(offset, frontier)..<frontier
        return limited(to: other).unsettledCount(in: offsets) - unsettledCount(in: offsets)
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
        let packs = ranges.count > UnsettledRanges.maxPlainCount || compactedBefore > 0
        for number in [
            stateEpoch.rawValue, packs ? ~frontier.rawValue : frontier.rawValue,
            totals.redeliveries, totals.deadLetters,
            totals.discarded, totals.expired,
        ] { out.write(number) }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .unsettledRecordsForgotten, !packs {
            return out.write([ShareUpdate]())
        }
        #endif
        guard packs else { return out.write(Array(ranges)) }
        out.write(compactedBefore.rawValue)
        ranges.writePacked(to: &out)
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        stateEpoch = ShareStateEpoch(try reader.read())
        let stored = try reader.readInt64()
        frontier = Offset(stored < 0 ? ~stored : stored)
        totals.redeliveries = try reader.read()
        totals.deadLetters = try reader.read()
        totals.discarded = try reader.read()
        totals.expired = try reader.read()
        if stored < 0 {
            compactedBefore = try reader.readShareOffset()
            ranges = try UnsettledRanges(packedIn: &reader)
        } else {
            var kept = UnsettledRanges.Builder()
            for range in try reader.readShareUpdates() {
                guard !range.outcome.isSettled else {
                    throw .invalidLength(range.offsets.lowerBound.rawValue)
                }
                kept.add(range.offsets, range.outcome)
            }
            ranges = UnsettledRanges(kept)
        }
        guard frontier >= ranges.end ?? 0, frontier < Self.offsetLimit else {
            throw .invalidLength(frontier.rawValue)
        }
    }
}

extension ShareProgress.Totals {
    fileprivate mutating func add(
        _ count: Int64,
        _ outcome: ShareUpdate.Outcome,
        after previous: ShareUpdate.Outcome
    ) {
        switch outcome {
        case .accepted, .skipped, .archiving: break
        case .expired: expired &+= count
        case .discarded: discarded &+= count
        case .deadLettered: deadLetters &+= count
        case .released(let deliveries, _):
            // An update that only corrects the due time follows no delivery.
            if case .released(deliveries, _) = previous { break }
            redeliveries &+= count
        }
    }
}
