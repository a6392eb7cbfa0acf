import KafkaProtocol

/// A `read_committed` consumer skips no committed record of a topic that is not compacted.
struct CommittedReadChecks {
    private struct Required {
        let offset: Int64
        let name: String
        /// The rule that a consumer breaks by skipping it.
        let rule: HistoryViolation.Rule
    }

    private let topics: Set<String>
    /// By ascending offset.
    private var required: [TopicPartition: [Required]] = [:]
    private var positions: [Reader: Int64] = [:]

    init(
        topics: Set<String>,
        _ outcomes: TransactionOutcomes,
        _ produces: ProduceLedger,
        hasFaults: Bool
    ) {
        self.topics = topics
        for produce in produces.produces where topics.contains(produce.topic) {
            guard outcomes.outcome(of: produce) == .committed,
                let partition = produce.topicPartition,
                let offset = produces.acknowledgedOffset(of: produce, hasFaults: hasFaults)
            else { continue }
            var (name, rule) = (produce.name, HistoryViolation.Rule.pollOutOfOrder)
            if let index = outcomes.ledger.transaction(of: produce) {
                let transaction = outcomes.ledger.transactions[index]
                name += " in committed \(transaction.name)"
                rule = transaction.response == .ok ? .committedTransactionLost : .tornTransaction
            }
            required[partition, default: []].append(
                Required(offset: offset, name: name, rule: rule)
            )
        }
        required = required.mapValues { $0.sorted { $0.offset < $1.offset } }
    }

    mutating func check(
        _ events: [HistoryEvent],
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        for event in events {
            switch event.what {
            case .assign(let process, let partition, let offset)
            where topics.contains(partition.topic):
                positions[Reader(process: process, topicPartition: partition)] = offset
            case .poll(let process, let partition, let entries)
            where topics.contains(partition.topic):
                let reader = Reader(process: process, topicPartition: partition)
                for entry in entries {
                    checkSkip(reader, positions[reader] ?? entry.offset, entry.offset, violate)
                    positions[reader] = entry.offset &+ 1
                }
            case .finished(let process, let partition) where topics.contains(partition.topic):
                let reader = Reader(process: process, topicPartition: partition)
                checkSkip(reader, positions[reader] ?? 0, .max, violate)
            default: continue
            }
        }
    }

    private func checkSkip(
        _ reader: Reader,
        _ from: Int64,
        _ to: Int64,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        guard from < to, let all = required[reader.topicPartition] else { return }
        let first = all.partitioningIndex { $0.offset >= from }
        guard first < all.count, all[first].offset < to else { return }
        let skipped = all[first]
        violate(
            skipped.rule,
            "\(reader.process) skipped offset \(skipped.offset) of \(reader.topicPartition): \(skipped.name)"
        )
    }
}
