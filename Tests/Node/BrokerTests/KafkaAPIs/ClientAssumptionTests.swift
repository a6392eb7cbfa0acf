import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import Mirroring
@testable import Partitions

/// What franz-go, kafka-go, KafkaJS and sarama rely on, and Raft alone would not give them.
struct ClientAssumptionTests {
    @Test func `an offset that was committed with leader epoch 0 is not truncated`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<3 { try leader.produce(.of("\(number)")) }
        let end = try leader.on { shard in
            await shard.endOffset(
                of: PartitionCluster.topic,
                group: PartitionCluster.group,
                epoch: 0,
                clientEpoch: -1
            )
        }
        expectEqual(end.error, .none)
        expectEqual(end.epoch, 0)
        expectEqual(end.endOffset, 3)
    }

    @Test func `a promotion ends leader epoch 0 only if the source may still have been in it`() {
        var mirror = MirrorCheckpoint(linkID: .zero, origin: 0, completeAt: 0)
        mirror.stage = .promoted(MirrorPromotion(offset: 7, highestProducerID: -1, aborted: []))
        let ends = [LeaderEpoch(-1), 0, 1].map { last in
            mirror.sourceEpoch = last
            return mirror.end(ofSourceEpoch: 0)
        }
        expectEqual(ends, [7, 7, nil])
        expectEqual(mirror.end(ofSourceEpoch: 1), 7)
    }

    @Test func `a listed broker is the controller while the metadata elects its leader`() throws {
        let cluster = try NodeCluster(seed: 1)
        let old = try cluster.metadata(of: [], by: cluster.machine(1)).controllerId
        let asked = try unwrap(cluster.machines.first { $0.id != NodeID(old) })
        let metadata = try unwrap(asked.node).admin.metadata
        // The node loses the leader, but still reaches a majority.
        cluster.simulation.network.partition("node\(old)", "node\(asked.id)")
        _ = cluster.simulation.run(for: .seconds(10))
        try #require(try cluster.perform { _ in await metadata.leader } == nil)
        try expectEqual(cluster.metadata(of: [], by: asked).controllerId, asked.id.rawValue)

        for other in cluster.machines where other.id != asked.id { other.kill() }
        _ = cluster.simulation.run(for: .seconds(10))
        let alone = try cluster.metadata(of: [], by: asked)
        expectTrue(alone.controllerId == -1)
        expectTrue(alone.brokers.contains { $0.nodeId == asked.id.rawValue })
    }
}
