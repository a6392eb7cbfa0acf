import Bytes
import KafkaProtocol
import Platform

/// A request to the leader of a compacted partition, or of its copy.
struct CopyCall: Sendable, Equatable, BinaryCodable {
    enum Step: UInt8, Sendable, BinaryCodable {
        /// For a source: returns the batches from the offset on, including hidden ones.
        case read = 1
        /// For a source: returns its offsets, once a majority has confirmed the leader.
        case inspect = 2
        /// For a copy: copies up to the offset.
        case advance = 3
        /// For a copy: copies the rest, and becomes an ordinary log.
        case finish = 4
    }

    let step: Step
    let group: UInt64
    var offset: Offset = 0

    static let layout = Layout(
        Self.init,
        fields: Field(\.step),
        Field(\.group),
        Field(\.offset, as: Int64.layout.nonNegative.typed(as: Offset.self))
    )
}

/// A leader's committed state, in response to a ``CopyCall``.
struct CopyReport: Sendable, BinaryCodable {
    /// The log start, including hidden records.
    var start: Offset = 0
    var visibleStart: Offset = 0
    /// For a copy: where the source's batches end.
    var end: Offset = 0
    /// For a source: how far its compaction is decided.
    var compactedBefore: Offset = 0
    /// For a copy: it was restored from a recovery point without the records below this offset.
    var lostBefore: Offset = 0
    var isFinished = false
    var records = ByteSlice()

    static let layout = Layout<Self>(
        Self.init,
        fields: Field(\.start, as: Int64.layout.nonNegative.typed(as: Offset.self)),
        Field(\.visibleStart),
        Field(\.end),
        Field(\.compactedBefore, as: Int64.layout.nonNegative.typed(as: Offset.self)),
        Field(\.lostBefore, as: Int64.layout.nonNegative.typed(as: Offset.self)),
        Field(\.isFinished, as: .nonZero),
        Field(\.records, as: .rest)
    )
    .require(
        { (part: Self) in part.start <= part.visibleStart && part.visibleStart <= part.end },
        else: { .invalidLength($0.start.rawValue) }
    )
}
