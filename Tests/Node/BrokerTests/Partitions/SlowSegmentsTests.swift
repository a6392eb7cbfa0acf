import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// A follower whose log is written as fast as the others', and whose segments are not.
struct SlowSegmentsTests {
    private static let limit = 4 << 20
    private static let batchBytes = 128 << 10
    private static let values = (0..<3 * limit / batchBytes).map {
        ByteSlice([UInt8](repeating: UInt8($0), count: batchBytes))
    }

    private func produceAll(to leader: Machine, of cluster: NodeCluster) throws {
        for value in Self.values {
            let response = try cluster.ask(
                ProduceRequest(value, to: "t", 0),
                version: 9,
                of: leader
            )
            try #require(response.responses.first?.partitionResponses.first?.errorCode == 0)
        }
    }

    /// Writes three times the limit while node 3 writes no segments, and has it catch up after.
    private func overrun(_ cluster: NodeCluster, check: (Machine) throws -> Void) throws {
        let (leader, slow) = (cluster.machine(1), cluster.machine(3))
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try cluster.waitPlaced("t", on: [1, 2, 3])
        // A replica is opened on the worker that is about to be held up.
        let (group, leaders) = (
            try unwrap(slow.partition("t")).groupID, try shard(of: slow).localNode.leaders
        )
        try cluster.eventually("it follows") { leaders.leader(of: group)?.id == leader.id }
        try unwrap(slow.platform).holdUp(workers: "segments", for: .seconds(20))
        try produceAll(to: leader, of: cluster)
        try check(slow)
        try cluster.eventually("it is out of sync") {
            leader.partition("t")?.leadership.inSync.sorted() == [1, 2]
        }
        // It still has the metadata as the others do.
        try cluster.makeTopics(["later"], on: [[1]])
        try cluster.eventually("it learns of a topic", seconds: 1) { slow.topic("later") != nil }
        try cluster.waitPlaced("t", on: [1, 2, 3])
        try expectEqual(cluster.content(of: "t", on: slow), Self.values)
    }

    private func shard(of machine: Machine) throws -> PartitionShard {
        try unwrap(machine.node).admin.shards[0]
    }

    @Test func `its log stays near its limit, and it catches up afterwards`() throws {
        let cluster = try NodeCluster(seed: 71) {
            $0.wal.totalBytes = Self.limit
            $0.broker.directWrites = .never
        }
        try overrun(cluster) { slow in
            let bytes = try shard(of: slow).dataDisk.wal.liveBytes
            #expect((Self.limit...Self.limit * 3 / 2).contains(bytes))
        }
    }

    @Test func `its memory stays below its limit, and it catches up afterwards`() throws {
        let cluster = try NodeCluster(seed: 72) {
            $0.wal.totalBytes = 8 * Self.limit
            $0.broker.options.memoryBytes = Self.limit
            $0.broker.directWrites = .never
        }
        try overrun(cluster) { slow in
            let bytes = try shard(of: slow).memory.budget.heldBytes
            #expect((Self.limit * 3 / 4...Self.limit).contains(bytes))
        }
    }

    @Test func `it lags from its first direct write on, and catches up afterwards`() throws {
        let cluster = try NodeCluster(seed: 74) {
            $0.broker.options.memoryBytes = Self.limit
            $0.broker.directWrites = .fixed(threshold: Self.batchBytes)
        }
        try overrun(cluster) { slow in
            let bytes = try shard(of: slow).memory.budget.heldBytes
            #expect(bytes <= Self.limit)
        }
    }

    @Test(arguments: [false, true])
    func `two of them hold the leader's producers back, and nobody is refused`(
        writesDirectly: Bool
    ) throws {
        let cluster = try NodeCluster(seed: 73) {
            $0.wal.totalBytes = Self.limit
            $0.broker.directWrites = writesDirectly ? .fixed(threshold: Self.batchBytes) : .never
        }
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try cluster.waitPlaced("t", on: [1, 2, 3])
        let terms = try cluster.terms(of: "t")
        let end = cluster.simulation.clock.now + .seconds(20)
        for id: NodeID in [2, 3] {
            try unwrap(cluster.machine(id).platform).holdUp(
                workers: "segments",
                for: .seconds(20)
            )
        }
        try produceAll(to: cluster.machine(1), of: cluster)
        #expect(cluster.simulation.clock.now > end)
        try expectEqual(cluster.terms(of: "t"), terms)
        for slow in cluster.machines {
            try expectEqual(cluster.content(of: "t", on: slow), Self.values)
        }
    }
}
