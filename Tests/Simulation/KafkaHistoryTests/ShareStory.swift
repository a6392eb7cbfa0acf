import Bytes
import KafkaProtocol
import Platform

@testable import KafkaHistory

/// A share group's history over four records with the keys a, a, b and none, to plant a wrong into.
///
/// Each step takes a millisecond, and the time of day is the time since the story began.
struct ShareStory {
    typealias Kind = ShareHistory.Acknowledgement.Kind

    static let letterPartition = TopicPartition(topic: "dlq", partition: 0)
    static let keys = ["a", "a", "b", nil]

    var history: ShareHistory
    var records: [Record]
    /// The log's start in the end.
    var low: Int64 = 0
    var removal = ShareSources.Removal()
    private(set) var now: Int64 = 0
    private let batch: RecordBatch
    private var letters: [ByteSlice] = []
    /// The fetch that has delivered each offset last.
    private var holders: [Int64: Int] = [:]

    /// The record at offset 3 is due at 50 ms, by its header.
    init(_ configure: (inout ShareRules) -> Void = { _ in }) throws {
        var rules = ShareRules(group: "g")
        (rules.lockDuration, rules.deliveryLimit) = (100, 3)
        configure(&rules)
        history = ShareHistory(rules)
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        for (index, key) in Self.keys.enumerated() {
            builder.append(
                key: key.map(Self.bytes),
                value: Self.bytes("value \(index)"),
                headers: [(index == 3 ? "due" : "trace", Self.bytes("50"))]
            )
        }
        batch = builder.finish()
        records = try batch.records()
    }

    static func bytes(_ text: String) -> ByteSlice { ByteSlice(Array(text.utf8)) }

    static func withDeadLetters(_ rules: inout ShareRules) {
        rules.deadLetters = .init(topic: letterPartition.topic, partitions: 1, copiesRecords: true)
    }

    /// Retention, which keeps records for 10 ms, has taken those before `offset`.
    mutating func remove(before offset: Int64) {
        (low, removal.minAges[Story.place.topic]) = (offset, 10)
    }

    mutating func pass(_ milliseconds: Int64) { now += .milliseconds(milliseconds) }

    mutating func deliver(_ offsets: Int64..., count: Int = 1, session: Int = 1, term: UInt64 = 1) {
        let sentAt = now
        pass(1)
        var fetch = ShareHistory.Fetch(
            Story.place,
            session: session,
            sentAt: sentAt,
            arrivedAt: now
        )
        fetch.term = term
        fetch.deliveries = offsets.map { .init(records[Int($0)], count: count) }
        for offset in offsets { holders[offset] = history.fetches.count }
        history.fetches.append(fetch)
        history.sessionsOpenAt[session] = sentAt
        pass(1)
    }

    mutating func acknowledge(_ kind: Kind, _ offsets: Int64..., isConfirmed: Bool = true) {
        for offset in offsets {
            let fetch = holders[offset] ?? 0
            var sent = ShareHistory.Acknowledgement(kind, offset: offset, fetch: fetch, sentAt: now)
            if isConfirmed { keepOpen(history.fetches[fetch].session) }
            pass(1)
            sent.confirmedAt = isConfirmed ? now : nil
            history.acknowledgements.append(sent)
            pass(1)
        }
    }

    mutating func keepOpen(_ session: Int) { history.sessionsOpenAt[session] = now }

    mutating func loseFetch() { history.lostFetches[Story.place, default: []].append(now) }

    /// Accepts these records one by one, and records that the group has settled all.
    mutating func end(accepting offsets: Int64...) {
        for offset in offsets {
            deliver(offset)
            acknowledge(.accept, offset)
        }
        history.settledEnds[Story.place] = Int64(records.count)
    }

    mutating func expire(_ offset: Int, without omitted: String = "") {
        let message = ("message", "retention could not keep it any longer")
        writeLetter(offset, count: 0, without: omitted, adding: [message])
    }

    /// `omitted` is a header's name, or "value"; the fields in `more` replace the usual ones.
    mutating func writeLetter(
        _ offset: Int,
        count: Int = 1,
        without omitted: String = "",
        adding more: [(String, String)] = []
    ) {
        let fields =
            [
                ("topic", "t"), ("partition", "0"), ("offset", "\(offset)"), ("group", "g"),
                ("delivery.count", "\(count)"), ("message", "failed"),
            ] + more
        let record = records[offset]
        let headers: [(key: String, value: ByteSlice?)] =
            record.headers.map { ($0.key, $0.value) }
            + fields.map { ("__dlq.errors." + $0, Self.bytes($1)) }
        var builder = RecordBatchBuilder(baseTimestamp: now / .milliseconds(1))
        builder.append(
            key: record.key,
            value: omitted == "value" ? nil : record.value,
            headers: headers.filter { $0.key != omitted }
        )
        let letter = builder.finish()
        letter.assign(baseOffset: Offset(Int64(letters.count)), leaderEpoch: LeaderEpoch(1))
        letters.append(letter.bytes)
    }

    func rules() throws -> Set<HistoryViolation.Rule> {
        let replicas: [HistoryEvent.What] = [
            .replica(node: 1, Story.place, low: low, high: 4, batches: [batch.bytes]),
            .replica(
                node: 1,
                Self.letterPartition,
                low: 0,
                high: Int64(letters.count),
                batches: letters
            ),
        ]
        let sent = try batch.records().map { (HistoryText.text($0.value) ?? "", $0) }
        let sources = ShareSources(
            replicas.map { HistoryEvent(time: now, $0) },
            queued: [Story.place: Dictionary(uniqueKeysWithValues: sent)],
            topics: [Story.place.topic, Self.letterPartition.topic],
            removal: removal
        )
        var history = history
        history.endedAt = now
        return Set(ShareChecker.check(history, sources).map(\.rule))
    }
}
