import Bytes
import KafkaProtocol
import Platform

/// The counts of one cleaning pass.
package struct CleaningCounts: Sendable, Equatable {
    package var supersededRecords = 0
    package var droppedTombstones = 0
    package var abortedRecords = 0
    package var droppedMarkers = 0
    /// The records without a key in the newly compacted part, which are kept.
    package var keylessRecords = 0
    /// The unreadable batches in the newly compacted part, which are kept.
    package var unreadableBatches = 0
}

/// Decides, batch by batch, which records survive a pass.
///
/// A record is removed if the map has a later record with its key, if it is a tombstone below
/// `dropBefore`, or if it is aborted and below `upTo`. A marker below `dropBefore` is removed once
/// no record of its transaction is left. Everything else stays, including records without a key and
/// unreadable batches. An unreadable batch may hold a value for any key, so no tombstone after it
/// is dropped. Batches must be passed in offset order, first to ``map(_:in:)``.
final class BatchCleaner: @unchecked Sendable {
    // Unchecked: used by one step of its pass at a time.
    private let keys: KeyMap
    private let decoder = RecordDecoder()
    private let producers: [Int64: ProducerTable.Producer]
    private let upTo: Offset
    private var dropBefore: Offset
    private var aborted: AbortedBatches
    /// The transactions as of the last batch given to ``changes(_:)``, which runs ahead of
    /// ``clean(_:)``.
    private(set) var checked = TransactionTracker()
    /// The caller sets this to the value that ``checked`` had before the first batch of a rewrite.
    var cleaned = TransactionTracker()
    private(set) var counts = CleaningCounts()
    /// The uncompressed record bytes examined so far, which measure CPU time.
    private(set) var decodedBytes = 0
    /// Bytes of the batches that ``clean(_:)`` has returned.
    private(set) var keptBytes = 0

    init(keys: KeyMap, upTo: Offset, dropBefore: Offset, producers: ProducerTable) {
        self.keys = keys
        self.upTo = upTo
        self.dropBefore = dropBefore
        self.producers = producers.producers
        aborted = AbortedBatches(producers.transactions.aborted)
    }

    /// Adds the keys of the records in `range`; returns the offset of the first that does not fit.
    func map(_ batch: RecordBatch, in range: Range<Offset>) -> Offset? {
        #if CHRONIK_PLANT
        let isAborted =
            PlantedMistake.inForce != .abortedRecordSupersedes && aborted.contains(batch)
        #else
        let isAborted = aborted.contains(batch)
        #endif
        guard holdsData(batch), !isAborted else { return nil }
        guard let records = records(of: batch) else {
            counts.unreadableBatches += 1
            return nil
        }
        let (keys, start, end) = (keys, range.lowerBound, range.upperBound)
        var keyless = 0
        let unmapped = records.firstOffset { record in
            guard record.offset >= start, record.offset < end else { return false }
            guard let key = record.key else {
                keyless += 1
                return false
            }
            return !keys.put(key, at: record.offset)
        }
        counts.keylessRecords += keyless
        return unmapped
    }

    /// Whether ``clean(_:)`` would remove a record.
    func changes(_ batch: RecordBatch) -> Bool {
        if let marker = TransactionMarker(batch) {
            return !checked.end(marker) && batch.baseOffset < dropBefore
        }
        if isDroppedAsAborted(batch) { return true }
        let records = recordsToClean(of: batch)
        let isChanged = records?.firstOffset { fate(of: $0) != .kept } != nil
        if batch.isTransactional, holdsData(batch),
            !isChanged || records?.firstOffset(where: { fate(of: $0) == .kept }) != nil
        {
            checked.noteSurvivor(in: batch)
        }
        return isChanged
    }

    /// The remainder of the batch; `nil` if its offsets become a gap.
    func clean(_ batch: RecordBatch) -> RecordBatch? {
        guard let left = thin(batch), !left.isGap || isLastOfProducer(left) else { return nil }
        if holdsData(left) { cleaned.noteSurvivor(in: left) }
        keptBytes += left.bytes.count
        return left
    }

    private func thin(_ batch: RecordBatch) -> RecordBatch? {
        if let marker = TransactionMarker(batch) {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .markerDroppedEarly, batch.baseOffset < dropBefore {
                return nil
            }
            #endif
            if cleaned.end(marker) || batch.baseOffset >= dropBefore { return batch }
            counts.droppedMarkers += 1
            return nil
        }
        if isDroppedAsAborted(batch) {
            counts.abortedRecords += Int(batch.recordCount)
            return isLastOfProducer(batch) ? records(of: batch)?.removing { _ in true } : nil
        }
        var (superseded, dropped) = (0, 0)
        let thinned = recordsToClean(of: batch)?.removing { record in
            switch fate(of: record) {
            case .kept: return false
            case .superseded: superseded += 1
            case .expiredTombstone: dropped += 1
            }
            return true
        }
        counts.supersededRecords += superseded
        counts.droppedTombstones += dropped
        return thinned ?? batch
    }

    private func isDroppedAsAborted(_ batch: RecordBatch) -> Bool {
        holdsData(batch) && batch.baseOffset < upTo && aborted.contains(batch)
    }

    private enum Fate { case kept, superseded, expiredTombstone }

    private func fate(of record: BatchRecords.Entry) -> Fate {
        guard let key = record.key else { return .kept }
        if let newest = keys.offset(of: key) {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .newestRecordRemoved, newest < record.offset {
                return .superseded
            }
            #endif
            if newest > record.offset { return .superseded }
        }
        return !record.hasValue && record.offset < dropBefore ? .expiredTombstone : .kept
    }

    /// False for gaps and control batches; a control record's key is not a key of the topic.
    private func holdsData(_ batch: RecordBatch) -> Bool { !batch.isControl && !batch.isGap }

    private func recordsToClean(of batch: RecordBatch) -> BatchRecords? {
        guard holdsData(batch) else { return nil }
        let records = records(of: batch)
        if records == nil { dropBefore = min(dropBefore, batch.baseOffset) }
        return records
    }

    private func records(of batch: RecordBatch) -> BatchRecords? {
        let records = try? BatchRecords(batch, decoder: decoder)
        // The cost of an unreadable batch is unknown, so it counts as the maximum.
        decodedBytes += records?.byteCount ?? RecordDecoder.maxRecordBytes
        return records
    }

    /// Whether this is a producer's last batch, whose header keeps its sequence in case the
    /// checkpoint is rebuilt from segments.
    private func isLastOfProducer(_ batch: RecordBatch) -> Bool {
        producers[batch.producerID]?.recent.last?.baseOffset == batch.baseOffset
    }
}
