import KafkaClient
import KafkaProtocol
import Platform
import TableRows

/// Passes the batches of one reading to a ``RowWriter``, and can resume where that has stopped.
struct BatchFeed: @unchecked Sendable {
    // Unchecked: it is a value that one thread at a time uses.
    /// The first offset that has not been passed on.
    private(set) var next: Offset
    /// Of the batch before ``next``.
    private(set) var epoch = LeaderEpoch.none
    private var records: FetchedRecords
    private var current: (batch: RecordBatch, isVisible: Bool)?
    private let range: UnreadRange

    init(_ reading: LogReading, for range: UnreadRange, of topic: String) {
        (next, self.range) = (range.start, range)
        records = FetchedRecords(
            reading.fetched,
            of: TopicPartition(topic: topic, partition: range.partition),
            in: range.start.rawValue..<(range.kind == .gap ? range.end.rawValue : .max)
        )
    }

    /// Returns why the writer has stopped; `nil` after the last batch.
    ///
    /// Call it on a worker.
    mutating func feed(_ rows: RowWriter) throws -> RowWriter.Stop? {
        while let (batch, isVisible) = try current ?? nextBatch() {
            current = (batch, isVisible)
            var (end, stop) = (batch.nextOffset.rawValue, RowWriter.Stop?.none)
            if isVisible {
                (end, stop) = try rows.append(
                    batch,
                    partition: range.partition,
                    from: next.rawValue
                )
            }
            if Offset(end) > max(next, batch.baseOffset) {
                // A batch without records may stand for offsets of several epochs.
                let isGap = batch.isGap || batch.isGapMarker
                (next, epoch) = (Offset(end), isGap ? .none : batch.partitionLeaderEpoch)
            }
            guard stop == nil else { return stop }
            current = nil
        }
        return nil
    }

    private mutating func nextBatch() throws -> (batch: RecordBatch, isVisible: Bool)? {
        guard let (batch, isVisible) = try records.nextBatch() else { return nil }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tableReadsAborted, !batch.isControl, !batch.isGap {
            return (batch, true)
        }
        #endif
        guard isVisible, range.kind == .gap, batch.nextOffset > range.end else {
            return (batch, isVisible)
        }
        // A deletion may have ended within a batch, and the table has the rest of it already.
        let all = try BatchRecords(batch, decoder: RecordDecoder())
        let thinned = all.removing { [end = range.end] in $0.offset >= end }
        return (thinned, !thinned.isGap)
    }
}
