import Platform

/// The average queue of the writes in front of the log's disk, over a period.
package struct WALBacklog: Sendable, Equatable {
    /// The bytes that were submitted and not yet durable.
    package let bytes: Int
    /// The time for which a byte waited.
    package let nanoseconds: Int64
    /// The rate at which bytes became durable.
    package let bytesPerSecond: Int
    /// When the period ended, on the monotonic clock.
    package let measuredAt: Int64

    package init(bytes: Int, nanoseconds: Int64, bytesPerSecond: Int, measuredAt: Int64) {
        self.bytes = bytes
        self.nanoseconds = nanoseconds
        self.bytesPerSecond = bytesPerSecond
        self.measuredAt = measuredAt
    }
}

/// Measures the ``WALBacklog`` from the waits of completed batches.
package struct BacklogMeter {
    package static let period = Int64.milliseconds(250)

    /// The shorter queue of the last two periods, so that one stall of the disk does not count.
    package private(set) var lasting: WALBacklog?
    private var last: WALBacklog?
    private var began: Int64?
    private var bytes = 0
    private var byteNanoseconds = 0.0

    package init() {}

    package mutating func record(bytes count: Int, submittedAt: Int64, now: Int64) {
        let began = began ?? submittedAt
        self.began = began
        bytes += count
        byteNanoseconds += Double(count) * Double(now - submittedAt)
        guard now - began >= Self.period else { return }
        let length = Double(now - began)
        let current = WALBacklog(
            bytes: Int(byteNanoseconds / length),
            nanoseconds: Int64(byteNanoseconds / Double(max(1, bytes))),
            bytesPerSecond: Int(Double(bytes) * 1e9 / length),
            measuredAt: now
        )
        lasting = last.map { last in
            WALBacklog(
                bytes: min(last.bytes, current.bytes),
                nanoseconds: min(last.nanoseconds, current.nanoseconds),
                bytesPerSecond: min(last.bytesPerSecond, current.bytesPerSecond),
                measuredAt: now
            )
        }
        (last, self.began, bytes, byteNanoseconds) = (current, now, 0, 0)
    }
}
