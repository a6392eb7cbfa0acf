import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// A node whose disk has no free space at all.
struct FullDiskTests {
    private static func commit(in cluster: NodeCluster) throws -> Int16? {
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        partition.committedMetadata = String(repeating: "m", count: 4_000)
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = "t"
        topic.partitions = [partition]
        var request = OffsetCommitRequest()
        request.groupId = "group"
        request.topics = [topic]
        return try cluster.ask(request, version: 8).topics.first?.partitions.first?.errorCode
    }

    private static func produce(in cluster: NodeCluster) throws -> Int16? {
        let value = ByteSlice(String(repeating: "v", count: 20_000))
        let response = try cluster.ask(ProduceRequest(value, to: "t", 0), version: 9)
        return response.responses.first?.partitionResponses.first?.errorCode
    }

    @Test func `its topics can be deleted, also after a restart, and that frees space`() throws {
        let cluster = try NodeCluster(1, seed: 51)
        let machine = cluster.machine(1)
        try cluster.createTopic("t", on: [[1]])
        var request = FindCoordinatorRequest()
        request.key = "group"
        _ = try cluster.ask(request, version: 2)
        try cluster.eventually("the group has a coordinator") {
            (try? Self.commit(in: cluster)) == 0
        }
        for _ in 0..<50 { try expectEqual(Self.produce(in: cluster), 0) }
        try cluster.flush(machine)
        machine.disk.capacity = machine.disk.usedBytes
        // Whatever is written until it is refused, something is left for the metadata.
        try cluster.eventually("produces are refused") { (try? Self.produce(in: cluster)) != 0 }
        try cluster.eventually("commits are refused") { (try? Self.commit(in: cluster)) != 0 }
        let full = machine.disk.usedBytes
        machine.kill()
        machine.damage = { $0.capacity = full }
        machine.start()
        try machine.waitReady()
        try cluster.deleteTopic("t")
        try cluster.eventually("its files are gone") { !machine.hasFiles(of: "t") }
        // The log checks for free space twice per second.
        _ = cluster.simulation.run(for: .seconds(1))
        try cluster.createTopic("t", on: [[1]])
        try cluster.eventually("records are taken again") {
            (try? Self.produce(in: cluster)) == 0
        }
    }

    @Test func `a deletion frees space though the rest cannot be written`() throws {
        let cluster = try NodeCluster(
            1,
            seed: 55,
            brokerConfigs: ["log.segment.bytes": "1048576"],
            retentionCheckMilliseconds: 1_000
        )
        let machine = cluster.machine(1)
        try cluster.createTopic("t", on: [[1]])
        for _ in 0..<150 { try expectEqual(Self.produce(in: cluster), 0) }
        try cluster.flush(machine)
        // To be written when retention comes.
        for _ in 0..<10 { try expectEqual(Self.produce(in: cluster), 0) }
        let full = machine.disk.usedBytes
        // Enough for a checkpoint.
        machine.disk.capacity = full + 64 << 10
        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = 150
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        topic.name = "t"
        topic.partitions = [partition]
        var request = DeleteRecordsRequest()
        request.topics = [topic]
        request.timeoutMs = 10_000
        let response = try cluster.ask(request, version: 2)
        expectEqual(response.topics.first?.partitions.first?.errorCode, 0)
        try cluster.eventually("the files are gone") {
            machine.disk.usedBytes < full - 1 << 20
        }
    }

    /// The follower's WAL has free space on a disk of its own.
    @Test(arguments: sized([41], full: [41, 53, 61, 67]) as [UInt64])
    func `a follower takes in only what fits its memory, and catches up`(
        seed: UInt64
    ) throws {
        let cluster = try NodeCluster(seed: seed)
        try cluster.createTopic("t", on: [[1, 2, 3]])
        let (leader, follower) = (cluster.machine(1), cluster.machine(3))
        let led = { leader.partition("t")?.leadership }
        try cluster.eventually("the first leads") { led()?.leader == 1 }
        follower.disk.failure = { operation, path in
            operation == .write && path.hasPrefix("/data/topics/") ? .noSpace : nil
        }
        let value = ByteSlice([UInt8](repeating: 7, count: 512 << 10))
        for _ in 0..<100 {
            let request = ProduceRequest(value, to: "t", 0)
            let response = try cluster.ask(request, version: 9, of: leader)
            expectEqual(response.responses.first?.partitionResponses.first?.errorCode, 0)
        }
        let shard = try unwrap(follower.node?.admin.shards.first)
        #expect(shard.memory.budget.heldBytes < 24 << 20)
        try cluster.eventually("it lags") { led()?.inSync.sorted() == [1, 2] }
        follower.disk.failure = nil
        try cluster.eventually("it has everything") { led()?.inSync.sorted() == [1, 2, 3] }
    }

    /// What its write-ahead log has of it is nowhere else.
    @Test(arguments: [false, true])
    func `a partition that cannot be started does not fill the log`(restarts: Bool) throws {
        let cluster = try NodeCluster(1, seed: 54)
        let machine = cluster.machine(1)
        try cluster.createTopic("bad", on: [[1]])
        try cluster.createTopic("t", on: [[1]])
        for value in ["flushed", "kept"] {
            let request = ProduceRequest(ByteSlice(value), to: "bad", 0)
            let response = try cluster.ask(request, version: 9)
            expectEqual(response.responses.first?.partitionResponses.first?.errorCode, 0)
            if value == "flushed" { try cluster.flush(machine) }
        }
        machine.kill()
        machine.disk.failure = { _, path in
            path.hasPrefix("/data/topics/bad-") ? .inputOutput : nil
        }
        machine.start()
        try machine.waitReady()
        try cluster.eventually("the other is led") { (try? Self.produce(in: cluster)) == 0 }
        // Several times what the log may have.
        for _ in 0..<500 { try expectEqual(Self.produce(in: cluster), 0) }
        if restarts { machine.kill() }
        machine.disk.failure = nil
        if restarts {
            machine.start()
            try machine.waitReady()
        }
        try cluster.eventually("it has its record") {
            (try? cluster.content(of: "bad", on: machine))
                == [ByteSlice("flushed"), ByteSlice("kept")]
        }
    }

    @Test func `a partition that cannot be written at all does not keep the others waiting`() throws
    {
        let cluster = try NodeCluster(1, seed: 52)
        let machine = cluster.machine(1)
        // One for each loop.
        try cluster.createTopic("bad", on: [[1], [1]])
        try cluster.createTopic("t", on: [[1]])
        try expectEqual(Self.produce(in: cluster), 0)
        for round in 0...1 {
            for partition in [0, 1] as [Int32] {
                let request = ProduceRequest(ByteSlice("a"), to: "bad", partition)
                _ = try cluster.ask(request, version: 9)
            }
            if round == 1 { machine.disk.capacity = machine.disk.usedBytes }
            try cluster.flush(machine, within: .seconds(1))
        }
        // A partition that runs out of space is closed, and this one cannot be opened again.
        machine.disk.failure = { operation, path in
            operation == .open && path.hasPrefix("/data/topics/bad-") ? .inputOutput : nil
        }
        try cluster.eventually("produces are refused") { (try? Self.produce(in: cluster)) != 0 }
        _ = cluster.simulation.run(for: .seconds(5))
        machine.disk.capacity = .max
        try cluster.eventually("records are taken again", seconds: 20) {
            (try? Self.produce(in: cluster)) == 0
        }
    }
}
