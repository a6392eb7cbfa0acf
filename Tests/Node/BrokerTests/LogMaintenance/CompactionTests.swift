import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import Coordination
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

struct CompactionTests {
    @Test func `an idle topic is compacted, and loses its tombstones but for its last record`()
        throws
    {
        let log = try Changelog(seed: 1)
        try log.produce([("a", "1"), ("b", "1"), ("a", "2"), ("b", nil), ("c", nil)])
        try log.expectEverywhere(["a=2", "b", "c"])
        log.run(2_500)
        for machine in log.cluster.up {
            try expectEqual(log.read(from: machine), ["a=2", "b", "c"])
        }
        // The tombstone's time is replicated: the next leader knows it.
        try log.leader().kill()
        try log.expectEverywhere(["a=2", "c"])
        // Then nothing more is proposed.
        let leader = try log.leader()
        let last = try log.inspect(leader) { $0.replica.info.lastIndex }
        log.run(5_000)
        try expectEqual(log.inspect(leader) { $0.replica.info.lastIndex }, last)
        try log.expectEverywhere(["a=2", "c"])
        try log.put("d", "1")
        try log.expectEverywhere(["a=2", "d=1"])
    }

    /// Large batches are otherwise sent as regions of their file.
    @Test(arguments: [1, 100_000])
    func `a reader passes the removed end of the last batch`(valueBytes: Int) throws {
        let log = try Changelog(seed: 1, isStandalone: true)
        let value = String(repeating: "x", count: valueBytes)
        try log.produce([("b", "1"), ("a", value), ("b", nil), ("c", nil)])
        try log.expectEverywhere(["a=" + value, "c"])
        try expectEqual(log.position(), 4)
        try log.dropLastRecord()
        try log.expectEverywhere(["a=" + value])
        for start: Offset in 0..<4 { try expectEqual(log.position(from: start), 4) }
    }

    @Test(arguments: [false, true])
    func `a replica that was away beyond tombstone removal leads, and no key returns`(
        needsSnapshot: Bool
    ) throws {
        let log = try Changelog(seed: 2, [:]) { $0.broker.directWrites = .never }
        let (cluster, away) = (log.cluster, log.cluster.machine(3))
        try log.produce([("deleted", "old"), ("kept", "old")])
        try log.expectEverywhere(["deleted=old", "kept=old"])
        try away.stop()
        try log.alter(Changelog.compacted)
        try log.produce([("deleted", nil), ("kept", "new")])
        // More than the write-ahead log keeps for a follower.
        for _ in 0..<(needsSnapshot ? 30 : 0) {
            try log.put("filler", String(repeating: "x", count: 100_000))
        }
        try log.put("filler", nil)
        try log.expectEverywhere(["kept=new", "filler"])
        away.start()
        try away.waitReady()
        try log.wait("it serves") {
            let served = try log.read(from: away)
            #expect(served?.contains("deleted=old") != true)
            return served == ["kept=new", "filler"]
        }
        expectEqual(away.disk.paths.contains { $0.contains("snapshot-") }, needsSnapshot)
        try Self.transfer(log, to: away)
        try log.put("later", "1")
        try log.expectEverywhere(["kept=new", "later=1"])
        expectEqual(cluster.up.count, 3)
    }

    private static func transfer(_ log: Changelog, to target: Machine) throws {
        let id = ReplicaID(node: target.id)
        try log.wait("node \(target.id) leads") {
            let leader = try log.leader()
            _ = try log.inspect(leader) { (try? $0.replica.transferLeadership(to: id)) != nil }
            return leader === target
        }
    }

    @Test func `a replica that has not cleaned neither serves nor keeps leading`() throws {
        let log = try Changelog(seed: 3, [:])
        let stale = log.cluster.machine(3)
        try log.put("deleted", "old")
        try log.expectEverywhere(["deleted=old"])
        try stale.stop()
        try log.alter(Changelog.compacted.merging(["delete.retention.ms": "600000"]) { $1 })
        try log.put("deleted", nil)
        try log.wait("the tombstone's time runs") {
            try log.state(of: log.leader()).cleanEverywhere == Offset(2)
        }
        stale.failRewrites(true)
        stale.start()
        try stale.waitReady()
        try log.wait("it has caught up") {
            try expectNil(log.read(from: stale))
            return try log.state(of: stale).isStale
        }
        try Self.transfer(log, to: stale)
        try expectNil(log.read(from: stale))
        try log.wait("it hands over") { try log.leader() !== stale }
        stale.failRewrites(false)
        try log.expectEverywhere(["deleted"])
    }

    @Test(arguments: [true, false])
    func `a replica that is cut off stops serving before it knows`(leads: Bool) throws {
        let log = try Changelog(
            seed: 10,
            Changelog.compacted.merging(["delete.retention.ms": "200"]) { $1 }
        )
        try log.put("key", "value")
        try log.expectEverywhere(["key=value"])
        let leader = try log.leader()
        let cut = try unwrap(log.cluster.up.first { ($0 === leader) == leads })
        for other in log.cluster.up where other !== cut {
            log.cluster.simulation.network.cutOff(from: "node\(other.id)", to: "node\(cut.id)")
        }
        log.run(20)
        try expectEqual(log.inspect(cut) { $0.replica.info.leader?.node }, leader.id)
        try expectNil(log.read(from: cut))
    }

    @Test func `a live replica that cannot clean holds the tombstones back`() throws {
        let log = try Changelog(seed: 4)
        let slow = log.cluster.machine(2)
        slow.failRewrites(true)
        try log.produce([("key", "old"), ("key", nil), ("last", "1")])
        log.run(8_000)
        try expectEqual(log.read(from: slow), ["key=old", "key", "last=1"])
        try expectEqual(log.read(from: log.cluster.machine(1)), ["key", "last=1"])
        let metrics = try unwrap(slow.node).metrics.prometheusText()
        expectContains(metrics, "chronik_cleaner_pending_partitions 1\n")
        expectTrue(!metrics.contains("chronik_cleaner_failures_total 0\n"))
        slow.failRewrites(false)
        try log.expectEverywhere(["last=1"])
    }

    @Test func `records stay in the active segment, and for the shortest lag`() throws {
        let log = try Changelog(seed: 5, ["cleanup.policy": "compact", "retention.ms": "100"])
        try log.produce([("key", "1"), ("key", "2")])
        log.run(3_000)
        try expectEqual(log.read(from: log.leader()), ["key=1", "key=2"])
        try log.alter(["segment.ms": "100", "min.compaction.lag.ms": "8000"])
        log.run(4_000)
        try expectEqual(log.read(from: log.leader()), ["key=1", "key=2"])
        try log.expectEverywhere(["key=2"])
    }

    @Test func `full segments are compacted although their records were in memory`() throws {
        let log = try Changelog(seed: 6, ["cleanup.policy": "compact", "segment.bytes": "200"])
        for n in 0..<9 { try log.put("key", "\(n)") }
        try log.wait("all but the last segments are compacted") {
            let records = try log.read(from: log.leader())
            return records?.last == "key=8" && records?.contains("key=3") == false
        }
    }

    @Test func `the policy changes in both directions, with what each refuses`() throws {
        let log = try Changelog(seed: 7, [:])
        try log.produce([(nil, "keyless"), ("key", "1"), ("key", "2")])
        try log.alter(Changelog.compacted)
        let refused = try log.produce([("key", "3"), (nil, "keyless")])
        expectEqual(refused.errorCode, ErrorCode.invalidRecord.rawValue)
        expectEqual(refused.recordErrors.map(\.batchIndex), [1])
        try expectEqual(log.deleteRecords(before: 1), .policyViolation)
        try log.expectEverywhere(["=keyless", "key=2"])

        try log.alter(["cleanup.policy": "compact,delete"])
        try expectEqual(log.deleteRecords(before: 1), ErrorCode.none)
        try log.expectEverywhere(["key=2"])

        try log.alter(["cleanup.policy": "delete"])
        try log.produce([("key", "3"), (nil, "keyless")])
        log.run(3_000)
        try log.expectEverywhere(["key=2", "key=3", "=keyless"])

        try log.alter(["cleanup.policy": "compact,delete", "retention.ms": "100"])
        try log.expectEverywhere([])
    }

    @Test func `an idempotent producer goes on after its records are gone and all restart`() throws
    {
        let log = try Changelog(seed: 8)
        for sequence: Int32 in 0..<3 {
            try log.produce([("key", "\(sequence)")], sequence: sequence)
        }
        try log.put("key", nil)
        try log.expectEverywhere(["key"])
        for machine in log.cluster.machines { machine.kill() }
        for machine in log.cluster.machines { machine.start() }
        for machine in log.cluster.machines { try machine.waitReady() }
        try expectEqual(log.produce([("key", "2")], sequence: 2).baseOffset, 2)
        let skipping = try log.produce([("key", "4")], sequence: 4)
        expectEqual(skipping.errorCode, ErrorCode.outOfOrderSequenceNumber.rawValue)
        try expectEqual(log.produce([("key", "3")], sequence: 3).baseOffset, 4)
        try log.expectEverywhere(["key=3"])
    }

    @Test func `a deleted topic leaves nothing, wherever its pass was`() throws {
        for delay: Int64 in [0, 2, 5] {
            let log = try Changelog(seed: 11 + UInt64(delay), [:])
            try log.cluster.keepNothingForUndo()
            for _ in 0..<4 { try log.produce((0..<200).map { (key: "key \($0)", value: "value") }) }
            try log.alter(Changelog.compacted)
            let leader = try log.leader()
            try log.wait("passes run") { try log.state(of: leader).cleanedThrough > .zero }
            log.run(delay)
            try #require(log.state(of: leader).needsCleaning)
            try log.cluster.deleteTopic(Changelog.topic)
            log.run(2_000)
            for machine in log.cluster.up {
                expectTrue(!machine.hasFiles(of: Changelog.topic))
                let metrics = try unwrap(machine.node).metrics.prometheusText()
                expectContains(metrics, "chronik_cleaner_pending_partitions 0\n")
                expectContains(metrics, "chronik_cleaner_failures_total 0\n")
            }
        }
    }

    @Test func `nothing is compacted before feature level 2`() throws {
        let log = try Changelog(seed: 9, [:]) { settings in
            settings.broker.maxFeatureLevel = .initial
            settings.broker.brokerConfigs = [
                "log.cleanup.policy": "compact", "log.cleaner.max.compaction.lag.ms": "100",
            ]
        }
        try expectEqual(log.alter(["cleanup.policy": "delete,compact"]), .invalidConfig)
        try log.produce([("key", "1"), ("key", "2")])
        log.run(3_000)
        for machine in log.cluster.machines {
            try expectEqual(log.inspect(machine) { $0.log.sections[.compaction] == nil }, true)
            try machine.stop()
            machine.support(.level2)
            machine.start()
            try machine.waitReady()
            if machine.id < 3 { log.run(1_000) }
        }
        try log.expectEverywhere(["key=2"])
        // The broker's default does not reach its own topics.
        let shard = try unwrap(log.cluster.machine(1).node).admin.shards[0]
        let found = try log.cluster.perform { _ in await shard.readEach { $0.usesCompaction } }
        expectEqual(found[MetadataPartition.id], false)
    }

    @Test func `a malformed request for cleaned offsets gets no response`() async {
        func serve(_ payload: ByteSlice) async -> ByteSlice? {
            await CleanedOffsets(maintenance: []).routes[0].serve(payload, from: 2)
        }
        let request = CleanedOffsets.call.request.encode([4, 9])
        let response = await serve(request)
        let offsets = response.flatMap { try? CleanedOffsets.call.response.decode($0) }
        expectEqual(offsets, [Offset(-1), Offset(-1)])
        for bad in [request.prefix(17), ByteSlice(request.array + [0]), ByteSlice([255, 255])] {
            await expectNil(serve(bad))
        }
    }
}
