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

    private let events: [HistoryEvent]
    private let queued: [TopicPartition: [String: Record]]
    private let compacted: Set<String>
    let losses: CacheLosses
    private let produces: ProduceLedger
    private let outcomes: TransactionOutcomes
    /// By offset, the records that no retention or cleaning can have taken from any leader.
    private(set) var retained: [TopicPartition: [Int64: Record]] = [:]
    private var abortedOffsets: [TopicPartition: Set<Int64>] = [:]

    /// - Parameters:
    ///   - events: The history.
    ///   - queued: By value, the records that were sent outside the history, with offset -1 unless
    ///     they were acknowledged. Nothing removes them.
    ///   - topics: Those whose replicas in `events` count. None of their lost replicas may have had
    ///     a later start.
    package init(
        _ events: [HistoryEvent],
        queued: [TopicPartition: [String: Record]],
        topics: Set<String>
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
        (self.events, self.queued) = (events, queued)
        (self.compacted, self.produces) = (compacted, produces)
        losses = CacheLosses(events, compacted: compacted)
        outcomes = TransactionOutcomes(events, transactions, produces, replicas)
        for (place, all) in Dictionary(grouping: replicas, by: \.place) { take(all, of: place) }
        for (place, records) in queued where retained[place] == nil {
            for record in records.values
            where record.offset.rawValue >= 0 && !losses.covers(record.offset.rawValue, of: place) {
                retained[place, default: [:]][record.offset.rawValue] = record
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
        retained[place] = records
        let aborted = replicas.flatMap(\.transactional).filter { $0.marker == .abort }
        abortedOffsets[place] = Set(aborted.map(\.entry.offset))
    }

    func isAborted(_ offset: Int64, in place: TopicPartition) -> Bool {
        abortedOffsets[place]?.contains(offset) == true
    }

    func origin(of record: Record, in place: TopicPartition) -> Origin {
        let (key, value) = (HistoryText.text(record.key), HistoryText.text(record.value))
        if let stored = retained[place]?[record.offset.rawValue], stored != record {
            return .neverSent
        }
        if let sent = queued[place] {
            // A request that was repeated stores its records at several offsets.
            var expected = value.flatMap { sent[$0] }
            expected?.offset = record.offset
            return expected == record ? .committed(at: .min) : .neverSent
        }
        if isAborted(record.offset.rawValue, in: place) { return .aborted }
        guard let label = produces.label(in: place.topic, key: key, value: value) else {
            // A tombstone has nothing to be known by.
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
