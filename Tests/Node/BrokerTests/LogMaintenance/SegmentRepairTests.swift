import Admin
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
@testable import LogMaintenance
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Whole nodes whose segments are damaged while they run.
struct SegmentRepairTests {
    @Test(arguments: [7, 11, 15, 26, 90])
    func `a read finds a flipped bit, and only its batch is fetched from a peer`(byte: Int) throws {
        let cluster = try DamagedCluster()
        try cluster.restart()
        let node = cluster.leader
        let length = try cluster.place(of: 14, on: node).bytes.count
        try cluster.flip(14, on: node, byte: byte)
        try expectEqual(cluster.fetch(14, from: node).error, .kafkaStorageError)
        try cluster.wait(node, for: \.segmentsRepaired, toReach: 1)
        expectEqual(cluster.counter(node, \.repairedBytes), length)
        expectEqual(cluster.counter(node, \.damageFound), 1)
        try cluster.restart()
        try expectEqual(cluster.stored(node), cluster.values)
        try expectEqual(cluster.served(by: node), cluster.values)
    }

    enum Harm: CaseIterable { case cut, emptied, deleted, wiped }

    @Test(arguments: Harm.allCases, [14, 38] as [Int64])
    func `an old or the newest segment heals from peers that have it in memory only`(
        harm: Harm,
        offset: Int64
    ) throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.nodes.flush(cluster[1])
        try #require(try cluster.segments(2) + cluster.segments(3) == [])
        let (path, bytes) = try cluster.place(of: offset, on: 1)
        switch harm {
        case .cut: cluster[1].disk.damage(path) { $0.removeSubrange((bytes.lowerBound + 70)...) }
        case .emptied: cluster[1].disk.damage(path) { $0 = [] }
        case .deleted: try cluster[1].disk.remove(path)
        case .wiped: cluster[1].disk.damage(path) { $0 = $0.map { _ in 0 } }
        }
        // A flush would write the last block of the newest segment again, from memory.
        if harm != .wiped { try cluster.produce(5) }
        try cluster.nodes.flush(cluster[1])
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
        try cluster.restart()
        try expectEqual(cluster.stored(1), cluster.values)
    }

    @Test func `a file that is missing at a start is fetched without a read`() throws {
        let cluster = try DamagedCluster()
        try cluster.flush()
        let path = try cluster.place(of: 14, on: 2).path
        cluster[2].damage = { try $0.remove(path) }
        try cluster.restart()
        try cluster.wait(2, for: \.segmentsRepaired, toReach: 1)
        try expectEqual(cluster.stored(2), cluster.values)
    }

    @Test func `a range that no single peer has whole heals from several`() throws {
        let cluster = try DamagedCluster()
        try cluster.flush()
        for (node, offsets) in [(1, [13, 14, 15]), (2, [13, 15, 16]), (3, [14, 16])] {
            for offset in offsets { try cluster.flip(Int64(offset), on: NodeID(Int32(node))) }
        }
        try cluster.restart()
        try expectEqual(cluster.fetch(13, from: 1).error, .kafkaStorageError)
        for node in [1, 2, 3] as [NodeID] {
            try cluster.wait(node, for: \.segmentsRepaired, toReach: 1)
            try expectEqual(cluster.stored(node), cluster.values)
        }
    }

    @Test(arguments: [1, 3])
    func `without a good copy just those offsets fail, and leadership rests`(count: Int) throws {
        let cluster = try DamagedCluster(count)
        try cluster.flush()
        for machine in cluster.nodes.machines { try cluster.flip(14, on: machine.id, byte: 16) }
        try cluster.restart()
        try expectEqual(cluster.fetch(14, from: cluster.leader).error, .kafkaStorageError)
        cluster.run(seconds: 25)
        let terms = try cluster.nodes.terms(of: "orders")
        for _ in 0..<10 {
            try expectEqual(cluster.fetch(14, from: cluster.leader).error, .kafkaStorageError)
            try cluster.produce(1)
            cluster.run(seconds: 3)
        }
        try expectEqual(cluster.nodes.terms(of: "orders"), terms)
        for offset in [13, 15, 45] {
            try expectEqual(
                cluster.fetch(Int64(offset), from: cluster.leader).first,
                cluster.values[offset]
            )
        }
        for machine in cluster.nodes.machines {
            try expectEqual(cluster.damage(machine.id), [14..<15])
            expectEqual(cluster.counter(machine.id, \.damageFound), 1)
        }

        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = 15
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = ("orders", [partition])
        var request = DeleteRecordsRequest()
        request.topics = [topic]
        _ = try cluster.nodes.ask(request, version: 2, of: cluster[cluster.leader])
        try cluster.nodes.finalizeHiding()
        for machine in cluster.nodes.machines {
            try cluster.wait(machine.id, for: \.segmentsRepaired, toReach: 1)
            expectTrue(try cluster.damage(machine.id).isEmpty)
        }
    }

    @Test func `a damaged replica gives leadership up and gets it back only once repaired`() throws
    {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        try #require(cluster.leader == 1)
        cluster[1].disk.failure = { operation, path in
            operation == .write && path.hasPrefix("/data/topics/orders") && path.hasSuffix(".log")
                ? .inputOutput : nil
        }
        try cluster.flip(14, on: 1)
        try cluster.nodes.eventually("another node leads") { cluster.leader > 1 }
        var hasLed = cluster.nodes.simulation.run(for: .seconds(25)) { cluster.leader == 1 }
        let admin = try unwrap(cluster[1].node).admin
        let outcome = try cluster.nodes.perform { _ in
            await admin.transferLeadership(topic: "orders", partition: 0, to: 1)
        }
        expectEqual(
            outcome,
            .targetUnavailable(reason: "node 1 has damaged segments of the partition")
        )
        for _ in 0..<2 {
            let gone = cluster[cluster.leader]
            gone.kill()
            if cluster.nodes.simulation.run(for: .seconds(8), until: { cluster.leader == 1 }) {
                hasLed = true
            }
            try #require(cluster.leader != gone.id && cluster.leader > 0)
            gone.start()
            try gone.waitReady()
            cluster.run(seconds: 2)
        }
        expectTrue(!hasLed)
        cluster[1].disk.failure = nil
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
        try cluster.nodes.eventually("the preferred replica leads") { cluster.leader == 1 }
    }

    @Test(arguments: [FeatureLevel.initial, .level2])
    func `a damaged leader does not keep a follower from its snapshot`(level: FeatureLevel) throws {
        let cluster = try DamagedCluster(records: 0) { $0.broker.maxFeatureLevel = level }
        cluster[3].kill()
        try cluster.produce(40)
        try cluster.flush()
        for node in [1, 2] as [NodeID] {
            try cluster.on(node) {
                $0.replica.truncatePrefix(through: LogIndex($0.log.flushedRaftIndex))
            }
        }
        try cluster.flip(14, on: 1)
        cluster[3].start()
        try cluster[3].waitReady()
        try cluster.wait(1, for: \.damageFound, toReach: 1)
        try cluster.nodes.eventually("the follower has a log") {
            cluster[3].disk.exists("/data/topics/orders-0/checkpoint")
        }
        cluster.run(seconds: 1)
        try expectEqual(cluster.stored(3), cluster.values)
    }

    @Test func `damage that has expired on the peers moves the start no further than itself`()
        throws
    {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        for node in [2, 3] as [NodeID] {
            try cluster.on(node) { $0.log.deleteRecords(before: Offset(30)) }
        }
        try cluster.flip(14, on: 1)
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
        try expectEqual(cluster.on(1) { $0.log.logStartOffset }, Offset(15))
        try expectEqual(Array(cluster.stored(1).suffix(25)), Array(cluster.values[15...]))
    }

    @Test func `nothing expires while a replica that may have the range is away`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        try cluster.on(2) { $0.log.deleteRecords(before: Offset(30)) }
        cluster[3].kill()
        try cluster.flip(14, on: 1)
        cluster.run(seconds: 10)
        try expectEqual(cluster.damage(1), [14..<15])
        cluster[3].start()
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
        try expectEqual(cluster.on(1) { $0.log.logStartOffset }, .zero)
        try expectEqual(cluster.stored(1), cluster.values)
    }

    @Test func `a repair waits for free space`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        let disk = cluster[2].disk
        disk.capacity = disk.usedBytes + (3 << 19)
        try cluster.flip(14, on: 2)
        cluster.run(seconds: 10)
        try expectEqual(cluster.damage(2), [14..<15])
        disk.capacity = .max
        try cluster.wait(2, for: \.segmentsRepaired, toReach: 1)
        try expectEqual(cluster.stored(2), cluster.values)
    }

    @Test func `below feature level 2 damaged replicas pass leadership ever more rarely`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000) {
            $0.broker.maxFeatureLevel = .initial
        }
        try cluster.flush()
        for machine in cluster.nodes.machines { try cluster.flip(14, on: machine.id) }
        cluster.run(seconds: 120)
        let before = try cluster.nodes.terms(of: "orders")[0]
        cluster.run(seconds: 60)
        let after = try cluster.nodes.terms(of: "orders")[0]
        #expect(after.rawValue - before.rawValue <= 3)
        try cluster.produce(1)
    }

    @Test func `the metadata heals like any partition`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        let segment = try unwrap(cluster.segments(2, of: MetadataPartition.id).first)
        cluster[2].disk.damage(segment.files.logPath) { $0[70] ^= 1 }
        try cluster.wait(2, for: \.segmentsRepaired, toReach: 1)
        try cluster.restart()
        expectTrue(cluster[2].topic("orders") != nil)
        expectTrue(cluster.counter(2, \.damageFound) == 0)
    }

    @Test func `damage ends when the device reads again`() throws {
        let cluster = try DamagedCluster(1)
        try cluster.restart()
        cluster[1].disk.failure = { operation, path in
            operation == .read && path.hasSuffix(".log") ? .inputOutput : nil
        }
        try expectEqual(cluster.fetch(0, from: 1).error, .kafkaStorageError)
        try cluster.wait(1, for: \.damageFound, toReach: 1)
        cluster[1].disk.failure = nil
        cluster.run(seconds: 2)
        expectTrue(try cluster.damage(1).isEmpty)
        try expectEqual(cluster.served(by: 1), cluster.values)
    }

    @Test func `below feature level 2 nothing is rewritten, and the upgrade heals it`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000) {
            $0.broker.maxFeatureLevel = .initial
        }
        try cluster.flush()
        try cluster.flip(14, on: 1)
        try cluster.nodes.eventually("another node leads") { cluster.leader > 1 }
        cluster.run(seconds: 5)
        try expectEqual(cluster.damage(1), [14..<15])
        expectTrue(try cluster.segments(1).allSatisfy { $0.generation == 0 })
        try cluster.restart { for machine in cluster.nodes.machines { machine.support(.level2) } }
        try cluster.wait(1, for: \.segmentsRepaired, toReach: 1)
        try expectEqual(cluster.stored(1), cluster.values)
    }
}
