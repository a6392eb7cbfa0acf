import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import TestSupport
import Testing

@testable import Partitions

/// Topics whose batches more replicas must have than a majority.
struct MinInSyncTests {
    private static func cluster(
        _ least: String = "3",
        of count: Int = 3,
        seed: UInt64 = 1
    ) throws -> (PartitionCluster, PartitionNode) {
        let cluster = try PartitionCluster(
            count,
            seed: seed,
            configs: ["min.insync.replicas": least]
        )
        let leader = try cluster.leader()
        // Heartbeats have been exchanged.
        cluster.run(200)
        try expectEqual(leader.produce(.of("first")).error, .none)
        return (cluster, leader)
    }

    /// From now on a replica gets no entries, and is there all the same.
    private static func starve(_ cluster: PartitionCluster, _ node: PartitionNode) {
        cluster.wire.passes = { [id = node.replicaID] message in
            if case .append = message.message.body { return message.message.to != id }
            return true
        }
    }

    @Test(arguments: sized([1], full: [1, 2, 3]) as [UInt64])
    func `acks=all waits for the third replica, acks=1 for none`(seed: UInt64) throws {
        let (cluster, leader) = try Self.cluster(seed: seed)
        let slow = try unwrap(cluster.followers(of: leader).last)
        Self.starve(cluster, slow)
        let response = leader.beginProduce(.of("second"))
        try expectEqual(leader.produce(.of("third"), until: .written).error, .none)
        cluster.run(1_000)
        // It is committed and can be read, but not by so many as was asked for.
        expectEqual(leader.logEnd, 3)
        expectNil(response.value)
        cluster.wire.passes = nil
        cluster.run(5_000) { response.value != nil }
        expectEqual(response.value?.error, ErrorCode.none)
        expectEqual(response.value?.baseOffset, 1)
        expectEqual(
            slow.partition?.replica.info.lastIndex,
            leader.partition?.replica.info.lastIndex
        )
    }

    @Test func `acknowledged records are on all disks, whichever two of them are lost`() throws {
        let (cluster, leader) = try Self.cluster()
        var batches = 1
        for number in 0..<20 {
            try expectEqual(leader.produce(.of("\(number)")).error, .none)
            batches += 1
            for node in cluster.nodes {
                let last = try unwrap(node.partition).replica.status.stableIndex
                #expect(last >= LogIndex(UInt64(batches)))
            }
        }
    }

    @Test func `a majority or less asks for nothing`() throws {
        for least in ["1", "2"] {
            let (cluster, leader) = try Self.cluster(least)
            Self.starve(cluster, try unwrap(cluster.followers(of: leader).last))
            try expectEqual(leader.produce(.of("second")).error, .none)
        }
    }

    @Test func `four of five`() throws {
        let (cluster, leader) = try Self.cluster("4", of: 5)
        let followers = cluster.followers(of: leader)
        followers[0].kill()
        try expectEqual(leader.produce(.of("with one away")).error, .none)
        followers[1].kill()
        cluster.run(2_000)
        try expectEqual(leader.produce(.of("with two away")).error, .notEnoughReplicas)
        try followers[1].start()
        cluster.run(2_000)
        try expectEqual(leader.produce(.of("with one back")).error, .none)
    }

    @Test func `with a replica away nothing is appended, and it is said why`() throws {
        let (cluster, leader) = try Self.cluster()
        let away = try unwrap(cluster.followers(of: leader).last)
        away.kill()
        cluster.run(2_000)
        let end = leader.logEnd
        let refused = try leader.produce(.of("second", producer: 5, sequence: 0))
        expectEqual(refused.error, .notEnoughReplicas)
        expectEqual(refused.message?.contains("min.insync.replicas asks for 3"), true)
        expectEqual(leader.logEnd, end)
        try expectEqual(leader.produce(.of("one disk is enough"), until: .written).error, .none)
        try away.start()
        cluster.run(2_000)
        try expectEqual(leader.produce(.of("second", producer: 5, sequence: 0)).error, .none)
        try expectEqual(leader.produce(.of("third", producer: 5, sequence: 1)).error, .none)
    }

    @Test func `a replica that falls out meanwhile is reported, and a retry is no duplicate`()
        throws
    {
        let (cluster, leader) = try Self.cluster()
        let away = try unwrap(cluster.followers(of: leader).last)
        Self.starve(cluster, away)
        let response = leader.beginProduce(.of("second", producer: 5, sequence: 0))
        cluster.run(100)
        away.kill()
        cluster.run(5_000) { response.value != nil }
        expectEqual(response.value?.error, .notEnoughReplicasAfterAppend)
        cluster.wire.passes = nil
        try away.start()
        cluster.run(2_000)
        let end = leader.logEnd
        let again = try leader.produce(.of("second", producer: 5, sequence: 0))
        expectEqual(again.error, .none)
        expectEqual(again.baseOffset, 1)
        expectEqual(leader.logEnd, end)
    }

    @Test func `a batch that is there already waits for the replicas too`() throws {
        let (cluster, leader) = try Self.cluster()
        let slow = try unwrap(cluster.followers(of: leader).last)
        Self.starve(cluster, slow)
        let first = leader.beginProduce(.of("second", producer: 5, sequence: 0))
        cluster.run(500)
        let again = leader.beginProduce(.of("second", producer: 5, sequence: 0))
        cluster.run(500)
        expectEqual(leader.logEnd, 2)
        expectNil(first.value)
        expectNil(again.value)
        cluster.wire.passes = nil
        cluster.run(5_000) { first.value != nil && again.value != nil }
        expectEqual(first.value?.baseOffset, 1)
        expectEqual(again.value?.baseOffset, 1)
    }

    @Test func `the wait ends with the request's time`() throws {
        let (cluster, leader) = try Self.cluster()
        Self.starve(cluster, try unwrap(cluster.followers(of: leader).last))
        for name in ["second", "third"] {
            let response = leader.beginProduce(.of(name), timeout: 300)
            cluster.run(250)
            expectNil(response.value)
            cluster.run(250)
            expectEqual(response.value?.error, .requestTimedOut)
            // Nothing waits any more, and the shard rests.
            cluster.run(3_000)
        }
    }

    @Test func `a leader that steps down responds to waiting produces`() throws {
        let (cluster, leader) = try Self.cluster()
        Self.starve(cluster, try unwrap(cluster.followers(of: leader).last))
        let response = leader.beginProduce(.of("second"))
        cluster.run(100)
        cluster.wire.isolate(leader.replicaID, from: cluster.ids)
        cluster.run(5_000) { response.value != nil }
        #expect(
            [.notLeaderOrFollower, .notEnoughReplicasAfterAppend].contains(response.value?.error)
        )
    }

    @Test func `a lower value lets go of those who wait`() throws {
        let (cluster, leader) = try Self.cluster()
        Self.starve(cluster, try unwrap(cluster.followers(of: leader).last))
        let response = leader.beginProduce(.of("second"))
        cluster.run(500)
        expectNil(response.value)
        let id = cluster.partition
        try leader.on { shard in
            guard var configuration = await shard.partition(id)?.configuration else { return }
            configuration.minInSyncReplicas = 2
            await shard.configure(id, configuration)
        }
        cluster.run(100) { response.value != nil }
        expectEqual(response.value?.error, ErrorCode.none)
    }

    @Test func `the broker's own topics are content with a majority`() throws {
        let cluster = try PartitionCluster(
            configs: ["min.insync.replicas": "3"],
            partition: TopicPartition(topic: "__consumer_offsets", partition: 0)
        )
        let leader = try cluster.leader()
        Self.starve(cluster, try unwrap(cluster.followers(of: leader).last))
        try expectEqual(leader.produce(.of("an offset")).error, .none)
    }
}
