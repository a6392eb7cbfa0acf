import KafkaProtocol
import LogStorage
import Platform
import TestSupport
import Testing

@testable import Partitions

/// What one node has trimmed does not spread to the other replicas.
struct TrimmedSnapshotTests {
    @Test func `a lagging replica is not filled by a trimmed leader`() throws {
        let cluster = try TieredCluster(3)
        try cluster.waitForLevel4()
        try cluster.createTopic(TieredCluster.topic, ["remote.storage.enable": "false"])
        try cluster.produce(1)
        cluster[3].kill()
        try cluster.produce(4)
        try cluster.restart(2, configs: ["log.retention.ms": "7"])
        try cluster.wait("node 2 trims") { try cluster.starts() == [0, 5] }
        // After the checkpoint and a start, node 2 no longer has the entries that node 3 lacks.
        cluster.run(seconds: 2)
        try cluster.restart(2, configs: [:])
        cluster[1].kill()
        try cluster.restart(3)
        cluster.run(seconds: 25)
        try expectEqual(cluster.starts(), [5, 0])
        expectTrue(try cluster.on(3) { $0.log.logEndOffset } < Offset(5))

        try cluster.restart(1)
        try cluster.wait("node 3 catches up") {
            try cluster.on(3) { $0.log.logEndOffset } == Offset(5)
        }
        try expectEqual(cluster.starts(), [0, 5, 0])
    }
}
