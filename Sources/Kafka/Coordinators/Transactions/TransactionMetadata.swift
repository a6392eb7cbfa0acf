import KafkaProtocol
import Platform

/// The state of a transactional id's latest transaction; the raw value is its status in the log.
///
///     empty ─► ongoing ─► prepareCommit ─► completeCommit ─► ongoing, or empty
///                 └─────► prepareAbort ──► completeAbort ──► ongoing, or empty
///
/// Under KIP-890 a producer may also abort without a transaction, which leads to `prepareAbort`.
package enum TransactionState: Int8, CaseIterable, Sendable {
    case empty, ongoing, prepareCommit, prepareAbort, completeCommit, completeAbort

    /// As DescribeTransactions and ListTransactions spell it.
    package var name: String {
        switch self {
        case .empty: "Empty"
        case .ongoing: "Ongoing"
        case .prepareCommit: "PrepareCommit"
        case .prepareAbort: "PrepareAbort"
        case .completeCommit: "CompleteCommit"
        case .completeAbort: "CompleteAbort"
        }
    }

    /// The outcome is decided, and markers are due.
    package var isPrepared: Bool { self == .prepareCommit || self == .prepareAbort }

    package var isOpen: Bool { self == .ongoing || isPrepared }

    package var outcome: TransactionMarker.Outcome? {
        switch self {
        case .empty, .ongoing: nil
        case .prepareCommit, .completeCommit: .commit
        case .prepareAbort, .completeAbort: .abort
        }
    }

    /// Whether the coordinator may write this state after `previous`, which is `nil` for a new id.
    func mayFollow(_ previous: TransactionState?) -> Bool {
        switch previous {
        case nil: self == .empty
        case .ongoing: isOpen
        case .prepareCommit: self == .completeCommit
        case .prepareAbort: self == .completeAbort
        case .empty, .completeCommit, .completeAbort:
            self == .empty || self == .ongoing || self == .prepareAbort
        }
    }
}

/// The protocol that a request speaks; the raw value is Kafka's `transaction.version`.
package enum TransactionProtocol: Int16, Sendable {
    /// All transactions of a producer share its epoch.
    case original = 0
    /// KIP-890: the end of each transaction raises the epoch.
    case epochPerTransaction = 2
}

/// The committed state of one transactional id.
package struct TransactionMetadata: Equatable, Sendable {
    package var producer: ProducerIdentity
    /// The producer id before the last transition; differs from the current one after a rotation.
    package var previousProducerID: Int64?
    /// Replaces the producer id once the prepared transaction completes.
    package var nextProducerID: Int64?
    /// The epoch that the current producer had before the last bump, and may still retry with.
    ///
    /// `nil` if the bump was for a new instance, which fences the old one.
    package var previousEpoch: Int16?
    package var timeoutMilliseconds: Int32
    package var state = TransactionState.empty
    /// Sorted.
    package var partitions: [TopicPartition] = []
    /// -1 before the first transaction of an epoch that InitProducerId gave out.
    package var startTimestamp: ClusterTime = -1
    package var updateTimestamp: ClusterTime
    package var transactionProtocol = TransactionProtocol.original

    /// The highest epoch that a client gets; the one above is kept for the marker that fences it.
    static let lastClientEpoch = Int16.max - 1

    /// An estimate of the memory that an id takes, without its name and its partitions.
    static let baseBytes = 256

    func byteCount(id: String) -> Int {
        Self.baseBytes + id.utf8.count + partitions.count * MemoryLayout<TopicPartition>.stride
    }

    var isEpochExhausted: Bool { producer.epoch >= Self.lastClientEpoch }

    /// The identity that the producer continues with after a prepared transaction.
    var nextProducer: ProducerIdentity {
        nextProducerID.map { ProducerIdentity(id: $0, epoch: 0) } ?? producer
    }

    /// Why a request of `other` is refused; `nil` for the current producer.
    func mismatch(with other: ProducerIdentity) -> ErrorCode? {
        if other.id != producer.id { return .invalidProducerIdMapping }
        return other.epoch == producer.epoch ? nil : .producerFenced
    }

    /// Whether `other` is the current producer as it was before the last bump or rotation.
    func succeeds(_ other: ProducerIdentity) -> Bool {
        guard other.epoch == previousEpoch else { return false }
        let wasRotated = producer.epoch == 0
        return other.id == (wasRotated ? previousProducerID : producer.id)
    }

    func contains(_ partition: TopicPartition) -> Bool {
        var range = partitions.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            if partitions[middle] == partition { return true }
            range =
                partitions[middle] < partition
                ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return false
    }

    /// The partitions by topic, both in order.
    package var partitionsByTopic: [(topic: String, partitions: [Int32])] {
        var topics: [(topic: String, partitions: [Int32])] = []
        for partition in partitions {
            if topics.last?.topic != partition.topic { topics.append((partition.topic, [])) }
            topics[topics.count - 1].partitions.append(partition.partition)
        }
        return topics
    }

    // MARK: Transitions

    private func moved(to state: TransactionState, at timestamp: ClusterTime) -> Self {
        var next = self
        next.state = state
        next.previousProducerID = producer.id
        next.updateTimestamp = timestamp
        return next
    }

    func initialized(timeoutMilliseconds: Int32, at timestamp: ClusterTime) -> Self {
        var next = moved(to: .empty, at: timestamp)
        next.timeoutMilliseconds = timeoutMilliseconds
        next.startTimestamp = -1
        return next
    }

    /// `added` holds no partition twice, and none of the transaction.
    func adding(
        _ added: [TopicPartition],
        in spoken: TransactionProtocol,
        at timestamp: ClusterTime
    )
        -> Self
    {
        var next = moved(to: .ongoing, at: timestamp)
        next.partitions = (partitions + added).sorted()
        next.transactionProtocol = spoken
        if state != .ongoing { next.startTimestamp = timestamp }
        return next
    }

    /// `nil` if the bump exhausts the epochs and there is no `freshID` to continue with.
    func prepared(
        _ outcome: TransactionMarker.Outcome,
        in spoken: TransactionProtocol,
        freshID: Int64?,
        at timestamp: ClusterTime
    ) -> Self? {
        var next = moved(to: outcome == .commit ? .prepareCommit : .prepareAbort, at: timestamp)
        next.transactionProtocol = spoken
        if state != .ongoing { next.startTimestamp = timestamp }
        guard spoken == .epochPerTransaction else { return next }
        next.previousEpoch = producer.epoch
        next.producer.epoch = min(producer.epoch, Self.lastClientEpoch) + 1
        guard isEpochExhausted else { return next }
        guard let freshID else { return nil }
        next.nextProducerID = freshID
        return next
    }

    /// An abort that the producer did not ask for; it raises the epoch in both protocols.
    func fenced(freshID: Int64?, at timestamp: ClusterTime) -> Self? {
        prepared(.abort, in: .epochPerTransaction, freshID: freshID, at: timestamp)
    }

    func completed(at timestamp: ClusterTime) -> Self {
        var next = moved(
            to: state == .prepareCommit ? .completeCommit : .completeAbort,
            at: timestamp
        )
        next.producer = nextProducer
        next.nextProducerID = nil
        next.partitions = []
        return next
    }
}
