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
            guard case .replica(let node, let place, let low, let high, let batches) = event.what,
                topics.contains(place.topic)
            else { continue }
            let isCompacted = compacted.contains(place.topic)
            replicas.append(
                ReplicaContent(node, place, low, high, batches, isCompacted: isCompacted)
            )
        }
        (self.events, self.queued, self.removal) = (events, queued, removal)
        (self.compacted, self.produces) = (compacted, produces)
        losses = CacheLosses(events, compacted: compacted)
        outcomes = TransactionOutcomes(events, transactions, produces, replicas)
        for (place, all) in Dictionary(grouping: replicas, by: \.place) { take(all, of: place) }
        for (place, records) in queued {
            for record in records.values
            where record.offset.rawValue >= 0 && !losses.covers(record.offset.rawValue, of: place) {
                stored[place, default: [:]][record.offset.rawValue] = record
            }
        }
    }

    private mutating func take(_ replicas: [ReplicaContent], of place: TopicPartition) {
        var records: [Int64: Record] = [:]
        for batch in replicas[0].batches where !batch.isControl {
            for record in (try? batch.records()) ?? []
            where replicas.allSatisfy({ $0.records[record.offset.rawValue] != nil }) {
                records[record.offset.rawValue] = record
            }
        }
        if compacted.contains(place.topic) {
            // A replica that has gone may have been cleaned further than these.
            let ascending = records.values.sorted { $0.offset < $1.offset }
            let newest = Dictionary(ascending.map { ($0.key?.array, $0.offset) }) { $1 }
            records = records.filter { $1.value != nil && newest[$1.key?.array] == $1.offset }
        }
        stored[place] = records
        let aborted = replicas.flatMap(\.transactional).filter { $0.marker == .abort }
        abortedOffsets[place] = Set(aborted.map(\.entry.offset))
    }

    /// The records that nothing may have taken from the group, unless they have expired.
    func kept(for rules: ShareRules, in place: TopicPartition) -> [Int64: Record]? {
        removal.minAges[place.topic] == nil || rules.usesQueueSettings ? stored[place] : nil
    }

    /// Whether retention or compaction may come to a record of the partition.
    func mayRemove(from place: TopicPartition) -> Bool {
        removal.minAges[place.topic] != nil || produces.topics.contains(place.topic)
    }

    /// The queued records, acknowledged or not, in no order.
    func sent(to place: TopicPartition) -> [Record] { queued[place].map { Array($0.values) } ?? [] }

    /// By offset, the history's committed records that were sent after `time` and not deleted.
    func acknowledged(in place: TopicPartition, after time: Int64) -> [Int64: ProduceLedger.Produce]
    {
        var found: [Int64: ProduceLedger.Produce] = [:]
        for produce in produces.produces where produce.sentAt > time && produce.place == place {
            guard let offset = produces.acknowledgedOffset(of: produce, hasFaults: true),
                offset >= removal.deletedBefore[place] ?? 0, !losses.covers(offset, of: place),
                outcomes.ledger.transaction(of: produce).map({ outcomes[$0] == .committed }) ?? true
            else { continue }
            found[offset] = produce
        }
        return found
    }

    func isAborted(_ offset: Int64, in place: TopicPartition) -> Bool {
        abortedOffsets[place]?.contains(offset) == true
    }

    func origin(of record: Record, in place: TopicPartition) -> Origin {
        let (key, value) = (HistoryText.text(record.key), HistoryText.text(record.value))
        if let stored = stored[place]?[record.offset.rawValue], stored != record {
            return .neverSent
        }
        if !produces.topics.contains(place.topic), DeadLetter(record, partition: 0) != nil {
            return .committed(at: .min)
        }
        if let sent = queued[place] {
            // A request that was repeated stores its records at several offsets.
            var expected = value.flatMap { sent[$0] }
            expected?.offset = record.offset
            return expected == record ? .committed(at: .min) : .neverSent
        }
        if isAborted(record.offset.rawValue, in: place) { return .aborted }
        guard let label = produces.label(in: place.topic, key: key, value: value) else {
            // A tombstone has no value to identify it by.
            return compacted.contains(place.topic) ? .committed(at: .min) : .neverSent
        }
        guard let produce = produces[label], produce.place == place, produce.key == key,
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
