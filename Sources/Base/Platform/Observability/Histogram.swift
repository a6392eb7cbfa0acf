/// A lock-free histogram whose bucket bounds double.
///
/// The bounds are `first`, `2 × first`, … in the recorded unit. Each bucket counts the values up to
/// its bound, and the last bucket counts those above all bounds.
public final class Histogram: Sendable {
    private let first: UInt64
    private let boundCount: Int
    /// The number of recorded units per printed unit.
    private let divisor: Double
    /// Buckets, then the sum.
    private let cells: StripedCells

    public init(first: Int, bounds: Int, divisor: Double = 1) {
        precondition(first > 0 && (1...62).contains(bounds), "\(bounds) bounds from \(first)")
        self.first = UInt64(first)
        boundCount = bounds
        self.divisor = divisor
        cells = StripedCells(count: bounds + 2)
    }

    public func record(_ amount: Int64) {
        let value = UInt64(max(0, amount))
        var bucket = 0
        if value > first {
            let ratio = (value - 1) / first
            bucket = min(boundCount, UInt64.bitWidth - ratio.leadingZeroBitCount)
        }
        cells.add(1, to: bucket)
        // Idle consumers overflow the sum within weeks. It wraps, which a scraper treats as a
        // restart.
        cells.add(value, to: boundCount + 1)
    }

    /// Upper bounds with cumulative counts, the count of all, and the sum.
    var snapshot: (buckets: [(bound: Double, count: UInt64)], total: UInt64, sum: Double) {
        var total: UInt64 = 0
        var rows: [(Double, UInt64)] = []
        for index in 0...boundCount {
            total += cells.sum(of: index)
            if index < boundCount { rows.append((Double(first << UInt64(index)) / divisor, total)) }
        }
        let sum = cells.sum(of: boundCount + 1)
        return (rows, total, Double(sum) / divisor)
    }
}

/// Times in nanoseconds, printed in seconds: buckets that double from 2 µs to about 34 s.
public struct LatencyHistogram: Sendable {
    private static let firstBound = 2_000

    let histogram = Histogram(first: firstBound, bounds: 25, divisor: 1e9)

    public init() {}

    public func record(_ nanoseconds: Int64) { histogram.record(nanoseconds) }

    // Disfavored, so that a literal keeps its released meaning.
    @_disfavoredOverload package func record(_ duration: Nanoseconds) { record(duration.rawValue) }

    /// The cumulative count per bucket, followed by the total count.
    package var counts: [UInt64] {
        let snapshot = histogram.snapshot
        return snapshot.buckets.map(\.count) + [snapshot.total]
    }

    /// Interpolates within a bucket, as Prometheus does; `nil` if `counts` has no times.
    ///
    /// `counts` may be the difference of two readings.
    package static func nanoseconds(atQuantile quantile: Double, of counts: [UInt64]) -> Int64? {
        guard let total = counts.last, total > 0 else { return nil }
        let rank = quantile * Double(total)
        let bucket = counts.firstIndex { $0 > 0 && Double($0) >= rank } ?? counts.count - 1
        let upper = Double(firstBound << bucket)
        let (lower, below) = bucket == 0 ? (0, 0) : (upper / 2, Double(counts[bucket - 1]))
        return Int64(lower + (upper - lower) * (rank - below) / (Double(counts[bucket]) - below))
    }
}
