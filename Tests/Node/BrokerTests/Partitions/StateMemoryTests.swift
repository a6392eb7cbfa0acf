import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

struct StateMemoryTests {
    /// With memory for 32 producers on the nodes in `small`; node 1 leads topic "t".
    private func makeCluster(
        _ count: Int = 3,
        small: Set<NodeID> = [1, 2, 3],
        level: FeatureLevel = .newest
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(count, seed: 74) {
            if small.contains($0.broker.nodeID) { $0.broker.stateBytes = 40 << 10 }
            $0.broker.options.producerEvictionIdleMilliseconds = 10_000
            $0.broker.maxFeatureLevel = level
            $0.broker.options.transactionPartitions = 1
        }
        try cluster.createTopic("t", on: [cluster.machines.map(\.id)])
        run(cluster, seconds: 1)
        return cluster
    }

    private func run(_ cluster: NodeCluster, seconds: Int64) {
        _ = cluster.simulation.run(for: .seconds(seconds))
    }

    @discardableResult
    private func produce(
        _ cluster: NodeCluster,
        as id: Int64,
        sequence: Int32 = 0,
        to topic: String = "t",
        in transactional: TransactionalProducer? = nil
    ) throws -> ProduceResponse.PartitionProduceResponse {
        var builder = RecordBatchBuilder(baseTimestamp: cluster.clients.clock.wallMilliseconds)
        (builder.producerID, builder.baseSequence) = (id, sequence)
        builder.producerEpoch = transactional?.identity.epoch ?? 0
        if transactional != nil { builder.kind = .transactional }
        builder.append(key: nil, value: ByteSlice("v"))
        var request = ProduceRequest(ByteSlice(), to: topic, 0)
        request.transactionalId = transactional?.id
        request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        return try cluster.ask(request, version: 12).responses[0].partitionResponses[0]
    }

    private func flood(_ cluster: NodeCluster) throws -> Int {
        try (Int64(9_000)..<9_040).count { try produce(cluster, as: $0).errorCode == 0 }
    }

    /// Of each node's replica of "t".
    private func producers(_ cluster: NodeCluster) throws -> [[Int64]] {
        let shards = cluster.up.flatMap { $0.node?.admin.shards ?? [] }
        return try cluster.perform { _ in
            var found: [[Int64]] = []
            for shard in shards {
                let all: [TopicPartition: [Int64]] = await shard.readEach {
                    $0.log.producers.producers.keys.sorted()
                }
                if let ids = all[TopicPartition(topic: "t", partition: 0)] { found.append(ids) }
            }
            return found
        }
    }

    private func shard(_ cluster: NodeCluster) throws -> PartitionShard {
        try unwrap(cluster.machine(1).node).admin.shards[0]
    }

    private func warns(_ cluster: NodeCluster) throws -> Bool {
        try shard(cluster).localNode.conditions.all.contains { $0.kind == "state_memory" }
    }

    @Test func `new producers wait until all replicas have forgotten the idle ones`() throws {
        let cluster = try makeCluster(small: [1])
        try cluster.createTopic("other", on: [[1]])
        let open = try TransactionalProducer(cluster, bumpsEpoch: true)
        try open.send("first", to: "t")
        try expectEqual(flood(cluster), 31)
        try expectEqual(produce(cluster, as: 9_039).errorCode, ErrorCode.notEnoughReplicas.rawValue)
        try expectEqual(produce(cluster, as: 9_039, to: "other").errorCode, 0)
        run(cluster, seconds: 3)
        expectTrue(try warns(cluster))
        for _ in 0..<4 {
            try expectEqual(produce(cluster, as: 9_000).baseOffset, 1)
            run(cluster, seconds: 4)
        }
        try expectEqual(producers(cluster), Array(repeating: [open.identity.id, 9_000], count: 3))
        expectTrue(try !warns(cluster))
        try expectEqual(produce(cluster, as: 9_039).errorCode, 0)
        try expectEqual(produce(cluster, as: 9_001, sequence: 1).errorCode, 0)
        try open.end(commits: true)
        try open.wait(for: "CompleteCommit")
        try expectEqual(open.stableLog(of: "t").first, "first")
        try cluster.keepNothingForUndo()
        for topic in ["t", "other"] { try cluster.deleteTopic(topic) }
        let share = try shard(cluster).memory.stateMemory.producers
        try cluster.eventually("the memory is free") { share.bytes == 0 }
    }

    @Test func `a follower with less memory than its leader keeps to its own share`() throws {
        let cluster = try makeCluster(small: [3])
        try expectEqual(flood(cluster), 40)
        run(cluster, seconds: 23)
        let counts = try producers(cluster).map(\.count)
        expectTrue(counts[0] == 40 && counts[1] == 40 && counts[2] < 32)
    }

    @Test(arguments: [FeatureLevel.level2, .newest])
    func `an outage makes no producer idle before it could retry`(level: FeatureLevel) throws {
        let cluster = try makeCluster(1, level: level)
        try expectEqual(flood(cluster), 32)
        try cluster.machine(1).stop()
        run(cluster, seconds: 600)
        cluster.machine(1).start()
        try cluster.machine(1).waitReady()
        run(cluster, seconds: 7)
        try expectEqual(produce(cluster, as: 9_005).baseOffset, 5)
        run(cluster, seconds: 6)
        try expectEqual(producers(cluster), [[9_005]])
    }

    @Test func `a clock that jumps evicts nobody`() throws {
        let cluster = try makeCluster(1)
        run(cluster, seconds: 12)
        try expectEqual(flood(cluster), 32)
        cluster.machine(1).platform?.wallOffsetMilliseconds = 600_000
        run(cluster, seconds: 4)
        try expectEqual(producers(cluster).map(\.count), [32])
    }

    @Test func `too many aborted transactions stop new ones, and not those that are open`() throws {
        let cluster = try makeCluster(1)
        let open = try TransactionalProducer(cluster, id: "open", bumpsEpoch: true)
        let aborting = try TransactionalProducer(cluster, bumpsEpoch: true)
        try open.send("first", to: "t")
        for _ in 0..<256 {
            try aborting.send("aborted", to: "t")
            try aborting.end(commits: false)
        }
        try aborting.wait(for: "CompleteAbort")
        let refused = try produce(cluster, as: aborting.identity.id, in: aborting)
        expectEqual(refused.errorCode, ErrorCode.policyViolation.rawValue)
        try open.send("second", to: "t")
        try open.end(commits: true)
        try open.wait(for: "CompleteCommit")
    }

    @Test func `a dynamic expiration applies to the producers of open partitions`() throws {
        let cluster = try makeCluster(1)
        try produce(cluster, as: 9_000)
        let memory = try shard(cluster).memory.stateMemory
        #expect(memory.producers.bytes > 0)
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.configs) = (4, [.init()])
        resource.configs[0].name = "producer.id.expiration.ms"
        resource.configs[0].value = "1000"
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        try expectEqual(cluster.ask(request, version: 1).responses[0].errorCode, 0)
        try cluster.eventually("it expires", seconds: 400) { memory.producers.bytes == 0 }
    }

    @Test func `records, producers, groups and ids expire on a node that keeps restarting`() throws
    {
        let cluster = try NodeCluster(1, seed: 75, brokerConfigs: ["log.retention.ms": "50000"]) {
            $0.broker.options.producerExpirationMilliseconds = 50_000
            ($0.groups.options.offsetsRetention, $0.transactions.options.idExpiration) = (
                50_000, 50_000
            )
            ($0.broker.options.offsetsPartitions, $0.broker.options.transactionPartitions) = (1, 1)
        }
        try cluster.createTopic("t", on: [[1]])
        try cluster.createTopic("__consumer_offsets", on: [[1]])
        _ = try TransactionalProducer(cluster, bumpsEpoch: true)
        try produce(cluster, as: 9_000)
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        (topic.name, topic.partitions) = ("t", [.init()])
        var commit = OffsetCommitRequest()
        (commit.groupId, commit.topics) = ("g", [topic])
        _ = try cluster.ask(commit, version: 6)
        for isKept in [true, false] {
            try cluster.machine(1).stop()
            cluster.machine(1).start()
            try cluster.machine(1).waitReady()
            run(cluster, seconds: 35)
            let memory = try shard(cluster).memory.stateMemory
            for share in [memory.producers, memory.groups, memory.transactionalIDs] {
                expectEqual((share.bytes > 0), isKept)
            }
            let fetched = try cluster.ask(FetchRequest("t", 0, from: 0), version: 11)
            expectEqual((fetched.responses[0].partitions[0].errorCode == 0), isKept)
        }
    }
}
