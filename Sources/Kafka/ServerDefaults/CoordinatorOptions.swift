import Platform

/// The settings of classic groups and of committed offsets.
package struct GroupCoordinatorOptions: Sendable {
    package var initialRebalanceDelay: Milliseconds = 3_000
    package var minSessionTimeout: Milliseconds = 6_000
    package var maxSessionTimeout: Milliseconds = 1_800_000
    package var maxGroupSize = Int(Int32.max)
    package var offsetMetadataMaxBytes = 4096
    /// From feature level 4 on, the value of a majority of the nodes applies instead.
    package var offsetsRetention: Milliseconds = 10_080 * 60_000
    package var retentionCheckInterval: Milliseconds = 600_000

    package init() {}
}

/// The settings of the transaction coordinator.
package struct TransactionOptions: Sendable {
    package var maxTimeout: Milliseconds = 900_000
    package var idExpiration: Milliseconds = 604_800_000
    package var expirationCheckInterval: Milliseconds = 3_600_000
    /// How long a request waits for an earlier change of its id before CONCURRENT_TRANSACTIONS.
    package var maxHold: Milliseconds = 100
    /// Per partition of `__transaction_state`.
    package var maxIDs = 100_000
    /// Per partition of `__transaction_state`.
    package var maxOpenTransactions = 10_000
    /// Limited because each added partition logs all partitions of the transaction again.
    package var maxPartitionsPerTransaction = 10_000

    package init() {}
}
