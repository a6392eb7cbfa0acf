import Bytes
import Platform

/// What fills the disks of one node.
struct NodeUsage: Sendable, BinaryCodable {
    /// The bytes of topics' directories; the parts do not overlap.
    struct TopicBytes: Sendable, BinaryCodable {
        var records = 0
        var undo = 0
        var heldJobs = 0
        /// Indexes, checkpoints, preallocated space, and replicas that are arriving or leaving.
        var overhead = 0

        static let layout = Layout.constant(Self())
            .then(\.records, as: amount)
            .then(\.undo, as: amount)
            .then(\.heldJobs, as: amount)
            .then(\.overhead, as: amount)

        var total: Int { records + undo + heldJobs + overhead }

        mutating func add(_ other: Self) {
            records += other.records
            undo += other.undo
            heldJobs += other.heldJobs
            overhead += other.overhead
        }

        fileprivate var members: [(name: String, value: JSONValue)] {
            [
                ("records", .integer(records)), ("undo", .integer(undo)),
                ("held_jobs", .integer(heldJobs)), ("overhead", .integer(overhead)),
            ]
        }
    }

    struct Topic: Sendable, BinaryCodable {
        var name = ""
        /// No topic has this name now.
        var isDeleted = false
        var bytes = TopicBytes()

        static let layout = Layout(Self.init(name:isDeleted:bytes:), \.name, \.isDeleted, \.bytes)

        fileprivate var json: JSONValue {
            .object([
                "name": .string(name), "deleted": .bool(isDeleted), "bytes": .integer(bytes.total),
                "parts": .object(bytes.members),
            ])
        }
    }

    /// One volume under the data directory.
    struct Disk: Sendable, BinaryCodable {
        var path = ""
        var total = 0
        var free = 0
        var topics = TopicBytes()
        var wal = 0
        var quarantine = 0
        /// Only ``NodeUsage/layoutWithTables`` has it.
        var tables = 0

        static let layout = Layout.constant(Self())
            .then(\.path, as: .shortText)
            .then(\.total, as: Layout<Int>.int64.nonNegative)
            .then(\.free, as: Layout<Int>.int64.nonNegative)
            .then(\.topics)
            .then(\.wal, as: amount)
            .then(\.quarantine, as: amount)

        fileprivate var json: JSONValue {
            let used = max(0, total - free)
            // On a file system that compresses, files can exceed the used space.
            let other = max(0, used - (topics.total + wal + quarantine + tables))
            let rest: [(name: String, value: JSONValue)] = [
                ("wal", .integer(wal)), ("quarantine", .integer(quarantine)),
                ("tables", .integer(tables)), ("other", .integer(other)),
            ]
            return .object([
                "path": .string(path), "total_bytes": .integer(total), "used_bytes": .integer(used),
                "free_bytes": .integer(free), "parts": .object(topics.members + rest),
            ])
        }
    }

    static let maxTopics = 1_000

    var time: WallTime = 0
    /// The first has the topics.
    var disks: [Disk] = []
    /// The largest ``maxTopics``, largest first.
    var topics: [Topic] = []

    static let layout = Layout.constant(Self())
        .then(\.time)
        .then(\.disks)
        .then(\.topics, as: .repeated(Topic.layout, limit: maxTopics))

    /// For a node with tables in its data directory, which needs feature level 6.
    static let layoutWithTables = Layout.constant(Self())
        .then(\.time)
        .then(\.disks, as: .list(Disk.layout.then(\.tables, as: amount)))
        .then(\.topics, as: .repeated(Topic.layout, limit: maxTopics))

    var hasTables: Bool { disks.contains { $0.tables > 0 } }

    /// Hidden topics, and those beyond the limit, appear only as one sum.
    func json(limit: Int, isVisible: (String) -> Bool) -> JSONValue {
        let listed = topics.filter { isVisible($0.name) }.prefix(limit)
        let unlisted = listed.reduce(disks.first?.topics.total ?? 0) { max(0, $0 - $1.bytes.total) }
        return .object([
            "measured_ms": .integer(time.rawValue), "disks": .array(disks.map(\.json)),
            "topics": .array(listed.map(\.json)), "unlisted_bytes": .integer(unlisted),
        ])
    }
}

/// The bound keeps sums of a peer's figures from overflowing.
private let amount = Layout<Int>.int64.require(
    { (0..<1 << 60).contains($0) },
    else: { .invalidLength(Int64($0)) }
)
