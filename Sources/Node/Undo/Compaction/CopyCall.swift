import Bytes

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
    var offset: Int64 = 0

    static let layout = Layout(
        Self.init,
        fields: Field(\.step),
        Field(\.group),
        Field(\.offset, as: .standard.nonNegative)
    )
}

/// A leader's committed state, in response to a ``CopyCall``.
struct CopyReport: Sendable, BinaryCodable {
    /// The log start, including hidden records.
    var start: Int64 = 0
    var visibleStart: Int64 = 0
    /// For a copy: where the source's batches end.
    var end: Int64 = 0
    /// For a source: how far its compaction is decided.
    var compactedBefore: Int64 = 0
    /// For a copy: it was restored from a recovery point without the records below this offset.
    var lostBefore: Int64 = 0
    var isFinished = false
    var records = ByteSlice()

    static let layout = Layout<Self>(
        Self.init,
        fields: Field(\.start, as: .standard.nonNegative),
        Field(\.visibleStart),
        Field(\.end),
        Field(\.compactedBefore, as: .standard.nonNegative),
        Field(\.lostBefore, as: .standard.nonNegative),
        Field(\.isFinished, as: .nonZero),
        Field(\.records, as: .rest)
    )
    .require(
        { (part: Self) in part.start <= part.visibleStart && part.visibleStart <= part.end },
        else: { .invalidLength($0.start) }
    )
}
