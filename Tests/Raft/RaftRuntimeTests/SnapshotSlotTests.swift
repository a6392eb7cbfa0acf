import Platform
import Raft
import TestSupport
import Testing

@testable import RaftRuntime

struct SnapshotSlotTests {
    private static let stuckGroups: ClosedRange<UInt64> = 1...8

    /// Three nodes, of which the first leads all groups.
    ///
    /// The second needs snapshots of ``stuckGroups`` and cannot write them, but responds to every probe.
    private static func clusterWithHungFollower(loops: Int) throws -> Cluster {
        var config = RaftConfig()
        config.maxSnapshotsReceived = stuckGroups.count
        let cluster = try Cluster(loops: loops, config: config)
        for group: UInt64 in 1...9 {
            try cluster.createGroup(group)
            try cluster.nodes[0].on(group) { $0?.campaign() }
            try expectEqual(cluster.leader(group).id, cluster.nodes[0].id)
        }
        let hung = cluster.nodes[1]
        hung.cutPower()
        for group in stuckGroups {
            try cluster.write(group, "a", "value")
            try cluster.nodes[0].compact(group)
        }
        hung.hangsInSnapshotWrites = true
        try hung.start()
        cluster.run(2_000)
        return cluster
    }

    @Test(arguments: [1, 2])
    func `a follower whose disk hangs does not keep snapshots from another`(loops: Int) throws {
        let cluster = try Self.clusterWithHungFollower(loops: loops)
        let (hung, healthy) = (cluster.nodes[1], cluster.nodes[2])
        healthy.cutPower()
        try cluster.write(9, "b", "value")
        try cluster.nodes[0].compact(9)
        try healthy.start()
        expectTrue(cluster.run(15_000) { healthy.values(9) == ["b": "value"] })

        hung.hangsInSnapshotWrites = false
        try hung.restart()
        expectTrue(cluster.run(30_000) { Self.stuckGroups.allSatisfy { cluster.isWhole($0) } })
    }

    @Test func `a slow follower keeps its slots while no other waits`() throws {
        let cluster = try Self.clusterWithHungFollower(loops: 1)
        var offers = 0
        cluster.wire.passes = { sent, _ in
            if case .snapshot = sent.message.body { offers += 1 }
            return true
        }
        cluster.run(60_000)
        expectEqual(offers, 0)
    }
}
