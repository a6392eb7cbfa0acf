import Bytes
import Compression

/// Builds a batch: the broker's own records, and those of tools and tests.
package struct RecordBatchBuilder: ~Copyable {
    /// The raw value is the kind's bits in the batch's attributes.
    package enum Kind: Int16, Sendable {
        case plain = 0
        case transactional = 0x10
        case control = 0x30
    }

    private var writer: ByteWriter
    private let baseTimestamp: Int64
    private var maxTimestamp: Int64
    private(set) package var count: Int32 = 0
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1
    package var baseSequence: Int32 = -1
    package var kind = Kind.plain

    package init(baseTimestamp: Int64, capacity: Int = 512) {
        writer = ByteWriter(capacity: capacity)
        self.baseTimestamp = baseTimestamp
        maxTimestamp = RecordBatch.noTimestamp
        for _ in 0..<RecordBatch.headerBytes { writer.write(UInt8(0)) }
    }

    /// Length of the batch so far, in bytes.
    package var byteCount: Int { writer.count }

    package mutating func append(
        key: ByteSlice?,
        value: ByteSlice?,
        headers: [(key: String, value: ByteSlice?)] = [],
        timestamp: Int64? = nil
    ) {
        let timestamp = timestamp ?? baseTimestamp
        maxTimestamp = max(maxTimestamp, timestamp)
        let delta = timestamp - baseTimestamp
        var length = 1 + Self.size(of: delta) + Self.size(of: Int64(count))
        length += Self.size(ofField: key?.count) + Self.size(ofField: value?.count)
        length += Self.size(of: Int64(headers.count))
        for header in headers {
            length +=
                Self.size(ofField: header.key.utf8.count) + Self.size(ofField: header.value?.count)
        }
        writer.writeVarint(Int32(length))
        let start = writer.count
        writer.write(Int8(0))
        writer.writeVarlong(delta)
        writer.writeVarint(count)
        write(key)
        write(value)
        writer.writeVarint(Int32(headers.count))
        for header in headers {
            writer.writeVarint(Int32(header.key.utf8.count))
            writer.write(utf8: header.key)
            write(header.value)
        }
        precondition(writer.count - start == length, "a record's length is wrong")
        count += 1
    }

    /// The bytes of a zigzag varint.
    private static func size(of number: Int64) -> Int {
        (70 - (((number << 1) ^ (number >> 63)) | 1).leadingZeroBitCount) / 7
    }

    /// With its length; `nil` stands for null.
    private static func size(ofField count: Int?) -> Int {
        size(of: Int64(count ?? -1)) + (count ?? 0)
    }

    private mutating func write(_ bytes: ByteSlice?) {
        writer.writeVarint(Int32(bytes?.count ?? -1))
        bytes?.withUnsafeBytes { writer.write(contentsOf: $0) }
    }

    /// The batch, with offset 0 and no leader epoch.
    package consuming func finish() -> RecordBatch {
        precondition(count > 0, "a batch without records")
        let (base, last, producer) = (baseTimestamp, maxTimestamp, producerID)
        let (epoch, sequence, records) = (producerEpoch, baseSequence, count)
        let attributes = kind.rawValue
        let bytes = writer.finishContiguous()
        bytes.patchBigEndian(Int32(bytes.count - RecordBatch.lengthPrefixBytes), at: 8)
        bytes.patchBigEndian(Int32(-1), at: 12)
        bytes.patchBigEndian(Int8(2), at: 16)
        bytes.patchBigEndian(attributes, at: 21)
        bytes.patchBigEndian(records - 1, at: 23)
        bytes.patchBigEndian(base, at: 27)
        bytes.patchBigEndian(last, at: 35)
        bytes.patchBigEndian(producer, at: 43)
        bytes.patchBigEndian(epoch, at: 51)
        bytes.patchBigEndian(sequence, at: 53)
        bytes.patchBigEndian(records, at: 57)
        let batch = RecordBatch(committed: bytes)
        batch.updateChecksum()
        return batch
    }

    /// Like ``finish()``, with the records compressed.
    package consuming func finish(compressedBy compressor: Compressor) -> RecordBatch {
        let batch = finish()
        let records = batch.bytes.dropFirst(RecordBatch.headerBytes)
        return batch.replacingPayload(
            with: records.withUnsafeBytes(compressor.compress),
            codec: compressor.codec
        )
    }
}
