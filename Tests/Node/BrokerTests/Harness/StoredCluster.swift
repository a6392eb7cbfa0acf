import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import ServerDefaults
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// A standalone node or three nodes, with data in every kind of file, and what they must serve.
final class StoredCluster {
    static let directory = "/data/topics/t-0"

    let cluster: NodeCluster
    /// The node whose files are damaged.
    let victim: Machine
    private(set) var values: [ByteSlice] = []
    private var rounds = 0

    init(nodes: Int, seed: UInt64) throws {
        cluster = try NodeCluster(nodes, seed: seed, brokerConfigs: ["log.segment.bytes": "40000"])
        {
            if nodes == 1 { $0.cluster = nil }
            $0.broker.options.offsetsPartitions = 1
            $0.wal = WALConfiguration(
                directory: "/data/wal",
                fileBytes: 64 << 10,
                totalBytes: 1 << 20
            )
        }
        victim = cluster.machine(1)
        try cluster.makeTopics(["t"], on: [cluster.machines.map(\.id)])
    }

    /// Adds records, a committed offset and a topic.
    func write(records: Int = 30) throws {
        rounds += 1
        try cluster.makeTopics(["round-\(rounds)"], on: [cluster.machines.map(\.id)])
        for _ in 0..<records { try produce() }
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        partition.committedOffset = Int64(rounds)
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        (topic.name, topic.partitions) = ("t", [partition])
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = ("g", [topic])
        var find = FindCoordinatorRequest()
        find.key = "g"
        try poll("the offset is committed") {
            _ = try cluster.ask(find, version: 2)
            return try cluster.up.contains {
                try cluster.ask(request, version: 6, of: $0).topics[0].partitions[0].errorCode == 0
            }
        }
        try waitHealthy()
    }

    func produce() throws {
        let value = ByteSlice([UInt8](repeating: UInt8(values.count % 256), count: 9_000))
        try poll("a record is acknowledged") {
            try cluster.up.contains {
                let response = try cluster.ask(
                    ProduceRequest(value, to: "t", 0),
                    version: 9,
                    of: $0
                )
                return response.responses[0].partitionResponses[0].errorCode == 0
            }
        }
        values.append(value)
    }

    private func poll(_ what: String, _ isDone: () throws -> Bool) throws {
        for _ in 0..<600 {
            if try isDone() { return }
            _ = cluster.simulation.run(for: .milliseconds(100))
        }
        let done = try isDone()
        try #require(done, "not within 60 s: \(what); \(victim.summary)")
    }

    // MARK: What is served

    func isHealthy(_ machine: Machine) throws -> Bool {
        let admin = try unwrap(machine.node).admin
        return try cluster.perform { _ in await admin.health().isHealthy }
    }

    /// Runs until every node is healthy, and every replica of the victim votes.
    func waitHealthy() throws {
        let shards = try unwrap(victim.node).admin.shards
        try poll("the cluster is healthy") {
            let abstains = try cluster.perform { _ in
                var abstains = false
                for shard in shards {
                    let found = await shard.readEach { $0.replica.storage.abstention != nil }
                    abstains = abstains || found.values.contains(true)
                }
                return abstains
            }
            return try !abstains && cluster.up.allSatisfy(isHealthy)
        }
    }

    /// The victim's records up to the first error; none may differ from what was written.
    func served() throws -> Int {
        var count = 0
        while count < values.count {
            let request = FetchRequest("t", 0, from: Int64(count))
            let response = try cluster.ask(request, version: 11, of: victim)
            var rest = response.responses.first?.partitions.first?.records?.joined() ?? ByteSlice()
            let before = count
            while rest.count > 12, Int(rest.loadBigEndian(at: 8) as Int32) + 12 <= rest.count {
                let length = Int(rest.loadBigEndian(at: 8) as Int32) + 12
                let batch = try RecordBatch.validated(rest.prefix(length))
                try #require(batch.baseOffset == Offset(Int64(count)))
                try #require(try batch.records().map(\.value) == [values[count]])
                count += 1
                rest = rest.dropFirst(length)
            }
            if count == before { break }
        }
        return count
    }

    /// Whether a coordinator responds; it must not return an older offset.
    func servesOffset() throws -> Bool {
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        (topic.name, topic.partitionIndexes) = ("t", [0])
        var request = OffsetFetchRequest()
        (request.groupId, request.topics) = ("g", [topic])
        return try cluster.up.contains { machine in
            let response = try cluster.ask(request, version: 5, of: machine)
            guard response.errorCode == 0 else { return false }
            expectEqual(response.topics.first?.partitions.first?.committedOffset, Int64(rounds))
            return true
        }
    }

    /// Runs until the victim has every record and topic, and the cluster is healthy.
    func waitWhole() throws {
        try poll("every record is served") { try served() == values.count }
        try poll("every topic is known") {
            (1...rounds).allSatisfy { victim.topic("round-\($0)") != nil }
        }
        try waitHealthy()
        try poll("the offset is served", servesOffset)
    }

    // MARK: Files

    func restart() throws {
        victim.start()
        try victim.waitReady()
    }

    /// The victim's files below a directory, with their content.
    func files(in directory: String) -> [String: [UInt8]] {
        let paths = victim.disk.paths.filter { $0.hasPrefix(directory + "/") }
        return Dictionary(uniqueKeysWithValues: paths.map { ($0, victim.disk.contents($0)) })
    }
}
