import Bytes
import KafkaProtocol
import Platform

/// Makes batches of any number of records by copying the beginning of the largest one.
///
/// The first value carries the send time, as in a ``ProduceTemplate``.
struct BatchTemplate: Sendable {
    private let largest: ByteSlice
    /// The length of a batch of `index + 1` records.
    private let lengths: [Int]
    private let markerOffset: Int

    init(records: Int, recordBytes: Int) {
        precondition(recordBytes >= ProduceTemplate.markerBytes, "values of \(recordBytes) bytes")
        largest = ProduceTemplate.batch(records, of: recordBytes, seed: 0, compressible: false)
        var reader = ByteReader(largest.dropFirst(RecordBatch.headerBytes))
        var lengths: [Int] = []
        while let length = try? reader.readVarint(), (try? reader.skip(Int(length))) != nil {
            lengths.append(RecordBatch.headerBytes + reader.position)
        }
        self.lengths = lengths
        let value = ProduceTemplate.valueOffset(in: largest, at: RecordBatch.headerBytes)
        markerOffset = value + ProduceTemplate.magic.count
    }

    var maxBytes: Int { largest.count }

    /// Writes a batch into `storage`, which has ``maxBytes`` of space at `offset`.
    func write(
        records: Int,
        _ variables: ProduceTemplate.Variables,
        into storage: ByteStorage,
        at offset: Int
    ) -> ByteSlice {
        let batch = storage.slice(offset..<offset + lengths[records - 1])
        let target = UnsafeMutableRawBufferPointer(
            start: storage.start + offset,
            count: batch.count
        )
        largest.prefix(batch.count).withUnsafeBytes { target.copyMemory(from: $0) }
        batch.patchBigEndian(Int32(batch.count - RecordBatch.lengthPrefixBytes), at: 8)
        batch.patchBigEndian(Int32(records - 1), at: 23)
        batch.patchBigEndian(Int32(records), at: 57)
        variables.patch(batch, at: 0)
        batch.patchBigEndian(variables.departure, at: markerOffset)
        let checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: target[21...]))
        batch.patchBigEndian(checksum, at: 17)
        return batch
    }
}
