import KafkaProtocol

/// One consumer of one partition.
struct Reader: Hashable {
    let process: String
    let place: TopicPartition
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
            case .assign(let process, let place, let offset):
                positions[Reader(process: process, place: place)] = offset
            case .poll(let process, let place, let entries) where !compacted.contains(place.topic):
                for entry in entries {
                    check(entry, Reader(process: process, place: place), violate)
                }
            case .finished(let process, let place) where !compacted.contains(place.topic):
                let position = positions[Reader(process: process, place: place)] ?? 0
                guard let final = finals[place], final.nextOffset(from: position) < final.high,
                    !transactional.contains(place.topic)
                else { continue }
                violate(
                    .unseenRecords,
                    "\(process) read \(place) to \(position); it ends at \(final.high)"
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
        let maySkip = transactional.contains(reader.place.topic)
        if let expected = positions[reader].map(losses.skipped(in: reader.place).nextOffset),
            maySkip ? entry.offset < expected : entry.offset != expected
        {
            violate(
                .pollOutOfOrder,
                "\(reader.process) read offset \(entry.offset) of \(reader.place),"
                    + " expected \(expected)"
            )
        }
        positions[reader] = entry.offset + 1
        guard let final = finals[reader.place], entry.offset >= final.low,
            final.records[entry.offset] != entry
        else { return }
        violate(
            .readRecordLost,
            "\(reader.process) read \(entry.key ?? "null") at offset \(entry.offset) of"
                + " \(reader.place), where there is \(final.records[entry.offset]?.key ?? "nothing")"
        )
    }
}
