import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import chronik_bench

struct `The keyed load` {
    @Test func `a request has a batch for every partition with a record`() throws {
        let cluster = FakeCluster()
        let line = "keyed --partitions 30 --rate 3000 --linger 30ms --duration 300ms --keep-topics"
        let report = try cluster.load(line)
        expectTrue(report.isComplete, "\(report.table)")
        expectTrue(cluster.partitions.allSatisfy { $0.end == 30 })
        expectEqual(cluster.namedPartitions[.produce]?.first, 10)
        expectEqual(report.tally.latency.count, 900)
        expectEqual(report.consumed?.endToEnd.count, 900)
        // From the due time of each record: the oldest of a request has lingered, the newest not.
        #expect(report.tally.latency.maximum >= .milliseconds(30))
        #expect(report.tally.latency.quantile(0.1) < .milliseconds(30))
    }

    @Test(arguments: ["--rate 600", "--batch-bytes 250"], 1...3)
    func `each record is stored and read once through every fault`(pace: String, seed: Int) throws {
        let cluster = FakeCluster(seed: UInt64(seed))
        cluster.script = { api, count in
            switch (api, count) {
            case (.produce, seed - 1), (.produce, 12): return .error(.notEnoughReplicas)
            case (.produce, 30): return .loseResponse
            case (.produce, 20): cluster.moveLeaders()
            case (.produce, 50): cluster.kill(0)
            case (.fetch, 8): cluster.sessions = [:]
            default: break
            }
            return nil
        }
        let line = "keyed --partitions 7 --records 600 --consumer-groups 2 --keep-topics \(pace)"
        let report = try cluster.load(line)
        expectTrue(report.isComplete, "\(report.table)")
        expectEqual(cluster.storedRecords, 600)
        expectEqual(report.consumed?.records, 1_200)
        #expect(report.tally.latency.maximum >= .milliseconds(900))
        #expect(report.consumed?.retries["FETCH_SESSION_ID_NOT_FOUND"] != nil)
    }

    @Test func `a fetch names only the partitions that changed`() throws {
        let cluster = FakeCluster()
        expectTrue(try cluster.load("keyed --partitions 300 --rate 10 --records 6").isComplete)
        let named = cluster.namedPartitions[.fetch] ?? []
        expectEqual(named.prefix(3), [100, 100, 100])
        #expect((5...6).contains(named.dropFirst(3).reduce(0, +)))
    }

    @Test func `every lagging group reads everything`() throws {
        let cluster = FakeCluster()
        let shape = "--partitions 9 --records 200 --batch-bytes 250"
        expectTrue(try cluster.load("keyed \(shape) --consumer-groups 0 --keep-topics").isComplete)
        let report = try cluster.load("consume --consumer-groups 4")
        expectTrue(report.isComplete)
        expectTrue(report.tally.records == 800)
    }

    @Test(arguments: [ErrorCode.kafkaStorageError, .messageTooLarge, .outOfOrderSequenceNumber])
    func `an error that lasts ends the run`(code: ErrorCode) throws {
        let cluster = FakeCluster()
        cluster.script = { api, _ in api == .produce ? .error(code) : nil }
        let report = try cluster.load("keyed --partitions 6 --retry-timeout 500ms")
        expectTrue(!report.isComplete)
        expectEqual(Array(report.tally.errors.keys), [code.name])
    }
}
