import Bytes
import Compression

/// The records of a stored batch, checked as a whole, for compaction to read and filter.
///
/// Valid until its decoder is used again. Nothing is allocated per record.
package struct BatchRecords {
    /// The fields that compaction decides by; `key` is valid only during the call that receives it.
    package struct Entry {
        package let offset: Offset
        package let key: UnsafeRawBufferPointer?
        package let hasValue: Bool
    }

    private let batch: RecordBatch
    private let bytes: ByteSlice

    /// Bytes of the records, uncompressed.
    package var byteCount: Int { bytes.count }

    /// - Throws: If a record is malformed, or the offsets do not ascend within the batch's range.
    ///   Release 0.1.0 stored records unchecked.
    package init(_ batch: RecordBatch, decoder: RecordDecoder) throws(InvalidBatch) {
        let bytes = try decoder.recordBytes(of: batch)
        try bytes.withUnsafeBytes { (raw) throws(InvalidBatch) in try Self.check(raw, of: batch) }
        self.batch = batch
        self.bytes = bytes
    }

    private static func check(
        _ raw: UnsafeRawBufferPointer,
        of batch: RecordBatch
    ) throws(InvalidBatch) {
        let (count, lastDelta) = (batch.recordCount, batch.lastOffsetDelta)
        guard count >= 0 else { throw .counts(records: count, lastOffsetDelta: lastDelta) }
        var walker = RecordWalker(raw)
        var previous: Int32 = -1
        for index in 0..<count {
            let record: RecordWalker.Entry
            do { record = try walker.next() } catch { throw .record(index: index, "\(error)") }
            guard record.offsetDelta > previous, record.offsetDelta <= lastDelta else {
                throw .record(index: index, "its offset delta is \(record.offsetDelta)")
            }
            previous = record.offsetDelta
        }
        guard walker.position == raw.count else {
            throw .payload("bytes follow the \(count) records that the batch states")
        }
    }

    /// The offset of the first record that satisfies `predicate`; later records are not examined.
    package func firstOffset(where predicate: (Entry) -> Bool) -> Offset? {
        var found: Offset?
        walk { entry, _, _ in
            if predicate(entry) { found = entry.offset }
            return found == nil
        }
        return found
    }

    /// The batch without the records that satisfy `isRemoved`, which is called once per record.
    ///
    /// Offsets, producer fields, codec and every kept record's bytes stay as they are. If nothing
    /// is removed, the result is the batch itself; if everything is, its header alone.
    package func removing(where isRemoved: (Entry) -> Bool) -> RecordBatch {
        var kept: ByteStorage?
        var length = 0
        var count: Int32 = 0
        var largest = RecordBatch.noTimestamp
        func copy(_ range: Range<Int>, to storage: ByteStorage) {
            guard let source = bytes.start else { return }
            (storage.start + length)
                .copyMemory(from: source + range.lowerBound, byteCount: range.count)
            length += range.count
        }
        let base = batch.baseTimestamp
        walk { entry, timestampDelta, range in
            if !isRemoved(entry) {
                count += 1
                largest = max(largest, base &+ timestampDelta)
                if let kept { copy(range, to: kept) }
            } else if kept == nil {
                let storage = ByteStorage(capacity: bytes.count - range.count)
                copy(0..<range.lowerBound, to: storage)
                kept = storage
            }
            return true
        }
        guard let kept else { return batch }
        if count > 0, batch.usesLogAppendTime { largest = batch.maxTimestamp }
        return thinned(to: kept.slice(0..<length), count: count, maxTimestamp: largest)
    }

    private func thinned(to records: ByteSlice, count: Int32, maxTimestamp: Int64) -> RecordBatch {
        // Clients expect no payload, not an empty stream, in a batch without records.
        let codec = count == 0 ? Codec.none : batch.compression ?? Codec.none
        let payload =
            codec == Codec.none ? records : records.withUnsafeBytes(Compressor(codec).compress)
        let result = batch.replacingPayload(with: payload, codec: codec)
        result.bytes.patchBigEndian(maxTimestamp, at: 35)
        result.bytes.patchBigEndian(count, at: 57)
        result.updateChecksum()
        return result
    }

    /// Calls `body` with each record, its timestamp delta and its byte range, while it returns
    /// true.
    @inline(__always)
    private func walk(_ body: (Entry, Int64, Range<Int>) -> Bool) {
        let base = batch.baseOffset.rawValue
        bytes.withUnsafeBytes { raw in
            var walker = RecordWalker(raw)
            while walker.position < raw.count {
                let start = walker.position
                guard let record = try? walker.next() else {
                    preconditionFailure("the checked record at byte \(start) is malformed")
                }
                let entry = Entry(
                    offset: Offset(base &+ Int64(record.offsetDelta)),
                    key: record.key.map { UnsafeRawBufferPointer(rebasing: raw[$0]) },
                    hasValue: record.value != nil
                )
                guard body(entry, record.timestampDelta, start..<walker.position) else { return }
            }
        }
    }
}
