import Bytes
import KafkaProtocol
import Platform

@testable import KafkaHistory

/// A history of transactions in one partition, and the replica that holds them.
struct TransactionStory {
    static let input = TopicPartition(topic: "in", partition: 0)

    private(set) var events: [HistoryEvent] = []
    private(set) var batches: [RecordBatch] = []
    private var entries: [Int64: HistoryEvent.Entry] = [:]
    private var producerIDs: [String: Int64] = [:]
    private var sent = 0

    init(isCompacted: Bool = false) {
        add(.transaction(.topic("t")))
        let delays = HistoryEvent.CompactionDelays(minLag: 0, deleteRetention: 0)
        if isCompacted { add(.compacted(topic: "t", delays)) }
    }

    mutating func add(_ what: HistoryEvent.What) {
        events.append(HistoryEvent(time: Int64(events.count), what))
    }

    mutating func initialize(
        _ process: String,
        as id: String,
        phases: [HistoryEvent.Phase] = [.invoke, .ok]
    ) {
        producerIDs[process] = producerIDs[process] ?? Int64(producerIDs.count)
        add(.producer(process: process, acks: .all, isIdempotent: true, isOrdered: false))
        for phase in phases {
            add(.transaction(.initialize(phase, process: process, transactionalID: id)))
        }
    }

    mutating func begin(_ process: String) { add(.transaction(.begin(process: process))) }

    /// Sends a record, which gets the next offset and is acknowledged.
    mutating func produce(_ process: String, key: String? = nil, isTombstone: Bool = false) {
        let offset = Int64(batches.count)
        let (key, value) = (key ?? "key \(sent)", isTombstone ? nil : "value \(sent)")
        add(.sends(process: process, id: sent, topic: "t", partition: 0, key: key, value: value))
        add(.sent(.ok, process: process, id: sent, partition: 0, offset: offset))
        sent += 1
        entries[offset] = HistoryEvent.Entry(offset: offset, key: key, value: value)
        var builder = RecordBatchBuilder(baseTimestamp: 1)
        builder.kind = .transactional
        builder.producerID = producerIDs[process] ?? -1
        builder.append(
            key: ByteSlice(Array(key.utf8)),
            value: value.map { ByteSlice(Array($0.utf8)) }
        )
        append(builder.finish())
    }

    mutating func send(_ process: String, offsets: Range<Int64>) {
        add(.transaction(.offsets(process: process, group: "g", Self.input, consumed: offsets)))
    }

    mutating func commit(_ process: String, _ response: HistoryEvent.Phase = .ok) {
        for phase in [.invoke, response] { add(.transaction(.commit(phase, process: process))) }
    }

    mutating func mark(_ process: String, _ outcome: TransactionMarker.Outcome) {
        let producer = ProducerIdentity(id: producerIDs[process] ?? -1, epoch: 0)
        let marker = TransactionMarker(producer: producer, outcome: outcome, coordinatorEpoch: 1)
        append(marker.batch(timestamp: 1))
    }

    private mutating func append(_ batch: RecordBatch) {
        batch.assign(baseOffset: Offset(Int64(batches.count)), leaderEpoch: LeaderEpoch(1))
        batches.append(batch)
    }

    /// A consumer reads from the start, gets these offsets, and may believe that it is at the end.
    mutating func read(_ offsets: [Int64], toEnd: Bool = true) {
        add(.assign(process: "c", Story.place, offset: 0))
        add(.poll(process: "c", Story.place, offsets.compactMap { entries[$0] }))
        if toEnd { add(.finished(process: "c", Story.place)) }
    }

    mutating func fetchOffset(_ offset: Int64) {
        add(.asksCommitted(process: "c", group: "g"))
        add(.committed(process: "c", group: "g", Self.input, offset: offset))
    }

    /// The rules that are broken if the replica has all batches but those that were removed.
    func rules(low: Int64 = 0, removed: Set<Int64> = []) -> Set<HistoryViolation.Rule> {
        var story = self
        let held = batches.filter {
            $0.baseOffset.rawValue >= low && !removed.contains($0.baseOffset.rawValue)
        }
        let high = Int64(batches.count)
        story.add(.replica(node: 1, Story.place, low: low, high: high, batches: held.map(\.bytes)))
        return Set(HistoryChecker.check(story.events).map(\.rule))
    }
}
