import KafkaProtocol
import NodeCore

/// The transaction that a batch belongs to, as its request names it.
package struct TransactionContext: Sendable, Equatable {
    /// The transactional id.
    package let id: String
    /// Whether the request itself adds its partitions to the transaction (KIP-890); otherwise the
    /// client has added them.
    package let addsPartition: Bool

    package init(id: String, addsPartition: Bool) {
        self.id = id
        self.addsPartition = addsPartition
    }
}

/// Asks a transaction coordinator whether partitions are in a producer's ongoing transaction.
package struct VerificationRequest: Sendable, Equatable {
    package let transaction: TransactionContext
    package let producer: ProducerIdentity
    package var partitions: [PartitionReference]

    package init(
        transaction: TransactionContext,
        producer: ProducerIdentity,
        partitions: [PartitionReference]
    ) {
        self.transaction = transaction
        self.producer = producer
        self.partitions = partitions
    }
}
