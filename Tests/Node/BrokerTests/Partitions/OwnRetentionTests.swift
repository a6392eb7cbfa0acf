import Admin
import Bytes
import ClusterMetadata
import KafkaClient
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
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// One node's settings delete only its own replicas' records.
struct OwnRetentionTests {
    private static let untiered = ["remote.storage.enable": "false"]

    /// Node 1 leads five records.
    private func makeCluster(_ configs: [String: String] = [:]) throws -> TieredCluster {
        let cluster = try TieredCluster(3) { $0.rack = "rack\($0.broker.nodeID)" }
        try cluster.waitForLevel4()
        try cluster.createTopic(TieredCluster.topic, Self.untiered.merging(configs) { $1 })
        try cluster.produce(5)
        return cluster
    }

    private func fetch(
        _ offset: Int64,
        in cluster: TieredCluster
    ) throws -> FetchResponse.PartitionData {
        let request = FetchRequest(TieredCluster.topic, 0, from: offset)
        return try cluster.nodes.ask(request, version: 11, of: cluster[cluster.leader()])
            .responses[0].partitions[0]
    }

    private func earliest(in cluster: TieredCluster) throws -> Int16 {
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.timestamp = -2
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        (topic.name, topic.partitions) = (TieredCluster.topic, [partition])
        var request = ListOffsetsRequest()
        (request.replicaId, request.topics) = (-1, [topic])
        return try cluster.nodes.ask(request, version: 5, of: cluster[cluster.leader()])
            .topics[0].partitions[0].errorCode
    }

    @Test func `a leader keeps what its own retention would delete`() throws {
        let cluster = try makeCluster()
        for node: NodeID in [1, 2] { try cluster.alterBroker(node, "log.retention.ms", "7") }
        cluster.run(seconds: 3)
        try expectEqual(cluster.starts(), [0, 5, 0])
    }

    @Test func `a link gets the cluster's retention from a node that has its own`() throws {
        let cluster = try makeCluster()
        try cluster.alterBroker(1, "log.retention.ms", "7")
        cluster.run(seconds: 1)
        var request = DescribeConfigsRequest()
        request.resources = [.init()]
        (request.resources[0].resourceType, request.resources[0].resourceName) = (
            2, TieredCluster.topic
        )
        request.resources[0].configurationKeys = ["retention.ms"]
        for (id, value) in [("tool", "7"), ("chronik-link-standby", "604800000")] {
            let response = try cluster.nodes.perform { [request, address = cluster[1].address] in
                try await TestClient.open(address, on: $0).call(request, version: 1, clientID: id)
            }
            expectEqual(response.results[0].configs.map(\.value), [value])
        }
    }

    @Test func `a trimmed replica is not chosen, and hands over if it is elected`() throws {
        let cluster = try makeCluster()
        cluster[1].kill()
        _ = try cluster.leader()
        try cluster.restart(1, configs: ["log.retention.ms": "7"])
        try cluster.wait("node 1 trims") { try cluster.starts() == [5, 0, 0] }
        cluster.run(seconds: 2)
        try cluster.restart(1, configs: [:])
        let terms = try cluster.nodes.terms(of: TieredCluster.topic)
        cluster.run(seconds: 30)
        try expectEqual(cluster.nodes.terms(of: TieredCluster.topic), terms)
        try expectEqual(cluster.on(1) { $0.log.trimmed?.clusterStart }, .zero)

        let admin = try unwrap(cluster[2].node).admin
        _ = try cluster.nodes.perform { _ in
            await admin.transferLeadership(topic: TieredCluster.topic, partition: 0, to: 1)
        }
        cluster.run(seconds: 2)
        expectTrue(try cluster.nodes.terms(of: TieredCluster.topic) != terms)
        expectTrue(try cluster.leader() != 1 && fetch(0, in: cluster).errorCode == 0)
    }

    @Test func `the wait for a trimmed replica does not delay a new preferred rack`() throws {
        let cluster = try makeCluster()
        cluster[1].kill()
        let other: NodeID = try cluster.leader() == 2 ? 3 : 2
        try cluster.restart(1, configs: ["log.retention.ms": "7"])
        try cluster.wait("node 1 trims") { try cluster.starts() == [5, 0, 0] }
        cluster.run(seconds: 20)
        let change = (PreferredRack.key, "rack\(other)")
        let request = IncrementalAlterConfigsRequest(.topic, TieredCluster.topic, [change])
        try expectEqual(cluster.nodes.ask(request, version: 1).errors, [])
        try cluster.wait("the rack leads", seconds: 5) { try cluster.leader() == other }
    }

    @Test func `a trimmed leader never shows its start as the cluster's`() throws {
        let cluster = try makeCluster()
        for node: NodeID in [2, 3] { try cluster.alterBroker(node, "log.retention.ms", "7") }
        try cluster.wait("the followers trim") { try cluster.starts() == [0, 5, 5] }
        cluster[1].kill()
        cluster.run(seconds: 10)
        let retry = ErrorCode.notLeaderOrFollower.rawValue
        expectTrue(try fetch(0, in: cluster).errorCode == retry && earliest(in: cluster) == retry)
        let end = try fetch(5, in: cluster)
        expectEqual(end.errorCode, 0)
        expectEqual(end.logStartOffset, 0)
        let leader = cluster[try cluster.leader()]
        let deletion = try cluster.nodes.truncate(TieredCluster.topic, before: 3, on: leader)
        expectEqual(deletion.map(\.errorCode), [retry])
        let id = try unwrap(leader.topic(TieredCluster.topic)).id
        let jobs = ShareFetchRequest(opening: "g", topics: [id])
        let shared = try cluster.nodes.ask(jobs, version: 2, of: leader)
        expectEqual(shared.responses.flatMap(\.partitions).map(\.errorCode), [retry])

        try cluster.restart(1)
        try cluster.wait("node 1 leads") { try cluster.leader() == 1 }
        try expectEqual(cluster.served(by: 1), cluster.produced())
    }

    @Test func `once every replica is trimmed, the leader's start is the cluster's`() throws {
        let cluster = try makeCluster()
        for node: NodeID in [1, 2, 3] { try cluster.alterBroker(node, "log.retention.ms", "7") }
        try cluster.wait("the followers trim") { try cluster.starts() == [0, 5, 5] }
        // Otherwise the leadership would return to the complete replica.
        _ = try cluster.nodes.reassign(TieredCluster.topic, to: [2, 3])
        try cluster.nodes.waitPlaced(TieredCluster.topic, on: [2, 3])
        try cluster.wait("the start is served") { try earliest(in: cluster) == 0 }
        try expectEqual(fetch(0, in: cluster).errorCode, ErrorCode.offsetOutOfRange.rawValue)
    }

    @Test func `a trimmed leader sends the snapshot that its first commit needs`() throws {
        let cluster = try makeCluster()
        for node: NodeID in [2, 3] { try cluster.alterBroker(node, "log.retention.ms", "7") }
        try cluster.wait("the followers trim") { try cluster.starts() == [0, 5, 5] }
        for node: NodeID in [2, 3] { try cluster.alterBroker(node, "log.retention.ms", "-1") }
        cluster.run(seconds: 1)
        cluster[2].kill()
        try cluster.produce(5)
        try cluster.flush()
        try cluster.restart(3)
        try #require(cluster.on(3) { $0.replica.storage.firstIndex } > LogIndex(10))
        cluster[1].kill()
        try cluster.restart(2)
        try cluster.produce(1)
        expectTrue(try cluster.leader() == 3 && cluster.starts() == [5, 5])
    }

    @Test func `a cached partition is not trimmed, as one replica may have to refill the others`()
        throws
    {
        let cluster = try makeCluster([TopicWriteCaching.key: "true"])
        try cluster.alterBroker(2, "log.retention.ms", "7")
        try cluster.flush()
        cluster.run(seconds: 3)
        try expectEqual(cluster.starts(), [0, 0, 0])
        try cluster.alter(TieredCluster.topic, [TopicWriteCaching.key: "false"])
        try cluster.wait("node 2 trims") { try cluster.starts() == [0, 5, 0] }
    }

    @Test func `the health names a replica that was trimmed before its topic cached`() throws {
        let cluster = try makeCluster()
        func warns(of kind: String) throws -> Bool {
            let admin = try unwrap(cluster[1].node).admin
            return try cluster.nodes.perform { _ in await admin.health() }.warnings.contains {
                if case .condition(2, kind, _, _) = $0 { true } else { false }
            }
        }
        try cluster.alterBroker(2, "log.retention.ms", "7")
        try cluster.wait("node 2 trims") { try cluster.starts() == [0, 5, 0] }
        try expectEqual(warns(of: "trimmed_cached_replica"), false)
        try cluster.alter(TieredCluster.topic, [TopicWriteCaching.key: "true"])
        cluster.run(seconds: 2)
        try expectEqual(warns(of: "trimmed_cached_replica"), true)

        // Only node 2 keeps the next records, and only in its segments.
        cluster[3].kill()
        try cluster.produce(4)
        cluster[1].kill()
        for path in cluster[1].disk.paths where path.contains("/cache-") {
            cluster[1].disk.lose(path)
        }
        cluster.run(seconds: 6)
        try cluster.flush()
        cluster[2].kill()
        for node: NodeID in [1, 2, 3] { cluster[node].start() }
        cluster.run(seconds: 30)
        try expectEqual(cluster.starts(), [5, 5, 5])
        try expectEqual(warns(of: "trimmed_source"), true)
    }

    @Test func `what an act keeps is not trimmed`() throws {
        let cluster = try makeCluster()
        try cluster.nodes.truncate(TieredCluster.topic, before: 3, on: cluster[1])
        try cluster.alterBroker(2, "log.retention.ms", "7")
        cluster.run(seconds: 3)
        try expectEqual(cluster.starts(), [0, 0, 0])
    }

    @Test func `one node's cleanup policy neither compacts nor trims`() throws {
        let cluster = try makeCluster()
        try cluster.alterBroker(1, "log.cleanup.policy", "compact")
        try cluster.restart(2, configs: ["log.cleanup.policy": "compact"])
        cluster.run(seconds: 2)
        for node: NodeID in [1, 2] { expectTrue(try cluster.on(node) { !$0.isCompacted }) }

        try cluster.alterBroker(nil, "undo.retention.ms", "0")
        try cluster.alterBroker(nil, "log.cleanup.policy", "compact")
        try cluster.alterBroker(3, "log.cleanup.policy", "delete")
        try cluster.alterBroker(3, "log.retention.ms", "7")
        try cluster.alterBroker(3, "log.cleaner.delete.retention.ms", "1")
        cluster.run(seconds: 3)
        try expectEqual(cluster.starts(), [0, 0, 0])
        let compaction = try cluster.on(3) { $0.configuration.compaction }
        expectEqual(compaction?.deleteRetentionMilliseconds, 86_400_000)
    }

    @Test func `the dynamic values of a cluster's only broker are the cluster's`() throws {
        let cluster = try TieredCluster(1)
        try cluster.waitForLevel4()
        try cluster.createTopic(TieredCluster.topic, Self.untiered)
        try cluster.produce(5)
        try cluster.alterBroker(1, "log.retention.ms", "7")
        try cluster.wait("the records are hidden") {
            try cluster.on(1) { $0.log.visibleStartOffset } == Offset(5)
        }
        expectTrue(try cluster.starts() == [0] && cluster.nodes.hidingActs().count == 1)
    }
}
