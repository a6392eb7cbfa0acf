import Platform

/// The oldest format that a log must write and send for older releases; it follows the feature
/// level.
package enum LogFormat: Sendable, Comparable {
    /// Readable by release 0.1.0 too.
    case initial
    case level2
    case level3
    case level5
}

/// The part of a topic's configuration that governs its partitions' files.
package struct LogConfiguration: Sendable, Equatable {
    /// The limits on local copies of records that are in the bucket; -1 means no limit.
    package struct LocalRetention: Sendable, Equatable {
        package var bytes: Int64
        package var milliseconds: Milliseconds

        package init(bytes: Int64, milliseconds: Milliseconds) {
            self.bytes = bytes
            self.milliseconds = milliseconds
        }
    }

    package var segmentBytes: Int
    package var segmentMilliseconds: Milliseconds
    package var indexIntervalBytes: Int
    /// Size of a segment's offset index at which the segment is closed.
    package var indexBytes: Int
    /// -1: no limit.
    package var retentionBytes: Int64
    /// -1: no limit.
    package var retentionMilliseconds: Milliseconds
    /// How long an idle producer is remembered.
    package var producerMilliseconds: Milliseconds
    /// `nil` for a log that does not upload.
    package var localRetention: LocalRetention?
    /// The time that merged extents may span: `segment.ms`, before local retention shortens it.
    package var extentMilliseconds: Milliseconds
    package var isCompacted = false
    /// The latest act on the topic that these limits take into account; 0 without one.
    package var latestAct: Int64 = 0

    package init(
        segmentBytes: Int = 1 << 30,
        segmentMilliseconds: Milliseconds = 604_800_000,
        indexIntervalBytes: Int = 4096,
        indexBytes: Int = 10 << 20,
        retentionBytes: Int64 = -1,
        retentionMilliseconds: Milliseconds = 604_800_000,
        producerMilliseconds: Milliseconds = 86_400_000
    ) {
        self.segmentBytes = segmentBytes
        self.segmentMilliseconds = segmentMilliseconds
        extentMilliseconds = segmentMilliseconds
        self.indexIntervalBytes = indexIntervalBytes
        self.indexBytes = indexBytes
        self.retentionBytes = retentionBytes
        self.retentionMilliseconds = retentionMilliseconds
        self.producerMilliseconds = producerMilliseconds
    }
}
