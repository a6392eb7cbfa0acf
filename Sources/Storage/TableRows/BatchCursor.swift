import Bytes
import KafkaProtocol
import Platform

/// A position in the uncompressed records of a batch, from which a writer can resume.
struct BatchCursor {
    let batch: RecordBatch
    private let bytes: ByteSlice
    private var walker: RecordWalker
    private var remaining: Int32
    /// The records before this offset have been passed.
    private(set) var passed = Int64.min

    /// Checks every record, so that a malformed batch adds no row; valid until `decoder` is reused.
    init(_ batch: RecordBatch, decoder: RecordDecoder) throws(InvalidBatch) {
        self.batch = batch
        bytes = try decoder.recordBytes(of: batch)
        walker = RecordWalker(UnsafeRawBufferPointer(start: bytes.start, count: bytes.count))
        remaining = batch.recordCount
        let lastDelta = batch.lastOffsetDelta
        guard remaining >= 0, lastDelta >= -1, batch.baseOffset.rawValue < .max - (1 << 32) else {
            throw .counts(records: remaining, lastOffsetDelta: lastDelta)
        }
        var (ahead, previous) = (walker, Int32(-1))
        for index in 0..<remaining {
            let delta: Int32
            do { delta = try ahead.next().offsetDelta } catch {
                throw .record(index: index, "\(error)")
            }
            guard delta > previous, delta <= lastDelta else {
                throw .record(index: index, "its offset delta is \(delta)")
            }
            previous = delta
        }
        do { try ahead.expectEnd() } catch {
            throw .payload("bytes follow the \(remaining) records that the batch states")
        }
    }

    /// The memory that the records take besides the batch itself.
    var decompressedBytes: Int { batch.codec == 0 ? 0 : bytes.count }

    /// Passes records until `body` returns a result for one, which stays the next record.
    mutating func advance<Result>(
        until body: (borrowing SourceRecord) -> Result?
    ) -> (offset: Int64, result: Result)? {
        let raw = UnsafeRawBufferPointer(start: bytes.start, count: bytes.count)
        while remaining > 0 {
            var ahead = walker
            let record = SourceRecord(from: &ahead, over: raw, of: batch)
            if let result = body(record) { return (record.offset, result) }
            (walker, remaining, passed) = (ahead, remaining - 1, record.offset + 1)
        }
        return nil
    }
}
