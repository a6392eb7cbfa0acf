import KafkaProtocol
import Platform

/// Which segments have outlived their topic's configuration.
enum Retention {
    /// How many of the oldest segments to drop; the newest is never dropped for size.
    ///
    /// `lastWritten` is when the newest segment last grew, or later.
    static func segmentsToDrop(
        _ segments: [Segment],
        logStart: Offset,
        total: Int,
        _ configuration: LogConfiguration,
        lastWritten: ClusterTime,
        now: ClusterTime
    ) -> Int {
        var left = total
        var count = 0
        // A clock may have been ahead, so treat no segment as younger than its successor.
        var ends = segments.dropFirst().map(\.created) + [min(lastWritten, now)]
        for index in ends.indices.dropLast().reversed() {
            ends[index] = min(ends[index], ends[index + 1])
        }
        for segment in segments {
            let isDeleted = segment.nextOffset <= logStart
            let isTooMuch =
                count < segments.count - 1 && configuration.retentionBytes >= 0
                && left - segment.size >= Int(configuration.retentionBytes)
            let isTooOld = isTooOld(
                segment.maxTimestamp,
                lastWritten: ends[count],
                configuration,
                now: now
            )
            guard isDeleted || isTooMuch || isTooOld else { break }
            left -= segment.size
            count += 1
        }
        return count
    }

    /// Whether the newest record is too old.
    ///
    /// Records without a timestamp, or with one in the future, age from when they were written.
    static func isTooOld(
        _ maxTimestamp: Int64,
        lastWritten: ClusterTime,
        _ configuration: LogConfiguration,
        now: ClusterTime
    ) -> Bool {
        guard configuration.retentionMilliseconds >= 0 else { return false }
        let isPlausible = maxTimestamp >= 0 && maxTimestamp <= now.rawValue
        return now - (isPlausible ? ClusterTime(maxTimestamp) : lastWritten)
            > configuration.retentionMilliseconds
    }
}

/// An upper bound for when a log last grew, kept without reading a clock per append.
struct LastGrowth {
    private var last: (end: Offset, time: ClusterTime)?

    /// When the log was first seen to end at `end`.
    @discardableResult
    mutating func observe(_ end: Offset, at now: ClusterTime) -> ClusterTime {
        if let last, last.end == end, last.time <= now { return last.time }
        last = (end, now)
        return now
    }
}
