import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Partitions

/// What may and may not delete the records that only the bucket has.
struct TieredDeletionTests {
    private static let topic = TieredCluster.topic

    @Test func `a leader with outdated metadata deletes nothing by an old retention`() throws {
        let cluster = try TieredCluster()
        let network = cluster.nodes.simulation.network
        try cluster.nodes.createTopic(Self.topic, on: [[3]])
        let configs = [
            "remote.storage.enable": "true", "retention.ms": "30000", "local.retention.ms": "1000",
        ]
        try #require(cluster.alter(Self.topic, configs) == nil)
        try cluster.nodes.finalizeHiding()
        try cluster.produce(20, bytes: 1_000)
        try cluster.wait("the records are uploaded") { try cluster.remote().end == Offset(20) }
        try cluster.flush()

        for other in ["node1", "node2"] { network.partition("node3", other) }
        cluster.run(seconds: 8)
        try #require(cluster.alter(Self.topic, ["retention.ms": "-1"]) == nil)
        cluster.run(seconds: 35)
        try #require(cluster.on(3) { $0.log.configuration.retentionMilliseconds } == 30_000)
        for other in ["node1", "node2"] { network.heal("node3", other) }
        try cluster.wait("node 3 has the new retention") {
            try cluster.on(3) { $0.log.configuration.retentionMilliseconds } == -1
        }
        cluster.run(seconds: 3)
        try expectEqual(cluster.served(by: 3), cluster.produced())

        try #require(cluster.alter(Self.topic, ["retention.ms": "30000"]) == nil)
        try cluster.nodes.finalizeHiding()
        try cluster.wait("retention deletes the records") {
            try cluster.remote().start == Offset(20)
        }
    }

    @Test func `a node that starts with its clock far ahead expires no remote record`() throws {
        let cluster = try TieredCluster(1)
        // One per event loop.
        let indexes: [Int32] = [0, 1]
        try cluster.createTopic(partitions: 2, ["local.retention.ms": "1"])
        for index in indexes {
            try cluster.produce(5, to: Self.topic, index)
            try cluster.waitUploaded(Self.topic, index)
        }
        try cluster.flush()
        try cluster.wait("no record is local") {
            try indexes.allSatisfy { try cluster.on(1, Self.topic, $0) { $0.log.byteCount == 0 } }
        }
        try cluster[1].stop()
        cluster[1].start()
        cluster[1].platform?.wallOffsetMilliseconds = 365 * 86_400_000
        try cluster[1].waitReady()
        cluster.run(seconds: 5)
        for index in indexes {
            let served = try cluster.served(by: 1, Self.topic, index)
            expectEqual(served, cluster.produced(Self.topic, index))
        }
    }
}
