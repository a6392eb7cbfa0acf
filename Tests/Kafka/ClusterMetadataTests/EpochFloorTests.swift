import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

struct EpochFloorTests {
    private var cluster = Cluster()

    private mutating func delete(after epoch: LeaderEpoch, at level: FeatureLevel = .level3) {
        _ = cluster.controller.decide { $0.add([.featureLevel(level)]) }
        cluster.create("t", partitions: 3)
        cluster.electPreferred(epoch: epoch)
        cluster.run(.deleteTopics([Cluster.id(1)]))
    }

    @Test mutating func `a name keeps its floor through a topic that never had a leader`() throws {
        delete(after: 500)
        cluster.create("t", number: 2)
        let second = try unwrap(cluster.image.topic("t")).epochFloor
        cluster.run(.deleteTopics([Cluster.id(2)]))
        cluster.create("t", number: 3)
        cluster.create("other", number: 4)
        let third = try unwrap(cluster.image.topic("t")).epochFloor
        expectTrue(second > 500)
        expectTrue(third > second)
        expectEqual(cluster.image.topic("other")?.epochFloor, 0)
    }

    @Test mutating func `older nodes are sent no floor`() {
        delete(after: 500, at: .level2)
        expectEqual(cluster.log.last, .removeTopic(id: Cluster.id(1)))
    }

    @Test mutating func `floors outlast many deletions and a snapshot, in bounded space`() throws {
        delete(after: 500)
        cluster.create("stays", number: 2)
        var image = cluster.image
        for number in 0..<3 * EpochFloors.capacity {
            image.replay(.epochFloor(topic: "\(number)", 20))
        }
        #expect(image.topics.epochFloors.records.count <= EpochFloors.capacity + 1)
        var restored = try MetadataImage(
            log: MetadataRecord.snapshot(of: image, at: .init(offset: 1, term: 1))
        )
        expectEqual(restored.fingerprint, image.fingerprint)
        restored.replay(.topic(id: Cluster.id(3), name: "t"))
        expectTrue(try unwrap(restored.topic("t")).epochFloor > 500)
        expectEqual(restored.topic("stays")?.epochFloor, 0)
    }
}
