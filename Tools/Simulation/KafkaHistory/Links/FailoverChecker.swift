import KafkaProtocol

/// A failover may repeat the work of a transactional application, and must not skip any.
package enum FailoverChecker {
    /// Each committed input below its group's position has all its outputs, committed, on the target.
    ///
    /// - Parameters:
    ///   - events: The source's history, with its replicas in the end.
    ///   - positions: Those with which the groups go on.
    ///   - logs: The target's after the failover, with the abort markers that it has written.
    ///   - ends: The offsets below which the target's records are the source's.
    ///   - lostInput: The offsets below which the source may have deleted input that was not processed.
    /// - Returns: At most one violation for each group.
    package static func checkInputs(
        _ events: [HistoryEvent],
        positions: [SavedState.GroupOffset],
        logs: [SavedState.Log],
        ends: [TopicPartition: Int64],
        lostInput: [TopicPartition: Int64]
    ) -> [HistoryViolation] {
        var compacted: Set<String> = []
        for case .compacted(let topic, _) in events.map(\.what) { compacted.insert(topic) }
        let (produces, outcomes) = readTransactions(events, compacted: compacted)
        var aborted: [TopicPartition: Set<Int64>] = [:]
        for log in logs where outcomes.ledger.topics.contains(log.topicPartition.topic) {
            let records = SavedRecords(
                log,
                isCompacted: compacted.contains(log.topicPartition.topic)
            )
            aborted[log.topicPartition, default: []].formUnion(records.aborted.map(\.offset))
        }
        var (violations, groups) = ([HistoryViolation](), Set<String>())
        for output in produces.produces {
            guard let index = outcomes.ledger.transaction(of: output),
                outcomes[index] == .committed,
                let partition = output.topicPartition, let offset = output.offset,
                offset >= ends[partition] ?? 0 || aborted[partition]?.contains(offset) == true
            else { continue }
            for input in outcomes.ledger.transactions[index].consumed where !input.offsets.isEmpty {
                let position = positions.first {
                    $0.group == input.group && $0.topicPartition == input.topicPartition
                }
                let first = max(input.offsets.lowerBound, lostInput[input.topicPartition] ?? 0)
                guard let position, first < min(position.offset, input.offsets.upperBound),
                    groups.insert(input.group).inserted
                else { continue }
                let what =
                    "group \(input.group) goes on at \(position.offset) of \(input.topicPartition), and the"
                    + " output of \(input.offsets), offset \(offset) of \(partition), is missing or aborted"
                violations.append(HistoryViolation(.inputSkipped, what))
            }
        }
        return violations
    }

    private static func readTransactions(
        _ events: [HistoryEvent],
        compacted: Set<String>
    ) -> (ProduceLedger, TransactionOutcomes) {
        var (produces, transactions) = (ProduceLedger(compacted: compacted), TransactionLedger())
        var replicas: [ReplicaContent] = []
        for (now, event) in events.enumerated() {
            _ = (produces.take(event), transactions.take(event, at: now))
            guard
                case .replica(let node, let partition, let low, let high, let batches) = event.what,
                transactions.topics.contains(partition.topic)
            else { continue }
            let isCompacted = compacted.contains(partition.topic)
            replicas.append(
                ReplicaContent(node, partition, low, high, batches, isCompacted: isCompacted)
            )
        }
        return (produces, TransactionOutcomes(events, transactions, produces, replicas))
    }
}
