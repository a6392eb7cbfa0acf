import Bytes
import KafkaProtocol
import Platform

/// What a mirrored partition holds, beyond its offsets; the defaults claim nothing.
package struct MirrorContents: Sendable, Equatable, BinaryCodable {
    /// The raw values are on the wire.
    package enum Redundancy: UInt8, Sendable, BinaryCodable {
        case unknown
        /// The source continues the log now, and no record is known to be only here.
        case redundant
        case hasOwnRecords
    }

    package var redundancy = Redundancy.unknown
    /// The mirror reveals hidden records if the source's start goes back below this offset.
    package var revealsBefore: Offset = 0
    /// The latest act that hides records; 0 if none does.
    package var latestAct: Int64 = 0
    /// An estimate of the bytes from the log's start to the source's end; 0 without
    /// `retention.bytes`.
    package var retainedBytes: Int64 = 0
    /// The visible part of ``MirrorHistory/lostAtSource``.
    package var lostAtSource: [Range<Offset>] = []
    /// The mirror's own compaction may have removed records below this offset.
    package var compactedBefore: Offset = 0

    package init() {}

    package static let layout = Layout.constant(Self())
        .then(\.redundancy)
        .then(\.revealsBefore)
        .then(\.latestAct)
        .then(\.retainedBytes)
        .then(\.lostAtSource, as: MirrorHistory.ranges)
        .then(\.compactedBefore)
}
