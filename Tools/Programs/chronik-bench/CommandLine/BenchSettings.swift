import Compression
import Platform

/// The program's commands.
enum BenchMode: String, CaseIterable, Sendable {
    case produce
    case consume
    case roundTrip = "round-trip"
    case keyed
    case share
    case metadata
    case limits
    case raft
    case raftRecovery = "raft-recovery"
    case raftWire = "raft-wire"

    var summary: String {
        switch self {
        case .produce: "Send records and measure how soon they are acknowledged."
        case .consume: "Read records and measure how many a second."
        case .roundTrip: "Do both at once and measure how soon a record reaches a consumer."
        case .keyed: "A round trip with the requests of Kafka's Java clients for records with keys."
        case .share: "Fill a topic, and measure how many records a second a share group accepts."
        case .metadata: "Make topics and change configurations, and measure how soon that is done."
        case .limits: "Measure what this machine's disk and loopback can do at best."
        case .raft:
            "Measure what the Raft library does by itself, with three replicas of each group."
        case .raftRecovery: "Write a log of many Raft groups and measure its recovery."
        case .raftWire: "Measure the wire between nodes over loopback, two of them in this process."
        }
    }
}

/// What a run does with the topics that it has created.
enum TopicCleanup: Sendable {
    case delete
    case keep
}

/// All settings from the command line; the initial values are the defaults.
struct BenchSettings: Sendable {
    var mode = BenchMode.produce
    var bootstrap = SocketAddress(host: "127.0.0.1", port: 9092)
    var topic = "chronik-bench"
    var partitions: Int32 = 1
    var replicationFactor: Int16 = -1
    var producers = 1
    var inFlight = 5
    var batchBytes = 64 << 10
    var recordsPerRequest: Int?
    var recordBytes = 100
    var records: Int?
    var durationMilliseconds: Milliseconds?
    var acks: Int16 = -1
    var isIdempotent = false
    var rate: Double?
    var lingerMilliseconds: Milliseconds = 5
    var retryTimeoutMilliseconds: Milliseconds = 30_000
    var compression = Codec.none
    /// `nil` leaves it to the command.
    var cleanup: TopicCleanup?
    /// `nil` measures all limits.
    var onlyLimit: MachineLimits.Limit?
    var files = 4
    var appendBytes = 256 << 10
    var totalBytes = 2 << 30
    var consumers = 1
    var consumerGroups = 1
    var maxRecords: Int32 = 500
    var keys: Int?
    var isOrderedByKey = false
    var clients = 64
    var from = ConsumePlan.Place.earliest
    var maxBytes = 16 << 20
    var maxPartitionBytes: Int?
    var entries = 1_000_000
    var groups: Int?
    var isCoreWanted = false
    var isIdleWanted = false
    var isActiveWanted = false
    var threads = 1
    var directory = "."
    var isJSON = false
    var isQuiet = false

    /// Varint lengths, deltas and the header count of a small record without a key.
    private static let recordOverhead = 9

    /// With a rate, the number of records that one producer gets during the linger time, as in a
    /// real client.
    var effectiveRecordsPerRequest: Int {
        if let recordsPerRequest { return recordsPerRequest }
        let fitting = max(1, batchBytes / (recordBytes + Self.recordOverhead))
        guard let rate, mode != .keyed else { return fitting }
        let arriving = rate * Double(lingerMilliseconds.rawValue) / 1e3 / Double(producers)
        return max(1, Int(min(Double(fitting), arriving)))
    }

    var measuresEndToEnd: Bool { mode == .roundTrip || mode == .keyed }

    var retryTimeout: Nanoseconds { retryTimeoutMilliseconds.inNanoseconds }

    /// Whether a run deletes the topics that it created, after producing or consuming this many
    /// records.
    func deletesTopics(afterRecords records: Int) -> Bool {
        if let cleanup { return cleanup == .delete }
        switch mode {
        // A later consume run reads these records.
        case .produce: return false
        // Records in a topic that a consumer created are another program's.
        case .consume: return records == 0
        default: return true
        }
    }

    /// Ten seconds when neither a time nor a number of records was given; consumers stop at the
    /// end of the topic instead.
    var effectiveDuration: Int64? {
        if let durationMilliseconds { return .milliseconds(durationMilliseconds.rawValue) }
        return records == nil && mode != .consume ? .seconds(10) : nil
    }
}
