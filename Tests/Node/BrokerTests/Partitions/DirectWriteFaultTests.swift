import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Partitions

/// Batches that are only in their segments, through restarts, changes of leader and faults of the disk.
struct DirectWriteFaultTests {
    enum Ending: CaseIterable {
        case stop, kill, powerCut
    }

    private static let smallSegments = ["log.segment.bytes": "20000"]

    private static func end(_ machine: Machine, by ending: Ending) throws {
        switch ending {
        case .stop: try machine.stop()
        case .kill: machine.kill()
        case .powerCut: machine.disk.cutPower()
        }
    }

    @Test(arguments: [1, 3], Ending.allCases)
    func `referenced batches survive restarts`(nodes: Int, ending: Ending) throws {
        let cluster = try DirectWriteCluster(nodes, brokerConfigs: Self.smallSegments)
        for round in 0..<3 {
            try cluster.produce(2)
            if round == 1 { for machine in cluster.nodes.up { try cluster.nodes.flush(machine) } }
            try cluster.produce(2, bytes: 300)
            try cluster.produce(3)
            expectEqual(cluster.count(\.writes, on: try unwrap(cluster.leader())), 5)
            for machine in cluster.nodes.machines { try Self.end(machine, by: ending) }
            for machine in cluster.nodes.machines { machine.start() }
            for machine in cluster.nodes.machines { try machine.waitReady() }
            try cluster.waitForLeaders()
        }
        try cluster.expectAllStored()
        for machine in cluster.nodes.machines {
            expectTrue(!machine.disk.exists("/data/quarantine"))
        }
    }

    /// The fourth large batch begins a segment, after a small one that is only in the WAL.
    @Test(arguments: 1...12)
    func `a power cut at any step of a direct write loses nothing acknowledged`(step: Int) throws {
        let cluster = try DirectWriteCluster(
            1,
            seed: UInt64(step),
            brokerConfigs: Self.smallSegments
        )
        let machine = cluster[1]
        try cluster.produce(3)
        try cluster.produce(bytes: 300)
        let outstanding = cluster.makeValue(bytes: DirectWriteCluster.large)
        machine.disk.changesUntilPowerCut = step
        cluster.send(outstanding, to: machine)
        cluster.run(seconds: 1)
        machine.disk.cutPower()
        try cluster.restart(machine)
        try cluster.produce(2)
        let found = try cluster.stored(on: machine).filter { $0 != outstanding }
        let isEqual = found == cluster.acknowledged[0]
        expectTrue(isEqual)
    }

    @Test(arguments: [false, true])
    func `a new leader replaces what the old one wrote but did not commit`(
        flushesFirst: Bool
    ) throws {
        let cluster = try DirectWriteCluster(3, brokerConfigs: Self.smallSegments)
        try cluster.produce(2)
        cluster.run(seconds: 1)
        let old = try unwrap(cluster.leader())
        let others = cluster.nodes.machines.filter { $0 !== old }
        for machine in others { machine.kill() }
        let written = cluster.count(\.bytes, on: old)
        for _ in 0..<3 { cluster.send(cluster.makeValue(bytes: DirectWriteCluster.large), to: old) }
        try cluster.nodes.eventually("the old leader has written them") {
            cluster.count(\.bytes, on: old) > written + 3 * DirectWriteCluster.large
        }
        cluster.run(seconds: 1)
        if flushesFirst { try cluster.nodes.flush(old) }
        old.disk.cutPower()
        for machine in others { machine.start() }
        for machine in others { try machine.waitReady() }
        try cluster.waitForLeaders()
        // Of the same size and at the same offset as the first that is replaced.
        try cluster.produce()
        try cluster.restart(old)
        cluster.run(seconds: 2)
        try cluster.waitForLeaders()
        try cluster.produce(3)
        cluster.run(seconds: 1)
        #expect(cluster.count(\.writes, on: old) > 0)
        old.disk.cutPower()
        try cluster.restart(old)
        expectTrue(try cluster.read(on: old) { $0.replica.storage.abstention == nil } != false)
        try cluster.expectAllStored()
    }

    @Test(arguments: [SimulatedFileSystem.Operation.write, .sync], 1...3)
    func `after a failed write or sync the batch goes through the WAL`(
        operation: SimulatedFileSystem.Operation,
        seed: Int
    ) throws {
        let cluster = try DirectWriteCluster(1, seed: UInt64(seed))
        let machine = cluster[1]
        try cluster.produce(2)
        machine.disk.failure = { failing, path in
            failing == operation && path.hasSuffix(".log") ? .inputOutput : nil
        }
        try cluster.produce()
        expectTrue(cluster.isInWAL(cluster.acknowledged[0][2], on: machine))
        expectEqual(cluster.count(\.fallbacks, on: machine), 1)
        machine.disk.failure = nil
        cluster.run(seconds: 3)
        try cluster.produce(2)
        expectEqual(cluster.count(\.writes, on: machine), 4)
        machine.disk.cutPower()
        try cluster.restart(machine)
        try cluster.expectAllStored()
    }

    @Test func `a nearly full disk takes batches through the WAL, and a full one loses none`()
        throws
    {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.produce(3)
        // No flush can adopt the first three without writing this one.
        try cluster.produce(bytes: 300)
        cluster.awaitSpaceCheck()
        machine.disk.capacity = machine.disk.usedBytes + 400 << 10
        try cluster.produce()
        expectEqual(cluster.count(\.writes, on: machine), 3)
        expectTrue(cluster.isInWAL(try unwrap(cluster.acknowledged[0].last), on: machine))
        // The flush that follows at once finds no space, and must not trim the first three.
        cluster.run(seconds: 1)
        try expectEqual(cluster.attempt(), .kafkaStorageError)
        machine.disk.cutPower()
        try cluster.restart(machine)
        machine.disk.capacity = .max
        cluster.run(seconds: 5)
        try cluster.produce(2)
        expectEqual(cluster.count(\.writes, on: machine), 2)
        try cluster.expectAllStored()
    }

    @Test(arguments: [false, true])
    func `a replica whose referenced batch is damaged abstains and is refilled`(
        losesFile: Bool
    ) throws {
        let cluster = try DirectWriteCluster(3, brokerConfigs: Self.smallSegments)
        try cluster.produce(5)
        cluster.run(seconds: 1)
        let victim = cluster[3]
        let path = try unwrap(cluster.segmentFiles(on: victim).first)
        for machine in cluster.nodes.machines { machine.kill() }
        if losesFile { victim.disk.lose(path) } else { victim.disk.damage(path) { $0[7_000] ^= 1 } }
        // With one other node it has the metadata's majority, but not the partition's.
        for machine in [cluster[1], victim] { machine.start() }
        for machine in [cluster[1], victim] { try machine.waitReady() }
        cluster.run(seconds: 5)
        try expectEqual(cluster.read(on: victim) { $0.replica.storage.abstention != nil }, true)
        expectNil(cluster.leader())
        try cluster.restart(cluster[2])
        try cluster.waitForLeaders()
        try cluster.produce()
        try cluster.expectAllStored()
        try expectEqual(cluster.read(on: victim) { $0.replica.storage.abstention == nil }, true)
    }

    @Test func `damage after the start has checked a batch leaves the replica online`() throws {
        let cluster = try DirectWriteCluster(3)
        try cluster.produce(3)
        cluster.run(seconds: 1)
        let victim = cluster[3]
        let path = try unwrap(cluster.segmentFiles(on: victim).first)
        victim.kill()
        // The check has ended when another file is used after the segment was read.
        var (isRead, isDamaged) = (false, false)
        victim.disk.failure = { [disk = victim.disk] operation, touched in
            if operation == .read, touched == path { isRead = true }
            guard isRead, !isDamaged, touched != path else { return nil }
            isDamaged = true
            disk.damage(path) { $0[7_000] ^= 1 }
            return nil
        }
        try cluster.restart(victim)
        try cluster.produce()
        cluster.run(seconds: 30)
        victim.disk.failure = nil
        try #require(isDamaged)
        let state = try cluster.read(on: victim) {
            [$0.hasFailed ? -1 : $0.log.logEndOffset.rawValue]
        }
        expectEqual(state, [4])
    }

    @Test func `alone, a partition with a damaged batch stays offline and unchanged`() throws {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.produce(3)
        let path = try unwrap(cluster.segmentFiles(on: machine).first)
        machine.kill()
        machine.disk.damage(path) { $0[7_000] ^= 1 }
        let damaged = machine.disk.contents(path)
        try cluster.restart(machine)
        cluster.run(seconds: 2)
        expectNil(cluster.leader())
        let isUnchanged = machine.disk.contents(path) == damaged
        expectTrue(isUnchanged)
        try machine.stop()
        machine.disk.damage(path) { $0[7_000] ^= 1 }
        try cluster.restart(machine)
        try cluster.expectAllStored()
    }

    @Test func `a read error at a start is retried`() throws {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.produce(3)
        machine.kill()
        var failures = 2
        machine.disk.failure = { operation, path in
            guard operation == .read, path.hasSuffix(".log"), path.contains("/t-0/"), failures > 0
            else { return nil }
            failures -= 1
            return .inputOutput
        }
        try cluster.restart(machine)
        try cluster.expectAllStored()
        expectEqual(failures, 0)
    }
}
