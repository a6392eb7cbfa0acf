import ClusterMetadata
import LogStorage
import NodeCore
import Platform
import TestSupport
import Testing

@testable import ShareDelivery

/// How long the health shows that a group has lost jobs.
struct QueueMonitorTests {
    private static let hour = Int64.seconds(3_600)

    private let conditions = NodeConditions()
    private let monitor: QueueMonitor

    init() {
        let authorizer = Authorizer(NodePolicy(), published: PublishedImage())
        monitor = QueueMonitor(
            QueueInspector(authorizer: authorizer, staticConfigs: [:]),
            conditions: conditions
        )
    }

    /// Each loop leads one partition of the topic.
    private func report(_ expired: [String: Int64?], onLoop loop: Int = 0, hour: Int64) -> [String]
    {
        let readings = expired.map {
            QueueMonitor.Reading(
                queue: .init(group: $0.key, topic: "jobs"),
                raftGroup: UInt64(loop),
                expired: $0.value
            )
        }
        monitor.update(readings, of: loop, now: MonotonicTime(hour * Self.hour))
        return conditions.all.map { String($0.message.prefix { $0 != "," }) }
    }

    private func lost(_ count: Int) -> [String] {
        ["share group \"g\" has lost \(count) jobs of the topic jobs"]
    }

    @Test func `a loss is shown for a day after its count last grew`() {
        expectEqual(report(["g": 0], hour: 0), [])
        expectEqual(report(["g": 5], hour: 2), lost(5))
        expectEqual(report(["g": 7], hour: 20), lost(7))
        expectEqual(report(["g": 7], hour: 43), lost(7))
        expectEqual(report(["g": 7], hour: 44), [])
    }

    @Test func `a new leader shows a loss of unknown age for an hour`() {
        expectEqual(report(["g": 5], hour: 0), lost(5))
        expectEqual(report(["g": 5], hour: 1), [])
    }

    @Test(arguments: [23, 24] as [Int64])
    func `a new leader shows a recorded loss only for the rest of its day`(hours: Int64) {
        let queue = QueueMonitor.Queue(group: "g", topic: "jobs")
        let reading = QueueMonitor.Reading(
            queue: queue,
            raftGroup: 0,
            expired: 5,
            age: hours * 3_600_000
        )
        monitor.update([reading], of: 0, now: 0)
        expectEqual(conditions.all.count, hours < 24 ? 1 : 0)
    }

    @Test func `a loss is dated when its count grows, and forgotten with its group`() throws {
        var (losses, producers) = (JobLosses(), ProducerTable())
        func time(after counts: [String: Int64], at now: ClusterTime) throws -> ClusterTime? {
            for change in losses.changes(to: counts, now: now) {
                losses.apply(change, producers: &producers)
            }
            if let stored = losses.encoded() { losses = try JobLosses(decoding: stored) }
            expectEqual(losses.changes(to: counts, now: now + 1), [])
            return losses.time(of: "g", count: counts["g"] ?? 0, now: now)
        }
        try expectEqual(time(after: ["g": 5], at: ClusterTime(1 << 50)), ClusterTime(1 << 50))
        try expectEqual(time(after: ["g": 5], at: 10), 10, "the clock was ahead")
        try expectEqual(time(after: ["g": 3], at: 20), 10, "an undo has brought jobs back")
        try expectEqual(time(after: ["g": 4], at: 30), 30)
        try expectNil(time(after: ["other": 0], at: 40))
        expectNil(losses.encoded())
    }

    @Test func `partitions add up, and count no longer once they are led elsewhere`() {
        expectEqual(report(["g": 2], hour: 0), lost(2))
        expectEqual(report(["g": 3], onLoop: 1, hour: 0), lost(5))
        expectEqual(report([:], hour: 0), lost(3))
        expectEqual(report(["g": nil], onLoop: 1, hour: 0), [])
    }

    @Test func `ten groups are named, and the rest is counted`() {
        let many = Dictionary(uniqueKeysWithValues: (0..<25).map { ("g\($0)", Int64?.some(2)) })
        let found = report(many, hour: 0)
        expectEqual(found.count, 11)
        expectEqual(found.last, "15 more of this kind are not listed")
        expectEqual(report([:], hour: 0), [])
    }
}
