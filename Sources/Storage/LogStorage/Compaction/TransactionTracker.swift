import KafkaProtocol
import Platform

/// Determines which batches are aborted; it is fastest for batches in offset order.
struct AbortedBatches {
    /// Offsets per lookup in the index; it bounds the entries that are held.
    private static let windowOffsets: Int64 = 1 << 14

    private let index: AbortedIndex
    private var window = Offset.zero..<Offset.zero
    /// The transactions that overlap the window, in order.
    private var byProducer: [Int64: [AbortedTransaction]] = [:]

    init(_ index: AbortedIndex) { self.index = index }

    mutating func contains(_ batch: RecordBatch) -> Bool {
        guard batch.isTransactional, !batch.isControl else { return false }
        let offset = batch.baseOffset
        if !window.contains(offset) {
            window = offset..<offset + Self.windowOffsets
            byProducer = Dictionary(grouping: index.overlapping(window), by: \.producerID)
        }
        guard let own = byProducer[batch.producerID] else { return false }
        let slot = own.firstPosition { $0.markerOffset > offset }
        return slot < own.count && own[slot].firstOffset <= offset
    }
}

/// Follows a cleaned log from its start, to find the markers whose transactions still have records.
struct TransactionTracker {
    /// The producers with a surviving transactional record since their last marker.
    private var withRecords: Set<Int64> = []

    mutating func noteSurvivor(in batch: RecordBatch) {
        if batch.isTransactional { withRecords.insert(batch.producerID) }
    }

    /// Returns whether a record of the transaction survives.
    mutating func end(_ marker: TransactionMarker) -> Bool {
        withRecords.remove(marker.producer.id) != nil
    }
}
