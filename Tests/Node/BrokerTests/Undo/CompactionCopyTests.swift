import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions
@testable import Undo

/// Turning compaction on, and getting the records back as another topic.
struct CompactionCopyTests {
    private static let before = "before"

    private func copy(in log: Changelog) throws -> MetadataImage.Topic {
        let image = try log.leader().image
        let id = image.undo.all.compactMap(\.keptTopicID).first
        return try unwrap(id.flatMap { image.storedTopic($0) })
    }

    private func plan(_ log: Changelog, as name: String? = before) throws -> UndoPlan {
        let undo = try unwrap(log.leader().node).undo
        return try log.cluster.perform { _ in
            try await undo.planUndo(of: .topic(Changelog.topic), as: name)
        }
    }

    private func carryOut(_ plan: UndoPlan, in log: Changelog) throws {
        let undo = try unwrap(log.leader().node).undo
        let progress = try log.cluster.perform { _ in
            try await undo.undo(plan, acceptingMissing: true)
        }
        try #require(progress == .done)
    }

    /// The returned topic as `offset key=value`, from its start to its last stable offset.
    private func returned(in log: Changelog) throws -> [String] {
        func text(_ bytes: ByteSlice?) -> String {
            String(decoding: bytes?.array ?? [], as: UTF8.self)
        }
        var (found, next): ([String], Int64?) = ([], nil)
        try log.wait("the copy is read to its end") {
            for machine in log.cluster.up {
                guard let group = machine.partition(Self.before)?.groupID,
                    let start = try leaderStart(of: group, on: machine, log.cluster)
                else { continue }
                var request = FetchRequest(Self.before, 0, from: next ?? start)
                request.isolationLevel = 1
                let response = try log.cluster.ask(request, version: 11, of: machine)
                let data = try unwrap(response.responses.first?.partitions.first)
                guard data.errorCode == 0 else { return false }
                var rest = data.records?.joined() ?? ByteSlice()
                while !rest.isEmpty {
                    let batch = try RecordBatch.framed(rest)
                    if let marker = TransactionMarker(batch) {
                        found.append("\(batch.baseOffset.rawValue) \(marker.outcome)")
                    } else {
                        found += try batch.records().filter { $0.offset.rawValue >= start }.map {
                            "\($0.offset.rawValue) \(text($0.key))=\(text($0.value))"
                        }
                    }
                    (next, rest) = (batch.nextOffset.rawValue, rest.dropFirst(batch.bytes.count))
                }
                return next ?? start >= data.highWatermark
            }
            return false
        }
        return found
    }

    private func leaderStart(
        of group: UInt64,
        on machine: Machine,
        _ cluster: NodeCluster
    ) throws -> Int64? {
        let shards = machine.node?.admin.shards ?? []
        return try cluster.perform { _ -> Int64? in
            for shard in shards {
                let starts = await shard.readEach {
                    $0.groupID == group && $0.leaderEpoch != nil
                        ? $0.log.visibleStartOffset.rawValue : nil
                }
                if let start = starts.values.compactMap({ $0 }).first { return start }
            }
            return nil
        }
    }

    private func move(_ topic: MetadataImage.Topic, to replicas: [NodeID], _ log: Changelog) throws
    {
        try #require(log.cluster.reassign(topic.name, to: replicas) == ErrorCode.none)
        try log.cluster.waitPlaced(topic.name, on: replicas)
    }

    @Test(arguments: [false, true])
    func `every record returns at its offset, and the topic takes new ones`(
        isStandalone: Bool
    ) throws {
        let log = try Changelog(seed: 1, [:], isStandalone: isStandalone)
        try log.produce([("gone", "0"), ("a", "1"), ("a", "2"), ("b", "1"), ("b", nil)])
        try expectEqual(log.deleteRecords(before: 1), ErrorCode.none)
        try log.alter(Changelog.compacted)
        try log.dropLastRecord()
        try log.expectEverywhere(["a=2"])
        try expectEqual(plan(log, as: nil).missing.count, 1)
        try log.put("a", "3")
        try carryOut(plan(log), in: log)
        try expectEqual(returned(in: log), ["1 a=1", "2 a=2", "3 b=1", "4 b=", "5 a=3"])
        try log.wait("a keyless record is appended") {
            try log.cluster.up.contains {
                let request = ProduceRequest(ByteSlice("new"), to: Self.before, 0)
                return try log.cluster.ask(request, version: 9, of: $0)
                    .responses[0].partitionResponses[0].baseOffset == 6
            }
        }
    }

    @Test func `the copy goes on although its leaders are killed`() throws {
        let log = try Changelog(seed: 2, Changelog.compacted)
        for round in 0..<3 {
            try log.produce([("a", "old"), ("a", "\(round)")])
            log.run(Int64(500 + 100 * round))
            let old = try log.leader()
            old.kill()
            try log.expectEverywhere(["a=\(round)"])
            old.start()
            try old.waitReady()
        }
        let plan = try plan(log)
        #expect(plan.missing.isEmpty)
        try carryOut(plan, in: log)
        try expectEqual(
            returned(in: log),
            (0..<3).flatMap { ["\(2 * $0) a=old", "\(2 * $0 + 1) a=\($0)"] }
        )
    }

    @Test func `compaction waits for a copy on other nodes, until the act is purged`() throws {
        let log = try Changelog(seed: 3, [:])
        let source = try unwrap(log.leader().topic(Changelog.topic))
        try move(source, to: [3], log)
        try log.alter(Changelog.compacted)
        try move(source, to: [1], log)
        try expectEqual(copy(in: log).partitions[0].replicas, [3])
        func expect(_ records: [String]) throws {
            try log.wait("node 1 has \(records)") {
                try log.read(from: log.cluster.machine(1)) == records
            }
        }
        try log.produce([("a", "1"), ("a", "2")])
        try expect(["a=2"])
        log.cluster.machine(3).kill()
        try log.produce([("a", "3"), ("a", "4")])
        log.run(10_000)
        try expect(["a=2", "a=3", "a=4"])
        let undo = try unwrap(log.leader().node).undo
        _ = try log.cluster.perform { _ in
            try await undo.purge(undo.planPurge(act: "1"), within: .seconds(1))
        }
        try expect(["a=4"])
    }

    @Test func `markers are copied, and an open transaction is aborted in the copy alone`() throws {
        let log = try Changelog(seed: 4, [:])
        let producer = try TransactionalProducer(log.cluster, bumpsEpoch: true)
        for commits in [true, false] {
            try producer.send("\(commits)", to: Changelog.topic)
            try producer.end(commits: commits)
            try producer.wait(for: commits ? "CompleteCommit" : "CompleteAbort")
        }
        try producer.send("open", to: Changelog.topic)
        try log.alter(Changelog.compacted)
        try log.wait("the aborted record is compacted") {
            try log.state(of: log.leader()).cleanedThrough == Offset(4)
        }
        try carryOut(plan(log), in: log)
        try expectEqual(
            returned(in: log),
            [
                "0 =true", "1 commit", "2 =false", "3 abort", "4 =open", "5 abort",
            ]
        )
        try producer.end(commits: true)
    }

    @Test func `records that are only in the bucket are copied`() throws {
        let cluster = try TieredCluster(3, seed: 5) { $0.broker.cleaner.backoffMilliseconds = 100 }
        try cluster.createTopic(Changelog.topic, ["local.retention.bytes": "1"])
        let (log, long) = (Changelog(on: cluster.nodes), String(repeating: ".", count: 900))
        for number in 0..<12 { try log.put("key", "\(number)" + long) }
        try cluster.flush()
        try log.wait("the oldest records are only remote") {
            try log.inspect(log.leader(), \.log.lacksPrefix) == true
        }
        // Nothing is due, so no replica downloads its prefix for long before the undo.
        try log.alter(["cleanup.policy": "compact", "min.compaction.lag.ms": "3600000"])
        try carryOut(plan(log), in: log)
        try expectEqual(returned(in: log), (0..<12).map { "\($0) key=\($0)" + long })
    }
}
