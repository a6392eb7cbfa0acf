import KafkaProtocol

/// A request that may change the state of a transactional id.
package enum TransactionRequest: Sendable, Equatable {
    /// InitProducerId; a producer that recovers from an error states its `current` identity.
    case initialize(timeoutMilliseconds: Int32, current: ProducerIdentity?)
    /// AddPartitionsToTxn, AddOffsetsToTxn, or the first write to a partition under KIP-890.
    case add([TopicPartition], ProducerIdentity, TransactionProtocol)
    /// EndTxn.
    case end(TransactionMarker.Outcome, ProducerIdentity, TransactionProtocol)
}

/// A reply of the transaction coordinator.
package struct TransactionReply: Sendable, Equatable {
    package let code: ErrorCode
    /// The identity to continue with, after InitProducerId and after EndTxn under KIP-890.
    package let producer: ProducerIdentity?
    /// Set if the reply rests on a read alone: it holds only if that term's leader still leads.
    package var unconfirmedEpoch: LeaderEpoch?

    package init(_ code: ErrorCode, producer: ProducerIdentity? = nil) {
        self.code = code
        self.producer = producer
    }
}

/// Work that the transaction coordinator needs done outside.
package enum TransactionAction: Sendable, Equatable {
    /// The outcome goes to ``TransactionCoordinatorShard/producerIDAllocated(_:for:now:)``.
    case allocateProducerID(id: String)
    /// One attempt, for ``TransactionCoordinatorShard/markersWritten(_:for:now:)``.
    case writeMarkers(id: String, TransactionMarker, TransactionProtocol, [TopicPartition])
}

/// What happened to a transactional id, for metrics and logs.
package enum TransactionEvent: Sendable, Equatable {
    package enum Limit: Sendable {
        case ids, openTransactions, partitions, memory
    }

    case completed(TransactionMarker.Outcome)
    case timedOut
    /// InitProducerId aborted an open transaction.
    case fenced
    case producerIDRotated
    /// A new leader found the transaction prepared.
    case resumed
    /// The first of the partitions whose marker has to be sent again, after that many attempts.
    case markerFailed(TopicPartition, ErrorCode, attempts: Int)
    case expired
    case refused(Limit)
}

/// Receives the events of a leading transaction coordinator, on its loop.
package protocol TransactionObserver {
    func record(_ event: TransactionEvent, id: String)
    func openTransactionsChanged(by difference: Int)
}
