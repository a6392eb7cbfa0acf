import KafkaProtocol

/// The beginning of a restored cluster's history: events that would have led to its recovery point.
///
/// With them, the usual rules demand that the cluster has the point's records at their offsets, has
/// aborted its open transactions, and gives its groups their offsets.
package enum RestoredHistory {
    private static let committer = "restored"
    private static let aborter = "restored-aborted"

    /// The groups in `transactional` commit their offsets in transactions.
    ///
    /// The records of the topics in `unrecorded` are no part of a history.
    package static func events(
        of point: SavedState,
        compacted: Set<String>,
        transactional: Set<String>,
        unrecorded: Set<String> = []
    ) -> [HistoryEvent.What] {
        var events: [HistoryEvent.What] = [.transaction(.begin(process: aborter))]
        var id = 0
        func acknowledge(
            _ entry: HistoryEvent.Entry,
            in topicPartition: TopicPartition,
            to process: String
        ) {
            id += 1
            let (topic, partition) = (topicPartition.topic, topicPartition.partition)
            events += [
                .sends(
                    process: process,
                    id: id,
                    topic: topic,
                    partition: partition,
                    key: entry.key,
                    value: entry.value
                ),
                .sent(.ok, process: process, id: id, partition: partition, offset: entry.offset),
            ]
        }
        for log in point.logs where !unrecorded.contains(log.topicPartition.topic) {
            let records = SavedRecords(
                log,
                isCompacted: compacted.contains(log.topicPartition.topic)
            )
            for entry in records.committed {
                acknowledge(entry, in: log.topicPartition, to: committer)
            }
            for entry in records.aborted { acknowledge(entry, in: log.topicPartition, to: aborter) }
        }
        for topic in Set(point.logs.map(\.topicPartition.topic)).sorted() {
            let partitions = point.logs.count { $0.topicPartition.topic == topic }
            events.append(.createTopic(.ok, topic: topic, partitions: partitions))
        }
        for saved in point.offsets {
            guard let log = point.offsets(of: saved.topicPartition) else { continue }
            let offset = min(max(saved.offset, log.lowerBound), log.upperBound)
            events += commit(
                offset,
                like: saved,
                inTransaction: transactional.contains(saved.group)
            )
        }
        return events
    }

    /// The events that give a group an offset.
    package static func commit(
        _ offset: Int64,
        like saved: SavedState.GroupOffset,
        inTransaction: Bool
    ) -> [HistoryEvent.What] {
        let process = "restored-offsets"
        guard inTransaction else {
            return [
                .commit(
                    .ok,
                    process: process,
                    group: saved.group,
                    saved.topicPartition,
                    offset: offset
                )
            ]
        }
        let events: [TransactionEvent] = [
            .begin(process: process),
            .offsets(
                process: process,
                group: saved.group,
                saved.topicPartition,
                consumed: offset..<offset
            ),
            .commit(.invoke, process: process), .commit(.ok, process: process),
        ]
        return events.map { .transaction($0) }
    }
}
