import Bytes
import Compression

/// A topic's requirements for the records that are produced to it.
package struct RecordRules: Sendable {
    /// The timestamps that records may have; `nil` where the broker's time replaces them.
    package var timestamps: ClosedRange<Int64>?
    /// The compression of stored batches; `nil` keeps the producer's.
    package var compressor: Compressor?
    /// The largest batch that is stored, in bytes.
    package var maxBatchBytes: Int
    /// Whether every record must have a key, as in a compacted topic.
    package var requiresKeys: Bool

    package init(
        timestamps: ClosedRange<Int64>? = .min ... .max,
        compressor: Compressor? = nil,
        maxBatchBytes: Int = .max,
        requiresKeys: Bool = false
    ) {
        self.timestamps = timestamps
        self.compressor = compressor
        self.maxBatchBytes = maxBatchBytes
        self.requiresKeys = requiresKeys
    }

    /// A batch that passed its checks, with its uncompressed records.
    package struct Checked: Sendable {
        package let batch: RecordBatch
        /// Uncompressed; valid until the decoder's next call.
        package let records: ByteSlice
    }

    /// Whether the batch must be compressed anew to be stored.
    package func recompresses(_ batch: RecordBatch) -> Bool {
        compressor.map { $0.codec != batch.compression } ?? false
    }

    /// Checks every record of a batch that is not shared yet, and returns the batch to store.
    ///
    /// The result has the same bytes, unless the codec is not the topic's, or the header's largest
    /// timestamp is wrong, which is corrected in place.
    package func check(
        _ batch: RecordBatch,
        with decoder: RecordDecoder
    ) throws(InvalidBatch) -> Checked {
        try checkSize(of: batch.bytes.count)
        guard timestamps != nil || !batch.usesLogAppendTime else { throw .logAppendTime }
        let records = try decoder.recordBytes(of: batch)
        let largest = try records.withUnsafeBytes { (bytes) throws(InvalidBatch) in
            try largestTimestamp(of: batch, in: bytes)
        }
        if timestamps != nil, batch.maxTimestamp != largest || batch.usesLogAppendTime {
            batch.setCreateTime(largest: largest)
        }
        guard let compressor, recompresses(batch) else {
            return Checked(batch: batch, records: records)
        }
        let payload =
            compressor.codec == .none ? records : records.withUnsafeBytes(compressor.compress)
        try checkSize(of: RecordBatch.headerBytes + payload.count)
        return Checked(
            batch: batch.replacingPayload(with: payload, codec: compressor.codec),
            records: records
        )
    }

    private func checkSize(of bytes: Int) throws(InvalidBatch) {
        guard bytes <= maxBatchBytes else { throw .tooLarge(bytes: bytes, limit: maxBatchBytes) }
    }

    private func largestTimestamp(
        of batch: RecordBatch,
        in records: UnsafeRawBufferPointer
    ) throws(InvalidBatch) -> Int64 {
        let allowed = timestamps ?? .min ... .max
        let (base, count) = (batch.baseTimestamp, batch.recordCount)
        var walker = RecordWalker(records)
        var largest = RecordBatch.noTimestamp
        var index: Int32 = 0
        var rejections: Rejections?
        while index < count {
            let record: RecordWalker.Entry
            do { record = try walker.next() } catch { throw .record(index: index, "\(error)") }
            guard record.offsetDelta == index else {
                throw .record(index: index, "its offset delta is \(record.offsetDelta)")
            }
            let timestamp = base &+ record.timestampDelta
            if requiresKeys, record.key == nil {
                Rejections.add(index, .missingKey, timestamp, allowed, to: &rejections)
            } else if !allowed.contains(timestamp), timestamp != RecordBatch.noTimestamp {
                Rejections.add(index, .timestamp, timestamp, allowed, to: &rejections)
            }
            largest = max(largest, timestamp)
            index &+= 1
        }
        do { try walker.expectEnd() } catch {
            throw .payload("bytes follow the \(count) records that the batch states")
        }
        if let rejections { throw .rejected(rejections.records, first: rejections.first) }
        return largest
    }
}

/// The rejected records of one batch; a good batch never has one.
private struct Rejections {
    var records: [RejectedRecord]
    let first: String

    @inline(never)
    static func add(
        _ index: Int32,
        _ reason: RejectedRecord.Reason,
        _ timestamp: Int64,
        _ allowed: ClosedRange<Int64>,
        to rejections: inout Rejections?
    ) {
        let record = RejectedRecord(index: index, reason: reason)
        if let count = rejections?.records.count {
            if count < RejectedRecord.limit { rejections?.records.append(record) }
            return
        }
        let message: String =
            switch reason {
            case .missingKey: "record \(index) has \(reason.rawValue) (cleanup.policy)"
            case .timestamp:
                "record \(index) has the timestamp \(timestamp), outside \(allowed.lowerBound) to"
                    + " \(allowed.upperBound) (message.timestamp.before.max.ms and after.max.ms)"
            }
        rejections = Rejections(records: [record], first: message)
    }
}
