import KafkaProtocol

/// Offsets are committed if and only if their transaction is, and no input is processed twice.
enum TransactionOffsetChecks {
    static func check(
        _ events: [HistoryEvent],
        _ outcomes: TransactionOutcomes,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        CommitChecks.check(asPlainCommits(events, outcomes)) { violate(.offsetsNotAtomic, $1) }
        checkOverlaps(outcomes, violate)
    }

    /// The reads of committed offsets, with each transaction as a plain commit between them.
    private static func asPlainCommits(
        _ events: [HistoryEvent],
        _ outcomes: TransactionOutcomes
    ) -> [HistoryEvent] {
        var commits: [Int: [HistoryEvent.What]] = [:]
        var groups: Set<String> = []
        for (index, transaction) in outcomes.ledger.transactions.enumerated() {
            let began = transaction.commitInvokedAt ?? transaction.beganAt
            var phases: [(HistoryEvent.Phase, at: Int)] = [(.invoke, began)]
            if outcomes[index] == .aborted {
                phases.append((.fail, began))
            } else if let known = outcomes.knownCommittedAt(index) {
                phases.append((.ok, max(began, known)))
            }
            for consumed in transaction.consumed {
                groups.insert(consumed.group)
                for (phase, at) in phases {
                    commits[at, default: []].append(
                        .commit(
                            phase,
                            process: transaction.name,
                            group: consumed.group,
                            consumed.topicPartition,
                            offset: consumed.offsets.upperBound
                        )
                    )
                }
            }
        }
        guard !groups.isEmpty else { return [] }
        var plain: [HistoryEvent] = []
        for (now, event) in events.enumerated() {
            for what in commits[now] ?? [] { plain.append(HistoryEvent(time: event.time, what)) }
            switch event.what {
            case .asksCommitted(_, let group), .committed(_, let group, _, _),
                .commit(_, _, let group, _, _):
                if groups.contains(group) { plain.append(event) }
            default: continue
            }
        }
        return plain
    }

    private static func checkOverlaps(
        _ outcomes: TransactionOutcomes,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        var all: [(name: String, input: TransactionLedger.Consumption)] = []
        for (index, transaction) in outcomes.ledger.transactions.enumerated()
        where outcomes[index] == .committed {
            all += transaction.consumed.filter { !$0.offsets.isEmpty }.map {
                (transaction.name, $0)
            }
        }
        all.sort {
            ($0.input.group, $0.input.topicPartition, $0.input.offsets.lowerBound)
                < ($1.input.group, $1.input.topicPartition, $1.input.offsets.lowerBound)
        }
        for (first, second) in zip(all, all.dropFirst()) {
            let (a, b) = (first.input, second.input)
            guard a.group == b.group, a.topicPartition == b.topicPartition,
                a.offsets.overlaps(b.offsets)
            else {
                continue
            }
            violate(
                .inputProcessedTwice,
                "\(first.name) and \(second.name) both committed offset \(b.offsets.lowerBound)"
                    + " of \(a.topicPartition) for group \(a.group)"
            )
        }
    }
}
