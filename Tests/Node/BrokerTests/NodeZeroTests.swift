import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations

/// A node with the id 0, which Raft keeps for "none".
struct NodeZeroTests {
    /// The node on machine 3 has the id 0.
    private static func cluster(seed: UInt64) throws -> NodeCluster {
        try NodeCluster(seed: seed) { settings in
            settings.broker.nodeID = NodeID(settings.broker.nodeID.rawValue % 3)
            let nodes = settings.cluster?.nodes ?? []
            settings.cluster?.nodes = nodes.map {
                .init(id: NodeID($0.id.rawValue % 3), raft: $0.raft)
            }
        }
    }

    private static func produce(_ cluster: NodeCluster, on machine: Machine) throws -> Int64 {
        let request = ProduceRequest(ByteSlice("value"), to: "t", 0)
        let response = try cluster.ask(request, version: 9, of: machine)
        return response.responses[0].partitionResponses[0].baseOffset
    }

    private static func waitLed(_ cluster: NodeCluster, by node: NodeID, inSync: Int) throws {
        try cluster.eventually("node \(node) leads") {
            cluster.up.allSatisfy {
                let led = $0.partition("t")?.leadership
                return led?.leader == node && led?.inSync.count == inSync
            }
        }
    }

    @Test func `other nodes keep their Raft ids`() {
        for node: NodeID in [1, 2, 1_000, .max] {
            expectEqual(ReplicaID(node: node).rawValue, UInt64(node.rawValue))
        }
        expectEqual(ReplicaID(node: 0).rawValue, 1 << 32)
        expectEqual(ReplicaID(node: 0).node, 0)
    }

    @Test func `standalone it keeps its records through a crash and a stop`() throws {
        let cluster = try NodeCluster(1, seed: 1) {
            $0.cluster = nil
            $0.broker.nodeID = 0
        }
        let machine = cluster.machine(1)
        try cluster.makeTopics(["t"], on: [[0]])
        for offset: Int64 in 0...2 {
            try expectEqual(
                cluster.metadata(of: ["t"], by: machine).topics[0].partitions[0].leaderId,
                0
            )
            try expectEqual(Self.produce(cluster, on: machine), offset)
            if offset == 0 { machine.kill() } else { try machine.stop() }
            machine.start()
            try machine.waitReady()
        }
    }

    @Test(arguments: sized([1], full: [1, 2]) as [UInt64])
    func `in a cluster it leads, fails over, votes and is reassigned`(seed: UInt64) throws {
        let cluster = try Self.cluster(seed: seed)
        let zero = cluster.machine(3)
        try cluster.makeTopics(["t"], on: [[0, 1, 2]])
        try Self.waitLed(cluster, by: 0, inSync: 3)
        try expectEqual(Self.produce(cluster, on: zero), 0)
        zero.kill()
        try cluster.eventually("it is fenced") { cluster.up[0].image.broker(0)?.isFenced == true }
        zero.start()
        try zero.waitReady()
        try Self.waitLed(cluster, by: 0, inSync: 3)
        // From here on no majority is without it.
        cluster.machine(2).kill()
        try Self.waitLed(cluster, by: 0, inSync: 2)
        let admin = try unwrap(cluster.machine(1).node).admin
        let moved = try cluster.perform { _ in
            await admin.transferLeadership(topic: "t", partition: 0, to: 1)
        }
        expectEqual(moved, .transferred)
        for replicas: [NodeID] in [[1], [0]] {
            try expectEqual(cluster.reassign("t", to: replicas), ErrorCode.none)
            try cluster.eventually("it is on \(replicas)") {
                zero.partition("t")?.replicas == replicas
            }
        }
        try Self.waitLed(cluster, by: 0, inSync: 1)
        try expectEqual(Self.produce(cluster, on: zero), 1)
        let quorum = try cluster.ask(DescribeQuorumRequest(topic: "__cluster_metadata"), version: 0)
        expectEqual(quorum.topics[0].partitions[0].currentVoters.map(\.replicaId), [0, 1, 2])
    }
}
