import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import Partitions

/// Reassignments under the throttles of `kafka-reassign-partitions.sh`, in virtual time.
struct ThrottledReassignmentTests {
    enum Side: String, CaseIterable { case leader, follower }
    enum Transfer: CaseIterable { case entries, snapshot }

    private static let topic = DamagedCluster.topic
    private static let bytes = 200_000

    /// The partition has `bytes` on the nodes 1 and 2.
    private let cluster: NodeCluster

    init() throws {
        cluster = try NodeCluster(seed: 61) { settings in
            settings.cluster?.raft.maxSnapshotsSent = 1
            settings.cluster?.raft.maxSnapshotsReceived = 1
        }
        try cluster.createTopic(Self.topic, on: [[1, 2]])
        for _ in 0..<20 {
            let value = ByteSlice(String(repeating: ".", count: Self.bytes / 20))
            let leader = try unwrap(cluster.machine(1).partition(Self.topic)).leadership.leader
            let request = ProduceRequest(value, to: Self.topic, 0)
            let response = try cluster.ask(request, version: 9, of: cluster.machine(leader))
            try #require(response.responses.first?.partitionResponses.first?.errorCode == 0)
        }
    }

    private var now: Int64 { cluster.simulation.clock.monotonicNanoseconds }

    private func throttle(_ side: Side, rate: Int?) throws {
        let replicas = side == .leader ? "0:1,0:2" : "0:3"
        let listed = try ConfigRequestTests.change(
            ["\(side).replication.throttled.replicas": rate == nil ? nil : replicas],
            of: 2,
            Self.topic,
            in: cluster
        )
        try #require(listed.errorCode == 0)
        for broker in 1...3 {
            let response = try ConfigRequestTests.change(
                ["\(side).replication.throttled.rate": rate.map { "\($0)" }],
                of: 4,
                "\(broker)",
                in: cluster
            )
            try #require(response.errorCode == 0)
        }
    }

    private func prepare(_ transfer: Transfer) throws {
        guard transfer == .snapshot else { return }
        for machine in cluster.up { try cluster.flush(machine) }
    }

    private func total(_ counter: KeyPath<RaftRuntimeMetrics, Counter>) -> Int {
        cluster.up.compactMap { $0.node?.admin.shards[0].raft.metrics }
            .reduce(0) { $0 + Int($1[keyPath: counter].current) }
    }

    @Test(arguments: Side.allCases, Transfer.allCases)
    func `a new replica catches up at the rate`(side: Side, transfer: Transfer) throws {
        try prepare(transfer)
        try throttle(side, rate: Self.bytes / 5)
        let began = now
        try expectEqual(cluster.reassign(Self.topic, to: [1, 2, 3]), ErrorCode.none)
        try cluster.waitPlaced(Self.topic, on: [1, 2, 3])
        #expect((Int64.seconds(4)...Int64.seconds(8)).contains(now - began))
        #expect(total(\.throttledBytes) >= Self.bytes * 9 / 10)
        try expectEqual(cluster.content(of: Self.topic, on: cluster.machine(3)).count, 20)
    }

    /// The wait is longer than the timeouts of both ends of a snapshot.
    @Test(arguments: Transfer.allCases)
    func `a rate of 0 holds a move but no produce, until it is deleted`(transfer: Transfer) throws {
        try prepare(transfer)
        for side in Side.allCases { try throttle(side, rate: 0) }
        try expectEqual(cluster.reassign(Self.topic, to: [1, 2, 3]), ErrorCode.none)
        let load = NodeLoad(cluster, Self.topic, pause: .milliseconds(500))
        _ = cluster.simulation.run(for: .seconds(17))
        expectTrue(load.acknowledged.count >= 30)
        expectTrue(load.errors.isEmpty)
        expectEqual(cluster.machine(1).partition(Self.topic)?.assignment.adding, [3])
        expectTrue(total(\.throttledBytes) == 0)
        expectTrue(total(\.snapshotsSent) <= 1)
        for side in Side.allCases { try throttle(side, rate: nil) }
        try cluster.waitPlaced(Self.topic, on: [1, 2, 3], seconds: 3)
        try load.finish()
        let content = try cluster.content(of: Self.topic, on: cluster.machine(3))
        expectEqual(Array(content.dropFirst(20)), load.acknowledged)
    }

    @Test func `a throttled snapshot keeps no other from its slot`() throws {
        try cluster.createTopic("other", on: [[1, 2]])
        let load = NodeLoad(cluster, "other")
        try load.waitAcknowledged(3)
        try load.finish()
        try prepare(.snapshot)
        try throttle(.follower, rate: 0)
        try expectEqual(cluster.reassign(Self.topic, to: [1, 2, 3]), ErrorCode.none)
        _ = cluster.simulation.run(for: .seconds(1))
        try expectEqual(cluster.reassign("other", to: [1, 2, 3]), ErrorCode.none)
        try cluster.waitPlaced("other", on: [1, 2, 3], seconds: 5)
        expectEqual(total(\.snapshotsSent), 1)
        try throttle(.follower, rate: nil)
        try cluster.waitPlaced(Self.topic, on: [1, 2, 3], seconds: 5)
        expectEqual(total(\.snapshotsSent), 2)
    }

    @Test func `the next leader keeps the throttle`() throws {
        try throttle(.follower, rate: 0)
        try expectEqual(cluster.reassign(Self.topic, to: [1, 2, 3]), ErrorCode.none)
        _ = cluster.simulation.run(for: .seconds(1))
        for id: NodeID in [1, 2] { cluster.machine(id).kill() }
        for id: NodeID in [1, 2] { cluster.machine(id).start() }
        for id: NodeID in [1, 2] { try cluster.machine(id).waitReady() }
        _ = cluster.simulation.run(for: .seconds(5))
        expectEqual(cluster.machine(1).partition(Self.topic)?.assignment.adding, [3])
        try throttle(.follower, rate: 100 * Self.bytes)
        try cluster.waitPlaced(Self.topic, on: [1, 2, 3], seconds: 5)
    }
}
