import KafkaProtocol
import KafkaWire
import Platform

/// The general invariant: each acknowledged record is stored and reaches every group, unless its
/// loss was named first.
///
/// It knows only what clients and operators have seen. Its times are virtual nanoseconds.
struct SwarmLedger {
    struct Entry {
        let id: Int
        let partition: TopicPartition
        var topicID: KafkaUUID
        let key: String
        let isTombstone: Bool
        let isTransactional: Bool
        let time: Int64
        var offset: Int64 = -1
        /// A later record has its key, or may have.
        var isSuperseded = false
        /// The groups that have not got it yet.
        var awaited: [String] = []
        fileprivate(set) var state = State.sent
    }

    enum State: Equatable {
        case sent, acknowledged, aborted
        /// A plan or the health has named its loss.
        case lost
    }

    /// The default `retention.ms` and `delete.retention.ms`.
    private static let retention = 7 * SwarmPlan.day
    private static let deleteRetention = SwarmPlan.day
    /// More than the faults move the clocks of a majority.
    static let clockError = 3 * SwarmPlan.hour
    /// A request without a response takes effect within this time, or never.
    private static let longestDelay = Int64.seconds(30)

    private let groups: [String]
    private(set) var entries: [Int: Entry] = [:]
    private(set) var nextID = 0
    private(set) var excusedCount = 0

    init(groups: [String]) { self.groups = groups }

    /// The entry must have the ``nextID``.
    mutating func send(_ entry: Entry) {
        entries[entry.id] = entry
        entries[entry.id]?.awaited = groups
        nextID += 1
    }

    mutating func place(_ id: Int, at offset: Int64) { entries[id]?.offset = offset }

    /// For a producer that names its topic, and learns the topic's id only afterwards.
    mutating func place(_ id: Int, at offset: Int64, inTopic topicID: KafkaUUID) {
        place(id, at: offset)
        entries[id]?.topicID = topicID
    }

    mutating func move(from old: KafkaUUID, to new: KafkaUUID) {
        for id in entries.filter({ $1.topicID == old }).keys { entries[id]?.topicID = new }
    }

    /// Records the outcome of a produce or a transaction; `.sent` if it is unknown.
    mutating func complete(_ id: Int, as state: State) {
        guard let entry = entries[id] else { return }
        if entry.state == .sent { entries[id]?.state = state }
        guard state != .aborted else { return }
        for other in Array(entries.values)
        where other.id < id && other.key == entry.key && other.partition == entry.partition {
            entries[other.id]?.isSuperseded = true
            if other.state == .sent, entry.time - other.time < Self.longestDelay {
                entries[id]?.isSuperseded = true
            }
        }
    }

    mutating func deliver(_ id: Int, to group: String) {
        entries[id]?.awaited.removeAll { $0 == group }
    }

    /// The product has named the loss of these records, for one group or altogether.
    mutating func excuse(for group: String? = nil, where isLost: (Entry) -> Bool) {
        for entry in entries.values.filter(isLost) where entry.state != .aborted {
            excusedCount += 1
            if let group { deliver(entry.id, to: group) } else { entries[entry.id]?.state = .lost }
        }
    }

    /// Whether the topic's own settings allow that the record is gone.
    static func mayHaveExpired(_ entry: Entry, at now: Int64) -> Bool {
        let age = now - entry.time + clockError
        guard entry.partition.topic == SwarmPlan.changelog else { return age >= retention }
        return entry.isSuperseded || (entry.isTombstone && age >= deleteRetention)
    }

    /// Retention and compaction wait only for the queue.
    private static func awaiting(_ entry: Entry, at now: Int64) -> [String] {
        entry.awaited.filter { $0 == SwarmPlan.shareGroup || !mayHaveExpired(entry, at: now) }
    }

    private var acknowledged: [Entry] {
        entries.values.filter { $0.state == .acknowledged }.sorted { $0.id < $1.id }
    }

    /// Describes the first record that a group still has to get.
    func firstUndelivered(at now: Int64) -> String? {
        let open = acknowledged.filter { !Self.awaiting($0, at: now).isEmpty }
        return open.first.map { "\(Self.awaiting($0, at: now)) never got \($0), of \(open.count)" }
    }

    /// Describes the first record that a new reader should have found; `found` has offsets by id.
    func firstMissing(in found: [Int: Int64], at now: Int64) -> String? {
        let missing = acknowledged.filter {
            found[$0.id] != $0.offset && (found[$0.id] != nil || !Self.mayHaveExpired($0, at: now))
        }
        return missing.first.map { "a new reader lacks \($0), of \(missing.count)" }
    }

    /// Keeps the ledger's own size out of a long run's memory; call it after an audit.
    mutating func forgetExpired(at now: Int64) {
        entries = entries.filter {
            $1.state == .acknowledged
                ? !Self.mayHaveExpired($1, at: now) : now - $1.time < Self.retention
        }
    }
}

extension SwarmLedger.Entry: CustomStringConvertible {
    var description: String { "record \(id) at \(offset) of \(partition)" }
}
