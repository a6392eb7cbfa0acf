import Bytes
import KafkaProtocol
import Platform

/// A position between two batches of a segment, and the checks that the next batch must pass.
///
/// | field | is checked by |
/// |---|---|
/// | base offset | the end of the previous batch |
/// | length | the CRC, and the segment's size |
/// | leader epoch | the log's table of epochs |
/// | magic | its only value |
/// | all others | the CRC |
struct BatchCursor {
    /// The fields of a header that is consistent with its position; only ``BatchCursor/verify(_:)``
    /// confirms them.
    struct Header {
        let byteCount: Int
        let nextOffset: Offset
        let isGap: Bool
    }

    let segment: Segment
    private let epochs: LeaderEpochs
    /// The epoch that was looked up last.
    private var span = (epoch: LeaderEpoch.none, offsets: Offset.zero..<Offset.zero)
    private(set) var position: Int
    /// The base offset of the next batch.
    private(set) var offset: Offset

    init(_ segment: Segment, epochs: LeaderEpochs, at start: SegmentIndex.Location? = nil) {
        self.segment = segment
        self.epochs = epochs
        position = start?.position ?? 0
        offset = start?.baseOffset ?? segment.baseOffset
    }

    var isAtEnd: Bool { position >= segment.size }

    /// Parses and checks the next batch's header, with which `bytes` begin.
    func header(_ bytes: ByteSlice) throws(SegmentDamage) -> Header {
        let batch = RecordBatch(committed: bytes)
        let count = Int(bytes.loadBigEndian(at: 8, as: Int32.self)) + RecordBatch.lengthPrefixBytes
        let left = segment.size - position
        guard bytes[16] == 2, count >= RecordBatch.headerBytes, count <= left else {
            throw damage("no valid batch header")
        }
        let offsetsLeft = segment.nextOffset - offset
        let offsetCount = Int64(batch.lastOffsetDelta) + 1
        guard batch.baseOffset == offset, offsetCount > 0, offsetCount <= offsetsLeft,
            (count == left) == (offsetCount == offsetsLeft)
        else { throw damage("a batch with wrong offsets") }
        return Header(byteCount: count, nextOffset: offset + offsetCount, isGap: batch.isGap)
    }

    /// Checks the next batch, whose header has passed.
    mutating func verify(_ batch: RecordBatch) throws(SegmentDamage) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .readNotChecked { return }
        #endif
        guard batch.isIntact else { throw damage("a batch with a wrong CRC") }
        if !span.offsets.contains(batch.lastOffset) { span = epochs.span(at: batch.lastOffset) }
        // The epochs of batches below the log's start may be forgotten.
        guard batch.partitionLeaderEpoch == span.epoch || span.epoch == .none else {
            throw damage("a batch with a wrong leader epoch")
        }
    }

    mutating func advance(over header: Header) {
        position += header.byteCount
        offset = header.nextOffset
    }

    func damage(_ reason: String) -> SegmentDamage { damage(.mismatch(reason)) }

    func damage(_ cause: SegmentDamage.Cause) -> SegmentDamage {
        SegmentDamage(
            path: segment.files.logPath,
            offsets: min(offset, segment.nextOffset)..<segment.nextOffset,
            position: position,
            cause: cause
        )
    }
}
