import Bytes
import Compression
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import chronik_bench

/// 60 batches of 2 records.
private let small = "--partitions 4 --records 120 --records-per-request 2 --record-bytes 20"

struct `Bench runs on three brokers` {
    @Test(arguments: [1, 2, 3, 4])
    func `any number of connections covers all partitions`(count: Int) throws {
        let cluster = FakeCluster()
        expectTrue(try cluster.load("produce \(small) --producers \(count) --threads 2").isComplete)
        expectEqual(cluster.storedRecords, 120)
        expectTrue(cluster.partitions.allSatisfy { $0.end > 0 })
        let read = try cluster.load("consume --consumers \(count) --threads 2")
        expectTrue(read.isComplete)
        expectEqual(read.tally.records, 120)
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `an idempotent producer stores each batch once through every fault`(seed: UInt64) throws {
        let cluster = FakeCluster(seed: seed)
        cluster.script = { api, count in
            switch (api, count) {
            case (.initProducerId, 0): return .error(.coordinatorLoadInProgress)
            case (.listOffsets, 0): return .error(.notLeaderOrFollower)
            case (.produce, Int(seed) - 1), (.produce, 12): return .error(.notEnoughReplicas)
            case (.produce, 30): return .loseResponse
            case (.produce, 20): cluster.moveLeaders()
            case (.produce, 50): cluster.kill(0)
            default: break
            }
            return nil
        }
        let report = try cluster.load("produce \(small) --idempotent --partitions \(seed)")
        expectTrue(report.isComplete, "\(report.table)")
        expectEqual(cluster.storedRecords, 120)
        for reason in ["NOT_ENOUGH_REPLICAS", "NOT_LEADER_OR_FOLLOWER", "CONNECTION_CLOSED"] {
            expectContains(report.json.text, "\"\(reason)\":")
        }
    }

    @Test(arguments: ["1", "all"])
    func `a round trip outlives its bootstrap broker`(acks: String) throws {
        let cluster = FakeCluster()
        cluster.script = { api, count in
            if api == .produce, count == 20 { cluster.kill(0) }
            return nil
        }
        let report = try cluster.load("round-trip \(small) --rate 400 --acks \(acks)")
        expectTrue(report.isComplete, "\(report.table)")
        #expect(report.tally.latency.maximum >= .milliseconds(900))
        expectEqual(report.topics.deleted, 1)
    }

    @Test func `batches without acknowledgement reach all partitions`() throws {
        let cluster = FakeCluster()
        expectTrue(try cluster.load("produce \(small) --acks 0").isComplete)
        _ = cluster.simulation.run(for: .seconds(1))
        expectEqual(cluster.partitions.map(\.end), [30, 30, 30, 30])
    }

    @Test func `a consumer reads each record once while leaders move and die`() throws {
        let cluster = FakeCluster()
        _ = try cluster.load("produce \(small)")
        cluster.script = { api, count in
            if api == .fetch, count == 2 { cluster.moveLeaders() }
            if api == .fetch, count == 7 { cluster.kill(2) }
            return nil
        }
        let report = try cluster.load("consume")
        expectTrue(report.isComplete, "\(report.table)")
        expectEqual(report.tally.records, 120)
        #expect(report.tally.retries["NOT_LEADER_OR_FOLLOWER"] != nil)
    }

    @Test(arguments: [(APIKey.produce, "produce \(small)"), (.fetch, "consume")])
    func `a request without a response is sent again`(stuck: APIKey, line: String) throws {
        let cluster = FakeCluster()
        _ = try cluster.load("produce \(small)")
        let first = cluster.requests[stuck, default: 0]
        cluster.script = { $0 == stuck && $1 == first ? .hang : nil }
        let report = try cluster.load(line)
        expectTrue(report.isComplete, "\(report.table)")
        expectEqual(report.tally.records, 120)
    }

    @Test func `a retry does not wait for the next scheduled batch`() throws {
        let cluster = FakeCluster()
        cluster.script = { $0 == .produce && $1 == 0 ? .error(.requestTimedOut) : nil }
        let report = try cluster.load("produce --rate 0.1 --records 2")
        expectTrue(report.isComplete)
        expectTrue(report.acknowledged == 2)
        #expect(report.tally.latency.maximum < .seconds(2))
    }

    @Test(arguments: ["produce --records 1000000000", "consume", "consume --duration 200ms"])
    func `an error that lasts makes the run incomplete`(line: String) throws {
        let cluster = FakeCluster()
        _ = try cluster.load("produce \(small)")
        cluster.script = { api, _ in
            api == .produce || api == .fetch ? .error(.kafkaStorageError) : nil
        }
        let report = try cluster.load("\(line) --retry-timeout 500ms")
        expectTrue(!report.isComplete)
        expectEqual(Array(report.tally.errors.keys), ["KAFKA_STORAGE_ERROR"])
    }

    @Test(arguments: [(ErrorCode.messageTooLarge, ""), (.requestTimedOut, "--retry-timeout 0")])
    func `what may not be retried is reported`(code: ErrorCode, flag: String) throws {
        let cluster = FakeCluster()
        cluster.script = { $0 == .produce && $1 == 3 ? .error(code) : nil }
        let report = try cluster.load("produce \(small) \(flag)")
        expectTrue(!report.isComplete)
        expectEqual(report.tally.errors, [code.name: 2])
        #expect(report.tally.retries.isEmpty)
    }

    @Test func `records read twice do not make up for a partition that is not read`() throws {
        var (made, read) = (Tally(), Tally())
        (made.records, read.records, read.repeatedRecords) = (10, 10, 5)
        let report = RunReport(
            settings: BenchSettings(),
            partitions: 2,
            seconds: 1,
            sent: 10,
            acknowledged: 10,
            tally: made,
            consumed: read,
            processor: .now()
        )
        expectTrue(!report.isComplete)
        let twice = try FakeCluster().load("round-trip \(small) --consumers 8")
        expectEqual(twice.consumed?.distinctRecords, 120)
    }

    @Test func `a low rate is spread over the run`() throws {
        let report = try FakeCluster().load("produce --rate 50 --duration 1")
        expectEqual(report.acknowledged, 50)
        expectEqual(report.tally.requests, 50)
    }

    @Test(arguments: ["produce", "round-trip"], [Codec.gzip, .snappy, .lz4, .zstd])
    func `batches are compressed to about half`(command: String, codec: Codec) throws {
        let cluster = FakeCluster()
        let shape = "--records 60 --records-per-request 20 --record-bytes 500 --partitions 2"
        _ = cluster.simulation.run(for: .seconds(100))
        let report = try cluster.load("\(command) \(shape) --compression \(codec) --keep-topics")
        expectTrue(report.isComplete)
        expectTrue(cluster.storedRecords == 60)
        for batch in cluster.partitions.flatMap(\.batches) {
            expectEqual(batch.compression, codec)
            #expect((4_500..<6_500).contains(batch.bytes.count))
            expectTrue(try BatchRecords(batch, decoder: RecordDecoder()).byteCount > 10_000)
        }
        #expect((4_500..<6_500).contains(report.tally.batchBytes))
        guard let consumed = report.consumed else { return }
        expectEqual(consumed.endToEnd.count, 3)
        expectEqual(consumed.valueBytes, 30_000)
        // Without its departure, a batch would seem as old as the simulation.
        #expect(consumed.endToEnd.maximum < .seconds(10))
    }
}

struct `Bench runs and their topics` {
    @Test(arguments: [
        ("produce \(small)", false), ("produce \(small) --delete-topics", true),
        ("round-trip \(small)", true), ("round-trip \(small) --keep-topics", false),
        ("consume", true),
    ])
    func `only a topic that the run created is deleted`(line: String, isDeleted: Bool) throws {
        let cluster = FakeCluster()
        let report = try cluster.load(line)
        expectEqual(cluster.topics.isEmpty, isDeleted)
        #expect((report.topics.deleted, report.topics.kept) == (isDeleted ? (1, 0) : (0, 1)))
        cluster.create(partitions: 2)
        try expectEqual(cluster.load(line).topics.deleted, 0)
        expectEqual(cluster.partitions.count, 2)
    }

    @Test(arguments: [APIKey.createTopics, .deleteTopics])
    func `another client's topic of the same name stays`(moment: APIKey) throws {
        let cluster = FakeCluster()
        cluster.script = {
            if $0 == moment, $1 == 0 { cluster.create(partitions: 7) }
            return nil
        }
        expectTrue(try cluster.load("round-trip \(small)").isComplete)
        expectEqual(cluster.partitions.count, 7)
    }

    @Test func `a consumer keeps the topic into which another client has produced`() throws {
        let consume = try BenchSettings(line: "consume")
        expectTrue(!consume.deletesTopics(afterRecords: 1))
    }

    @Test func `a run that fails deletes its topic too`() throws {
        let cluster = FakeCluster()
        cluster.script = { api, _ in api == .listOffsets ? .error(.topicAuthorizationFailed) : nil }
        #expect(throws: BenchError.self) { try cluster.load("round-trip") }
        expectTrue(cluster.requests[.createTopics] == 1)
        expectTrue(cluster.topics.isEmpty)
    }

    @Test func `a broker that refuses the deletion leaves the figures valid`() throws {
        let cluster = FakeCluster()
        cluster.script = { api, _ in api == .deleteTopics ? .error(.topicDeletionDisabled) : nil }
        let report = try cluster.load("round-trip \(small)")
        expectTrue(report.isComplete)
        expectEqual(report.topics.kept, 1)
        expectEqual(report.topics.failure?.code, .topicDeletionDisabled)
    }

    @Test func `old versions of every API will do`() throws {
        let cluster = FakeCluster()
        cluster.versionLimits = [
            .produce: 3, .fetch: 4, .listOffsets: 1, .metadata: 4, .createTopics: 2,
            .deleteTopics: 1, .initProducerId: 0,
        ]
        expectTrue(try cluster.load("round-trip \(small) --idempotent").isComplete)
        #expect(cluster.topics.isEmpty)
    }

    @Test func `metadata follows the controller and deletes all that it created`() throws {
        let cluster = FakeCluster()
        cluster.create("chronik-bench-other", partitions: 1)
        cluster.script = { api, count in
            if api == .createTopics, count == 3 { cluster.controller = 2 }
            if api == .deleteTopics, count == 1 { return .loseResponse }
            return api == .createTopics && count == 8 ? .loseResponse : nil
        }
        let report = try cluster.metadata("metadata --records 110 --clients 2 --duration 100ms")
        expectTrue(report.isComplete, "\(report.table)")
        expectEqual(report.phases[0].tally.retries, ["NOT_CONTROLLER": 1, "CONNECTION_CLOSED": 1])
        expectEqual(report.topics.deleted, 112 + report.phases[2].tally.writes)
        expectEqual(Array(cluster.topics.keys), ["chronik-bench-other"])
    }
}
