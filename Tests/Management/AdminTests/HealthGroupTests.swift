import Platform
import Security
import TestSupport
import Testing

@testable import Admin

/// One cause is one issue, with its consequences beneath it.
struct HealthGroupTests {
    private typealias Issue = ClusterHealth.Issue

    /// Each group as its message, and then those of its consequences.
    private func outline(
        _ issues: [Issue],
        dependencies: [Issue: [Int32]] = [:]
    ) -> [[String]] {
        var health = ClusterHealth(issues)
        health.dependencies = dependencies
        let identity = ClientIdentity(principal: .anonymous, host: "127.0.0.1", listener: "admin")
        let caller = AdminCaller(identity: identity, acls: nil)
        let groups = health.json(for: caller)["grouped"]?["errors"]?.arrayValue ?? []
        return groups.map { group in
            let parts: [JSONValue] = [group] + (group["consequences"]?.arrayValue ?? [])
            return parts.compactMap { $0["message"]?.stringValue }
        }
    }

    @Test func `stopped nodes explain their partitions, and internal topics come last`() {
        let stopped = Issue.leaderless(topic: "t", partition: 0)
        let found = outline(
            [
                .nodeDown(2), .nodeDown(3),
                .underReplicated(topic: "__consumer_offsets", partition: 0, missing: [2]),
                .underReplicated(topic: "t", partition: 0, missing: [1, 2, 3]), stopped,
            ],
            dependencies: [stopped: [1, 2, 3]]
        )
        let expected = [
            "nodes 2 and 3 are down", "1 partition has no leader: t",
            "2 partitions are under-replicated: t, __consumer_offsets",
        ]
        expectEqual(found, [expected])
    }

    @Test func `what a stopped node does not explain is an issue of its own`() {
        let lost = Issue.leaderless(topic: "lost", partition: 0)
        let found = outline(
            [.nodeDown(3), .underReplicated(topic: "t", partition: 0, missing: [2, 3]), lost],
            dependencies: [lost: []]
        )
        let expected = [
            ["partitions cannot elect a leader", "1 partition has no leader: lost"],
            ["node 3 is down", "1 partition is under-replicated: t"],
            ["node 2 is up, but has not caught up", "1 partition is under-replicated: t"],
        ]
        expectEqual(found, expected)
    }

    @Test func `a full disk explains its replicas and its log`() {
        let found = outline([
            .diskFull(node: 1), .logFull(node: 1),
            .underReplicated(topic: "t", partition: 0, missing: [1]),
        ])
        expectEqual(found.map(\.first), ["the disk of node 1 is full"])
        expectEqual(found.map(\.count), [3])
    }

    @Test func `an offline replica explains its partition`() {
        let stopped = Issue.leaderless(topic: "t", partition: 0)
        let found = outline(
            [.hasOffline(node: 3), .offline(node: 3, topic: "t", partition: 0), stopped],
            dependencies: [stopped: []]
        )
        let expected = [
            "node 3 has replicas that failed or could not be started",
            "1 partition has no leader: t", "1 replica is offline: t-0",
        ]
        expectEqual(found, [expected])
    }

    @Test func `the reports about one link are one issue, and equal ones are one line`() {
        let found = outline([
            .condition(node: 1, kind: "link_failed", message: "link a: x", subject: "a"),
            .condition(node: 2, kind: "link_failed", message: "link a: x", subject: "a"),
            .condition(node: 1, kind: "link_failed", message: "link b: y", subject: "b"),
        ])
        let expected = [
            ["link a has failed topics", "nodes 1 and 2: link a: x"], ["node 1: link b: y"],
        ]
        expectEqual(found, expected)
    }

    @Test func `a report belongs to the link that is its subject, whatever its text`() {
        let found = outline([
            .condition(node: 1, kind: "link_failed", message: "link b: x", subject: "a"),
            .condition(node: 2, kind: "link_failed", message: "y", subject: "a"),
        ])
        expectEqual(found.map(\.first), ["link a has failed topics"])
    }
}
