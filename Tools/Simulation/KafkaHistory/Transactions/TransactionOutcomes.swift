import KafkaProtocol

/// How each transaction ended, from its producer's responses, the consumers and the markers.
///
/// Where those disagree, a transaction was read although aborted, lost although committed, or torn.
struct TransactionOutcomes {
    enum Outcome {
        case committed, aborted
        /// Its commit got no response, and its records were deleted before anybody saw them.
        case undecided
    }

    /// The first sign of each outcome, in words.
    private struct Evidence {
        var ofCommit: String?
        var ofAbort: String?
        var firstReadAt: Int?
    }

    private struct Position: Hashable {
        let topicPartition: TopicPartition
        let offset: Int64
    }

    let ledger: TransactionLedger
    private let produces: ProduceLedger
    private var evidence: [Evidence]
    /// Tombstones have no label, and are known by their acknowledged offsets.
    private var tombstones: [Position: Int] = [:]

    init(
        _ events: [HistoryEvent],
        _ ledger: TransactionLedger,
        _ produces: ProduceLedger,
        _ replicas: [ReplicaContent]
    ) {
        self.ledger = ledger
        self.produces = produces
        evidence = Array(repeating: Evidence(), count: ledger.transactions.count)
        guard !evidence.isEmpty else { return }
        for produce in produces.produces where produce.value == nil {
            guard let partition = produce.topicPartition, let offset = produce.offset else {
                continue
            }
            tombstones[Position(topicPartition: partition, offset: offset)] = ledger.transaction(
                of: produce
            )
        }
        for (now, event) in events.enumerated() {
            guard case .poll(let process, let partition, let entries) = event.what,
                ledger.topics.contains(partition.topic)
            else { continue }
            for entry in entries {
                guard let index = transaction(of: entry, in: partition),
                    evidence[index].firstReadAt == nil
                else { continue }
                evidence[index].firstReadAt = now
                evidence[index].ofCommit = "\(process) read offset \(entry.offset) of \(partition)"
            }
        }
        for replica in replicas { takeMarkers(of: replica) }
    }

    private mutating func takeMarkers(of replica: ReplicaContent) {
        for (entry, marker) in replica.transactional {
            guard let marker, let index = transaction(of: entry, in: replica.topicPartition) else {
                continue
            }
            var words: String { "\(replica.name) has offset \(entry.offset) marked \(marker)" }
            switch marker {
            case .commit: evidence[index].ofCommit = evidence[index].ofCommit ?? words
            case .abort: evidence[index].ofAbort = evidence[index].ofAbort ?? words
            }
        }
    }

    private func transaction(of entry: HistoryEvent.Entry, in partition: TopicPartition) -> Int? {
        guard let label = produces.label(in: partition.topic, key: entry.key, value: entry.value)
        else {
            return tombstones[Position(topicPartition: partition, offset: entry.offset)]
        }
        return produces[label].flatMap(ledger.transaction)
    }

    subscript(index: Int) -> Outcome {
        switch ledger.transactions[index].response {
        case .ok: .committed
        case .fail: .aborted
        case .invoke, .unknown:
            if evidence[index].ofCommit != nil {
                .committed
            } else {
                evidence[index].ofAbort == nil ? .undecided : .aborted
            }
        }
    }

    /// A record outside any transaction counts as committed.
    func outcome(of produce: ProduceLedger.Produce) -> Outcome {
        ledger.transaction(of: produce).map { self[$0] } ?? .committed
    }

    /// When a client first learned that the transaction is committed.
    func knownCommittedAt(_ index: Int) -> Int? {
        [ledger.transactions[index].commitAcknowledgedAt, evidence[index].firstReadAt]
            .compactMap { $0 }.min()
    }

    func check(_ violate: (HistoryViolation.Rule, String) -> Void) {
        for (transaction, found) in zip(ledger.transactions, evidence) {
            let name = transaction.name
            switch (transaction.response, found.ofCommit, found.ofAbort) {
            case (.fail, let sign?, _):
                violate(.abortedRead, "\(name) was not committed, but \(sign)")
                continue
            case (.ok, _, let sign?):
                violate(.committedTransactionLost, "\(name) was committed, but \(sign)")
            case (_, let commit?, let abort?):
                violate(.tornTransaction, "\(name): \(commit), but \(abort)")
            default: break
            }
            if let read = found.firstReadAt, read < transaction.commitInvokedAt ?? .max {
                violate(.abortedRead, "\(name) was still open when \(found.ofCommit ?? "read")")
            }
        }
    }
}
