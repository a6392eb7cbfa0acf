import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Partitions

/// A follower that needs snapshots while the log goes on growing, in virtual time.
struct ReturningFollowerTests {
    private static let topic = "orders"

    /// Writes records of 20 kB to the partitions in turn, one per `interval` at most.
    private static func produce(
        to cluster: NodeCluster,
        partitions: Int,
        interval: Int64 = 0,
        while goesOn: (_ count: Int) -> Bool
    ) throws -> Int {
        let value = ByteSlice(String(repeating: ".", count: 20_000))
        var count = 0
        while goesOn(count) {
            let end = cluster.simulation.clock.now + interval
            let index = Int32(count % partitions)
            let leader = try unwrap(cluster.machine(1).partition(topic, index)).leadership.leader
            let request = ProduceRequest(value, to: topic, index)
            let response = try cluster.ask(request, version: 9, of: cluster.machine(leader))
            try #require(response.responses.first?.partitionResponses.first?.errorCode == 0)
            count += 1
            _ = cluster.simulation.run(for: max(0, end - cluster.simulation.clock.now))
        }
        return count
    }

    @Test(arguments: [1, 24])
    func `a follower returns while produces are four times the snapshot rate`(
        partitions: Int
    ) throws {
        let cluster = try NodeCluster(seed: 71) { settings in
            settings.cluster?.raft.snapshotBytesPerSecond = 250_000
            settings.cluster?.raft.snapshotChunkBytes = 16 << 10
        }
        try cluster.createTopic(Self.topic, on: Array(repeating: [1, 2, 3], count: partitions))
        func inSync() -> Int {
            cluster.machine(1).topic(Self.topic)?.partitions
                .count { $0.leadership.inSync.contains(3) } ?? 0
        }
        try cluster.machine(3).stop()
        _ = try Self.produce(to: cluster, partitions: partitions) { $0 < 100 }
        try cluster.eventually("node 3 is out of sync") { inSync() == 0 }
        cluster.machine(3).start()
        let began = cluster.simulation.clock.now
        // 1 MB/s. The backlog of 2 MB shrinks at the snapshot rate, less what arrives between rounds.
        let count = try Self.produce(
            to: cluster,
            partitions: partitions,
            interval: .milliseconds(20)
        ) {
            inSync() < partitions && $0 < 1_500
        }
        expectEqual(inSync(), partitions)
        // The produces have stayed above three times the snapshot rate.
        #expect(cluster.simulation.clock.now - began < .milliseconds(26) * Int64(count))
        // The rate still holds; the last entries come from the Raft log.
        #expect(cluster.simulation.clock.now - began > .seconds(2))
        let content = try cluster.content(of: Self.topic, on: cluster.machine(3))
        try expectEqual(content, cluster.content(of: Self.topic, on: cluster.machine(1)))
    }

    @Test(arguments: [FeatureLevel.level3, .level4])
    func `chunks are pipelined once every node queues them`(level: FeatureLevel) throws {
        let cluster = try NodeCluster(seed: 72) { settings in
            settings.broker.maxFeatureLevel = level
            settings.cluster?.raft.snapshotChunkBytes = 4_000
        }
        try cluster.createTopic(Self.topic, on: [[1, 2]])
        _ = try Self.produce(to: cluster, partitions: 1) { $0 < 30 }
        for machine in cluster.up { try cluster.flush(machine) }
        cluster.simulation.network.latency = .milliseconds(20)
        let began = cluster.simulation.clock.now
        try expectEqual(cluster.reassign(Self.topic, to: [1, 2, 3]), ErrorCode.none)
        try cluster.waitPlaced(Self.topic, on: [1, 2, 3])
        let roundTrips = (cluster.simulation.clock.now - began) / .milliseconds(40)
        #expect(level == .level4 ? roundTrips < 100 : roundTrips > 150, "\(roundTrips)")
        try expectEqual(cluster.content(of: Self.topic, on: cluster.machine(3)).count, 30)
    }

    /// The limit is 10 kB, and 40 kB for a follower that is catching up.
    @Test(arguments: [(30, 1), (60, 2)] as [(Int, UInt64)])
    func `the entries after a snapshot are retained while it is sent, up to a limit`(
        kilobytes: Int,
        snapshots: UInt64
    ) throws {
        let cluster = try PartitionCluster(
            configs: ["retention.ms": "-1"],
            keptBytes: 10_000,
            snapshotBytesPerSecond: 20_000
        )
        let leader = try cluster.leader()
        let late = try unwrap(cluster.followers(of: leader).first)
        func fill(kilobytes: Int) throws {
            for _ in 0..<kilobytes {
                try #require(
                    leader.produce(.of(String(repeating: "x", count: 1_000))).error == .none
                )
            }
            try leader.flush()
        }
        late.cutPower()
        cluster.run(2_000)
        try fill(kilobytes: 150)
        try late.start()
        try #require(cluster.run(5_000) { cluster.wire.snapshotBytes > 0 })
        try fill(kilobytes: kilobytes)
        expectEqual(late.logEnd, 0)
        try cluster.settle()
        expectEqual(late.shard?.raft.metrics.snapshotsReceived.current, snapshots)
        try expectEqual(late.content(), leader.content())
    }
}
