import KafkaProtocol
import Platform

/// The open and the aborted transactions of a partition, according to its committed batches.
package struct TransactionState: Sendable, Equatable {
    package struct Open: Sendable, Equatable {
        package let producerID: Int64
        package let firstOffset: Offset
        /// When this replica got the first batch; replicas differ in it.
        ///
        /// Metrics report it, and a mirror judges by it whether its source may have dropped the marker.
        package let since: ClusterTime
    }

    /// At either limit the partition's leader lets no further transaction begin.
    package static let maxOpen = 10_000
    package static let maxAborted = 1_000_000

    /// Oldest first.
    package private(set) var open: [Open] = []
    package internal(set) var aborted = AbortedIndex()
    /// Whether the log has ever had a transaction or a marker.
    package private(set) var isUsed = false

    init() {}

    init(open: [Open], aborted: AbortedIndex) {
        self.open = open
        self.aborted = aborted
        isUsed = true
    }

    mutating func begin(_ transaction: Open) {
        isUsed = true
        open.append(transaction)
    }

    /// Records a committed marker; `start` is the first offset of its producer's open transaction,
    /// if there is one.
    mutating func end(_ marker: TransactionMarker, at offset: Offset, start: Offset?) {
        isUsed = true
        guard let start else { return }
        open.remove(at: open.firstPosition { $0.firstOffset >= start })
        guard marker.outcome == .abort else { return }
        aborted.append(
            AbortedTransaction(
                producerID: marker.producer.id,
                firstOffset: start,
                markerOffset: offset
            )
        )
    }
}

extension PartitionLog {
    /// Where the oldest open transaction begins, or else the log's end; the same on every replica.
    package var firstUnstableOffset: Offset {
        producers.transactions.open.first?.firstOffset ?? logEndOffset
    }

    /// How far a `read_committed` consumer may read; never below the visible start.
    package var lastStableOffset: Offset { max(firstUnstableOffset, visibleStartOffset) }
}
