import KafkaProtocol

/// The offsets that partitions with `write.caching` skip, because their records may be lost.
///
/// The other checks get the history ``withoutLostRecords(_:)``, and so demand everything else.
struct CacheLosses {
    private struct Loss {
        let offsets: Range<Int64>
        let since: Int64
    }

    private var losses: [TopicPartition: [Loss]] = [:]
    private let compacted: Set<String>

    init(_ events: [HistoryEvent], compacted: Set<String>) {
        self.compacted = compacted
        for event in events {
            guard case .cacheLoss(let partition, let offsets, let since) = event.what else {
                continue
            }
            losses[partition, default: []].append(Loss(offsets: offsets, since: since))
        }
    }

    func skipped(in partition: TopicPartition) -> [Range<Int64>] {
        losses[partition]?.map(\.offsets) ?? []
    }

    func covers(_ offset: Int64, of partition: TopicPartition) -> Bool {
        loss(at: offset, of: partition) != nil
    }

    private func loss(at offset: Int64, of partition: TopicPartition) -> Loss? {
        losses[partition]?.first { $0.offsets.contains(offset) }
    }

    /// Calls `body` for each acknowledgement of a skipped offset, with its index in `events`.
    private func forEachAcknowledgement(
        in events: [HistoryEvent],
        _ body: (Int, ProduceLedger.Produce, Loss, _ isSynced: Bool, _ isTransactional: Bool) ->
            Void
    ) {
        var (produces, transactions) = (ProduceLedger(compacted: compacted), TransactionLedger())
        for (now, event) in events.enumerated() {
            _ = (produces.take(event), transactions.take(event, at: now))
            guard case .sent(.ok, let process, let id, _, let offset) = event.what,
                let produce = produces.produce(process, id), let partition = produce.topicPartition,
                let loss = loss(at: offset, of: partition)
            else { continue }
            let isSynced = produces.producer(process).acks == .all && event.time < loss.since
            body(now, produce, loss, isSynced, transactions.transaction(of: produce) != nil)
        }
    }

    /// Neither a transaction's record nor an old one is lost.
    func check(_ events: [HistoryEvent], _ violate: (HistoryViolation.Rule, String) -> Void) {
        guard !losses.isEmpty else { return }
        forEachAcknowledgement(in: events) { _, produce, loss, isSynced, isTransactional in
            guard isSynced || isTransactional else { return }
            violate(
                .acknowledgedRecordLost,
                "\(produce.name) of \(produce.topic) is among the skipped offsets \(loss.offsets),"
                    + " although it \(isSynced ? "was due to be synced" : "is transactional")"
            )
        }
    }

    /// The same events, as if no client had seen a record at a skipped offset.
    func withoutLostRecords(_ events: [HistoryEvent]) -> [HistoryEvent] {
        guard !losses.isEmpty else { return events }
        var kept = events.map { event in
            guard case .poll(let process, let partition, let entries) = event.what else {
                return event
            }
            let left = entries.filter { !covers($0.offset, of: partition) }
            return HistoryEvent(time: event.time, .poll(process: process, partition, left))
        }
        forEachAcknowledgement(in: events) { now, produce, _, _, _ in
            kept[now] = HistoryEvent(
                time: events[now].time,
                .sent(.unknown, process: produce.process, id: produce.id, partition: -1, offset: -1)
            )
        }
        return kept
    }
}

extension [Range<Int64>] {
    /// The first offset from this one on that none of the ranges skips.
    func nextOffset(from offset: Int64) -> Int64 {
        first { $0.contains(offset) }.map { nextOffset(from: $0.upperBound) } ?? offset
    }
}
