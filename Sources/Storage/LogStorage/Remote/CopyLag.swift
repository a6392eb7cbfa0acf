import KafkaProtocol
import Platform

extension PartitionLog {
    /// The end of the records from `offset` on whose delayed upload is due.
    ///
    /// A segment is due once its newest record is `milliseconds` old, or `bytes` follow it; -1 is
    /// no limit. The unflushed batches count as a last segment, so an idle partition is uploaded
    /// completely.
    package func endOfDueRecords(
        from offset: Offset,
        bytes: Int64,
        milliseconds: Milliseconds,
        now: ClusterTime
    ) -> Offset {
        // A timestamp in the future counts as old, or it could delay the upload indefinitely.
        func isOld(_ timestamp: Int64) -> Bool {
            milliseconds >= 0
                && (timestamp > now.rawValue
                    || timestamp <= max(0, now.rawValue) - milliseconds.rawValue)
        }
        let waiting = segments[segments.firstPosition { $0.nextOffset > offset }...]
        var following = waiting.reduce(unflushedBytes) { $0 + $1.size }
        for segment in waiting {
            following -= segment.size
            guard isOld(segment.maxTimestamp) || (bytes >= 0 && following >= bytes) else {
                return max(offset, segment.baseOffset)
            }
        }
        let flushed = max(offset, flushedOffset)
        let newest = tail.batchOfMaxTimestamp(from: flushed)
        return isOld(newest?.maxTimestamp ?? RecordBatch.noTimestamp) ? logEndOffset : flushed
    }
}
