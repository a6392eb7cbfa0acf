import KafkaProtocol

/// Checks that compaction explains every record that a consumer skipped or a replica lacks.
struct CompactionChecks {
    private typealias Violate = (HistoryViolation.Rule, String) -> Void

    /// A consumer's reading since its last `assign`.
    private struct Pass {
        var position: Int64
        let began: Int64
        /// The keys whose last record that it read is a value.
        var liveKeys: Set<String?> = []
    }

    private let events: [HistoryEvent]
    private let replicas: [TopicPartition: [ReplicaContent]]
    /// The topics that the history's producers wrote to; others have writers that it does not show.
    private let produced: Set<String>
    private var delays: [String: HistoryEvent.CompactionDelays] = [:]
    private var logs: [TopicPartition: CompactedLog] = [:]
    private var passes: [Reader: Pass] = [:]

    init(
        _ events: [HistoryEvent],
        _ ledger: ProduceLedger,
        _ outcomes: TransactionOutcomes,
        _ replicas: [TopicPartition: [ReplicaContent]],
        hasFaults: Bool
    ) {
        self.events = events
        self.replicas = replicas
        produced = ledger.topics
        for event in events {
            if case .compacted(let topic, let guaranteed) = event.what {
                delays[topic] = guaranteed
            }
        }
        var evidence: [TopicPartition: CompactedLog.Evidence] = [:]
        for event in events {
            guard case .poll(_, let partition, let entries) = event.what,
                delays[partition.topic] != nil
            else { continue }
            evidence[partition, default: .init()].seen += entries
        }
        for (partition, all) in replicas where delays[partition.topic] != nil {
            evidence[partition, default: .init()].seen += all.flatMap(\.sortedRecords)
            evidence[partition]?.end = all.map(\.high).max()
        }
        for produce in ledger.produces where delays[produce.topic] != nil {
            // Compaction treats an aborted record as if it had never been written.
            let outcome = outcomes.outcome(of: produce)
            guard produce.outcome != .fail, outcome != .aborted else { continue }
            let offset =
                outcome == .committed
                ? ledger.acknowledgedOffset(of: produce, hasFaults: hasFaults) : nil
            // Without an acknowledgement, the partition that the producer chose may be unknown.
            let partitions =
                produce.topicPartition.map { [$0] }
                ?? evidence.keys.filter { $0.topic == produce.topic }
            for partition in partitions {
                evidence[partition, default: .init()].produces.append((produce, offset))
            }
        }
        for (partition, found) in evidence { logs[partition] = CompactedLog(partition, found) }
    }

    var sortedLogs: [CompactedLog] { logs.values.sorted { $0.topicPartition < $1.topicPartition } }

    mutating func check(_ violate: (HistoryViolation.Rule, String) -> Void) {
        for log in sortedLogs {
            for found in log.contradictions
            where found.rule != .phantomRecord || produced.contains(log.topicPartition.topic) {
                violate(found.rule, found.what)
            }
        }
        for event in events { checkConsumer(event, violate) }
        let end = events.last?.time ?? 0
        for log in sortedLogs {
            for replica in replicas[log.topicPartition] ?? [] {
                check(replica, log, at: end, violate)
            }
        }
        for event in events {
            guard case .cleaned(let partition, let offset) = event.what else { continue }
            checkCleaned(replicas[partition] ?? [], below: offset, violate)
        }
    }

    /// Whether two times of the history are less than `milliseconds` apart.
    private static func isWithin(_ milliseconds: Int64, from: Int64, to: Int64) -> Bool {
        (Int128(to) - Int128(from)) < Int128(milliseconds) * 1_000_000
    }

    /// A record that may be removed eventually must not be removed too early.
    private func checkAge(
        of record: CompactedLog.Record,
        in log: CompactedLog,
        missedBy who: @autoclosure () -> String,
        at time: Int64,
        _ violate: Violate
    ) {
        guard let delays = delays[log.topicPartition.topic] else { return }
        let isLastTombstone = record.isTombstone && !log.mayBeSuperseded(record, at: time)
        let least = max(delays.minLag, isLastTombstone ? delays.deleteRetention : 0)
        guard Self.isWithin(least, from: record.sentAt, to: time) else { return }
        violate(.compactedEarly, "\(who()) lacks \(record.name) within \(least) ms of its sending")
    }

    // MARK: Consumers

    private mutating func checkConsumer(_ event: HistoryEvent, _ violate: Violate) {
        switch event.what {
        case .assign(let process, let partition, let offset) where logs[partition] != nil:
            passes[Reader(process: process, topicPartition: partition)] = Pass(
                position: offset,
                began: event.time
            )
        case .poll(let process, let partition, let entries):
            guard let log = logs[partition], let first = entries.first else { return }
            let reader = Reader(process: process, topicPartition: partition)
            // Without an `assign`, nobody knows when it began.
            var pass =
                passes.removeValue(forKey: reader) ?? Pass(position: first.offset, began: .min)
            for entry in entries {
                if entry.offset < pass.position {
                    violate(
                        .pollOutOfOrder,
                        "\(process) read offset \(entry.offset) of \(partition), expected \(pass.position)"
                    )
                }
                checkSkip(
                    pass,
                    of: process,
                    to: entry.offset,
                    in: log,
                    at: event.time,
                    .pollOutOfOrder,
                    violate
                )
                pass.position = entry.offset &+ 1
                if entry.value == nil {
                    pass.liveKeys.remove(entry.key)
                } else {
                    pass.liveKeys.insert(entry.key)
                }
            }
            passes[reader] = pass
        case .finished(let process, let partition):
            guard let log = logs[partition], let end = replicas[partition]?.first?.high else {
                return
            }
            let pass =
                passes[Reader(process: process, topicPartition: partition)]
                ?? Pass(position: 0, began: .min)
            checkSkip(pass, of: process, to: end, in: log, at: event.time, .unseenRecords, violate)
        default: break
        }
    }

    private func checkSkip(
        _ pass: Pass,
        of process: String,
        to offset: Int64,
        in log: CompactedLog,
        at time: Int64,
        _ unexplained: HistoryViolation.Rule,
        _ violate: Violate
    ) {
        guard pass.position < offset, let delays = delays[log.topicPartition.topic] else { return }
        var who: String { "\(process), reading \(log.topicPartition)," }
        for record in log.records(from: pass.position) {
            guard record.entry.offset < offset else { break }
            if !log.mayBeSuperseded(record, at: time) {
                guard record.isTombstone else {
                    violate(unexplained, "\(who) skipped \(record.name), which nothing superseded")
                    continue
                }
                if pass.liveKeys.contains(record.entry.key),
                    Self.isWithin(delays.deleteRetention, from: pass.began, to: time)
                {
                    violate(.deletedKeyReturned, "\(who) got a value and skipped \(record.name)")
                }
            }
            checkAge(of: record, in: log, missedBy: who, at: time, violate)
        }
    }

    // MARK: Replicas

    /// The replica gives the last value of each key, and none of a deleted key.
    private func check(
        _ replica: ReplicaContent,
        _ log: CompactedLog,
        at time: Int64,
        _ violate: Violate
    ) {
        var liveKeys: Set<String?> = []
        for record in log.records(from: replica.low) {
            let key = record.entry.key
            if replica.records[record.entry.offset] != nil {
                if record.isTombstone { liveKeys.remove(key) } else { liveKeys.insert(key) }
                continue
            }
            let isLast = record.supersededAt == nil
            let isDeleted = record.isTombstone || log.mayBeDeletedUnseen(record)
            if record.entry.offset >= replica.high || (isLast && !isDeleted) {
                violate(
                    record.isAcknowledged ? .acknowledgedRecordLost : .readRecordLost,
                    "\(replica.name) lacks \(record.name)"
                )
                continue
            }
            if isLast && liveKeys.contains(key) {
                violate(.deletedKeyReturned, "\(replica.name) has a value but not \(record.name)")
            }
            checkAge(of: record, in: log, missedBy: replica.name, at: time, violate)
        }
    }

    /// Cleaned replicas hold each key once, nothing aborted, and the same records.
    ///
    /// Only the log's last record may be a tombstone.
    private func checkCleaned(_ all: [ReplicaContent], below offset: Int64, _ violate: Violate) {
        var cleaned: [(node: Int32, entries: [HistoryEvent.Entry])] = []
        let low = all.map(\.low).max() ?? 0
        for replica in all {
            if let aborted = replica.transactional.first(where: { $0.marker == .abort })?.entry,
                aborted.offset < offset
            {
                violate(.notCompacted, "\(replica.name) has an aborted record at \(aborted.offset)")
            }
            let entries = replica.sortedRecords.filter { $0.offset < offset }
            var keys: Set<String?> = []
            if let left = entries.first(where: {
                $0.value == nil && $0.offset < replica.high - 1 || !keys.insert($0.key).inserted
            }) {
                let what = left.value == nil ? "a tombstone" : "a second record"
                violate(
                    .notCompacted,
                    "\(replica.name) has \(what) of \(left.key ?? "null") at \(left.offset)"
                )
                continue
            }
            let common = entries.filter { $0.offset >= low }
            if let first = cleaned.first, first.entries != common {
                violate(.replicasDiffer, "\(replica.name) was cleaned unlike node \(first.node)")
            }
            cleaned.append((replica.node, common))
        }
    }
}
