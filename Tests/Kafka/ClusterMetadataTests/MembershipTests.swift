import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct `Draining, removing and recovering brokers` {
    private func cluster() -> Cluster {
        var cluster = Cluster(brokers: 1...4)
        let image = try? MetadataImage(log: cluster.log + [.featureLevel(.level2)])
        cluster.controller = MetadataController(
            settings: .init(nodeID: 1, clusterID: Cluster.clusterID, defaultReplicationFactor: 3),
            committed: image ?? MetadataImage()
        )
        return cluster
    }

    private func set(_ id: NodeID, _ status: BrokerStatus, in cluster: inout Cluster) -> Bool {
        cluster.run(.setBrokerStatus(id: id, status)) == .outcomes([.done])
    }

    @Test func `nothing is drained below feature level 2`() {
        var cluster = Cluster()
        expectTrue(!set(3, .draining, in: &cluster))
    }

    @Test func `a draining broker gets no replica, also after it registers again`() {
        var cluster = cluster()
        cluster.create("old", assignments: [[1, 2, 3]])
        expectTrue(set(4, .draining, in: &cluster))
        #expect(cluster.create("named", number: 2, assignments: [[4]])?.code != ErrorCode.none)
        cluster.run(.reassign([.init(topic: "old", partition: 0, replicas: [1, 2, 4])]))
        cluster.create("new", number: 3, partitions: 8)
        expectTrue(cluster.image.partitionCount == 9 && cluster.image.topics.loads[4] == nil)
        var image = cluster.image
        image.replay(.brokerRegistration(Cluster.broker(4, run: 1), epoch: 99))
        expectEqual(image.broker(4)?.status, .draining)
    }

    @Test func `a broker leaves only drained, empty, and with a majority of the rest up`() throws {
        var cluster = cluster()
        cluster.create("t", assignments: [[3]])
        expectTrue(!set(4, .leaving, in: &cluster))
        expectTrue(set(3, .draining, in: &cluster))
        expectTrue(set(4, .draining, in: &cluster))
        expectTrue(!set(3, .leaving, in: &cluster))
        cluster.silence(1)
        cluster.silence(2)
        expectTrue(!set(4, .leaving, in: &cluster))
        cluster.unfence(2)
        expectTrue(set(4, .leaving, in: &cluster))
        expectTrue(!set(4, .active, in: &cluster))
        let joint = GroupMembers(voters: [1, 2, 3], outgoing: [1, 2, 3, 4])
        let early = cluster.controller.decide {
            BrokerManager.finishRemovals(members: joint, in: &$0)
        }
        #expect(early.records.isEmpty)
        _ = cluster.controller.decide {
            BrokerManager.finishRemovals(members: GroupMembers(voters: [1, 2, 3]), in: &$0)
        }

        let records = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        let image = try MetadataImage(log: records)
        expectEqual(image.brokers.map(\.status), [.active, .active, .draining])
        expectEqual(
            image.registry.removedNodes,
            [.init(id: 4, directoryID: Cluster.broker(4).directoryID)]
        )
        expectEqual(image.registry.nextBrokerEpoch, cluster.image.registry.nextBrokerEpoch)
    }

    @Test func `after a recovery no node begins a partition that has no surviving replica`() {
        var cluster = cluster()
        cluster.create("t", assignments: [[3, 1, 2], [3, 4, 1]])
        var image = cluster.image
        let new = [NodeID(1): Cluster.id(1), 2: Cluster.id(2)]
        MajorityRecovery.recover(&image, survivors: new, sources: [1: 2], epoch: 500)
        expectEqual(image.brokers.map(\.id), [1, 2])
        expectEqual(image.registry.removedNodes.count, 4)
        expectEqual(image.partition(ofGroup: 1)?.beginning(on: 2), .initialVoter(voters: [2]))
        expectEqual(
            image.partition(ofGroup: 1)?.beginning(on: 1),
            .addedReplica(after: 500, index: 0)
        )
        for node: NodeID in [1, 2, 3, 4] {
            expectNil(image.partition(ofGroup: 2)?.beginning(on: node))
        }
    }
}
