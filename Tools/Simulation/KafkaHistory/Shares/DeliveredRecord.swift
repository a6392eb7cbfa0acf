import KafkaProtocol
import Platform

/// All deliveries of one record to a share group, each with its acknowledgements.
struct DeliveredRecord {
    struct Attempt {
        /// The index of its fetch.
        let number: Int
        let fetch: ShareHistory.Fetch
        let delivery: ShareHistory.Delivery
        var acknowledgements: [ShareHistory.Acknowledgement] = []

        var count: Int { delivery.count }

        /// The confirmed accept, release or reject.
        var outcome: (kind: ShareHistory.Acknowledgement.Kind, sentAt: Int64, confirmedAt: Int64)? {
            guard let last = acknowledgements.last, last.kind != .renew,
                let confirmedAt = last.confirmedAt
            else { return nil }
            return (last.kind, last.sentAt, confirmedAt)
        }

        /// The member has had the lock from its delivery until at least this time.
        func lockedUntil(in history: ShareHistory) -> Int64 {
            // A clock runs up to a tenth fast, and a broker counts whole milliseconds.
            let duration = Int64.milliseconds(history.rules.lockDuration * 9 / 10 - 1)
            var expiry = fetch.sentAt + duration
            var end = history.sessionsOpenAt[fetch.session] ?? fetch.sentAt
            for sent in acknowledgements {
                if sent.kind != .renew {
                    end = min(end, sent.sentAt)
                } else if sent.confirmedAt != nil {
                    expiry = sent.sentAt + duration
                }
            }
            return min(expiry, end)
        }
    }

    /// As the log has it, or else as it was first delivered.
    let record: Record
    /// Whether neither retention nor compaction may take it from the group before it expires.
    let isRetained: Bool
    /// In the order of their arrival.
    var attempts: [Attempt] = []

    var offset: Int64 { record.offset.rawValue }

    /// Its timestamp, or the true time at which it was sent if that is earlier.
    var sentAt: Int64 { min(record.timestamp, record.time(in: ShareSources.sentHeader) ?? .max) }

    var mayBeAccepted: Bool {
        firstSent(.accept) != nil && !attempts.contains { $0.outcome?.kind == .reject }
    }

    func firstSent(_ kind: ShareHistory.Acknowledgement.Kind) -> Int64? {
        attempts.lazy.flatMap(\.acknowledgements).filter { $0.kind == kind }.map(\.sentAt).min()
    }

    /// From when the record may have had its last delivery, seen or not; `nil` if never.
    func mayBeExhausted(limit: Int, lostFetches: [Int64]) -> Int64? {
        let seen = attempts.map { (at: $0.fetch.sentAt, count: Optional($0.count)) }
        let steps = (seen + lostFetches.prefix(limit).map { (at: $0, count: nil) }).sorted {
            $0.at < $1.at
        }
        // A lost fetch may have been served after a later one, so each adds to the highest count.
        var (highest, lost) = (0, 0)
        for step in steps {
            if let count = step.count { highest = max(highest, count) } else { lost += 1 }
            if highest + lost >= limit { return step.at }
        }
        return nil
    }

    /// The records of each partition by ascending offset, with those that were never delivered.
    static func all(
        of history: ShareHistory,
        _ sources: ShareSources
    ) -> [(topicPartition: TopicPartition, records: [DeliveredRecord])] {
        var found: [TopicPartition: [Int64: DeliveredRecord]] = [:]
        for partition in Set(history.fetches.map(\.topicPartition)).union(history.settledEnds.keys)
            .union(history.idleSpans.keys)
        {
            let dropped = history.jobsDroppedAt[partition].map(history.timeOfDay) ?? .min
            found[partition] = (sources.kept(for: history.rules, in: partition) ?? [:])
                .mapValues { DeliveredRecord(record: $0, isRetained: true) }
                .filter { $0.value.sentAt > dropped }
        }
        let byFetch = Dictionary(grouping: history.acknowledgements, by: \.fetch)
        for (number, fetch) in history.fetches.enumerated() {
            let byOffset = Dictionary(grouping: byFetch[number] ?? [], by: \.offset)
            for delivery in fetch.deliveries {
                let offset = delivery.record.offset.rawValue
                let fresh = DeliveredRecord(record: delivery.record, isRetained: false)
                var attempt = Attempt(number: number, fetch: fetch, delivery: delivery)
                attempt.acknowledgements = byOffset[offset] ?? []
                found[fetch.topicPartition, default: [:]][offset, default: fresh].attempts.append(
                    attempt
                )
            }
        }
        return found.sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.values.sorted { $0.offset < $1.offset }) }
    }
}

extension Record {
    /// The milliseconds that a header has as text.
    func time(in header: String?) -> Int64? {
        HistoryText.text(headers.last { $0.key == header }?.value).flatMap { Int64($0) }
    }
}
