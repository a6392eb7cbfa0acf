import Bytes
import KafkaProtocol
import Platform

/// Checks whether a history is one that a share group may produce.
///
/// The rules are those of "Share groups" in `docs/internals/cluster-simulation.md`.
package struct ShareChecker {
    private typealias Attempt = DeliveredRecord.Attempt

    private static let maxViolations = 20

    private let history: ShareHistory
    private let sources: ShareSources
    private let topicPartition: TopicPartition
    private let letters: [Int64: [DeadLetter]]
    private var violations: [HistoryViolation] = []

    private var rules: ShareRules { history.rules }

    package static func check(
        _ history: ShareHistory,
        _ sources: ShareSources
    ) -> [HistoryViolation] {
        var (letters, violations) = readLetters(of: history, sources)
        for (topicPartition, records) in DeliveredRecord.all(of: history, sources) {
            let own = Dictionary(
                grouping: letters.filter { $0.source == topicPartition },
                by: \.offset
            )
            var checker = ShareChecker(
                history: history,
                sources: sources,
                topicPartition: topicPartition,
                letters: own
            )
            for record in records { checker.check(record) }
            if history.rules.ordersByKey { checker.checkOrder(records) }
            checker.checkRemoved(beside: records)
            for span in history.idleSpans[topicPartition] ?? [] {
                checker.checkWaits(records, in: span)
            }
            violations += checker.violations
        }
        return Array((violations + checkLastAttempts(of: history)).prefix(maxViolations))
    }

    /// A job that crashes its worker must not use up the last delivery of another.
    private static func checkLastAttempts(of history: ShareHistory) -> [HistoryViolation] {
        let responses = Dictionary(grouping: history.fetches) { [Int64($0.session), $0.sentAt] }
        return history.fetches.compactMap { fetch in
            let all = (responses[[Int64(fetch.session), fetch.sentAt]] ?? []).flatMap(\.deliveries)
            let last = fetch.deliveries.first { $0.count == history.rules.deliveryLimit }
            guard let last, all.count > 1 else { return nil }
            return HistoryViolation(
                .lastAttemptShared,
                "\(history.rules.group), offset \(last.record.offset) of \(fetch.topicPartition) has its last"
                    + " delivery with \(all.count - 1) other records at \(text(fetch.arrivedAt))"
            )
        }
    }

    private static func readLetters(
        of history: ShareHistory,
        _ sources: ShareSources
    ) -> ([DeadLetter], [HistoryViolation]) {
        let (rules, ends) = (history.rules, history.mirroredEnds)
        guard let target = rules.deadLetters else { return ([], []) }
        var (letters, violations) = ([DeadLetter](), [HistoryViolation]())
        for partition in 0..<target.partitions {
            let topicPartition = TopicPartition(topic: target.topic, partition: partition)
            for (offset, record) in (sources.stored[topicPartition] ?? [:]).sorted(by: {
                $0.key < $1.key
            }) {
                if var letter = DeadLetter(record, partition: partition),
                    letter.source.partition % target.partitions == partition
                {
                    letter.isMirrored = offset < ends[topicPartition] ?? 0
                    // Its record stayed on the source, and the offset is another's now.
                    if letter.isMirrored, letter.offset >= ends[letter.source] ?? 0 { continue }
                    guard letter.group == rules.group else { continue }
                    letters.append(letter)
                    guard letter.source.topic == target.topic else { continue }
                    let what =
                        "\(topicPartition) at \(offset) is \(rules.group)'s letter of a dead letter"
                    violations.append(HistoryViolation(.deadLetterCircle, what))
                } else {
                    let what =
                        "\(topicPartition) at \(offset) lacks a header, or is in the wrong partition"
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
        violate(rule, record.offset, record.attempts, what)
    }

    private mutating func violate(
        _ rule: HistoryViolation.Rule,
        _ offset: Int64,
        _ attempts: [Attempt],
        _ what: String
    ) {
        guard violations.count < Self.maxViolations else { return }
        let story = attempts.map { attempt in
            let sent = attempt.acknowledgements.map {
                ", \($0.kind) \(Self.text($0.sentAt))-\($0.confirmedAt.map(Self.text) ?? "?")"
            }
            return "; delivery \(attempt.count) \(Self.text(attempt.fetch.sentAt))"
                + "-\(Self.text(attempt.fetch.arrivedAt))\(sent.joined())"
        }
        let name = "\(rules.group), offset \(offset) of \(topicPartition)"
        violations.append(HistoryViolation(rule, "\(name) \(what)\(story.joined())"))
    }

    private static func text(_ time: Int64) -> String { "\(time / 1_000_000)" }

    /// The attempts that this cluster has made, rather than the one that it is restored from.
    private func ownAttempts(_ record: DeliveredRecord) -> [Attempt] {
        record.attempts.filter { $0.fetch.sentAt >= history.restoredAt }
    }

    private func mayBeExhausted(_ record: DeliveredRecord) -> Int64? {
        let lost = history.lostFetches[topicPartition] ?? []
        return record.mayBeExhausted(limit: rules.deliveryLimit, lostFetches: lost)
    }

    /// The earliest time of day at which the record may expire, if the cluster's clock is ahead.
    private func bound(of record: DeliveredRecord) -> Int64 {
        let isShortOfSpace = record.sentAt <= history.timeOfDay(at: history.spaceShortUntil)
        let age = sources.removal.minAges[topicPartition.topic] ?? 0
        return record.sentAt + age + (isShortOfSpace ? 0 : rules.retentionExtension)
            - history.clocks.ahead
    }

    /// From when the record may have expired; `nil` if it has not.
    private func mayBeExpired(_ record: DeliveredRecord) -> Int64? {
        let bound = bound(of: record)
        // Without a letter a job expires by its removal, and other topics' records are still there.
        let isLimited = sources.removal.minAges[topicPartition.topic] != nil
        guard owesLetters ? sources.mayRemove(from: topicPartition) : isLimited,
            bound <= history.timeOfDay(at: history.endedAt)
        else { return nil }
        // The letters are read only from a cluster that has settled everything.
        if owesLetters, !history.settledEnds.isEmpty,
            letters[record.offset]?.contains(where: \.isExpired) != true
        {
            return nil
        }
        return .milliseconds(bound - history.epoch)
    }

    /// A group writes no letter to the topic that the record is in.
    private var owesLetters: Bool {
        rules.deadLetters.map { $0.topic != topicPartition.topic } ?? false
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
        if sources.losses.covers(record.offset, of: topicPartition),
            record.attempts.contains(where: { $0.outcome != nil })
        {
            violate(.acknowledgedRecordLost, record, "is lost after its group acknowledged it")
        }
        for letter in letters[record.offset] ?? [] { check(letter, record) }
        if record.isRetained, record.offset < history.settledEnds[topicPartition] ?? 0 {
            checkSettled(record)
        }
    }

    private mutating func checkContent(of attempt: Attempt, _ record: DeliveredRecord) {
        let delivered = attempt.delivery.record
        switch sources.origin(of: delivered, in: topicPartition) {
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
        let fetch = attempt.fetch
        let now = history.timeOfDay(at: fetch.arrivedAt) + fetch.clocks.ahead
        // A leader corrects a delay that seems too long, and a letter has a node's timestamp.
        let isLetter = topicPartition.topic == rules.deadLetters?.topic
        let error = isLetter ? fetch.clocks.spread : fetch.clocks.behind
        let isDelayed = rules.delay > 0 && !(isLetter && record.sentAt > now)
        let delayed = isDelayed ? record.sentAt + rules.delay - error : .min
        let due = max(record.record.time(in: rules.timeHeader) ?? .min, delayed)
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
        let least = wait - attempt.fetch.clocks.spread
        guard isAfterOutcome || isNext, least > 0,
            attempt.fetch.arrivedAt < outcome.sentAt + .milliseconds(least - 1)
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
        } else if letter.isExpired {
            checkExpiry(letter, record)
        } else if record.firstSent(.reject) == nil,
            mayBeExhausted(record) == nil || letter.deliveryCount != rules.deliveryLimit
        {
            violate(.wrongDeadLetter, record, "is a dead letter, neither rejected nor exhausted")
        }
        var expected = record.record
        if !hasCopy(letter) { (expected.key, expected.value) = (nil, nil) }
        guard record.isRetained, !letter.isCopy(of: expected) else { return }
        if letter.isReduced, DeadLetter.size(of: expected) > rules.deadLetters?.maxBytes ?? .max {
            return
        }
        violate(.wrongDeadLetter, record, "has another key, value or headers as a dead letter")
    }

    private func hasCopy(_ letter: DeadLetter) -> Bool {
        rules.deadLetters?.copiesRecords ?? letter.isExpired
    }

    private mutating func checkExpiry(_ letter: DeadLetter, _ record: DeliveredRecord) {
        let stamped = letter.record.timestamp + history.clocks.behind
        let early = bound(of: record) - min(stamped, history.timeOfDay(at: history.endedAt))
        if !sources.mayRemove(from: topicPartition) {
            violate(.expiredEarly, record, "has expired in a topic that keeps everything")
        } else if early > 0 {
            violate(.expiredEarly, record, "has expired \(early) ms before its bound")
        }
    }

    /// Whatever retention and compaction have taken since the group's first delivery needs a letter.
    private mutating func checkRemoved(beside records: [DeliveredRecord]) {
        let own = history.fetches.first {
            $0.topicPartition == topicPartition && $0.sentAt >= history.restoredAt
        }
        guard owesLetters, let own, let end = history.settledEnds[topicPartition] else { return }
        let known = Dictionary(uniqueKeysWithValues: records.map { ($0.offset, $0) })
        let since = max(own.arrivedAt, history.jobsDroppedAt[topicPartition] ?? .min)
        let guaranteed = sources.acknowledged(in: topicPartition, after: since)
        for (offset, produce) in guaranteed.sorted(by: { $0.key < $1.key })
        where offset < end && known[offset]?.isRetained != true {
            let attempts = known[offset]?.attempts ?? []
            if letters[offset] == nil, known[offset]?.mayBeAccepted != true {
                violate(.recordNotSettled, offset, attempts, "is removed, and is no dead letter")
            }
            for letter in letters[offset] ?? [] where hasCopy(letter) && !letter.isReduced {
                let copy = [letter.record.key, letter.record.value].map(HistoryText.text)
                guard copy != [produce.key, produce.value] else { continue }
                violate(.wrongDeadLetter, offset, attempts, "was removed before it was copied")
            }
        }
    }

    private mutating func checkSettled(_ record: DeliveredRecord) {
        if rules.readsCommitted, sources.isAborted(record.offset, in: topicPartition) { return }
        if record.mayBeAccepted || mayBeExpired(record) != nil { return }
        guard record.firstSent(.reject) != nil || mayBeExhausted(record) != nil else {
            return violate(.recordNotSettled, record, "is gone without a cause")
        }
        guard owesLetters, letters[record.offset] == nil else { return }
        violate(.recordNotSettled, record, "is neither accepted nor a dead letter")
    }

    // MARK: Waits

    /// Milliseconds for a read, an election after the faults, and a timer.
    private static let waitTolerance: Int64 = 5_000

    /// No record that is due stays undelivered while nobody gets any for longer than all waits.
    private mutating func checkWaits(_ records: [DeliveredRecord], in span: ClosedRange<Int64>) {
        // A wait is corrected once it exceeds its maximum by a quarter.
        let longest = max(rules.delay, rules.maxBackoff) * 5 / 4 + rules.lockDuration
        let length = Int64.milliseconds(longest + Self.waitTolerance)
        let taken = history.fetches.filter { $0.topicPartition == topicPartition }.map(\.arrivedAt)
        let breaks = (taken + (history.lostFetches[topicPartition] ?? [])).filter(span.contains)
            .sorted()
        let points = [span.lowerBound] + breaks + [span.upperBound]
        guard let (from, to) = zip(points, points.dropFirst()).first(where: { $1 - $0 > length })
        else { return }
        // A time header has no maximum, and holds the job's key.
        let now = history.timeOfDay(at: from)
        let held = sources.sent(to: topicPartition).filter {
            $0.time(in: rules.timeHeader) ?? .min > now
        }
        let heldKeys = Set(held.compactMap { rules.ordersByKey ? $0.key?.array : nil })
        for record in records where record.isRetained && unsettledUntil(record) > to {
            guard record.record.time(in: rules.timeHeader) ?? .min <= now,
                record.record.key.map({ heldKeys.contains($0.array) }) != true
            else { continue }
            let what = "is not delivered from \(Self.text(from)) to \(Self.text(to))"
            return violate(.waitTooLong, record, what)
        }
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
                    && sources.isAborted(record.offset, in: topicPartition))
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
        let causes = [
            record.firstSent(.accept), record.firstSent(.reject), mayBeExhausted(record),
            mayBeExpired(record),
        ]
        let signs = ownAttempts(record).map { $0.outcome?.sentAt ?? $0.fetch.sentAt }
        return max(causes.compactMap(\.self).min() ?? .max, signs.max() ?? .min)
    }
}
