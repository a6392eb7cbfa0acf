import Bytes
import KafkaProtocol

/// What was produced to the topics of share groups, and what their replicas hold in the end.
package struct ShareSources {
    enum Origin {
        case neverSent
        case aborted
        /// Not before this time.
        case committed(at: Int64)
    }

    /// What removes records from the topics, beside what their replicas show.
    package struct Removal {
        /// The topics of queued records that retention or compaction shortens.
        ///
        /// Each value is the minimum number of milliseconds for which the topic keeps a record,
        /// before a group's extension.
        package var minAges: [String: Int64] = [:]
        /// The offsets below which an operator may have deleted records.
        package var deletedBefore: [TopicPartition: Int64] = [:]

        package init() {}
    }

    /// A record whose timestamp is ahead has its true time in this header.
    package static let sentHeader = "sent"

    let removal: Removal
    private let events: [HistoryEvent]
    private let queued: [TopicPartition: [String: Record]]
    private let compacted: Set<String>
    let losses: CacheLosses
    private let produces: ProduceLedger
    private let outcomes: TransactionOutcomes
    /// By offset, the records that the replicas still have, and the acknowledged ones of `queued`.
    private(set) var stored: [TopicPartition: [Int64: Record]] = [:]
    private var abortedOffsets: [TopicPartition: Set<Int64>] = [:]

    /// - Parameters:
    ///   - events: The history.
    ///   - queued: By value, the records that were sent outside the history, with offset -1 unless
    ///     they were acknowledged. The groups have started before the first.
    ///   - topics: Those whose replicas in `events` count. None of their lost replicas may have had
    ///     a later start.
    ///   - removal: What may remove records.
    package init(
        _ events: [HistoryEvent],
        queued: [TopicPartition: [String: Record]],
        topics: Set<String>,
        removal: Removal = Removal()
    ) {
        var compacted: Set<String> = []
        for event in events {
            if case .compacted(let topic, _) = event.what { compacted.insert(topic) }
        }
        var (produces, transactions) = (ProduceLedger(compacted: compacted), TransactionLedger())
        var replicas: [ReplicaContent] = []
        for (now, event) in events.enumerated() {
            _ = (produces.take(event), transactions.take(event, at: now))
            guard
                case .replica(let node, let partition, let low, let high, let batches) = event.what,
                topics.contains(partition.topic)
            else { continue }
            let isCompacted = compacted.contains(partition.topic)
            replicas.append(
                ReplicaContent(node, partition, low, high, batches, isCompacted: isCompacted)
            )
        }
        (self.events, self.queued, self.removal) = (events, queued, removal)
        (self.compacted, self.produces) = (compacted, produces)
        losses = CacheLosses(events, compacted: compacted)
        outcomes = TransactionOutcomes(events, transactions, produces, replicas)
        for (partition, all) in Dictionary(grouping: replicas, by: \.topicPartition) {
            take(all, of: partition)
        }
        for (partition, records) in queued {
            for record in records.values
            where record.offset.rawValue >= 0
                && !losses.covers(record.offset.rawValue, of: partition)
            {
                stored[partition, default: [:]][record.offset.rawValue] = record
            }
        }
    }

    private mutating func take(_ replicas: [ReplicaContent], of partition: TopicPartition) {
        var records: [Int64: Record] = [:]
        for batch in replicas[0].batches where !batch.isControl {
            for record in (try? batch.records()) ?? []
            where replicas.allSatisfy({ $0.records[record.offset.rawValue] != nil }) {
                records[record.offset.rawValue] = record
            }
        }
        if compacted.contains(partition.topic) {
            // A replica that has gone may have been cleaned further than these.
            let ascending = records.values.sorted { $0.offset < $1.offset }
            let newest = Dictionary(ascending.map { ($0.key?.array, $0.offset) }) { $1 }
            records = records.filter { $1.value != nil && newest[$1.key?.array] == $1.offset }
        }
        stored[partition] = records
        let aborted = replicas.flatMap(\.transactional).filter { $0.marker == .abort }
        abortedOffsets[partition] = Set(aborted.map(\.entry.offset))
    }

    /// The records that nothing may have taken from the group, unless they have expired.
    func kept(for rules: ShareRules, in partition: TopicPartition) -> [Int64: Record]? {
        removal.minAges[partition.topic] == nil || rules.usesQueueSettings ? stored[partition] : nil
    }

    /// Whether retention or compaction may come to a record of the partition.
    func mayRemove(from partition: TopicPartition) -> Bool {
        removal.minAges[partition.topic] != nil || produces.topics.contains(partition.topic)
    }

    /// The queued records, acknowledged or not, in no order.
    func sent(to partition: TopicPartition) -> [Record] {
        queued[partition].map { Array($0.values) } ?? []
    }

    /// By offset, the history's committed records that were sent after `time` and not deleted.
    func acknowledged(
        in partition: TopicPartition,
        after time: Int64
    ) -> [Int64: ProduceLedger.Produce] {
        var found: [Int64: ProduceLedger.Produce] = [:]
        for produce in produces.produces
        where produce.sentAt > time && produce.topicPartition == partition {
            guard let offset = produces.acknowledgedOffset(of: produce, hasFaults: true),
                offset >= removal.deletedBefore[partition] ?? 0,
                !losses.covers(offset, of: partition),
                outcomes.ledger.transaction(of: produce).map({ outcomes[$0] == .committed }) ?? true
            else { continue }
            found[offset] = produce
        }
        return found
    }

    func isAborted(_ offset: Int64, in partition: TopicPartition) -> Bool {
        abortedOffsets[partition]?.contains(offset) == true
    }

    func origin(of record: Record, in partition: TopicPartition) -> Origin {
        let (key, value) = (HistoryText.text(record.key), HistoryText.text(record.value))
        if let stored = stored[partition]?[record.offset.rawValue], stored != record {
            return .neverSent
        }
        if !produces.topics.contains(partition.topic), DeadLetter(record, partition: 0) != nil {
            return .committed(at: .min)
        }
        if let sent = queued[partition] {
            // A request that was repeated stores its records at several offsets.
            var expected = value.flatMap { sent[$0] }
            expected?.offset = record.offset
            return expected == record ? .committed(at: .min) : .neverSent
        }
        if isAborted(record.offset.rawValue, in: partition) { return .aborted }
        guard let label = produces.label(in: partition.topic, key: key, value: value) else {
            // A tombstone has no value to identify it by.
            return compacted.contains(partition.topic) ? .committed(at: .min) : .neverSent
        }
        guard let produce = produces[label], produce.topicPartition == partition,
            produce.key == key,
            produce.value == value, produce.outcome != .fail
        else { return .neverSent }
        guard let index = outcomes.ledger.transaction(of: produce) else {
            return .committed(at: produce.sentAt)
        }
        guard outcomes[index] != .aborted,
            let invoked = outcomes.ledger.transactions[index].commitInvokedAt
        else { return .aborted }
        return .committed(at: events[invoked].time)
    }
}
