import Bytes
import KafkaProtocol
import Platform

/// Says whether a share group may have a history.
///
/// The rules are those of "Share groups" in `docs/internals/cluster-simulation.md`.
package struct ShareChecker {
    private typealias Attempt = DeliveredRecord.Attempt

    private static let maxViolations = 20

    private let history: ShareHistory
    private let sources: ShareSources
    private let place: TopicPartition
    private let letters: [Int64: [DeadLetter]]
    private var violations: [HistoryViolation] = []

    private var rules: ShareRules { history.rules }

    package static func check(
        _ history: ShareHistory,
        _ sources: ShareSources
    ) -> [HistoryViolation] {
        var (letters, violations) = readLetters(of: history, sources)
        for (place, records) in DeliveredRecord.all(of: history, sources) {
            let own = Dictionary(grouping: letters.filter { $0.source == place }, by: \.offset)
            var checker = ShareChecker(
                history: history,
                sources: sources,
                place: place,
                letters: own
            )
            for record in records { checker.check(record) }
            if history.rules.ordersByKey { checker.checkOrder(records) }
            violations += checker.violations
        }
        return Array(violations.prefix(maxViolations))
    }

    private static func readLetters(
        of history: ShareHistory,
        _ sources: ShareSources
    ) -> ([DeadLetter], [HistoryViolation]) {
        let (rules, ends) = (history.rules, history.mirroredEnds)
        guard let target = rules.deadLetters else { return ([], []) }
        var (letters, violations) = ([DeadLetter](), [HistoryViolation]())
        for partition in 0..<target.partitions {
            let place = TopicPartition(topic: target.topic, partition: partition)
            for (offset, record) in (sources.retained[place] ?? [:]).sorted(by: { $0.key < $1.key })
            {
                if var letter = DeadLetter(record, partition: partition),
                    letter.source.partition % target.partitions == partition
                {
                    letter.isMirrored = offset < ends[place] ?? 0
                    // Its record stayed on the source, and the offset is another's now.
                    if letter.isMirrored, letter.offset >= ends[letter.source] ?? 0 { continue }
                    if letter.group == rules.group { letters.append(letter) }
                } else {
                    let what = "\(place) at \(offset) lacks a header, or is in the wrong partition"
                    violations.append(HistoryViolation(.wrongDeadLetter, what))
                }
            }
        }
        return (letters, violations)
    }

    private mutating func violate(
        _ rule: HistoryViolation.Rule,
        _ record: DeliveredRecord,
        _ what: String
    ) {
        guard violations.count < Self.maxViolations else { return }
        let story = record.attempts.map { attempt in
            let sent = attempt.acknowledgements.map {
                ", \($0.kind) \(Self.text($0.sentAt))-\($0.confirmedAt.map(Self.text) ?? "?")"
            }
            return "; delivery \(attempt.count) \(Self.text(attempt.fetch.sentAt))"
                + "-\(Self.text(attempt.fetch.arrivedAt))\(sent.joined())"
        }
        let name = "\(rules.group), offset \(record.offset) of \(place)"
        violations.append(HistoryViolation(rule, "\(name) \(what)\(story.joined())"))
    }

    private static func text(_ time: Int64) -> String { "\(time / 1_000_000)" }

    /// The attempts that this cluster has made, rather than the one that it is restored from.
    private func ownAttempts(_ record: DeliveredRecord) -> [Attempt] {
        record.attempts.filter { $0.fetch.sentAt >= history.restoredAt }
    }

    private func mayBeExhausted(_ record: DeliveredRecord) -> Int64? {
        let lost = history.lostFetches[place] ?? []
        return record.mayBeExhausted(limit: rules.deliveryLimit, lostFetches: lost)
    }

    // MARK: Each record

    private mutating func check(_ record: DeliveredRecord) {
        for attempt in ownAttempts(record) {
            checkContent(of: attempt, record)
            checkDue(attempt, record)
            if !(1...rules.deliveryLimit).contains(attempt.count) {
                violate(.wrongDeliveryCount, record, "has count \(attempt.count)")
            }
            for other in record.attempts where other.number != attempt.number {
                check(attempt, after: other, record)
            }
        }
        if sources.losses.covers(record.offset, of: place),
            record.attempts.contains(where: { $0.outcome != nil })
        {
            violate(.acknowledgedRecordLost, record, "is lost after its group acknowledged it")
        }
        for letter in letters[record.offset] ?? [] { check(letter, record) }
        if record.isRetained, record.offset < history.settledEnds[place] ?? 0 {
            checkSettled(record)
        }
    }

    private mutating func checkContent(of attempt: Attempt, _ record: DeliveredRecord) {
        let delivered = attempt.delivery.record
        switch sources.origin(of: delivered, in: place) {
        case .neverSent: violate(.phantomRecord, record, "is not delivered as it was produced")
        case .aborted where rules.readsCommitted: violate(.abortedRead, record, "was aborted")
        case .committed(let time) where rules.readsCommitted && attempt.fetch.arrivedAt < time:
            violate(.abortedRead, record, "was delivered while its transaction was open")
        case .aborted, .committed:
            guard delivered != record.record else { return }
            violate(.inconsistentOffset, record, "is delivered as two records")
        }
    }

    private mutating func checkDue(_ attempt: Attempt, _ record: DeliveredRecord) {
        guard let now = attempt.fetch.wallMilliseconds else { return }
        let delivered = attempt.delivery.record
        let header = delivered.headers.last { $0.key == rules.timeHeader }
        let named = HistoryText.text(header?.value).flatMap { Int64($0) } ?? .min
        let due = max(named, rules.delay > 0 ? delivered.timestamp + rules.delay : .min)
        if now < due { violate(.deliveredEarly, record, "is delivered \(due - now) ms early") }
    }

    private mutating func check(_ attempt: Attempt, after other: Attempt, _ record: DeliveredRecord)
    {
        if other.number < attempt.number, overlap(other, attempt) {
            violate(.twoLocks, record, "is locked twice")
        }
        guard let outcome = other.outcome else { return }
        let isAfterOutcome = attempt.fetch.sentAt > outcome.confirmedAt
        guard outcome.kind == .release else {
            let isSettledAgain = attempt.outcome.map { $0.kind != .release } ?? false
            guard isAfterOutcome || (isSettledAgain && other.number < attempt.number) else {
                return
            }
            return violate(
                .settledRecordDelivered,
                record,
                "is delivered after its \(outcome.kind)"
            )
        }
        if isAfterOutcome, attempt.count <= other.count {
            violate(.wrongDeliveryCount, record, "has count \(attempt.count) after a release")
        }
        // A fetch that was waiting gets the record before the release is confirmed.
        let isNext = attempt.count > other.count && attempt.fetch.sentAt > other.fetch.arrivedAt
        let wait = min(rules.backoff << (other.count - 1), rules.maxBackoff)
        guard isAfterOutcome || isNext, wait > 0, attempt.fetch.wallMilliseconds != nil,
            attempt.fetch.arrivedAt < outcome.sentAt + .milliseconds(wait - 1)
        else { return }
        violate(.deliveredEarly, record, "is delivered within its back-off of \(wait) ms")
    }

    /// Whether one leader has certainly held both locks at once.
    private func overlap(_ first: Attempt, _ second: Attempt) -> Bool {
        guard first.fetch.term != nil, first.fetch.term == second.fetch.term else { return false }
        return first.lockedUntil(in: history) > second.fetch.arrivedAt
            && second.lockedUntil(in: history) > first.fetch.arrivedAt
    }

    // MARK: In the end

    private mutating func check(_ letter: DeadLetter, _ record: DeliveredRecord) {
        if !letter.isMirrored, record.attempts.contains(where: { $0.outcome?.kind == .accept }) {
            violate(.wrongDeadLetter, record, "is a dead letter, and was accepted")
        } else if record.firstSent(.reject) == nil,
            mayBeExhausted(record) == nil || letter.deliveryCount != rules.deliveryLimit
        {
            violate(.wrongDeadLetter, record, "is a dead letter, neither rejected nor exhausted")
        }
        var expected = record.record
        if rules.deadLetters?.copiesRecords != true { (expected.key, expected.value) = (nil, nil) }
        guard record.isRetained, !letter.isCopy(of: expected) else { return }
        violate(.wrongDeadLetter, record, "has another key, value or headers as a dead letter")
    }

    private mutating func checkSettled(_ record: DeliveredRecord) {
        if rules.readsCommitted, sources.isAborted(record.offset, in: place) { return }
        let isRejected = record.attempts.contains { $0.outcome?.kind == .reject }
        if !isRejected, record.firstSent(.accept) != nil { return }
        guard record.firstSent(.reject) != nil || mayBeExhausted(record) != nil else {
            return violate(.recordNotSettled, record, "is gone without a cause")
        }
        guard rules.deadLetters != nil, letters[record.offset] == nil else { return }
        violate(.recordNotSettled, record, "is neither accepted nor a dead letter")
    }

    // MARK: Order per key

    private mutating func checkOrder(_ records: [DeliveredRecord]) {
        /// What is known of the records of a key so far.
        struct Earlier {
            /// The one that is certainly unsettled for the longest, and until when.
            var unsettled: (offset: Int64, until: Int64)?
            var last: DeliveredRecord?
        }
        var keys: [[UInt8]: Earlier] = [:]
        for record in records {
            guard let key = record.record.key?.array,
                !(rules.readsCommitted && record.attempts.isEmpty
                    && sources.isAborted(record.offset, in: place))
            else { continue }
            var earlier = keys[key] ?? Earlier()
            for attempt in ownAttempts(record) {
                if let (offset, until) = earlier.unsettled, attempt.fetch.arrivedAt < until {
                    violate(.keyOrder, record, "is delivered while \(offset) is unsettled")
                } else if let last = earlier.last, isLocked(last, beside: attempt) {
                    violate(.keyOrder, record, "is locked together with \(last.offset)")
                }
            }
            if record.isRetained {
                let until = unsettledUntil(record)
                if until > earlier.unsettled?.until ?? .min {
                    earlier.unsettled = (record.offset, until)
                }
            }
            if !record.attempts.isEmpty { earlier.last = record }
            keys[key] = earlier
        }
    }

    /// Retention may take a locked record, and so free its key.
    private func isLocked(_ record: DeliveredRecord, beside attempt: Attempt) -> Bool {
        ownAttempts(record).contains {
            $0.number == attempt.number || (record.isRetained && overlap($0, attempt))
        }
    }

    /// The record cannot be settled before this time.
    private func unsettledUntil(_ record: DeliveredRecord) -> Int64 {
        let causes = [record.firstSent(.accept), record.firstSent(.reject), mayBeExhausted(record)]
        let signs = ownAttempts(record).map { $0.outcome?.sentAt ?? $0.fetch.sentAt }
        return max(causes.compactMap(\.self).min() ?? .max, signs.max() ?? .min)
    }
}
