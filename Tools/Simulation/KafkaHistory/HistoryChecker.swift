import KafkaProtocol

/// Checks whether a history, from any source, is one that Chronik may produce.
///
/// The rules are those of `docs/internals/history-format.md`. Violations are reported in the order
/// of the history, so that the same history gives the same report.
package struct HistoryChecker {
    private static let maxViolations = 100

    private let allEvents: [HistoryEvent]
    private let losses: CacheLosses
    /// Without the records that `losses` excuse.
    private let events: [HistoryEvent]
    private let compacted: Set<String>
    private var ledger: ProduceLedger
    private var transactions = TransactionLedger()
    private var replicas: [TopicPartition: [ReplicaContent]] = [:]
    private var topicPartitions: [TopicPartition] = []
    private var hasFaults = false
    private var onlyRule: HistoryViolation.Rule?
    package private(set) var violations: [HistoryViolation] = []

    private init(_ events: [HistoryEvent]) {
        var compacted: Set<String> = []
        for event in events {
            if case .compacted(let topic, _) = event.what { compacted.insert(topic) }
        }
        self.compacted = compacted
        losses = CacheLosses(events, compacted: compacted)
        (allEvents, self.events) = (events, losses.withoutLostRecords(events))
        ledger = ProduceLedger(compacted: compacted)
    }

    /// Every violation of a history, a hundred at most.
    package static func check(_ events: [HistoryEvent]) -> [HistoryViolation] {
        var checker = HistoryChecker(events)
        checker.check()
        return checker.violations
    }

    /// Whether a history breaks one rule, whatever others it breaks.
    package static func breaks(_ rule: HistoryViolation.Rule, _ events: [HistoryEvent]) -> Bool {
        var checker = HistoryChecker(events)
        checker.onlyRule = rule
        checker.check()
        return !checker.violations.isEmpty
    }

    /// How many records a history has.
    package static func records(_ events: [HistoryEvent]) -> Int {
        events.count { if case .sends = $0.what { true } else { false } }
    }

    private mutating func violate(_ rule: HistoryViolation.Rule, _ what: String) {
        guard violations.count < Self.maxViolations, rule == onlyRule ?? rule else { return }
        violations.append(HistoryViolation(rule, what))
    }

    private mutating func report(_ body: ((HistoryViolation.Rule, String) -> Void) -> Void) {
        var found: [(HistoryViolation.Rule, String)] = []
        body { found.append(($0, $1)) }
        for (rule, what) in found { violate(rule, what) }
    }

    private mutating func check() {
        readEvents()
        topicPartitions = replicas.keys.sorted()
        for partition in topicPartitions {
            let all = replicas[partition] ?? []
            for replica in all {
                for damage in replica.damage {
                    violate(.damagedBatch, "\(replica.name): \(damage)")
                }
                report { replica.checkDense($0) }
                report { replica.checkSkipped($0) }
                report { replica.checkEpochs($0) }
                report { replica.checkMarkers($0) }
            }
            for other in all.dropFirst() { report { all[0].checkEqual(other, $0) } }
        }
        let (losses, allEvents) = (losses, allEvents)
        report { losses.check(allEvents, $0) }
        checkAcknowledged()
        for partition in topicPartitions where !compacted.contains(partition.topic) {
            for replica in replicas[partition] ?? [] {
                checkContents(replica.sortedRecords, of: partition, named: replica.name)
            }
        }
        let all = topicPartitions.flatMap { replicas[$0] ?? [] }
        let outcomes = TransactionOutcomes(events, transactions, ledger, all)
        checkTransactions(outcomes)
        checkCompacted(outcomes)
        checkSends()
        checkDurable()
        checkOffsets()
        let events = events
        var readers = ReaderChecks(
            replicas,
            compacted: compacted,
            transactional: transactions.topics,
            losses: losses
        )
        report { readers.check(events, $0) }
        report { ServerChecks.checkWatermarks(events, $0) }
        report { ServerChecks.checkLeaders(events, $0) }
        report { ServerChecks.checkTopics(events, $0) }
        report { CommitChecks.check(events, $0) }
    }

    private mutating func readEvents() {
        for (now, event) in events.enumerated() {
            if let wrong = ledger.take(event) { violate(.malformedHistory, wrong) }
            if let wrong = transactions.take(event, at: now) { violate(.malformedHistory, wrong) }
            switch event.what {
            case .fault: hasFaults = true
            case .replica(let node, let partition, let low, let high, let batches):
                let isCompacted = compacted.contains(partition.topic)
                replicas[partition, default: []].append(
                    ReplicaContent(
                        node,
                        partition,
                        low,
                        high,
                        batches,
                        isCompacted: isCompacted,
                        skipped: losses.skipped(in: partition)
                    )
                )
            default: break
            }
        }
    }

    private mutating func checkTransactions(_ outcomes: TransactionOutcomes) {
        guard !transactions.topics.isEmpty || !transactions.transactions.isEmpty else { return }
        let events = events
        var reads = CommittedReadChecks(
            topics: transactions.topics.subtracting(compacted),
            outcomes,
            ledger,
            hasFaults: hasFaults
        )
        report { outcomes.check($0) }
        report { reads.check(events, $0) }
        report { TransactionOffsetChecks.check(events, outcomes, $0) }
        report { FencingChecks.check(events, $0) }
    }

    private mutating func checkCompacted(_ outcomes: TransactionOutcomes) {
        guard !compacted.isEmpty else { return }
        var checks = CompactionChecks(events, ledger, outcomes, replicas, hasFaults: hasFaults)
        for log in checks.sortedLogs {
            let values = log.records.map(\.entry).filter { $0.value != nil }
            checkContents(values, of: log.topicPartition, named: "\(log.topicPartition)")
        }
        report { checks.check($0) }
    }

    // MARK: Acknowledged records against stored records

    private mutating func checkAcknowledged() {
        for produce in ledger.produces where !compacted.contains(produce.topic) {
            guard let offset = ledger.acknowledgedOffset(of: produce, hasFaults: hasFaults),
                let partition = produce.topicPartition, let all = replicas[partition]
            else { continue }
            for replica in all where offset >= replica.low {
                let entry = replica.records[offset]
                if entry?.key == produce.key && entry?.value == produce.value && entry != nil {
                    continue
                }
                reportLoss(produce, at: offset, replica)
                break
            }
        }
    }

    private mutating func reportLoss(
        _ produce: ProduceLedger.Produce,
        at offset: Int64,
        _ replica: ReplicaContent
    ) {
        let others = replica.sortedRecords.filter { $0.key == produce.key }.map(\.offset)
        var there = others.isEmpty ? "nowhere" : "at \(others)"
        if others == [offset] { there = "there with another value" }
        violate(
            .acknowledgedRecordLost,
            "\(produce.name) was acknowledged at offset \(offset) of \(replica.topicPartition);"
                + " on node \(replica.node) it is \(there)"
        )
    }

    /// Every record was sent, and none is duplicated or out of order where the producer guarantees
    /// that.
    private mutating func checkContents(
        _ entries: [HistoryEvent.Entry],
        of partition: TopicPartition,
        named name: String
    ) {
        guard ledger.topics.contains(partition.topic) else { return }
        var seen: [String: Int64] = [:]
        var newest: [String: Int] = [:]
        for entry in entries {
            // The description is built only for a violation.
            var at: String { "\(name) at \(entry.offset)" }
            let label = ledger.label(in: partition.topic, key: entry.key, value: entry.value)
            guard let key = label, let produce = ledger[key], produce.key == entry.key,
                produce.topic == partition.topic,
                produce.partition ?? partition.partition == partition.partition
            else {
                violate(.phantomRecord, "\(at): nobody sent \(label ?? "null") there")
                continue
            }
            if produce.value != entry.value {
                violate(.phantomRecord, "\(at): \(key) was sent with another value")
            }
            if produce.outcome == .fail { violate(.phantomRecord, "\(at): \(key) was refused") }
            let guarantee = ledger.producer(produce.process)
            if let before = seen[key] {
                if guarantee.isIdempotent {
                    violate(.duplicate, "\(at): \(key) is at \(before) too")
                }
                continue
            }
            seen[key] = entry.offset
            guard guarantee.isIdempotent || guarantee.isOrdered else { continue }
            let before = newest[produce.process] ?? -1
            if produce.id < before {
                violate(.reordering, "\(at): \(produce.name) comes after \(before)")
            }
            newest[produce.process] = max(before, produce.id)
        }
    }

    /// Where order is guaranteed, a record that was sent later is acknowledged at a larger offset.
    private mutating func checkSends() {
        struct Lane: Hashable {
            let process: String
            let topicPartition: TopicPartition
        }
        var newest: [Lane: (offset: Int64, id: Int)] = [:]
        for produce in ledger.produces where produce.outcome == .ok {
            let guarantee = ledger.producer(produce.process)
            guard guarantee.isIdempotent || guarantee.isOrdered, let offset = produce.offset,
                offset >= 0, let partition = produce.topicPartition
            else { continue }
            let lane = Lane(process: produce.process, topicPartition: partition)
            if let before = newest[lane], offset <= before.offset {
                violate(
                    .sendOutOfOrder,
                    "\(produce.name) was acknowledged at \(offset) of \(partition),"
                        + " \(before.id) before it at \(before.offset)"
                )
            }
            newest[lane] = (offset, produce.id)
        }
    }

    /// A majority of the replicas' disks has what is acknowledged at that moment.
    private mutating func checkDurable() {
        for event in events {
            guard case .durable(let process, let id, let nodes, let replicas) = event.what,
                nodes <= replicas / 2
            else { continue }
            violate(
                .acknowledgedBeforeDurable,
                "\(process):\(id) was acknowledged when \(nodes) of \(replicas) disks had it"
            )
        }
    }

    // MARK: One record per offset

    /// No client ever sees two different records at one offset.
    private mutating func checkOffsets() {
        struct Known {
            let key: String?
            let how: String
        }
        var known: [TopicPartition: [Int64: Known]] = [:]
        var found: [String] = []
        let compacted = compacted
        func isAt(_ topicPartition: TopicPartition, _ offset: Int64, _ key: String?, _ how: String)
        {
            // In a compacted topic keys repeat, so ``CompactedLog`` compares whole records.
            if compacted.contains(topicPartition.topic) { return }
            if let before = known[topicPartition]?[offset] {
                guard before.key != key else { return }
                let (new, old) = (key ?? "null", before.key ?? "null")
                found.append("\(topicPartition) at \(offset): \(how) \(new), \(before.how) \(old)")
            } else {
                known[topicPartition, default: [:]][offset] = Known(key: key, how: how)
            }
        }
        for event in allEvents {
            switch event.what {
            case .sent(.ok, let process, let id, let partition, let offset) where offset >= 0:
                guard let produce = ledger.produce(process, id),
                    ledger.producer(process).acks == .all
                else { continue }
                let topicPartition = TopicPartition(topic: produce.topic, partition: partition)
                isAt(topicPartition, offset, produce.key, "acknowledged was")
            case .poll(let process, let topicPartition, let entries):
                for entry in entries {
                    isAt(topicPartition, entry.offset, entry.key, "\(process) read")
                }
            default: continue
            }
        }
        for what in found { violate(.inconsistentOffset, what) }
    }
}
