import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct BrokerTests {
    private var cluster = Cluster()

    private mutating func register(_ broker: BrokerRegistration) -> MetadataResult {
        cluster.run(.registerBroker(broker, clusterID: Cluster.clusterID))
    }

    @Test mutating func `brokers register, each under an epoch of its own`() {
        expectEqual(cluster.image.brokers.map(\.id), [1, 2, 3])
        expectEqual(cluster.image.brokers.map(\.epoch), [1, 2, 3])
        expectTrue(cluster.image.brokers.allSatisfy { $0.isUsable })
    }

    @Test mutating func `a restart from the same disk gets a higher epoch`() {
        expectEqual(register(Cluster.broker(2, run: 1)), .brokerEpoch(4))
        expectEqual(register(Cluster.broker(2, run: 2)), .brokerEpoch(5))
        expectEqual(cluster.image.brokers.map(\.epoch), [1, 5, 3])
    }

    @Test mutating func `a registration sent twice is one`() {
        let again = Cluster.broker(2, run: 1)
        expectEqual(register(again), .brokerEpoch(4))
        let records = cluster.log.count
        expectEqual(register(again), .brokerEpoch(4))
        expectEqual(cluster.log.count, records)
    }

    @Test mutating func `a registration that changes its address is another`() {
        expectEqual(register(Cluster.broker(2, run: 1)), .brokerEpoch(4))
        cluster.silence(2)
        expectEqual(register(Cluster.broker(2, run: 1, host: "elsewhere")), .brokerEpoch(5))
        expectEqual(cluster.image.broker(2)?.host, "elsewhere")
    }

    @Test mutating func `a wiped disk is refused, and both disks are named`() {
        cluster.silence(2)
        let wiped = Cluster.broker(2, disk: 9, run: 1)
        let result = register(wiped)
        expectEqual(result.code, .duplicateBrokerRegistration)
        expectContains(result.text, "\(wiped.directoryID)")
        expectContains(result.text, "\(Cluster.broker(2).directoryID)")
        expectEqual(cluster.image.broker(2)?.registration, Cluster.broker(2))
    }

    @Test mutating func `a second node under an id that is alive is refused, with both named`() {
        let result = register(Cluster.broker(2, disk: 9, host: "other"))
        expectEqual(result.code, .duplicateBrokerRegistration)
        expectContains(result.text, "node2:5001")
        expectContains(result.text, "other:5001")
    }

    @Test
    mutating func `a copied disk is refused while the original runs, here or under another id`() {
        let elsewhere = register(Cluster.broker(2, run: 1, host: "copy"))
        expectEqual(elsewhere.code, .duplicateBrokerRegistration)
        expectContains(elsewhere.text, "copy:5001")
        expectContains(elsewhere.text, "node2:5001")
        var copy = Cluster.broker(4)
        copy.directoryID = Cluster.broker(2).directoryID
        let other = register(copy)
        expectEqual(other.code, .duplicateBrokerRegistration)
        expectContains(other.text, "node 4")
        expectContains(other.text, "node 2")
    }

    @Test mutating func `a node of another cluster is refused, and both clusters are named`() {
        let result = cluster.run(.registerBroker(Cluster.broker(4), clusterID: "BBBB"))
        expectEqual(result.code, .inconsistentClusterId)
        expectContains(result.text, "BBBB")
        expectTrue(result.text.contains(Cluster.clusterID))
        expectNil(cluster.image.broker(4))
    }

    @Test mutating func `a registration without its ids is refused`() {
        var broker = Cluster.broker(4)
        broker.directoryID = .zero
        expectEqual(register(broker).code, .invalidRegistration)
        expectEqual(register(Cluster.broker(-1)).code, .invalidRegistration)
    }

    @Test mutating func `a disk that was given up may be replaced, once`() {
        let old = Cluster.broker(2).directoryID
        let early = cluster.run(.replaceBroker(id: 2, directoryID: old))
        expectEqual(early.code, .invalidRequest)
        cluster.silence(2)
        let wrong = cluster.run(.replaceBroker(id: 2, directoryID: .zero))
        expectEqual(wrong.code, .invalidRequest)
        expectEqual(cluster.run(.replaceBroker(id: 2, directoryID: old)).code, ErrorCode.none)
        expectEqual(cluster.run(.replaceBroker(id: 2, directoryID: old)).code, ErrorCode.none)
        expectEqual(register(Cluster.broker(2, disk: 9)), .brokerEpoch(4))
        cluster.silence(2)
        expectEqual(register(Cluster.broker(2, disk: 10)).code, .duplicateBrokerRegistration)
        expectEqual(
            cluster.run(.replaceBroker(id: 7, directoryID: old)).code,
            .brokerIdNotRegistered
        )
    }

    @Test
    mutating func `an unresponsive broker is fenced once, and comes back with its heartbeats`() {
        expectEqual(cluster.silence(2), 1)
        expectEqual(cluster.silence(2), 0)
        expectEqual(cluster.image.broker(2)?.isFenced, true)
        expectEqual(cluster.unfence(2, run: 7), 0)
        expectEqual(cluster.unfence(2), 1)
        expectEqual(cluster.unfence(2), 0)
        expectEqual(cluster.image.broker(2)?.isUsable, true)
        expectEqual(cluster.silence(9), 0)
        expectEqual(cluster.unfence(9), 0)
    }

    @Test mutating func `a fence for an earlier registration does not hold the next one`() {
        let fence = cluster.controller.decide { BrokerManager.fence(2, in: &$0) }.records
        expectEqual(register(Cluster.broker(2, run: 1)), .brokerEpoch(4))
        var image = cluster.image
        for record in fence { image.replay(record) }
        expectEqual(image.broker(2)?.isUsable, true)
    }

    @Test mutating func `a broker that stops is given nothing until it registers again`() {
        expectEqual(cluster.run(.stopBroker(id: 2, epoch: 9)).code, .staleBrokerEpoch)
        expectEqual(cluster.run(.stopBroker(id: 2, epoch: 2)).code, ErrorCode.none)
        cluster.silence(2)
        cluster.unfence(2)
        expectEqual(cluster.image.broker(2)?.isUsable, false)
        expectEqual(register(Cluster.broker(2, run: 1)), .brokerEpoch(4))
        expectEqual(cluster.image.broker(2)?.isUsable, true)
    }

    @Test mutating func `a broker leaves the cluster when it has no replicas`() {
        cluster.create("t", assignments: [[1, 2]])
        cluster.silence(2)
        expectContains(cluster.run(.unregisterBroker(id: 2)).text, "1 partitions")
        expectContains(cluster.run(.unregisterBroker(id: 3)).text, "alive at node3:5001")
        cluster.silence(3)
        expectEqual(cluster.run(.unregisterBroker(id: 3)).code, ErrorCode.none)
        expectEqual(cluster.run(.unregisterBroker(id: 3)).code, .brokerIdNotRegistered)
        expectEqual(cluster.run(.unregisterBroker(id: 3), isRetry: true).code, ErrorCode.none)
        expectEqual(register(Cluster.broker(3, disk: 4)), .brokerEpoch(4))
    }

    @Test mutating func `a standalone broker becomes one of a cluster`() {
        var alone = Cluster(brokers: nil)
        let decision = alone.controller.decide {
            $0.add([.broker(id: 1, host: "h", port: 1, rack: nil)])
        }
        expectEqual(decision.records.count, 1)
        expectEqual(alone.image.broker(1)?.epoch, 0)
        let result = alone.run(
            .registerBroker(Cluster.broker(1), clusterID: Cluster.clusterID)
        )
        expectEqual(result, .brokerEpoch(1))
    }

    @Test mutating func `producer ids go to brokers that are registered, in blocks`() {
        expectEqual(
            cluster.run(.allocateProducerIDs(broker: 1, epoch: 1)),
            .producerIDs(first: 0, count: 1_000)
        )
        expectEqual(
            cluster.run(.allocateProducerIDs(broker: 2, epoch: 2)),
            .producerIDs(first: 1_000, count: 1_000)
        )
        let stale = cluster.run(.allocateProducerIDs(broker: 2, epoch: 1))
        expectEqual(stale.code, .staleBrokerEpoch)
    }

    @Test mutating func `a broker that is live with the disk that was given up keeps its place`() {
        cluster.silence(2)
        let disk = Cluster.broker(2).directoryID
        expectEqual(cluster.run(.replaceBroker(id: 2, directoryID: disk)).code, ErrorCode.none)
        expectEqual(cluster.image.broker(2)?.mayBeReplaced, true)
        cluster.unfence(2)
        expectEqual(cluster.image.broker(2)?.mayBeReplaced, false)
    }
}
