import Bytes
import ClusterMetadata
import Compression
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// What Produce and ListOffsets report about the records inside batches.
struct ProducedRecordsTests {
    private typealias Result = ProduceResponse.PartitionProduceResponse
    /// When simulations begin.
    private static let now: Int64 = 1_750_000_000_000

    private func start(_ configs: [String: String] = [:], nodes: Int = 1) throws -> NodeCluster {
        let cluster = try NodeCluster(nodes, seed: 7, brokerConfigs: configs)
        try cluster.createTopic("t", on: [(1...Int32(nodes)).map(NodeID.init(_:))])
        return cluster
    }

    private static func batch(
        _ times: [Int64] = [0],
        _ codec: Codec = .none,
        value: ByteSlice = ByteSlice("value"),
        producer: (id: Int64, sequence: Int32)? = nil
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: now + times[0])
        if let producer {
            builder.producerID = producer.id
            builder.producerEpoch = 0
            builder.baseSequence = producer.sequence
        }
        for time in times { builder.append(key: nil, value: value, timestamp: now + time) }
        return builder.finish(compressedBy: Compressor(codec))
    }

    private static func request(_ records: ByteSlice, to topic: String = "t") -> ProduceRequest {
        var request = ProduceRequest(ByteSlice(), to: topic, 0)
        request.topicData[0].partitionData[0].records = ByteRope(records)
        return request
    }

    @discardableResult
    private func produce(
        _ batch: RecordBatch,
        to topic: String = "t",
        in cluster: NodeCluster,
        version: Int16 = 12
    ) throws -> Result {
        try cluster.ask(Self.request(batch.bytes, to: topic), version: version)
            .responses[0].partitionResponses[0]
    }

    private func offsets(
        _ timestamps: [Int64],
        in cluster: NodeCluster,
        version: Int16 = 11
    ) throws -> [ListOffsetsResponse.ListOffsetsPartitionResponse] {
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = "t"
        topic.partitions = timestamps.map { timestamp in
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            partition.timestamp = timestamp
            return partition
        }
        var request = ListOffsetsRequest()
        request.replicaId = -1
        request.topics = [topic]
        return try cluster.ask(request, version: version).topics[0].partitions
    }

    private func offset(_ timestamp: Int64, in cluster: NodeCluster) throws -> Int64 {
        try offsets([timestamp], in: cluster)[0].offset
    }

    private func newProducer(in cluster: NodeCluster) throws -> Int64 {
        var request = InitProducerIdRequest()
        request.transactionalId = nil
        let response = try cluster.ask(request, version: 5)
        try #require(response.errorCode == 0)
        return response.producerId
    }

    @Test func `batches keep their order when some are checked on the worker`() throws {
        let cluster = try start(nodes: 3)
        // The long ones decompress to more than a loop does itself.
        let values = (0..<40).map {
            ByteSlice([UInt8](repeating: $0, count: $0 % 3 == 0 ? 70_000 : 9))
        }
        let address = cluster.machine(1).address
        try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            for (index, value) in values.enumerated() {
                let codec: Codec = value.count > 9 ? .zstd : Codec.allCases[index % 5]
                let request = Self.request(Self.batch([0], codec, value: value).bytes)
                try await client.send(TestClient.frame(request, version: 9, correlationID: 1))
            }
            for _ in values { _ = try await client.receive() }
        }
        for machine in cluster.machines {
            try expectEqual(cluster.content(of: "t", on: machine), values)
        }
    }

    @Test(arguments: [9, 70_000])
    func `a bad batch is refused and leaves no trace`(valueBytes: Int) throws {
        let cluster = try start()
        let value = ByteSlice([UInt8](repeating: 1, count: valueBytes))
        let good = Self.batch([0, 1], .gzip, value: value)
        let cut = good.bytes.dropFirst(RecordBatch.headerBytes)
        let bad = good.replacingPayload(with: cut.prefix(cut.count - 3), codec: .gzip)
        let refusal = try produce(bad, in: cluster)
        expectEqual(refusal.errorCode, ErrorCode.invalidRecord.rawValue)
        expectEqual(refusal.baseOffset, -1)
        expectEqual(refusal.errorMessage?.contains("gzip"), true)
        try expectEqual(produce(good, in: cluster).baseOffset, 0)
    }

    @Test func `the compressed batches of a request share a trip to the worker`() throws {
        let cluster = try start()
        try cluster.createTopic("wide", on: Array(repeating: [1], count: 40))
        let good = Self.batch([0], .lz4, value: ByteSlice([UInt8](repeating: 1, count: 70_000)))
        let payload = good.bytes.dropFirst(RecordBatch.headerBytes)
        let bad = good.replacingPayload(with: payload.prefix(payload.count - 3), codec: .lz4)
        var request = Self.request(good.bytes, to: "wide")
        let template = request.topicData[0].partitionData[0]
        request.topicData[0].partitionData = (0..<40).map { (index: Int32) in
            var data = template
            (data.index, data.records) = (index, ByteRope(index == 17 ? bad.bytes : good.bytes))
            return data
        }
        let trips = Atomic(0)
        CoverageMark.startCounting()
        CoverageMark.watch { mark, _, _ in
            if mark == .batchCheckedOnWorker { trips.add(1, ordering: .relaxed) }
        }
        defer { CoverageMark.watch(nil) }
        let results = try cluster.ask(request, version: 9).responses[0].partitionResponses
        expectEqual(results.filter { $0.errorCode != 0 }.map(\.index), [17])
        let loops = try unwrap(cluster.machine(1).node).admin.shards.count
        let count = trips.load(ordering: .relaxed)
        expectEqual(count, loops)
    }

    @Test func `one request decompresses to a limited number of bytes`() throws {
        let cluster = try start()
        let large = Self.batch([0], .zstd, value: ByteSlice([UInt8](repeating: 0, count: 50 << 20)))
        var request = Self.request(large.bytes)
        request.topicData[0].partitionData = Array(
            repeating: request.topicData[0].partitionData[0],
            count: 200
        )
        let results = try cluster.ask(request, version: 9).responses[0].partitionResponses
        expectEqual(results.map(\.errorCode), [0, 0, 0] + [Int16](repeating: 7, count: 197))
        try expectEqual(produce(large, in: cluster).baseOffset, 3)
    }

    @Test func `batches that grow when they are recompressed count as memory`() throws {
        let cluster = try start(["compression.type": "uncompressed"], nodes: 3)
        let budget = try unwrap(cluster.machine(1).node).admin.shards[0].memory.budget
        let value = ByteSlice([UInt8](repeating: 0, count: 1_000_000))
        var request = Self.request(Self.batch([0], .zstd, value: value).bytes)
        request.topicData[0].partitionData = Array(
            repeating: request.topicData[0].partitionData[0],
            count: 100
        )
        let idle = budget.heldBytes
        let response = try cluster.ask(request, version: 9)
        // The node has 32 MiB.
        #expect(
            (1...34).contains(response.responses[0].partitionResponses.count { $0.errorCode == 0 })
        )
        try cluster.flush(cluster.machine(1))
        try cluster.eventually("the memory is released") { budget.heldBytes <= idle }
    }

    @Test func `the record with a timestamp out of range is named`() throws {
        let cluster = try start(["log.message.timestamp.before.max.ms": "3600000"])
        let result = try produce(Self.batch([0, 1, -7_200_000, 2], .lz4), in: cluster)
        expectEqual(result.errorCode, ErrorCode.invalidTimestamp.rawValue)
        expectEqual(result.recordErrors.map(\.batchIndex), [2])
    }

    @Test(arguments: Codec.allCases)
    func `batches are stored in the configured codec`(codec: Codec) throws {
        let cluster = try start(["compression.type": codec == .none ? "uncompressed" : "\(codec)"])
        for (offset, sent) in Codec.allCases.enumerated() {
            try expectEqual(produce(Self.batch([0], sent), in: cluster).errorCode, 0)
            let fetched = try cluster.ask(FetchRequest("t", 0, from: Int64(offset)), version: 11)
            let bytes = try unwrap(fetched.responses[0].partitions[0].records?.joined())
            try expectEqual(RecordBatch.validated(bytes).compression, codec)
        }
    }

    @Test(arguments: Codec.allCases)
    func `searches by time are exact, in memory and in segments`(codec: Codec) throws {
        let cluster = try start()
        try produce(Self.batch([10, 90, 20, 90], codec), in: cluster)
        try produce(Self.batch([30, 70, 40], codec), in: cluster)
        for _ in 0..<2 {
            try expectEqual(offset(Self.now + 11, in: cluster), 1)
            try expectEqual(offset(Self.now + 91, in: cluster), -1)
            try expectEqual(offset(-3, in: cluster), 1)
            try cluster.machine(1).stop()
            cluster.machine(1).start()
            try cluster.machine(1).waitReady()
            try cluster.eventually("t is led") { (try? offset(-1, in: cluster)) == 7 }
        }
        for (start, newest) in [(2, 3), (4, 5), (6, 6), (7, -1)] as [(Int64, Int64)] {
            var partition = DeleteRecordsRequest.DeleteRecordsPartition()
            partition.offset = start
            var topic = DeleteRecordsRequest.DeleteRecordsTopic()
            (topic.name, topic.partitions) = ("t", [partition])
            var request = DeleteRecordsRequest()
            request.topics = [topic]
            _ = try cluster.ask(request, version: 2)
            try expectEqual(offset(-3, in: cluster), newest, "from \(start)")
        }
    }

    @Test func `an offset comes with the epoch it was written in`() throws {
        let cluster = try start()
        try produce(Self.batch([0]), in: cluster)
        let first = try offsets([-1], in: cluster)[0].leaderEpoch
        cluster.machine(1).kill()
        cluster.machine(1).start()
        try cluster.machine(1).waitReady()
        try cluster.eventually("t is led") { (try? offset(-1, in: cluster)) == 1 }
        let epochs = try [-2, Self.now, -1, Self.now + 1, -6].map {
            try offsets([$0], in: cluster)[0].leaderEpoch
        }
        #expect(epochs[2] > first)
        expectEqual(epochs, [first, first, epochs[2], -1, -1])
    }

    @Test func `ListOffsets refuses a repeated partition and a query its version lacks`() throws {
        let cluster = try start()
        let repeated = try offsets([-1, -2], in: cluster)
        expectEqual(repeated.map(\.errorCode), [ErrorCode.invalidRequest.rawValue])
        for (timestamp, since) in [(-3, 7), (-4, 8), (-5, 9), (-6, 11)] as [(Int64, Int16)] {
            try expectEqual(offsets([timestamp], in: cluster, version: since)[0].errorCode, 0)
            let early = try offsets([timestamp], in: cluster, version: since - 1)[0]
            expectEqual(early.errorCode, ErrorCode.unsupportedVersion.rawValue)
        }
    }

    @Test func `version 13 names topics by id`() throws {
        let cluster = try start()
        var request = Self.request(Self.batch().bytes, to: "")
        let id = try unwrap(cluster.machine(1).topic("t")).id
        request.topicData[0].topicId = id
        let response = try cluster.ask(request, version: 13).responses[0]
        expectTrue(response.topicId == id && response.partitionResponses[0].baseOffset == 0)
        try cluster.deleteTopic("t")
        try cluster.createTopic("t", on: [[1]])
        let stale = try cluster.ask(request, version: 13).responses[0]
        expectEqual(stale.partitionResponses[0].errorCode, ErrorCode.unknownTopicId.rawValue)
        try expectEqual(offset(-1, in: cluster), 0)
    }

    @Test func `small refusals have Kafka's error codes`() throws {
        let cluster = try start()
        func code(_ request: ProduceRequest, version: Int16 = 9) throws -> ErrorCode? {
            let response = try cluster.ask(request, version: version)
            return ErrorCode(rawValue: response.responses[0].partitionResponses[0].errorCode)
        }
        let good = Self.batch([0], .zstd).bytes
        try expectEqual(code(Self.request(ByteSlice())), .invalidRecord)
        try expectEqual(code(Self.request(good.prefix(good.count - 1))), .invalidRecord)
        try expectEqual(code(Self.request(good), version: 6), .unsupportedCompressionType)
        try expectEqual(code(Self.request(good), version: 7), ErrorCode.none)
        var named = Self.request(good)
        named.transactionalId = ""
        try expectEqual(code(named), ErrorCode.none)
    }

    @Test(arguments: [(1, 3), (-1, 1)] as [(Int16, Int)])
    func `a timeout of 0 does not cut the wait for the own disk short`(
        acks: Int16,
        nodes: Int
    ) throws {
        let cluster = try start(nodes: nodes)
        let simulation = cluster.simulation
        cluster.machine(1).disk.failure = { operation, path in
            // Only the WAL's: time that is spent passes for all nodes, and would cause elections.
            if operation == .sync, path.hasSuffix(".wal") { simulation.spend(.milliseconds(250)) }
            return nil
        }
        var request = Self.request(Self.batch().bytes)
        (request.acks, request.timeoutMs) = (acks, 0)
        for _ in 0..<3 {
            let response = try cluster.ask(request, version: 9)
            expectEqual(response.responses[0].partitionResponses[0].errorCode, 0)
        }
    }

    @Test func `a repeated batch gets the time of its first append`() throws {
        let cluster = try start(["log.message.timestamp.type": "LogAppendTime"])
        let batch = Self.batch(producer: (try newProducer(in: cluster), 0))
        let first = try produce(batch, in: cluster)
        _ = cluster.simulation.run(for: .seconds(1))
        #expect(first.logAppendTimeMs >= Self.now)
        try expectEqual(produce(batch, in: cluster), first)
    }

    @Test func `a producer outlives its topic, and no batch overtakes an earlier one`() throws {
        let cluster = try start()
        try cluster.createTopic("other", on: [[1]])
        let (old, idle) = (try newProducer(in: cluster), try newProducer(in: cluster))
        func send(_ id: Int64, _ sequences: [Int32], to topic: String = "t") throws -> [Int16] {
            try sequences.map {
                try produce(Self.batch(producer: (id, $0)), to: topic, in: cluster).errorCode
            }
        }
        let retry = ErrorCode.notEnoughReplicas.rawValue
        let outOfOrder = ErrorCode.outOfOrderSequenceNumber.rawValue
        try expectEqual(send(old, [0, 1]), [0, 0])
        try cluster.deleteTopic("t")
        try cluster.createTopic("t", on: [[1]])
        try expectEqual(send(old, [2, 3, 2, 3, 5]), [retry, retry, 0, 0, outOfOrder])
        // Its first batch was lost on the way.
        try expectEqual(send(idle, [1, 0, 1]), [retry, 0, 0])
        try expectEqual(send(old, [1, 1, 0], to: "other"), [outOfOrder, outOfOrder, 0])
        try expectEqual(offset(-1, in: cluster), 4)
    }

    @Test func `after a clean stop the newest segment ends with its last batch`() throws {
        let cluster = try start()
        let batch = Self.batch()
        for count in 1...2 {
            try cluster.eventually("t is led") {
                (try? offset(-1, in: cluster)) == Int64(count - 1)
            }
            try produce(batch, in: cluster)
            try cluster.machine(1).stop()
            let file = cluster.machine(1).disk.contents("/data/topics/t-0/00000000000000000000.log")
            expectEqual(file.count, count * batch.bytes.count)
            cluster.machine(1).start()
            try cluster.machine(1).waitReady()
        }
    }
}
