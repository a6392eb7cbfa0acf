/// The offsets of a partition's first record and of its next one.
package struct OffsetBounds: Sendable, Equatable {
    package let start: Int64
    package let end: Int64
    /// The offset of the first record at or after a target's time; otherwise `nil` or the end.
    package var atTime: Int64?

    package init(start: Int64, end: Int64, atTime: Int64? = nil) {
        (self.start, self.end, self.atTime) = (start, end, atTime)
    }
}

/// A position in each of several partitions, to seek to or to truncate at.
package enum OffsetTarget: Sendable, Equatable {
    case start
    case end
    case offset(Int64)
    /// Milliseconds since 1970.
    case time(Int64)
    /// Relative to a group's committed offset.
    case shift(Int64)

    /// The nearest offset within the log; `nil` for a shift without a committed offset.
    package func offset(in bounds: OffsetBounds, committed: Int64? = nil) -> Int64? {
        let wanted: Int64
        switch self {
        case .start: wanted = bounds.start
        case .end: wanted = bounds.end
        case .offset(let offset): wanted = offset
        case .time: wanted = bounds.atTime ?? bounds.end
        case .shift(let distance):
            guard let committed else { return nil }
            let (sum, overflow) = committed.addingReportingOverflow(distance)
            wanted = overflow ? (distance < 0 ? .min : .max) : sum
        }
        return min(max(wanted, bounds.start), bounds.end)
    }
}
