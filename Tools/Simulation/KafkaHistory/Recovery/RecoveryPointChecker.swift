import KafkaProtocol

/// Says whether a recovery point is a consistent cut of a history.
///
/// A point has everything that was acknowledged before it was requested, each record at its offset,
/// and each transaction whole or not at all, with its offsets.
package struct RecoveryPointChecker {
    private typealias Violate = (HistoryViolation.Rule, String) -> Void

    /// A record whose acknowledgement guarantees an offset.
    private struct Acknowledged {
        let produce: ProduceLedger.Produce
        let offset: Int64
        let at: Int
        let transaction: Int?
    }

    /// Descriptions of the evidence that a point has a transaction, and that it lacks it.
    private struct Evidence {
        var ofCommit: String?
        var ofAbsence: String?
    }

    private struct Register: Hashable, Comparable {
        let group: String
        let topicPartition: TopicPartition

        static func < (left: Self, right: Self) -> Bool {
            (left.group, left.topicPartition) < (right.group, right.topicPartition)
        }
    }

    private static let maxViolations = 20

    private let compacted: Set<String>
    private let losses: CacheLosses
    private var produces: ProduceLedger
    private var transactions = TransactionLedger()
    /// By ascending offset.
    private var acknowledged: [TopicPartition: [Acknowledged]] = [:]
    /// The keys that a tombstone without an acknowledgement may have deleted.
    private var unlocatedTombstones: [TopicPartition: Set<String?>] = [:]
    private var commits: [(at: Int, event: HistoryEvent)] = []
    /// Those whose offsets are positions of a consumer, and so within the log.
    private var positions: Set<Register> = []
    private var registers: Set<Register> = []
    private var created: [(topic: String, partitions: Int, at: Int)] = []
    private var deletedAt: [String: Int] = [:]

    package init(_ events: [HistoryEvent], compacted: Set<String>) {
        self.compacted = compacted
        produces = ProduceLedger(compacted: compacted)
        var readers: Set<Reader> = []
        losses = CacheLosses(events, compacted: compacted)
        for (now, event) in losses.withoutLostRecords(events).enumerated() {
            _ = produces.take(event)
            _ = transactions.take(event, at: now)
            switch event.what {
            case .sent(.ok, let process, let id, _, _): takeAcknowledgement(process, id, at: now)
            case .assign(let process, let partition, _):
                readers.insert(Reader(process: process, topicPartition: partition))
            case .commit(_, let process, let group, let partition, _):
                commits.append((now, event))
                registers.insert(Register(group: group, topicPartition: partition))
                if readers.contains(Reader(process: process, topicPartition: partition)) {
                    positions.insert(Register(group: group, topicPartition: partition))
                }
            case .transaction(.offsets(_, let group, let partition, _)):
                positions.insert(Register(group: group, topicPartition: partition))
            case .createTopic(.ok, let topic, let count): created.append((topic, count, now))
            case .deleteTopic(let topic): deletedAt[topic] = deletedAt[topic] ?? now
            default: continue
            }
        }
        acknowledged = acknowledged.mapValues { $0.sorted { $0.offset < $1.offset } }
        for produce in produces.produces where produce.value == nil {
            guard let partition = produce.topicPartition,
                produces.acknowledgedOffset(of: produce, hasFaults: true) == nil
            else { continue }
            unlocatedTombstones[partition, default: []].insert(produce.key)
        }
    }

    private mutating func takeAcknowledgement(_ process: String, _ id: Int, at now: Int) {
        guard let produce = produces.produce(process, id), let partition = produce.topicPartition,
            let offset = produces.acknowledgedOffset(of: produce, hasFaults: true)
        else { return }
        let transaction = transactions.transaction(of: produce)
        acknowledged[partition, default: []].append(
            Acknowledged(produce: produce, offset: offset, at: now, transaction: transaction)
        )
    }

    package func check(_ point: SavedState) -> [HistoryViolation] {
        var found: [HistoryViolation] = []
        func violate(_ rule: HistoryViolation.Rule, _ what: String) {
            guard found.count < Self.maxViolations else { return }
            found.append(HistoryViolation(rule, "\(point.name): \(what)"))
        }
        let logs = point.logs.map {
            SavedRecords(
                $0,
                isCompacted: compacted.contains($0.topicPartition.topic),
                skipped: losses.skipped(in: $0.topicPartition)
            )
        }
        var evidence = Array(repeating: Evidence(), count: transactions.transactions.count)
        for log in logs {
            for damage in log.content.damage { violate(.damagedBatch, damage) }
            // The gap batches of a compacted log may overlap where two extents meet.
            if !log.content.isCompacted { log.content.checkDense(violate) }
            log.content.checkSkipped(violate)
            checkRecords(log, point, &evidence, violate)
        }
        for log in logs where log.content.isCompacted { checkKeys(log, point, evidence, violate) }
        checkTransactions(point, evidence, violate)
        checkTransactionalOffsets(point, evidence, violate)
        checkOffsets(point, violate)
        checkTopics(point, violate)
        return found
    }

    // MARK: Records

    private func checkRecords(
        _ log: SavedRecords,
        _ point: SavedState,
        _ evidence: inout [Evidence],
        _ violate: Violate
    ) {
        let (partition, high) = (log.content.topicPartition, log.content.high)
        for record in acknowledged[partition] ?? [] where record.offset >= log.content.low {
            var name: String { "\(record.produce.name) at \(record.offset) of \(partition)" }
            guard record.offset < high else {
                if record.at < point.requestedAt {
                    violate(.acknowledgedRecordLost, "\(name) is beyond its end, \(high)")
                }
                if let index = record.transaction, evidence[index].ofAbsence == nil {
                    evidence[index].ofAbsence = "\(name) is beyond the end"
                }
                continue
            }
            guard let entry = log[record.offset] else {
                if !log.content.isCompacted { violate(.acknowledgedRecordLost, "it lacks \(name)") }
                continue
            }
            if entry.key != record.produce.key || entry.value != record.produce.value {
                violate(.inconsistentOffset, "it has \(entry.key ?? "null") in place of \(name)")
            }
            guard let index = record.transaction else { continue }
            if log.transactional[record.offset]?.isCommitted == true {
                evidence[index].ofCommit = evidence[index].ofCommit ?? "\(name) is committed"
            } else if evidence[index].ofAbsence == nil {
                evidence[index].ofAbsence = "\(name) is not committed"
            }
        }
    }

    /// A compacted log gives the last value of each key as of its end, and none of a deleted key.
    private func checkKeys(
        _ log: SavedRecords,
        _ point: SavedState,
        _ evidence: [Evidence],
        _ violate: Violate
    ) {
        let content = log.content
        var held: [String?: HistoryEvent.Entry] = [:]
        for entry in log.committed { held[entry.key] = entry }
        var mayBeDeleted = unlocatedTombstones[content.topicPartition] ?? []
        var checked: Set<String?> = []
        for record in (acknowledged[content.topicPartition] ?? []).reversed()
        where content.low <= record.offset && record.offset < content.high {
            let (key, isTombstone) = (record.produce.key, record.produce.value == nil)
            let isSaved = record.transaction.map { self.isSaved($0, point, evidence) } ?? true
            if isTombstone, isSaved != false { mayBeDeleted.insert(key) }
            guard isSaved == true, checked.insert(key).inserted,
                held[key]?.offset ?? -1 < record.offset
            else { continue }
            let name = "\(record.produce.name) of \(key ?? "null") at \(record.offset)"
            if let older = held[key], older.value != nil {
                violate(
                    isTombstone ? .deletedKeyReturned : .acknowledgedRecordLost,
                    "\(content.topicPartition) has the value at \(older.offset), and lacks \(name)"
                )
            } else if !mayBeDeleted.contains(key) {
                violate(.acknowledgedRecordLost, "\(content.topicPartition) lacks \(name)")
            }
        }
    }

    // MARK: Transactions

    /// Whether the point has the transaction committed; `nil` if nothing shows it.
    private func isSaved(_ index: Int, _ point: SavedState, _ evidence: [Evidence]) -> Bool? {
        let transaction = transactions.transactions[index]
        if evidence[index].ofAbsence != nil || transaction.response == .fail
            || transaction.commitInvokedAt ?? .max >= point.writtenAt
        {
            return false
        }
        let isGuaranteed = transaction.commitAcknowledgedAt ?? .max < point.requestedAt
        return evidence[index].ofCommit != nil || isGuaranteed ? true : nil
    }

    private func checkTransactions(_ point: SavedState, _ evidence: [Evidence], _ violate: Violate)
    {
        for (transaction, found) in zip(transactions.transactions, evidence) {
            switch (found.ofCommit, found.ofAbsence) {
            case (let commit?, _) where transaction.response == .fail:
                violate(.abortedRead, "\(transaction.name) was not committed, but \(commit)")
            case (let commit?, let absence?):
                violate(.tornTransaction, "\(transaction.name): \(commit), but \(absence)")
            case (_, let absence?)
            where transaction.commitAcknowledgedAt ?? .max < point.requestedAt:
                violate(
                    .committedTransactionLost,
                    "\(transaction.name) was committed, but \(absence)"
                )
            default: continue
            }
        }
    }

    /// The offsets that a transactional id commits only grow.
    private func checkTransactionalOffsets(
        _ point: SavedState,
        _ evidence: [Evidence],
        _ violate: Violate
    ) {
        var possible: [Register: Set<Int64>] = [:]
        for (index, transaction) in transactions.transactions.enumerated() {
            let isSaved = isSaved(index, point, evidence)
            for input in transaction.consumed {
                let register = Register(group: input.group, topicPartition: input.topicPartition)
                let (end, saved) = (
                    input.offsets.upperBound, point.offset(of: input.group, input.topicPartition)
                )
                possible[register, default: [-1]].formUnion(isSaved == false ? [] : [end])
                guard isSaved == true, saved < end else { continue }
                violate(
                    .offsetsNotAtomic,
                    "it has \(transaction.name), which consumed \(input.topicPartition) up to \(end), and"
                        + " group \(input.group) is at \(saved)"
                )
            }
        }
        for (register, offsets) in possible.sorted(by: { $0.key < $1.key }) {
            let saved = point.offset(of: register.group, register.topicPartition)
            guard !offsets.contains(saved) else { continue }
            violate(
                .offsetsNotAtomic,
                "group \(register.group) is at \(saved) of \(register.topicPartition), which none of the"
                    + " point's transactions committed"
            )
        }
    }

    // MARK: Groups and topics

    /// The point is a read of all offsets, from its request until it was written.
    private func checkOffsets(_ point: SavedState, _ violate: Violate) {
        let kept = registers.filter { deletedAt[$0.topicPartition.topic] == nil }.sorted()
        var events = commits.filter { $0.at < point.requestedAt }.map(\.event.what)
        events += kept.map { .asksCommitted(process: point.name, group: $0.group) }
        events += commits.filter { point.requestedAt <= $0.at && $0.at < point.writtenAt }.map(
            \.event.what
        )
        events += kept.map {
            let offset = point.offset(of: $0.group, $0.topicPartition)
            return .committed(
                process: point.name,
                group: $0.group,
                $0.topicPartition,
                offset: offset
            )
        }
        CommitChecks.check(events.map { HistoryEvent(time: 0, $0) }, violate)
        for saved in point.offsets {
            guard
                positions.contains(
                    Register(group: saved.group, topicPartition: saved.topicPartition)
                ),
                let end = point.offsets(of: saved.topicPartition)?.upperBound, saved.offset > end
            else { continue }
            violate(
                .wrongResponse,
                "group \(saved.group) is at \(saved.offset) of \(saved.topicPartition), which ends at \(end)"
            )
        }
    }

    private func checkTopics(_ point: SavedState, _ violate: Violate) {
        for (topic, partitions, at) in created
        where at < point.requestedAt && deletedAt[topic] ?? .max >= point.writtenAt {
            let saved = point.logs.count { $0.topicPartition.topic == topic }
            guard saved != partitions else { continue }
            violate(.topicLost, "it has \(saved) of the \(partitions) partitions of \(topic)")
        }
    }
}
