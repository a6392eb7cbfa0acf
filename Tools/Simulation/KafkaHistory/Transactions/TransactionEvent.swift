import KafkaProtocol

/// What a history says about transactions; a process is one instance of a transactional producer.
package enum TransactionEvent: Sendable {
    /// Transactions may write to the topic, and all its consumers are `read_committed`.
    case topic(String)
    case initialize(HistoryEvent.Phase, process: String, transactionalID: String)
    /// What the process sends from now on belongs to a new transaction.
    case begin(process: String)
    /// The transaction has consumed these offsets, and commits their end for the group.
    case offsets(process: String, group: String, TopicPartition, consumed: Range<Int64>)
    /// A transaction whose commit is never invoked must abort.
    case commit(HistoryEvent.Phase, process: String)
}
