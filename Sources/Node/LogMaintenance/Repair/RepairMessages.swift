import Bytes
import KafkaProtocol
import NodeCore
import Platform

/// Asks a replica for its batches, from the one that holds the first of `offsets`.
struct RangeRequest: Sendable, Equatable, BinaryCodable {
    let partition: PartitionReference
    let offsets: Range<Offset>
    /// The bytes that the caller already has of a first batch that is too large for one response.
    let skippedBytes: Int

    init(_ partition: PartitionReference, offsets: Range<Offset>, skippedBytes: Int = 0) {
        self.partition = partition
        self.offsets = offsets
        self.skippedBytes = skippedBytes
    }

    static let layout = Layout(
        { Self($2, offsets: $0, skippedBytes: $1) },
        fields: Field(
            { $0.offsets },
            as: Int64.layout.nonNegative.typed(as: Offset.self).range
        ),
        Field(\.skippedBytes, as: .uint32),
        Field(\.partition)
    )
    .require({ !$0.offsets.isEmpty }, else: { .invalidLength($0.offsets.lowerBound.rawValue) })
}

/// The response to a ``RangeRequest``.
enum RangeResponse: Sendable, Equatable, BinaryCodable {
    /// Whole batches fill a response up to this size.
    static let targetBytes = 1 << 20
    /// A larger batch is sent in pieces of this size.
    static let maxBytes = 4 << 20

    /// Whole batches, gap batches included, or a piece of one large batch.
    case batches(ByteSlice, CleaningMarks)
    /// Retention or DeleteRecords has passed the first offset.
    case deleted(logStart: Offset)
    /// The replica is behind, or damaged at the same offset.
    case unavailable

    static let layout = Layout<Self>(cases: [
        Case(1, { .batches($1, $0) }, as: marks, .rest) {
            if case .batches(let bytes, let marks) = $0 { (marks, bytes) } else { nil }
        },
        Case(2, Self.deleted) {
            if case .deleted(let start) = $0 { start } else { nil }
        },
        Case(3, .unavailable),
    ]).ignoringTrailingBytes

    private static let marks = Layout(
        CleaningMarks.init(cleanedThrough:tombstonesDroppedBefore:),
        \.cleanedThrough,
        \.tombstonesDroppedBefore
    )
}
