import Bytes
import Compression

/// Gives access to the uncompressed records of batches, in memory that it reuses.
///
/// Not safe for concurrent use.
package final class RecordDecoder {
    /// The most that the records of one compressed batch may take uncompressed.
    package static let maxRecordBytes = 64 << 20
    /// The size of the reused buffer, which fits any client's default batch; larger batches get
    /// their own memory.
    private static let keptBytes = 2 << 20

    private let limit: Int
    private let decompressor = Decompressor()
    private lazy var buffer = ByteStorage(capacity: min(limit, Self.keptBytes))

    /// Batches that decompress to more than `limit` bytes are refused.
    package init(limit: Int = maxRecordBytes) { self.limit = limit }

    /// The batch's records, uncompressed; valid until the next call.
    package func recordBytes(of batch: RecordBatch) throws(InvalidBatch) -> ByteSlice {
        let payload = batch.bytes.dropFirst(RecordBatch.headerBytes)
        guard batch.codec != 0 else { return payload }
        guard let codec = batch.compression else { throw .codec(batch.codec) }
        if let records = try decompress(payload, as: codec, into: buffer) { return records }
        // Pages that are not written to take no memory.
        guard limit > buffer.capacity,
            let records = try decompress(payload, as: codec, into: ByteStorage(capacity: limit))
        else { throw .decompressedTooLarge(limit: limit) }
        return records
    }

    /// `nil` when `output` is too small.
    private func decompress(
        _ payload: ByteSlice,
        as codec: Codec,
        into output: ByteStorage
    ) throws(InvalidBatch) -> ByteSlice? {
        do throws(DecompressionError) {
            let count = try payload.withUnsafeBytes { (input) throws(DecompressionError) in
                try decompressor.decompress(
                    input,
                    as: codec,
                    into: UnsafeMutableRawBufferPointer(start: output.start, count: output.capacity)
                )
            }
            return output.slice(0..<count)
        } catch {
            guard case .corrupt(let reason) = error else { return nil }
            throw .payload("the payload is not valid \(codec): \(reason)")
        }
    }
}
