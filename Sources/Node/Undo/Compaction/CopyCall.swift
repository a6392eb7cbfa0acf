import Bytes

/// A request to the leader of a compacted partition, or of its copy.
struct CopyCall: Sendable, Equatable, BinaryCodable {
    enum Step: UInt8, Sendable, BinaryCodable {
        /// Of a source: the batches from the offset on, hidden ones too.
        case read = 1
        /// Of a source: its offsets, once a majority has confirmed the leader.
        case inspect = 2
        /// Of a copy: to copy up to the offset.
        case advance = 3
        /// Of a copy: to copy the rest, and to become an ordinary log.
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

/// What a leader has committed, in response to a ``CopyCall``.
struct CopyReport: Sendable, BinaryCodable {
    /// With the hidden records.
    var start: Int64 = 0
    var visibleStart: Int64 = 0
    /// Of a copy: where the source's batches end.
    var end: Int64 = 0
    /// Of a source: how far its compaction is decided.
    var compactedBefore: Int64 = 0
    /// Of a copy: it was restored from a recovery point without the records below.
    var lostBefore: Int64 = 0
    var isFinished = false
    var records = ByteSlice()

    static let layout = Layout(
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
        { $0.start <= $0.visibleStart && $0.visibleStart <= $0.end },
        else: { .invalidLength($0.start) }
    )
}
