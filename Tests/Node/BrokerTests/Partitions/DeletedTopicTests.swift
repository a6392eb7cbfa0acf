import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Partitions

/// Topics that are deleted while something of them is not as it should be, with undo off.
struct DeletedTopicTests {
    private static func produce(_ value: ByteSlice, in cluster: NodeCluster) throws {
        let response = try cluster.ask(ProduceRequest(value, to: "t", 0), version: 9)
        expectEqual(response.responses.flatMap(\.partitionResponses).map(\.errorCode), [0])
    }

    @Test func `a topic that was made again keeps its records, though old metadata has the first`()
        throws
    {
        let cluster = try NodeCluster(1, seed: 44)
        try cluster.keepNothingForUndo()
        let machine = cluster.machine(1)
        try cluster.createTopic("t", on: [[1]])
        // From now on the segments of the metadata name it.
        try machine.stop()
        machine.start()
        try machine.waitReady()
        try cluster.deleteTopic("t")
        // Every other partition is on the loop that does not have the metadata.
        try cluster.createTopic("between", on: [[1]])
        try cluster.createTopic("t", on: [[1]])
        let values = (0..<11).map { ByteSlice("\($0)") }
        for value in values.dropLast() { try Self.produce(value, in: cluster) }
        let shard = try unwrap(machine.node).admin.shards[1]
        try cluster.perform { _ in await shard.flushAll() }
        expectTrue(machine.hasFiles(of: "t"))
        try Self.produce(values[10], in: cluster)
        machine.kill()
        machine.start()
        try machine.waitReady()
        try cluster.eventually("all records can be read", seconds: 10) {
            machine.partition("t")?.leadership.leader == 1
                && (try? cluster.content(of: "t", on: machine)) == values
        }
    }

    /// What the only node says to one client that makes a topic, and to another that acts meanwhile.
    private static func whileMaking(
        _ name: String,
        _ partitions: Int32,
        in cluster: NodeCluster,
        _ act: @escaping @Sendable (_ other: TestClient) async throws -> [Int16]
    ) throws -> [Int16] {
        let address = cluster.machine(1).address
        return try cluster.perform { loop in
            let (maker, other) = (
                try await TestClient.open(address, on: loop),
                try await TestClient.open(address, on: loop)
            )
            defer { for client in [maker, other] { client.socket.close() } }
            var topic = CreateTopicsRequest.CreatableTopic()
            topic.name = name
            topic.numPartitions = partitions
            topic.replicationFactor = 1
            var creation = CreateTopicsRequest()
            creation.topics = [topic]
            let asked = creation
            let made = Task(executorPreference: loop) { try await maker.call(asked, version: 5) }
            let reported = try await act(other)
            return try await made.value.topics.map(\.errorCode) + reported
        }
    }

    @Test func `records go to the topic that has the name, not to one that is on its way out`()
        throws
    {
        let cluster = try NodeCluster(1, seed: 47)
        try cluster.keepNothingForUndo()
        let machine = cluster.machine(1)
        let places = [[NodeID]](repeating: [1], count: 40)
        let last = Int32(places.count - 1)
        try cluster.createTopic("t", on: places)
        for partition in 0...last {
            _ = try cluster.ask(ProduceRequest(ByteSlice("old"), to: "t", partition), version: 9)
        }
        try cluster.flush(machine)
        machine.delayRemoval(of: "t", by: .milliseconds(50))
        try cluster.deleteTopic("t")
        // Produces do not wait for the new topic's leaders, as who makes it does.
        let codes = try Self.whileMaking("t", last + 1, in: cluster) { other in
            let request = ProduceRequest(ByteSlice("new"), to: "t", last)
            while try await other.call(request, version: 9).responses.first?.partitionResponses
                .first?.errorCode != 0
            {}
            return []
        }
        expectEqual(codes, [0])
        machine.disk.failure = nil
        _ = cluster.simulation.run(for: .seconds(10))
        try expectEqual(cluster.content(of: "t", last, on: machine), [ByteSlice("new")])
    }

    @Test func `a topic's creator gets a response, though another client deletes it meanwhile`()
        throws
    {
        let cluster = try NodeCluster(1, seed: 45)
        let codes = try Self.whileMaking("t", 500, in: cluster) { other in
            var named = MetadataRequest.MetadataRequestTopic()
            named.name = "t"
            var look = MetadataRequest()
            look.topics = [named]
            look.allowAutoTopicCreation = false
            while try await other.call(look, version: 12).topics.first?.errorCode != 0 {}
            var gone = DeleteTopicsRequest.DeleteTopicState()
            gone.name = "t"
            var deletion = DeleteTopicsRequest()
            deletion.topics = [gone]
            return try await other.call(deletion, version: 6).responses.map(\.errorCode)
        }
        expectEqual(codes, [0, 0])
    }

    @Test func `a topic takes along the files of a partition that could not be started`() throws {
        let cluster = try NodeCluster(1, seed: 46)
        try cluster.keepNothingForUndo()
        let machine = cluster.machine(1)
        try cluster.createTopic("t", on: [[1]])
        try Self.produce(ByteSlice("1"), in: cluster)
        try machine.stop()
        machine.damage = { disk in
            let directory = "/data/topics/t-0"
            for name in try disk.list(directory) where name.hasSuffix(".log") {
                try disk.remove(directory + "/" + name)
            }
        }
        machine.start()
        try machine.waitReady()
        // Long enough for what has no topic to be removed.
        _ = cluster.simulation.run(for: .seconds(5))
        expectTrue(machine.hasFiles(of: "t"))
        try cluster.deleteTopic("t")
        try cluster.eventually("its files are gone", seconds: 10) { !machine.hasFiles(of: "t") }
    }
}
