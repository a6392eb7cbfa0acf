import Bytes
import KafkaProtocol
import Platform

/// A search for the first record with at least a timestamp, to be performed where blocking is allowed.
///
/// Batch headers and the time index narrow the search; only batches that may hold the record are
/// decompressed.
package struct TimeLookup: Sendable {
    /// The segments that may hold the record, oldest first.
    let segments: [Segment]
    let epochs: LeaderEpochs
    /// The first batch after them, in memory, that may hold it.
    let batch: RecordBatch?
    let timestamp: Int64
    /// Records below this offset do not count.
    let start: Offset

    package struct Found: Sendable, Equatable {
        package let offset: Offset
        package let timestamp: Int64
    }

    /// Where to continue if this search finds nothing; `nil` if no later batch can hold the record.
    package var continuation: Offset? { batch?.nextOffset }

    package var isEmpty: Bool { segments.isEmpty && batch == nil }

    /// - Throws: ``SegmentDamage`` or `FileError`.
    package func perform() throws -> Found? {
        let decoder = RecordDecoder()
        for segment in segments {
            var reader = try reader(of: segment)
            while let batch = try reader.next() {
                guard batch.maxTimestamp >= timestamp, batch.lastOffset >= start else { continue }
                if let found = first(in: batch, decoder) { return found }
            }
        }
        return batch.flatMap { first(in: $0, decoder) }
    }

    /// A reader that begins after the last batch that the time index shows to be too early.
    private func reader(of segment: Segment) throws -> SegmentReader {
        if let entry = try SegmentIndex(segment: segment).entry(before: timestamp),
            entry.offset >= start
        {
            var reader = try SegmentReader(segment, from: entry.offset, epochs: epochs)
            let batch = try reader.next()
            if batch?.lastOffset == entry.offset, batch?.maxTimestamp == entry.timestamp {
                return reader
            }
            segment.files.isIndexDamaged = true
        }
        return try SegmentReader(segment, from: start, epochs: epochs)
    }

    private func first(in batch: RecordBatch, _ decoder: RecordDecoder) -> Found? {
        var found: Found?
        batch.forEachTimestamp(from: start, decoder) { record in
            if found == nil, record.timestamp >= timestamp { found = record }
        }
        return found
    }
}

/// A search for the largest timestamp of a log whose start lies inside a segment or a batch.
///
/// Their own largest timestamp may be that of a deleted record. To be performed where blocking is
/// allowed.
package struct LargestTimestampLookup: Sendable {
    /// The largest timestamp of the segments and batches that lie wholly in the log.
    let known: Int64
    let segment: Segment?
    let epochs: LeaderEpochs
    let batch: RecordBatch?
    let start: Offset

    /// Negative when no record has a timestamp.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`.
    package func perform() throws -> Int64 {
        var largest = known
        let decoder = RecordDecoder()
        func take(_ batch: RecordBatch) {
            batch.forEachTimestamp(from: start, decoder) { largest = max(largest, $0.timestamp) }
        }
        if let batch { take(batch) }
        guard let segment, segment.maxTimestamp > largest else { return largest }
        var reader = try SegmentReader(segment, from: start, epochs: epochs)
        while let batch = try reader.next() {
            guard batch.maxTimestamp > largest else { continue }
            if batch.baseOffset >= start { largest = batch.maxTimestamp } else { take(batch) }
        }
        return largest
    }
}

extension RecordBatch {
    /// Calls `body` with the offset and timestamp of each record from `start` on.
    ///
    /// Release 0.1.0 stored records unchecked. Those that cannot be read count as one record, with
    /// the batch's first offset and largest timestamp; those with an offset outside it are skipped.
    func forEachTimestamp(
        from start: Offset,
        _ decoder: RecordDecoder,
        _ body: (TimeLookup.Found) -> Void
    ) {
        let first = max(baseOffset, start)
        do {
            try decoder.recordBytes(of: self).withUnsafeBytes { records in
                var walker = RecordWalker(records)
                for _ in 0..<max(0, recordCount) {
                    let record = try walker.next()
                    let offset = offset(of: record)
                    guard offset >= first, offset <= lastOffset else { continue }
                    body(TimeLookup.Found(offset: offset, timestamp: timestamp(of: record)))
                }
            }
        } catch {
            body(TimeLookup.Found(offset: first, timestamp: maxTimestamp))
        }
    }
}
