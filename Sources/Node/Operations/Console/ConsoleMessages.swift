import Bytes
import Platform

/// A node's load, now and in the last minutes.
struct NodeActivity: Sendable, Equatable, BinaryCodable {
    /// The traffic and latency of one interval.
    struct Sample: Sendable, Equatable, BinaryCodable {
        /// The interval's end: a multiple of its length, so that nodes agree.
        var time: WallTime
        var bytesIn: Int64
        var bytesOut: Int64
        var recordsIn: Int64
        /// The produce latency in microseconds; -1 if there were no produces.
        var median: Int64
        var p99: Int64

        static let layout = Layout(
            Self.init,
            \.time,
            \.bytesIn,
            \.bytesOut,
            \.recordsIn,
            \.median,
            \.p99
        )
    }

    static let intervalMilliseconds: Milliseconds = 5_000
    static let maxSamples = 180

    var release = ""
    var uptimeMilliseconds: Milliseconds = 0
    var connections: Int64 = 0
    /// -1 if unknown.
    var freeBytes: Int64 = -1
    var totalBytes: Int64 = -1
    /// Oldest first.
    var samples: [Sample] = []

    static let layout = Layout.constant(Self())
        .then(\.release, as: .shortText)
        .then(\.uptimeMilliseconds)
        .then(\.connections)
        .then(\.freeBytes)
        .then(\.totalBytes)
        .then(\.samples, as: .repeated(Sample.layout, limit: maxSamples))
        .version(1)
}
