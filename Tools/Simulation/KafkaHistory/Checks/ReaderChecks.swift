import KafkaProtocol

/// One consumer of one partition.
struct Reader: Hashable {
    let process: String
    let topicPartition: TopicPartition
}

/// Checks the records that consumers read from topics that are not compacted.
struct ReaderChecks {
    private let finals: [TopicPartition: ReplicaContent]
    private let compacted: Set<String>
    /// Their consumers skip offsets; ``CommittedReadChecks`` knows which.
    private let transactional: Set<String>
    private let losses: CacheLosses
    private var positions: [Reader: Int64] = [:]

    init(
        _ replicas: [TopicPartition: [ReplicaContent]],
        compacted: Set<String>,
        transactional: Set<String>,
        losses: CacheLosses
    ) {
        self.losses = losses
        self.transactional = transactional
        self.compacted = compacted
        finals = replicas.compactMapValues(\.first)
    }

    /// A consumer reads contiguously, reads only records that stay in the log, and reads all of
    /// them in the end.
    mutating func check(
        _ events: [HistoryEvent],
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        for event in events {
            switch event.what {
            case .assign(let process, let topicPartition, let offset):
                positions[Reader(process: process, topicPartition: topicPartition)] = offset
            case .poll(let process, let topicPartition, let entries)
            where !compacted.contains(topicPartition.topic):
                for entry in entries {
                    check(entry, Reader(process: process, topicPartition: topicPartition), violate)
                }
            case .finished(let process, let topicPartition)
            where !compacted.contains(topicPartition.topic):
                let position =
                    positions[Reader(process: process, topicPartition: topicPartition)] ?? 0
                guard let final = finals[topicPartition],
                    final.nextOffset(from: position) < final.high,
                    !transactional.contains(topicPartition.topic)
                else { continue }
                violate(
                    .unseenRecords,
                    "\(process) read \(topicPartition) to \(position); it ends at \(final.high)"
                )
            default: continue
            }
        }
    }

    private mutating func check(
        _ entry: HistoryEvent.Entry,
        _ reader: Reader,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        let maySkip = transactional.contains(reader.topicPartition.topic)
        if let expected = positions[reader].map(
            losses.skipped(in: reader.topicPartition).nextOffset
        ),
            maySkip ? entry.offset < expected : entry.offset != expected
        {
            violate(
                .pollOutOfOrder,
                "\(reader.process) read offset \(entry.offset) of \(reader.topicPartition),"
                    + " expected \(expected)"
            )
        }
        positions[reader] = entry.offset + 1
        guard let final = finals[reader.topicPartition], entry.offset >= final.low,
            final.records[entry.offset] != entry
        else { return }
        violate(
            .readRecordLost,
            "\(reader.process) read \(entry.key ?? "null") at offset \(entry.offset) of"
                + " \(reader.topicPartition), where there is \(final.records[entry.offset]?.key ?? "nothing")"
        )
    }
}
