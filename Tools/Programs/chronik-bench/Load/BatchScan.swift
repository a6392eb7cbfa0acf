import Bytes
import Compression
import KafkaClient
import KafkaProtocol

/// Walks the batches of a fetch response by their headers; records are counted, not read.
struct BatchScan {
    struct Batch {
        let records: Int
        /// Bytes of the values if every value is as long as the first; of the records otherwise.
        let valueBytes: Int
        let departure: Int64?
    }

    private var rest: ByteSlice
    private let decoder: RecordDecoder?
    private(set) var nextOffset: Int64

    /// Counts the records at `offset` or above; with a `decoder`, it looks into compressed batches.
    init(_ bytes: ByteSlice, from offset: Int64, decoder: RecordDecoder? = nil) {
        self.decoder = decoder
        rest = bytes
        nextOffset = offset
    }

    /// The next batch; one that the response's size limit has cut is left to the next fetch.
    mutating func next() throws(ClientError) -> Batch? {
        while rest.count >= RecordBatch.lengthPrefixBytes {
            let length: Int32 = rest.loadBigEndian(at: 8)
            guard length >= RecordBatch.headerBytes - RecordBatch.lengthPrefixBytes else {
                throw .malformedResponse("a batch of \(length) bytes")
            }
            let end = RecordBatch.lengthPrefixBytes + Int(length)
            guard end <= rest.count else { return nil }
            let batch: RecordBatch
            do {
                batch = try RecordBatch.framed(rest)
            } catch {
                throw .malformedResponse("\(error)")
            }
            rest = rest.dropFirst(end)
            // A fetch begins with the whole batch that holds its offset.
            let skipped = max(0, nextOffset - batch.baseOffset.rawValue)
            guard batch.nextOffset.rawValue > nextOffset else { continue }
            nextOffset = batch.nextOffset.rawValue
            if batch.isControl { continue }
            let records = max(0, Int(batch.recordCount) - Int(skipped))
            let readable = try decompressed(batch)
            return Batch(
                records: records,
                valueBytes: Self.valueBytes(of: readable) * records,
                departure: skipped == 0 ? ProduceTemplate.departure(of: readable) : nil
            )
        }
        return nil
    }

    private func decompressed(_ batch: RecordBatch) throws(ClientError) -> RecordBatch {
        guard batch.codec != 0, let decoder else { return batch }
        do {
            return batch.replacingPayload(with: try decoder.recordBytes(of: batch), codec: .none)
        } catch {
            throw .malformedResponse("\(error)")
        }
    }

    /// The average size of a record without its framing.
    private static func valueBytes(of batch: RecordBatch) -> Int {
        guard batch.recordCount > 0 else { return 0 }
        if batch.codec == 0, let first = ProduceTemplate.firstValueBytes(of: batch) { return first }
        return (batch.bytes.count - RecordBatch.headerBytes) / Int(batch.recordCount)
    }
}
