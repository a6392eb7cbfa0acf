import KafkaProtocol

/// The log of a compacted partition before any cleaning, as far as a history reveals it.
struct CompactedLog {
    struct Record {
        let entry: HistoryEvent.Entry
        let isAcknowledged: Bool
        /// No later than it was really sent.
        let sentAt: Int64
        /// When the first of the later known records of its key was sent.
        fileprivate(set) var supersededAt: Int64?

        var isTombstone: Bool { entry.value == nil }
        var name: String {
            "the \(isTombstone ? "tombstone" : "value") of \(entry.key ?? "null") at \(entry.offset)"
        }
    }

    /// What a history says about one partition.
    struct Evidence {
        /// The produces that were not refused, each with its acknowledged offset, if any.
        var produces: [(produce: ProduceLedger.Produce, offset: Int64?)] = []
        /// What consumers read and replicas hold.
        var seen: [HistoryEvent.Entry] = []
        /// The highest high watermark, if replicas were read.
        var end: Int64?
    }

    let topicPartition: TopicPartition
    /// By ascending offset.
    private(set) var records: [Record] = []
    /// Where the evidence contradicts itself.
    private(set) var contradictions: [HistoryViolation] = []
    /// By key, when the first record was sent that may be in the log at an offset nobody has seen.
    private var unlocated: [String?: Int64] = [:]
    private var keysOfUnlocatedTombstones: Set<String?> = []
    /// The highest offset whose record nobody has seen.
    private var lastUnseenOffset = Int64.max

    init(_ topicPartition: TopicPartition, _ evidence: Evidence) {
        self.topicPartition = topicPartition
        let known = locate(evidence)
        records = known.values.sorted { $0.entry.offset < $1.entry.offset }
        var firstSent: [String?: Int64] = [:]
        for index in records.indices.reversed() {
            let key = records[index].entry.key
            records[index].supersededAt = firstSent[key]
            firstSent[key] = min(firstSent[key] ?? .max, records[index].sentAt)
        }
        let values = Set(records.compactMap(\.entry.value))
        for (produce, offset) in evidence.produces where offset == nil {
            if let value = produce.value, values.contains(value) { continue }
            unlocated[produce.key] = min(unlocated[produce.key] ?? .max, produce.sentAt)
            if produce.value == nil { keysOfUnlocatedTombstones.insert(produce.key) }
        }
        if let end = evidence.end {
            lastUnseenOffset = max(0, end) - 1
            while lastUnseenOffset >= 0, known[lastUnseenOffset] != nil { lastUnseenOffset -= 1 }
        }
    }

    private mutating func locate(_ evidence: Evidence) -> [Int64: Record] {
        var known: [Int64: Record] = [:]
        var valuesSent: [String: Int64] = [:]
        var tombstonesSent: [String?: Int64] = [:]
        for (produce, offset) in evidence.produces {
            if let value = produce.value {
                valuesSent[value] = produce.sentAt
            } else if tombstonesSent[produce.key] == nil {
                tombstonesSent[produce.key] = produce.sentAt
            }
            guard let offset else { continue }
            let entry = HistoryEvent.Entry(offset: offset, key: produce.key, value: produce.value)
            add(Record(entry: entry, isAcknowledged: true, sentAt: produce.sentAt), to: &known)
        }
        for entry in evidence.seen where known[entry.offset]?.entry != entry {
            let sentAt = entry.value.map { valuesSent[$0] ?? 0 } ?? tombstonesSent[entry.key]
            let record = Record(entry: entry, isAcknowledged: false, sentAt: sentAt ?? 0)
            if sentAt == nil {
                contradictions.append(
                    HistoryViolation(
                        .phantomRecord,
                        "\(topicPartition): nobody sent \(record.name)"
                    )
                )
            }
            add(record, to: &known)
        }
        return known
    }

    private mutating func add(_ record: Record, to known: inout [Int64: Record]) {
        guard let other = known[record.entry.offset] else {
            known[record.entry.offset] = record
            return
        }
        let both = [other.entry, record.entry].map { "\($0.key ?? "null")=\($0.value ?? "null")" }
        contradictions.append(
            HistoryViolation(
                .inconsistentOffset,
                "\(topicPartition) at \(record.entry.offset): \(both)"
            )
        )
    }

    /// The known records from an offset on.
    func records(from offset: Int64) -> ArraySlice<Record> {
        records[records.partitioningIndex { $0.entry.offset >= offset }...]
    }

    /// Whether a later record of the same key can have been in the log at that time.
    func mayBeSuperseded(_ record: Record, at time: Int64) -> Bool {
        if let sent = record.supersededAt, sent <= time { return true }
        guard let sent = unlocated[record.entry.key] else { return false }
        return sent <= time && record.entry.offset < lastUnseenOffset
    }

    /// Whether a tombstone that nobody has seen can have followed it.
    func mayBeDeletedUnseen(_ record: Record) -> Bool {
        keysOfUnlocatedTombstones.contains(record.entry.key)
            && record.entry.offset < lastUnseenOffset
    }
}
