import ClusterMetadata
import NodeCore
import Platform
import TestSupport
import Testing

@testable import ShareDelivery

/// How long the health shows that a group has lost jobs.
@Suite struct QueueMonitorTests {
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
        monitor.update(readings, of: loop, now: hour * Self.hour)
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

    @Test func `a new leader shows an earlier loss for an hour`() {
        expectEqual(report(["g": 5], hour: 0), lost(5))
        expectEqual(report(["g": 5], hour: 1), [])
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
