import ServerDefaults

/// The settings and limits of the transaction coordinator.
package struct TransactionSettings: Sendable {
    /// The longest string of the protocol, and of a record's key.
    package static let maxIDBytes = Int(Int16.max)
    /// The longest id that a coordinator of release 0.2.0 serves.
    package static let maxIDBytesAtLevel2 = 1_024

    package var options = TransactionOptions()
    /// The node's memory for transactional ids.
    package var idShare = MemoryShare()
    /// The node's memory for producers.
    ///
    /// A partition cannot refuse a transaction marker, which adds the producer to its state. So the
    /// coordinator checks this limit when it creates a transactional id.
    package var producerShare = MemoryShare()
    /// The fewest records between two snapshots of a partition of `__transaction_state`.
    package var snapshotRecords: Int64 = 10_000
    /// How many older records stay in the log when it is truncated, for tools that follow it.
    package var keptRecords: Int64 = 5_000

    package init() {}
}
