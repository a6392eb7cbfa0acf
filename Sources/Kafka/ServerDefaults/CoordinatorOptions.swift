/// The settings of classic groups and of committed offsets; times are in milliseconds.
package struct GroupCoordinatorOptions: Sendable {
    package var initialRebalanceDelay: Int64 = 3_000
    package var minSessionTimeout: Int64 = 6_000
    package var maxSessionTimeout: Int64 = 1_800_000
    package var maxGroupSize = Int(Int32.max)
    package var offsetMetadataMaxBytes = 4096
    /// From feature level 4 on, the value of a majority of the nodes applies instead.
    package var offsetsRetention = Int64(10_080 * 60_000)
    package var retentionCheckInterval: Int64 = 600_000

    package init() {}
}

/// The settings of the transaction coordinator; times are in milliseconds.
package struct TransactionOptions: Sendable {
    package var maxTimeout: Int64 = 900_000
    package var idExpiration: Int64 = 604_800_000
    package var expirationCheckInterval: Int64 = 3_600_000
    /// How long a request waits for an earlier change of its id before CONCURRENT_TRANSACTIONS.
    package var maxHold: Int64 = 100
    /// Per partition of `__transaction_state`.
    package var maxIDs = 100_000
    /// Per partition of `__transaction_state`.
    package var maxOpenTransactions = 10_000
    /// Limited because each added partition logs all partitions of the transaction again.
    package var maxPartitionsPerTransaction = 10_000

    package init() {}
}
