import KafkaProtocol

/// The settings of a share group that affect its guarantees; times are in milliseconds.
package struct ShareRules: Sendable, Equatable {
    package struct DeadLetters: Sendable, Equatable {
        package let topic: String
        package let partitions: Int32
        /// `nil` if it is not set: only the letters of expired jobs then have a copy.
        package let copiesRecords: Bool?
        /// The topic's `max.message.bytes`.
        package var maxBytes = 1 << 20

        package init(topic: String, partitions: Int32, copiesRecords: Bool?) {
            self.topic = topic
            self.partitions = partitions
            self.copiesRecords = copiesRecords
        }
    }

    package let group: String
    package var readsCommitted = false
    package var lockDuration: Int64 = 30_000
    package var deliveryLimit = 5
    package var backoff: Int64 = 0
    package var maxBackoff: Int64 = 0
    package var delay: Int64 = 0
    package var timeHeader: String?
    package var ordersByKey = false
    package var deadLetters: DeadLetters?
    package var retentionExtension: Int64 = 90 * 86_400_000

    package init(group: String) { self.group = group }

    /// Whether retention and compaction wait for the group's unsettled jobs.
    package var usesQueueSettings: Bool {
        deadLetters != nil || delay > 0 || timeHeader != nil || backoff > 0 || ordersByKey
    }
}

/// What the members of one share group were delivered and acknowledged.
///
/// Times are nanoseconds of one clock. A broker acts between a request and its response, so each
/// check takes the end of that interval that is in the broker's favour.
package struct ShareHistory: Sendable {
    package struct Delivery: Sendable {
        package let record: Record
        package let count: Int

        package init(_ record: Record, count: Int) {
            self.record = record
            self.count = count
        }
    }

    /// What one response delivered of one partition.
    package struct Fetch: Sendable {
        package let topicPartition: TopicPartition
        package let session: Int
        package let sentAt: Int64
        package let arrivedAt: Int64
        /// Equal for the fetches that one leader served from the same locks; `nil` if unknown.
        package var term: UInt64?
        /// The error of the cluster's clock up to this fetch.
        package var clocks = ClockError()
        package var deliveries: [Delivery] = []

        package init(
            _ topicPartition: TopicPartition,
            session: Int,
            sentAt: Int64,
            arrivedAt: Int64
        ) {
            self.topicPartition = topicPartition
            self.session = session
            self.sentAt = sentAt
            self.arrivedAt = arrivedAt
        }
    }

    package struct Acknowledgement: Sendable {
        /// The raw values are those of the protocol.
        package enum Kind: Int8, Sendable { case accept = 1, release, reject, renew }

        /// The index of the fetch that delivered the record.
        package let fetch: Int
        package let offset: Int64
        package let kind: Kind
        package let sentAt: Int64
        /// When the acknowledgement was confirmed; an unconfirmed one may still take effect.
        package var confirmedAt: Int64?

        package init(_ kind: Kind, offset: Int64, fetch: Int, sentAt: Int64) {
            self.fetch = fetch
            self.offset = offset
            self.kind = kind
            self.sentAt = sentAt
        }
    }

    package let rules: ShareRules
    /// The true time of day at time 0, in milliseconds.
    package var epoch: Int64 = 0
    /// The error of the cluster's clock over the whole history.
    package var clocks = ClockError()
    /// Until when a disk may have been short of space, which brings the bound of retention forward.
    package var spaceShortUntil = Int64.min
    /// When a replica with a full disk last gave up jobs without their letters.
    package var jobsDroppedAt: [TopicPartition: Int64] = [:]
    /// When the history ends.
    package var endedAt: Int64 = 0
    /// The spans in which one session kept fetching and got nothing, with no fault or producer left.
    package var idleSpans: [TopicPartition: [ClosedRange<Int64>]] = [:]
    package var fetches: [Fetch] = []
    package var acknowledgements: [Acknowledgement] = []
    /// When fetches were sent that may have acquired records which nobody saw.
    package var lostFetches: [TopicPartition: [Int64]] = [:]
    /// When the last request was sent that found a session still open.
    package var sessionsOpenAt: [Int: Int64] = [:]
    /// The offsets below which the brokers say in the end that every record is settled.
    package var settledEnds: [TopicPartition: Int64] = [:]
    /// What was sent before this time went to the cluster that this one is restored from.
    private(set) var restoredAt = Int64.min
    /// After a failover, the offsets below which each partition has its source's records.
    private(set) var mirroredEnds: [TopicPartition: Int64] = [:]

    package init(_ rules: ShareRules) { self.rules = rules }

    func timeOfDay(at time: Int64) -> Int64 { epoch + time / 1_000_000 }

    /// The history with which a restored cluster begins.
    ///
    /// A recovery point has what was confirmed before it was requested, and may have what was sent
    /// before it was written. Offsets from `ends` on will be those of other records.
    package func restored(
        requestedAt: Int64,
        writtenAt: Int64,
        ends: [TopicPartition: Int64]
    ) -> ShareHistory {
        var next = ShareHistory(rules)
        (next.epoch, next.clocks) = (epoch, clocks)
        (next.spaceShortUntil, next.jobsDroppedAt) = (spaceShortUntil, jobsDroppedAt)
        next.restoredAt = writtenAt
        next.lostFetches = lostFetches.mapValues { $0.filter { $0 < writtenAt } }
        next.fetches = fetches.map { fetch in
            var kept = fetch
            let end = fetch.sentAt < writtenAt ? ends[fetch.topicPartition] ?? 0 : 0
            kept.deliveries.removeAll { $0.record.offset.rawValue >= end }
            kept.term = nil
            return kept
        }
        for var sent in acknowledgements
        where sent.sentAt < writtenAt && sent.offset < ends[fetches[sent.fetch].topicPartition] ?? 0
        {
            if sent.confirmedAt ?? .max >= requestedAt { sent.confirmedAt = nil }
            next.acknowledgements.append(sent)
        }
        return next
    }

    /// The history with which a link's target begins after a failover at these `ends`.
    ///
    /// Any acknowledgement may be lost, also one whose dead letter was mirrored.
    package func failedOver(at time: Int64, ends: [TopicPartition: Int64]) -> ShareHistory {
        var next = restored(requestedAt: .min, writtenAt: time, ends: ends)
        next.mirroredEnds = ends
        return next
    }
}
