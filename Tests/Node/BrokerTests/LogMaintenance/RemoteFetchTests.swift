import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Clients read records that are only in the bucket.
struct RemoteFetchTests {
    private static let topic = TieredCluster.topic
    private static let keepsLittle = ["local.retention.bytes": "2000"]

    /// Every replica has dropped at least the first half of 200 records.
    private func tiered(_ nodes: Int, cacheBytes: Int? = nil) throws -> TieredCluster {
        let cluster = try TieredCluster(nodes) { $0.objectStorage?.cacheBytes = cacheBytes }
        try cluster.createTopic(Self.topic, Self.keepsLittle)
        for _ in 0..<4 {
            try cluster.produce(50)
            try cluster.flush()
        }
        try cluster.waitRemoteOnly(below: 100)
        return cluster
    }

    @Test(arguments: [nil, 3_000])
    func `leaders and followers serve every record at its offset`(cacheBytes: Int?) throws {
        let cluster = try tiered(3, cacheBytes: cacheBytes)
        for node: NodeID in [1, 2, 3] {
            for start in [0, 77] {
                let read = try cluster.consume(from: Int64(start), on: node)
                expectEqual(read.error, .none)
                expectEqual(read.values, Array(cluster.produced()[start...]), "node \(node)")
            }
        }
    }

    @Test func `a download ends the wait of a fetch`() throws {
        let cluster = try tiered(1)
        var request = FetchRequest(Self.topic, 0, from: 0)
        (request.minBytes, request.maxWaitMs) = (1, 30_000)
        let (parts, time) = try cluster.timedFetch(request)
        expectTrue(parts[0].records?.isEmpty == false && parts[0].logStartOffset == 0)
        #expect(time < .milliseconds(200))
    }

    // KAFKA-19763
    @Test func `a slow store delays no local partition, and memory is returned`() throws {
        let cluster = try tiered(1)
        try cluster.createTopic("local", partitions: 2, ["remote.storage.enable": "false"])
        for index: Int32 in 0...1 { try cluster.produce(3, to: "local", index) }
        cluster.store.condition = .slow(.seconds(20))
        var remote = FetchRequest(Self.topic, 0, from: 0)
        (remote.minBytes, remote.maxWaitMs) = (1, 100)
        var mixed = remote
        mixed.maxWaitMs = 30_000
        mixed.topics += (0...1).flatMap { FetchRequest("local", $0, from: 0).topics }
        let budget = try unwrap(cluster[1].node).admin.shards[0].memory.budget

        var (parts, time) = try cluster.timedFetch(mixed)
        expectTrue(parts.map(\.errorCode) == [0, 0, 0])
        expectTrue(time < .milliseconds(50))
        expectEqual(parts.map { $0.records?.isEmpty }, [true, false, false])
        expectEqual(parts[0].highWatermark, 200)

        (parts, time) = try cluster.timedFetch(remote)
        expectTrue(parts[0].errorCode == 0 && parts[0].records?.isEmpty == true)
        #expect((.milliseconds(100) ..< .milliseconds(150)).contains(time))

        // The download goes on without a fetch.
        try cluster.wait("the first block is cached", seconds: 200) {
            try cluster.timedFetch(mixed).parts.allSatisfy { $0.records?.isEmpty == false }
        }
        cluster.run(seconds: 1)
        expectEqual(budget.responses.bytes, 0)
    }

    @Test func `the limit of a response holds across remote and local partitions`() throws {
        let cluster = try tiered(1)
        try cluster.createTopic("local", ["remote.storage.enable": "false"])
        try cluster.produce(10, to: "local")
        _ = try cluster.consume(from: 0, on: 1)
        var request = FetchRequest(Self.topic, 0, from: 0)
        request.topics += FetchRequest("local", 0, from: 0).topics
        request.topics[0].partitions[0].partitionMaxBytes = 400
        for (maxBytes, batches) in [(1, [1, 0]), (600, [2, 1])] {
            request.maxBytes = Int32(maxBytes)
            let parts = try cluster.timedFetch(request).parts
            try expectEqual(parts.map { try $0.batches().count }, batches)
        }
    }

    // KAFKA-16780
    @Test func `read_committed names aborted transactions without reading other objects`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic(Self.topic, Self.keepsLittle)
        let producer = try TransactionalProducer(cluster.nodes, bumpsEpoch: true)
        let value = String(repeating: "x", count: 1_000)
        for commits in [false, true, false] {
            for _ in 0..<60 { try producer.send(value, to: Self.topic) }
            try producer.end(commits: commits)
            try cluster.flush()
        }
        try cluster.waitRemoteOnly(below: 130)
        try #require(try cluster.remote().extents.count > 20)
        for (offset, aborted) in [(3, [0]), (70, []), (125, [122])] as [(Int64, [Int64])] {
            var request = FetchRequest(Self.topic, 0, from: offset)
            (request.isolationLevel, request.minBytes, request.maxWaitMs) = (1, 1, 1_000)
            request.maxBytes = 1
            let read = cluster.store.requests.bytesRead
            let part = try cluster.timedFetch(request).parts[0]
            try expectEqual(part.batches().map(\.baseOffset), [Offset(offset)])
            expectEqual(part.abortedTransactions?.map(\.firstOffset), aborted)
            cluster.run(seconds: 1)
            #expect(cluster.store.requests.bytesRead - read < 20_000)
        }
    }

    @Test func `read_committed stops at an open transaction that is only in the bucket`() throws {
        let cluster = try TieredCluster()
        try cluster.createTopic(Self.topic, Self.keepsLittle)
        try cluster.produce(5)
        let producer = try TransactionalProducer(cluster.nodes, bumpsEpoch: true)
        try producer.send("open", to: Self.topic)
        try cluster.produce(100)
        try cluster.waitRemoteOnly(below: 50)
        let read = try cluster.consume(from: 0, on: 1, isReadCommitted: true)
        expectEqual(read.values, Array(cluster.produced()[..<5]))
    }

    @Test(arguments: [ObjectStoreError.Reason.notFound, .damaged])
    func `a missing or damaged object is an error that names it`(
        reason: ObjectStoreError.Reason
    ) throws {
        let cluster = try tiered(3)
        try cluster.dropCaches()
        let extent = try unwrap(try cluster.remote().extents(from: Offset(60)).first)
        let content = try unwrap(extent.content)
        let object = try unwrap(cluster.store.objects[content.object.key])
        var changed = object.array
        // The base offset, which no batch CRC covers.
        changed[content.indexRange.upperBound + 7] ^= 1
        cluster.store.objects[content.object.key] = reason == .damaged ? ByteSlice(changed) : nil
        let leader = try cluster.leader()
        for node: NodeID in [1, 2, 3] {
            let read = try cluster.consume(from: 0, on: node)
            expectEqual(read.error, (node == leader ? .kafkaStorageError : .notLeaderOrFollower))
            let intact = Int(extent.offsets.lowerBound.rawValue)
            expectEqual(read.values, Array(cluster.produced()[..<intact]))
            cluster.run(seconds: 1)
            // A follower cannot distinguish a lost object from one that was collected.
            let failure = try cluster.reader(of: node).failure
            expectEqual(failure?.reason, (node == leader || reason == .damaged ? reason : nil))
            #expect(failure?.location.hasSuffix(content.object.key) != false)
        }
        cluster.store.objects[content.object.key] = object
        cluster.run(seconds: 2)
        try expectEqual(cluster.consume(from: 0, on: leader).values, cluster.produced())
        try expectNil(cluster.reader(of: leader).failure)
    }

    @Test func `a store that is down fails only reads of what is not local`() throws {
        let cluster = try tiered(1)
        cluster.store.condition = .down
        try cluster.produce(5)
        try expectEqual(cluster.consume(from: 0, on: 1).error, .kafkaStorageError)
        try expectEqual(cluster.consume(from: 200, on: 1).values, Array(cluster.produced()[200...]))
        try expectEqual(cluster.listOffset(0).errorCode, ErrorCode.kafkaStorageError.rawValue)
        try expectEqual(cluster.listOffset(-2).offset, 0)
        cluster.store.condition = .healthy
        cluster.run(seconds: 2)
        try expectEqual(cluster.consume(from: 0, on: 1).values, cluster.produced())
    }

    @Test func `a node that has lost its store's settings skips no record`() throws {
        let cluster = try tiered(1)
        try cluster.produce(1)
        _ = try cluster[1].stop()
        cluster[1].removeObjectStore()
        try cluster.start([cluster[1]])
        let read = try cluster.consume(from: 0, on: 1)
        expectTrue(read.error == .kafkaStorageError)
        expectTrue(read.values.isEmpty)
        try expectEqual(cluster.listOffset(0).errorCode, ErrorCode.kafkaStorageError.rawValue)
        try expectEqual(cluster.consume(from: 200, on: 1).values.count, 1)
    }

    @Test func `a consumer reads on while its records leave the disk`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(Self.topic, Self.keepsLittle)
        var values: [ByteSlice] = []
        for round in 0..<12 {
            try cluster.produce(round % 3 == 0 ? 60 : 5)
            try cluster.nodes.flush(cluster[1])
            let end = min(values.count + 25, cluster.produced().count)
            let read = try cluster.consume(from: Int64(values.count), on: 1, before: Int64(end))
            expectEqual(read.error, .none)
            values += read.values.prefix(25)
        }
        expectTrue(values.count > 250)
        expectTrue(cluster.produced().starts(with: values))
    }

    // MARK: Offsets

    @Test func `searches by time cover the bucket, the segments and memory`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(Self.topic, Self.keepsLittle.merging(["retention.ms": "-1"]) { $1 })
        var times = (0..<120).map { 1_000 + 10 * Int64($0) }
        (times[20], times[40]) = (9_000, 8_000)
        for (offset, time) in times.enumerated() {
            var builder = RecordBatchBuilder(baseTimestamp: time)
            builder.append(key: nil, value: ByteSlice([UInt8](repeating: 0, count: 100)))
            var request = ProduceRequest(ByteSlice(), to: Self.topic, 0)
            request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
            _ = try cluster.nodes.ask(request, version: 9)
            if offset == 114 { try cluster.waitRemoteOnly(below: 70) }
        }
        for start in [0, 21, 41, 110] {
            try cluster.deleteRecords(before: Int64(start))
            for time: Int64 in [0, 1_195, 1_500, 2_125, 2_190, 8_500, 9_001] {
                let found = try cluster.listOffset(time)
                let expected = times[start...].firstIndex { $0 >= time }
                expectTrue(found.errorCode == 0, "\(time)")
                expectTrue(found.offset == Int64(expected ?? -1), "\(time)")
                expectEqual(found.timestamp, expected.map { times[$0] } ?? -1)
            }
            let newest = try cluster.listOffset(-3)
            expectEqual(newest.timestamp, times[start...].max())
            expectEqual(Int(newest.offset), times.firstIndex(of: newest.timestamp))
        }
    }

    @Test func `a search that waits for the store ends at the request's timeout`() throws {
        let cluster = try tiered(1)
        cluster.store.condition = .slow(.seconds(3_000))
        let found = try cluster.listOffset(0, timeout: 1_500)
        expectEqual(found.errorCode, ErrorCode.requestTimedOut.rawValue)
    }

    @Test func `the searches of one request overlap`() throws {
        let cluster = try TieredCluster(1)
        try cluster.createTopic(Self.topic, partitions: 12, ["local.retention.ms": "500"])
        for index: Int32 in 0..<12 { try cluster.produce(3, to: Self.topic, index) }
        for index: Int32 in 0..<12 { try cluster.waitRemoteOnly(below: 1, index) }
        cluster.store.condition = .slow(.seconds(1))
        let found = try cluster.listOffsets(0, partitions: 12, timeout: 4_500)
        expectEqual(found.map(\.errorCode), Array(repeating: 0, count: 12))
        expectTrue(found.map(\.partitionIndex) == Array(0..<12))
        expectTrue(found.allSatisfy { $0.offset == 0 })
    }

    @Test func `the special timestamps name the ends of the disk and of the bucket`() throws {
        let cluster = try TieredCluster(1)
        func offsets() throws -> [Int64] {
            try [-2, -4, -5, -6].map { try cluster.listOffset($0).offset }
        }
        try cluster.createTopic(Self.topic, Self.keepsLittle)
        try expectEqual(offsets(), [0, 0, -1, -1])
        cluster.store.condition = .down
        try cluster.produce(100)
        try expectEqual(offsets(), [0, 0, -1, 0])
        cluster.store.condition = .healthy
        try cluster.waitRemoteOnly(below: 50)
        try cluster.flush()
        let local = try cluster.on(1) { $0.log.localStartOffset.rawValue }
        // As in Kafka, an offset that no record has yet is not returned.
        try expectEqual(offsets(), [0, local, 99, -1])
        cluster.store.condition = .down
        try cluster.produce(1)
        try expectEqual(offsets(), [0, local, 99, 100])
        let epoch = try cluster.on(1) { $0.leaderEpoch }
        try expectEqual(cluster.listOffset(-5).leaderEpoch, epoch?.rawValue)
    }

    @Test func `epochs, sizes and the admin API distinguish remote from local records`() throws {
        let cluster = try tiered(1)
        let first = try unwrap(try cluster.on(1) { $0.leaderEpoch })
        _ = try cluster[1].stop()
        try cluster.start([cluster[1]])
        try cluster.produce(100)
        try cluster.waitRemoteOnly(below: 220)
        try cluster.flush()

        var asked = OffsetForLeaderEpochRequest.OffsetForLeaderPartition()
        asked.leaderEpoch = first.rawValue
        var entry = OffsetForLeaderEpochRequest.OffsetForLeaderTopic()
        (entry.topic, entry.partitions) = (Self.topic, [asked])
        var request = OffsetForLeaderEpochRequest()
        request.topics = [entry]
        let end = try cluster.nodes.ask(request, version: 4).topics[0].partitions[0]
        expectEqual(end.leaderEpoch, first.rawValue)
        expectEqual(end.endOffset, 200)
        try expectEqual(cluster.listOffset(0).leaderEpoch, first.rawValue)

        var all = DescribeLogDirsRequest()
        all.topics = nil
        let topics = try cluster.nodes.ask(all, version: 4).results[0].topics
        let size = try unwrap(topics.first { $0.name == Self.topic }).partitions[0].partitionSize
        let local = try cluster.on(1) { $0.log.localStartOffset.rawValue }
        expectEqual(size, (300 - local) * 170)

        let tiering = try cluster.on(1) { PartitionReading($0).tiering }
        expectEqual(tiering, .init(localStartOffset: local, remoteEndOffset: 300))
    }
}

extension FetchResponse.PartitionData {
    func batches() throws -> [RecordBatch] {
        var (batches, rest) = ([RecordBatch](), records?.joined() ?? ByteSlice())
        while !rest.isEmpty {
            batches.append(try RecordBatch.framed(rest))
            rest = rest.dropFirst(batches[batches.count - 1].bytes.count)
        }
        return batches
    }
}

extension TieredCluster {
    fileprivate func waitRemoteOnly(below offset: Int64, _ index: Int32 = 0) throws {
        try waitUploaded(Self.topic, index)
        try flush()
        try wait("offsets below \(offset) are not local") {
            try nodes.up.allSatisfy {
                try on($0.id, Self.topic, index) { $0.log.localStartOffset.rawValue >= offset }
            }
        }
    }

    fileprivate func reader(of node: NodeID) throws -> RemoteReader {
        try unwrap(self[node].node?.partitions.maintenance[0].objectStorage).reader
    }

    /// The partitions of the response, and how much virtual time it took.
    func timedFetch(
        _ request: FetchRequest,
        on node: NodeID = 1
    ) throws -> (parts: [FetchResponse.PartitionData], time: Int64) {
        let address = self[node].address
        return try nodes.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            let began = loop.clock.monotonicNanoseconds
            let response = try await client.call(request, version: 11)
            return (
                response.responses.flatMap(\.partitions), loop.clock.monotonicNanoseconds - began
            )
        }
    }

    /// Fetches until there is nothing more, or an error; batches must follow each other.
    fileprivate func consume(
        from offset: Int64,
        on node: NodeID,
        before end: Int64 = .max,
        isReadCommitted: Bool = false
    ) throws -> (values: [ByteSlice], error: ErrorCode) {
        var (values, next) = ([ByteSlice](), offset)
        while next < end {
            var request = FetchRequest(Self.topic, 0, from: next)
            (request.minBytes, request.maxWaitMs) = (1, 3_000)
            request.isolationLevel = isReadCommitted ? 1 : 0
            let part = try timedFetch(request, on: node).parts[0]
            guard part.errorCode == 0 else {
                return (values, try unwrap(ErrorCode(rawValue: part.errorCode)))
            }
            let batches = try part.batches()
            if batches.isEmpty { break }
            for batch in batches {
                try #require(batch.baseOffset == Offset(next) && batch.isIntact)
                values += try batch.records().compactMap(\.value)
                next = batch.nextOffset.rawValue
            }
        }
        return (values, .none)
    }

    fileprivate func listOffset(
        _ timestamp: Int64,
        timeout: Int32 = 0
    ) throws -> ListOffsetsResponse.ListOffsetsPartitionResponse {
        try listOffsets(timestamp, partitions: 1, timeout: timeout)[0]
    }

    fileprivate func listOffsets(
        _ timestamp: Int64,
        partitions: Int32,
        timeout: Int32
    ) throws -> [ListOffsetsResponse.ListOffsetsPartitionResponse] {
        var entry = ListOffsetsRequest.ListOffsetsTopic()
        entry.name = Self.topic
        entry.partitions = (0..<partitions).map { index in
            var asked = ListOffsetsRequest.ListOffsetsPartition()
            (asked.partitionIndex, asked.timestamp) = (index, timestamp)
            return asked
        }
        var request = ListOffsetsRequest()
        (request.replicaId, request.timeoutMs, request.topics) = (-1, timeout, [entry])
        return try nodes.ask(request, version: 11, of: self[try leader()]).topics[0].partitions
    }

    fileprivate func deleteRecords(before offset: Int64) throws {
        var asked = DeleteRecordsRequest.DeleteRecordsPartition()
        asked.offset = offset
        var entry = DeleteRecordsRequest.DeleteRecordsTopic()
        (entry.name, entry.partitions) = (Self.topic, [asked])
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([entry], 30_000)
        let response = try nodes.ask(request, version: 2, of: self[try leader()])
        try #require(response.topics[0].partitions[0].lowWatermark == offset)
    }
}
