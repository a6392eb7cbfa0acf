import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// What consumers and tools see of a partition's transactions; no coordinator takes part.
struct ReadCommittedTests {
    @Test func `every replica serves up to the last stable offset, also from segments`() throws {
        let log = try Changelog(seed: 1, [:])
        try log.send(1, "a", "aborted")
        try log.end(1, .abort)
        try log.send(1, "a", "1")
        try log.end(1, .commit)
        try log.send(2, "b", "open")
        try log.put("c", "1")
        for _ in 0..<2 {
            try log.expectCommitted(["a=1"])
            for machine in log.cluster.up {
                try log.wait("it has all") {
                    try log.fetch(from: 4, of: machine).highWatermark == 6
                }
                let beyond = try log.fetch(from: 5, of: machine)
                expectEqual(beyond.errorCode, 0)
                expectEqual(beyond.lastStableOffset, 4)
                expectEqual(beyond.records?.isEmpty, true)
                try expectEqual(log.fetch(from: 2, of: machine).abortedTransactions, [])
                let all = try log.fetch(from: 4, of: machine, isolation: 0)
                expectEqual(all.lastStableOffset, 4)
                expectNil(all.abortedTransactions)
                expectEqual(all.records?.isEmpty, false)
            }
            for machine in log.cluster.up { try machine.stop() }
            for machine in log.cluster.machines { machine.start() }
            for machine in log.cluster.machines { try machine.waitReady() }
        }
        try log.end(2, .abort)
        try log.expectCommitted(["a=1", "c=1"])
    }

    @Test func `a waiting fetch of a session returns with the marker`() throws {
        let log = try Changelog(seed: 2, [:], isStandalone: true)
        try log.send(1, "a", "1")
        let machine = try log.leader()
        let address = machine.address
        let (shard, item) = try log.item(Changelog.marker(1, .commit), on: machine)
        let (waited, responses) = try log.cluster.perform { loop -> (Int64, [FetchResponse]) in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            var request = FetchRequest(Changelog.topic, 0, from: 0)
            (request.isolationLevel, request.sessionEpoch, request.minBytes) = (1, 0, 1)
            let first = try await client.call(request, version: 11)
            (request.sessionId, request.sessionEpoch, request.topics) = (first.sessionId, 1, [])
            request.maxWaitMs = 10_000
            Task(executorPreference: loop) {
                await loop.sleep(nanoseconds: .milliseconds(300))
                _ = await shard.append([item], timeoutMilliseconds: 1_000)
            }
            let began = loop.clock.monotonicNanoseconds
            let second = try await client.call(request, version: 11)
            return (loop.clock.monotonicNanoseconds - began, [first, second])
        }
        let partitions = responses.compactMap { $0.responses.first?.partitions.first }
        expectEqual(partitions.map(\.lastStableOffset), [0, 2])
        expectEqual(partitions.map { $0.records?.isEmpty }, [true, false])
        expectTrue(waited >= .milliseconds(300))
        expectTrue(waited < .milliseconds(900))
    }

    // KAFKA-5522
    @Test func `offsets by time and the latest one stop at the last stable offset`() throws {
        let log = try Changelog(seed: 3, [:], isStandalone: true)
        try log.put("a", "1")
        log.run(100)
        let time = log.cluster.clients.clock.wallMilliseconds
        try log.send(1, "b", "1")
        func offsets(isolation: Int8) throws -> [Int64] {
            try [-1, -2, -3, 0, time].map { timestamp in
                var partition = ListOffsetsRequest.ListOffsetsPartition()
                partition.timestamp = timestamp
                var topic = ListOffsetsRequest.ListOffsetsTopic()
                (topic.name, topic.partitions) = (Changelog.topic, [partition])
                var request = ListOffsetsRequest()
                (request.replicaId, request.isolationLevel) = (-1, isolation)
                request.topics = [topic]
                let found = try log.cluster.ask(request, version: 7).topics[0].partitions[0]
                expectEqual(found.errorCode, 0)
                return found.offset
            }
        }
        try expectEqual(offsets(isolation: 0), [2, 0, 1, 0, 1])
        try expectEqual(offsets(isolation: 1), [1, 0, -1, 0, -1])
        try log.end(1, .commit)
        let ended = try offsets(isolation: 1)
        expectTrue(ended[0] == 3 && ended[4] == 1)
    }

    @Test func `an open transaction is described, and its age is a metric`() throws {
        let log = try Changelog(seed: 4, [:], isStandalone: true)
        try log.end(2, .abort)
        try log.send(1, "a", "1")
        var topic = DescribeProducersRequest.TopicRequest()
        (topic.name, topic.partitionIndexes) = (Changelog.topic, [0, 0, 1])
        var request = DescribeProducersRequest()
        request.topics = [topic]
        let partitions = try log.cluster.ask(request, version: 0).topics[0].partitions
        expectEqual(partitions.map(\.errorCode), [0, ErrorCode.unknownTopicOrPartition.rawValue])
        let producers = partitions[0].activeProducers
        expectEqual(producers.map(\.producerId), [1, 2])
        expectEqual(producers.map(\.lastSequence), [0, -1])
        expectEqual(producers.map(\.currentTxnStartOffset), [1, -1])
        expectEqual(producers.map(\.coordinatorEpoch), [-1, 3])
        let node = try unwrap(log.leader().node)
        func metrics() throws -> String {
            try log.cluster.perform { _ in await node.admin.sampleMetrics() }
            return node.metrics.prometheusText()
        }
        let labels = #"{topic="changelog",partition="0"} "#
        log.run(7_000)
        expectTrue(try metrics().contains("oldest_transaction_age_seconds" + labels + "7"))
        try log.end(1, .abort)
        expectTrue(try !metrics().contains("oldest_transaction_age_seconds" + labels))
        expectTrue(try metrics().contains("aborted_transactions" + labels + "1\n"))
    }

    // KAFKA-19999
    @Test func `a marker that is sent again to the next leader succeeds`() throws {
        let log = try Changelog(seed: 5, [:])
        try log.send(1, "a", "1")
        try log.end(1, .commit)
        try log.leader().kill()
        try log.end(1, .commit)
        try log.expectCommitted(["a=1"])
    }

    // Redpanda #6487
    @Test func `an open transaction's value does not displace a committed one`() throws {
        let log = try Changelog(seed: 6)
        for value in ["old", "committed"] { try log.put("key", value) }
        try log.send(1, "key", "open")
        try log.expectEverywhere(["key=committed", "key=open"])
        log.run(5_000)
        try log.expectCommitted(["key=committed"])
        try log.end(1, .abort)
        // The log ends in a marker, which goes once a record follows (Redpanda #13609).
        log.run(8_000)
        try expectEqual(log.read(from: log.leader())?.count, 2)
        try log.put("next", "1")
        try log.expectEverywhere(["key=committed", "next=1"])
        try log.expectCommitted(["key=committed", "next=1"])
        let metrics = try unwrap(log.leader().node).metrics
        try log.wait("the pass is counted") {
            let text = metrics.prometheusText()
            return text.contains("aborted_records_total 1\n")
                && text.contains("dropped_markers_total 1\n")
        }
    }

    @Test(arguments: [false, true])
    func `a replica that was away beyond marker removal leads, and no outcome flips`(
        needsSnapshot: Bool
    ) throws {
        let log = try Changelog(seed: 7, [:]) { $0.broker.directWrites = .never }
        let away = log.cluster.machine(3)
        try log.put("a", "committed")
        try log.send(1, "a", "aborted")
        try log.send(2, "b", "committed")
        try log.expectEverywhere(["a=committed", "a=aborted", "b=committed"])
        try away.stop()
        try log.alter(Changelog.compacted)
        try log.end(1, .abort)
        try log.end(2, .commit)
        try log.send(1, "c", "committed")
        try log.end(1, .commit)
        // More than the write-ahead log keeps for a follower.
        for _ in 0..<(needsSnapshot ? 30 : 0) {
            try log.put("filler", String(repeating: "x", count: 100_000))
        }
        try log.put("filler", nil)
        try log.dropLastRecord()
        let expected = ["a=committed", "b=committed", "c=committed"]
        try log.expectCommitted(expected)
        try expectEqual(
            log.inspect(log.leader()) { $0.log.producers.transactions.aborted.count },
            0
        )
        away.start()
        try away.waitReady()
        try log.wait("it leads, and serves everything") {
            let served = try log.committed(from: away)
            #expect(served?.contains("a=aborted") != true)
            let leader = try log.leader()
            _ = try log.inspect(leader) {
                (try? $0.replica.transferLeadership(to: ReplicaID(node: 3))) != nil
            }
            return leader === away && served == expected
        }
        expectEqual(away.disk.paths.contains { $0.contains("snapshot-") }, needsSnapshot)
        try log.put("later", "1")
        try log.expectCommitted(expected + ["later=1"])
    }

    @Test func `a repair takes no aborted records from a peer that has not cleaned`() throws {
        let log = try Changelog(seed: 8, [:]) { $0.broker.options.scrubIntervalMilliseconds = 500 }
        let (damaged, other, stale) = (
            log.cluster.machine(1), log.cluster.machine(2), log.cluster.machine(3)
        )
        try log.put("a", "committed")
        try log.send(1, "a", "aborted")
        try log.end(1, .abort)
        try log.expectCommitted(["a=committed"])
        try stale.stop()
        try log.alter(Changelog.compacted)
        try log.dropLastRecord()
        try log.expectEverywhere(["a=committed"])
        stale.failRewrites(true)
        stale.start()
        try stale.waitReady()
        try other.stop()
        let path = try unwrap(try log.inspect(damaged) { $0.log.segments[0].files.logPath })
        damaged.disk.damage(path) { $0[65] ^= 1 }
        try log.wait("the damage is found") {
            try log.inspect(damaged) { $0.log.damage.count } == 1
        }
        log.run(5_000)
        try expectEqual(log.inspect(damaged) { $0.log.damage.count }, 1)
        stale.failRewrites(false)
        try log.expectEverywhere(["a=committed"])
    }
}

extension Changelog {
    fileprivate static func marker(_ id: Int64, _ outcome: TransactionMarker.Outcome) -> RecordBatch
    {
        let producer = ProducerIdentity(id: id, epoch: 0)
        return TransactionMarker(producer: producer, outcome: outcome, coordinatorEpoch: 3)
            .batch(timestamp: 1_750_000_000_000)
    }

    fileprivate func item(
        _ batch: RecordBatch,
        on machine: Machine
    ) throws -> (PartitionShard, AppendItem) {
        let shards = try unwrap(machine.node).admin.shards
        let group = try unwrap(machine.partition(Self.topic)).groupID
        let id = TopicPartition(topic: Self.topic, partition: 0)
        return (
            shards[Placement.loop(of: group, of: shards.count)],
            AppendItem(partition: id, groupID: group, batch: batch)
        )
    }

    private func append(_ batch: RecordBatch) throws {
        let (shard, item) = try item(batch, on: leader())
        let results = try cluster.perform { _ in
            await shard.append([item], timeoutMilliseconds: 10_000)
        }
        try #require(results.map(\.error) == [ErrorCode.none])
    }

    /// Appends to the producer's transaction, which this may begin.
    fileprivate func send(_ id: Int64, _ key: String, _ value: String) throws {
        let last = try inspect(leader()) {
            $0.log.producers.producers[id]?.recent.last?.lastSequence ?? -1
        }
        var builder = RecordBatchBuilder(baseTimestamp: cluster.clients.clock.wallMilliseconds)
        (builder.producerID, builder.producerEpoch) = (id, 0)
        builder.baseSequence = (last ?? -1) + 1
        builder.kind = .transactional
        builder.append(key: ByteSlice(key), value: ByteSlice(value))
        try append(builder.finish())
    }

    fileprivate func end(_ id: Int64, _ outcome: TransactionMarker.Outcome) throws {
        try append(Self.marker(id, outcome))
    }

    fileprivate func fetch(
        from offset: Int64,
        of machine: Machine,
        isolation: Int8 = 1
    ) throws -> FetchResponse.PartitionData {
        var request = FetchRequest(Self.topic, 0, from: offset)
        request.isolationLevel = isolation
        let response = try cluster.ask(request, version: 11, of: machine)
        return try unwrap(response.responses.first?.partitions.first)
    }

    /// What Kafka's Java consumer returns up to the last stable offset; `nil` if refused.
    fileprivate func committed(from machine: Machine) throws -> [String]? {
        func text(_ bytes: ByteSlice?) -> String {
            String(decoding: bytes?.array ?? [], as: UTF8.self)
        }
        var (next, found) = (Int64(0), [String]())
        while true {
            let partition = try fetch(from: next, of: machine)
            guard partition.errorCode == 0 else { return nil }
            if next >= partition.lastStableOffset { return found }
            var rest = try unwrap(partition.records?.joined())
            try #require(!rest.isEmpty, "a consumer is stuck at offset \(next)")
            var listed = try unwrap(partition.abortedTransactions)
            var aborting: Set<Int64> = []
            while !rest.isEmpty {
                let batch = try RecordBatch.framed(rest)
                next = batch.nextOffset.rawValue
                #expect(next <= partition.lastStableOffset)
                aborting.formUnion(listed.filter { $0.firstOffset < next }.map(\.producerId))
                listed.removeAll { $0.firstOffset < next }
                if TransactionMarker(batch)?.outcome == .abort { aborting.remove(batch.producerID) }
                if !batch.isControl, !aborting.contains(batch.producerID) {
                    found += try batch.records().map { text($0.key) + "=" + text($0.value) }
                }
                rest = rest.dropFirst(batch.bytes.count)
            }
        }
    }

    fileprivate func expectCommitted(
        _ records: [String],
        at location: SourceLocation = #_sourceLocation
    ) throws {
        try wait("all replicas serve \(records)", at: location) {
            try cluster.up.allSatisfy { try committed(from: $0) == records }
        }
    }
}
