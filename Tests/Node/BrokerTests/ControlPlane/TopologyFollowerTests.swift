import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import RaftRuntime
import TestSupport
import Testing
import WriteAheadLog

@testable import ControlPlane
@testable import Coordination
@testable import NodeCore
@testable import Partitions

struct TopologyFollowerTests {
    private struct NoCoordinators: InternalTopicOwners {
        func makeState(of id: TopicPartition, on loop: EventLoop) -> (any ReplicatedState)? { nil }
        func topicDeleted(_ topic: MetadataImage.Topic) {}
        func topicsGrew() {}
    }

    private static let place = TopicPartition(topic: "notes", partition: 0)

    private static func image(hasTopic: Bool) -> MetadataImage {
        let id = KafkaUUID(high: 3, low: 4)
        var image = MetadataImage()
        image.replay(.topic(id: id, name: place.topic))
        image.replay(.partition(topicID: id, index: 0, groupID: 8, replicas: [1]))
        if !hasTopic { image.replay(.removeTopic(id: id)) }
        return image
    }

    /// Whether the partition runs after the start, and once the metadata was as of now.
    private static func runs(mayBeOld: Bool, isThere: Bool) throws -> [Bool] {
        let cluster = try PartitionCluster(1)
        let node = cluster.node(1)
        let published = PublishedImage()
        published.publish(image(hasTopic: true))
        let started = try node.on { shard in
            let follower = follower(of: shard, published)
            await follower.startAll(in: published.current, mayBeOld: mayBeOld)
            return (follower, await shard.partition(place) != nil)
        }
        published.publish(image(hasTopic: isThere))
        try node.on { _ in await started.0.sweep() }
        cluster.run(1_000)
        return [started.1, try node.on { await $0.partition(place) != nil }]
    }

    private static func follower(
        of shard: PartitionShard,
        _ published: PublishedImage
    ) -> TopologyFollower {
        let log = Logger("test")
        let wal = shard.dataDisk.wal
        let leaders = shard.localNode.leaders
        let recovered = RecoveredGroups(replica: shard.localNode.replicaID)
        recovered.opened(isNew: false)
        return TopologyFollower(
            loop: shard.loop,
            nodeID: shard.nodeID,
            shards: [shard],
            published: published,
            staticConfigs: [:],
            coordinators: NoCoordinators(),
            leaders: leaders,
            reclaimer: WALReclaimer(wal: wal, managers: [shard.manager], logger: log),
            log: log,
            recovered: recovered,
            isCurrent: { true }
        )
    }

    @Test func `a partition that nothing is remembered of starts once the metadata is as of now`()
        throws
    {
        try expectEqual(Self.runs(mayBeOld: true, isThere: true), [false, true])
    }

    @Test func `a partition that was deleted and forgotten is not started by old metadata`() throws
    {
        try expectEqual(Self.runs(mayBeOld: true, isThere: false), [false, false])
    }

    @Test func `a node that never knew of the metadata waits for nothing`() throws {
        try expectEqual(Self.runs(mayBeOld: false, isThere: true), [true, true])
    }
}
