import Bytes
import Compression
import Platform

/// One record batch of message format 2, as a view over its bytes.
///
/// Layout, integers most significant byte first:
///
///      0 base offset i64            43 producer id i64
///      8 length i32 (from byte 12)  51 producer epoch i16
///     12 partition leader epoch i32 53 base sequence i32
///     16 magic i8                   57 record count i32
///     17 CRC-32C u32 of byte 21 on  61 records
///     21 attributes i16
///     23 last offset delta i32
///     27 base timestamp i64
///     35 max timestamp i64
///
/// The broker assigns base offset and leader epoch, which the CRC leaves out; ``RecordRules``
/// checks the records.
package struct RecordBatch: Sendable, Equatable {
    package static let headerBytes = 61
    /// The bytes that the length field does not count: the base offset and the length itself.
    package static let lengthPrefixBytes = 12
    package static let noTimestamp: Int64 = -1

    /// The whole batch and nothing else.
    package let bytes: ByteSlice

    private init(unchecked bytes: ByteSlice) { self.bytes = bytes }

    package var baseOffset: Offset { Offset(bytes.loadBigEndian(at: 0)) }
    package var partitionLeaderEpoch: LeaderEpoch { LeaderEpoch(bytes.loadBigEndian(at: 12)) }
    package var checksum: UInt32 { bytes.loadBigEndian(at: 17) }
    package var attributes: Int16 { bytes.loadBigEndian(at: 21) }
    package var lastOffsetDelta: Int32 { bytes.loadBigEndian(at: 23) }
    package var baseTimestamp: Int64 { bytes.loadBigEndian(at: 27) }
    package var maxTimestamp: Int64 { bytes.loadBigEndian(at: 35) }
    package var producerID: Int64 { bytes.loadBigEndian(at: 43) }
    package var producerEpoch: Int16 { bytes.loadBigEndian(at: 51) }
    package var baseSequence: Int32 { bytes.loadBigEndian(at: 53) }
    package var recordCount: Int32 { bytes.loadBigEndian(at: 57) }

    // Wrapping: until the broker has assigned it, the base offset is whatever a client sent.
    package var lastOffset: Offset { Offset(baseOffset.rawValue &+ Int64(lastOffsetDelta)) }
    package var nextOffset: Offset { Offset(lastOffset.rawValue &+ 1) }
    package var codec: Int { Int(attributes & 0x07) }
    /// `nil` for a codec that does not exist.
    package var compression: Codec? { Codec(rawValue: UInt8(codec)) }
    package var usesLogAppendTime: Bool { attributes & 0x08 != 0 }
    package var isTransactional: Bool { attributes & 0x10 != 0 }
    package var isControl: Bool { attributes & 0x20 != 0 }
    package var hasProducer: Bool { producerID >= 0 }
    package var producer: ProducerIdentity { .init(id: producerID, epoch: producerEpoch) }

    /// Sequences count up to the largest Int32 and start again at 0.
    package var lastSequence: Int32 {
        Self.sequence(baseSequence, plus: lastOffsetDelta)
    }

    package static func sequence(_ base: Int32, plus delta: Int32) -> Int32 {
        let sum = Int64(base) + Int64(delta)
        return Int32(clamping: sum > Int64(Int32.max) ? sum - Int64(Int32.max) - 1 : sum)
    }

    // MARK: Creating

    /// A batch that was checked when it was appended.
    package init(committed bytes: ByteSlice) {
        precondition(bytes.count >= Self.headerBytes, "a committed batch of \(bytes.count) bytes")
        self.init(unchecked: bytes)
    }

    /// Validates the one batch that a producer sent for a partition, except for its records.
    ///
    /// `allowsTransactional` is for a caller that verifies the batch's transaction.
    package static func validated(
        _ bytes: ByteSlice,
        allowsTransactional: Bool = false
    ) throws(InvalidBatch) -> RecordBatch {
        let batch = try framed(bytes)
        guard batch.bytes.count == bytes.count else { throw .severalBatches }
        let crc = batch.computedChecksum
        guard crc == batch.checksum else {
            throw .checksum(found: crc, stated: batch.checksum)
        }
        guard batch.recordCount > 0, batch.lastOffsetDelta == batch.recordCount - 1 else {
            throw .counts(records: batch.recordCount, lastOffsetDelta: batch.lastOffsetDelta)
        }
        // The shortest record takes seven bytes; compressed ones may be shorter.
        let recordBytes = batch.bytes.count - headerBytes
        if batch.codec == 0, Int(batch.recordCount) > recordBytes / 7 {
            throw .counts(records: batch.recordCount, lastOffsetDelta: batch.lastOffsetDelta)
        }
        guard batch.compression != nil else { throw .codec(batch.codec) }
        guard !batch.isControl else { throw .control }
        if batch.isTransactional {
            guard allowsTransactional else { throw .transactional }
            guard batch.hasProducer else { throw .transactionalWithoutProducer }
        }
        if batch.hasProducer {
            guard batch.producerEpoch >= 0, batch.baseSequence >= 0 else {
                throw .producer(epoch: batch.producerEpoch, sequence: batch.baseSequence)
            }
        }
        return batch
    }

    /// The batch at the start of `bytes`, by its own length; any further bytes are ignored.
    package static func framed(_ bytes: ByteSlice) throws(InvalidBatch) -> RecordBatch {
        guard bytes.count >= 17 else { throw .truncated(bytes.count) }
        let magic = Int8(bitPattern: bytes[16])
        guard magic == 2 else { throw .magic(magic) }
        guard bytes.count >= headerBytes else { throw .truncated(bytes.count) }
        let length: Int32 = bytes.loadBigEndian(at: 8)
        guard length >= headerBytes - lengthPrefixBytes,
            Int(length) <= bytes.count - lengthPrefixBytes
        else { throw .length(length) }
        return RecordBatch(unchecked: bytes[0..<Int(length) + lengthPrefixBytes])
    }

    // MARK: Changes by the broker

    /// Writes the offset and epoch into the batch, which must not be shared yet.
    package func assign(baseOffset: Offset, leaderEpoch: LeaderEpoch) {
        bytes.patchBigEndian(baseOffset.rawValue, at: 0)
        bytes.patchBigEndian(leaderEpoch.rawValue, at: 12)
    }

    /// Stamps the batch with the broker's time, which changes its CRC.
    package func setLogAppendTime(_ milliseconds: Int64) {
        bytes.patchBigEndian(attributes | 0x08, at: 21)
        bytes.patchBigEndian(milliseconds, at: 35)
        updateChecksum()
    }

    /// Sets the header's timestamp to the records' largest, which changes the CRC.
    func setCreateTime(largest: Int64) {
        bytes.patchBigEndian(attributes & ~0x08, at: 21)
        bytes.patchBigEndian(largest, at: 35)
        updateChecksum()
    }

    /// A new batch with this one's header and the same records in another codec.
    package func replacingPayload(with payload: ByteSlice, codec: Codec) -> RecordBatch {
        var writer = ByteWriter(capacity: Self.headerBytes + payload.count)
        bytes.prefix(Self.headerBytes).withUnsafeBytes { writer.write(contentsOf: $0) }
        payload.withUnsafeBytes { writer.write(contentsOf: $0) }
        let batch = RecordBatch(unchecked: writer.finishContiguous())
        batch.bytes.patchBigEndian(Int32(batch.bytes.count - Self.lengthPrefixBytes), at: 8)
        batch.bytes.patchBigEndian(attributes & ~0x07 | Int16(codec.rawValue), at: 21)
        batch.updateChecksum()
        return batch
    }

    func updateChecksum() { bytes.patchBigEndian(computedChecksum, at: 17) }

    private var computedChecksum: UInt32 {
        bytes.withUnsafeBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[21...])) }
    }

    /// Whether the stated CRC is right; used for batches that were read from a disk.
    package var isIntact: Bool { computedChecksum == checksum }
}
