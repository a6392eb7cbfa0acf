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
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// Which batches bypass the WAL, and what that saves.
struct DirectWriteTests {
    @Test(arguments: [1, 3])
    func `with 256 KiB batches on 4 partitions each node writes a byte about once`(
        nodes: Int
    ) throws {
        let cluster = try DirectWriteCluster(nodes, partitions: 4, limits: DirectWriteLimits())
        let before = cluster.nodes.machines.map(\.disk.writtenBytes)
        let (batches, bytes) = (12, 256 << 10)
        try cluster.produceToAll(batches: batches, bytes: bytes)
        cluster.run(seconds: 1)
        let produced = 4 * batches * bytes
        for (machine, before) in zip(cluster.nodes.machines, before) {
            try cluster.nodes.flush(machine)
            let ratio = Double(machine.disk.writtenBytes - before) / Double(produced)
            #expect((1...1.15).contains(ratio), "node \(machine.id)")
            #expect(cluster.count(\.bytes, on: machine) >= produced, "node \(machine.id)")
        }
        try cluster.expectAllStored()
    }

    @Test func `many partitions with small batches share their syncs`() throws {
        let cluster = try DirectWriteCluster(1, partitions: 48, limits: DirectWriteLimits()) {
            $0.wal = WALConfiguration(
                directory: "/data/wal",
                fileBytes: 1 << 20,
                totalBytes: 8 << 20
            )
        }
        let before = cluster[1].disk.syncs
        try cluster.produceToAll(batches: 4, bytes: 4 << 10)
        expectEqual(cluster.count(\.writes, on: cluster[1]), 0)
        #expect(cluster[1].disk.syncs - before < 48 * 4 / 2)
    }

    @Test func `only large batches stay out of the WAL, and all keep their order`() throws {
        let cluster = try DirectWriteCluster(3, brokerConfigs: ["log.segment.bytes": "20000"])
        for round in 0..<8 {
            try cluster.produce(1 + round % 3, bytes: 200)
            try cluster.produce()
            cluster.run(seconds: 1)
            let values = cluster.acknowledged[0]
            for machine in cluster.nodes.machines {
                expectTrue(cluster.isInWAL(values[values.count - 2], on: machine))
                expectTrue(!cluster.isInWAL(values[values.count - 1], on: machine))
            }
        }
        try cluster.expectAllStored()
        expectEqual(cluster.segmentFiles(on: cluster[1]).count, 3)
    }

    @Test(arguments: [1, 3])
    func `held at level 1 a node writes no reference`(nodes: Int) throws {
        let cluster = try DirectWriteCluster(nodes) {
            if $0.broker.nodeID == 1 { $0.broker.maxFeatureLevel = .initial }
        }
        try cluster.produce(3)
        cluster.run(seconds: 1)
        for machine in cluster.nodes.machines {
            expectEqual(cluster.count(\.writes, on: machine), 0)
            expectTrue(cluster.acknowledged[0].allSatisfy { cluster.isInWAL($0, on: machine) })
        }
    }

    @Test func `a WAL that does not sync gets no reference`() throws {
        let cluster = try DirectWriteCluster(1) { $0.wal.syncs = false }
        try cluster.produce(3)
        expectEqual(cluster.count(\.writes, on: cluster[1]), 0)
    }

    @Test func `a partition that falls idle is flushed, so that its segment is released`() throws {
        let cluster = try DirectWriteCluster(1)
        try cluster.produce(2)
        try expectEqual(cluster.read(on: cluster[1]) { $0.log.hasWrittenAhead }, true)
        cluster.run(seconds: 7)
        try expectEqual(cluster.read(on: cluster[1]) { $0.log.hasWrittenAhead }, false)
        try expectEqual(cluster.read(on: cluster[1]) { $0.log.flushedOffset }, Offset(2))
    }

    @Test func `a flush that meets a direct write waits for it`() throws {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.produce(2)
        machine.platform?.holdUp(workers: "segments", for: .milliseconds(100))
        cluster.send(cluster.makeValue(bytes: DirectWriteCluster.large), to: machine)
        try cluster.nodes.eventually("the write is at the worker") {
            (try? cluster.read(on: machine) { $0.log.isWritingDirectly }) == true
        }
        try cluster.nodes.flush(machine)
        let flushed = try unwrap(try cluster.read(on: machine) { $0.log.flushedOffset })
        #expect(flushed >= Offset(2))
    }

    @Test func `a batch that waits for a stalled worker goes through the WAL`() throws {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.produce()
        // The flush has this batch to write, so direct writes wait for it.
        try cluster.produce(bytes: 300)
        machine.platform?.holdUp(workers: "segments", for: .seconds(30))
        _ = try cluster.read(on: machine) { $0.events.flusher.requestFlush($0) }
        try cluster.produce(3)
        // After the first, the others do not even wait.
        expectEqual(cluster.count(\.fallbacks, on: machine), 1)
        expectTrue(
            cluster.acknowledged[0].suffix(3).allSatisfy { cluster.isInWAL($0, on: machine) }
        )
        cluster.run(seconds: 31)
        try cluster.produce()
        expectEqual(cluster.count(\.writes, on: machine), 2)
        try cluster.expectAllStored()
    }

    /// A node that has just written its first round.
    private func makeClusterInRounds() throws -> DirectWriteCluster {
        var limits = DirectWriteCluster.limits
        limits.rounds.backlogNanoseconds = 0
        limits.rounds.backlogBytes = 0
        limits.rounds.leastPartitionBytes = 1
        let cluster = try DirectWriteCluster(1, limits: limits)
        try cluster.nodes.eventually("the node writes in rounds") {
            (try? cluster.produce()) != nil && cluster.count(\.rounds, on: cluster[1]) > 0
        }
        return cluster
    }

    @Test func `a round does not wait for a slow exclusive job`() throws {
        let cluster = try makeClusterInRounds()
        let (machine, clock) = (cluster[1], cluster.nodes.simulation.clock)
        machine.platform?.holdUp(workers: "segments", for: .seconds(3))
        for shard in try unwrap(machine.node).admin.shards {
            shard.dataDisk.segmentWriter.execute {}
        }
        let start = clock.monotonicNanoseconds
        try cluster.produce()
        #expect(clock.monotonicNanoseconds - start < .milliseconds(300))
        expectTrue(
            cluster.acknowledged[0].suffix(1).allSatisfy { cluster.isInWAL($0, on: machine) }
        )
        cluster.run(seconds: 4)
        try cluster.expectAllStored()
    }

    @Test func `failed rounds and flushes add nothing to the rate that paces produces`() throws {
        let cluster = try makeClusterInRounds()
        let (machine, clock) = (cluster[1], cluster.nodes.simulation.clock)
        let meter = try unwrap(machine.node).admin.shards[0].writing.flushMeter
        machine.disk.failure = { operation, path in
            operation == .write && path.hasPrefix("/data/topics/t-0/") ? .inputOutput : nil
        }
        let end = clock.monotonic + .seconds(1)
        let before = meter.bytesPerSecond(at: end)
        try cluster.produce()
        cluster.run(seconds: 1)
        expectEqual(cluster.count(\.fallbacks, on: machine), 1)
        #expect(meter.bytesPerSecond(at: end) <= before)
    }

    @Test func `a topic that is deleted during a direct write leaves no file`() throws {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.nodes.keepNothingForUndo()
        machine.platform?.holdUp(workers: "segments", for: .seconds(1))
        cluster.send(cluster.makeValue(bytes: DirectWriteCluster.large), to: machine)
        try cluster.nodes.eventually("the write is at the worker") {
            (try? cluster.read(on: machine) { $0.log.isWritingDirectly }) == true
        }
        try cluster.nodes.deleteTopic(DirectWriteCluster.topic)
        cluster.run(seconds: 10)
        expectTrue(!machine.hasFiles(of: DirectWriteCluster.topic))
    }
}

struct DirectWritePolicyTests {
    private static func costs(microseconds: Int64, megabytesPerSecond: Int) -> DiskCosts {
        DiskCosts(
            syncNanoseconds: .microseconds(microseconds),
            bytesPerSecond: megabytesPerSecond * 1_000_000
        )
    }

    @Test(arguments: [(0, 1_000, 512 << 10), (400, 1_000, 800_000), (50_000, 200, 4 << 20)])
    func `the threshold follows the disk within its bounds`(
        microseconds: Int,
        megabytes: Int,
        expected: Int
    ) {
        let costs = Self.costs(microseconds: Int64(microseconds), megabytesPerSecond: megabytes)
        let policy = DirectWritePolicy(DirectWriteLimits())
        for (bytes, isTaken) in [(expected, true), (expected - 1, false)] {
            let offer = EntryOffer(bytes: bytes, largestEntryBytes: 60_000)
            expectEqual(policy.takes(offer, costs: costs, now: 0), isTaken)
        }
        let absurd = DiskCosts(syncNanoseconds: .max, bytesPerSecond: .max)
        expectEqual(policy.threshold(for: absurd), 4 << 20)
    }

    @Test func `a large batch goes through the WAL while the disk has bandwidth to spare`() {
        let costs = Self.costs(microseconds: 100, megabytesPerSecond: 200)
        let large = EntryOffer(bytes: 250_000, largestEntryBytes: 250_000)
        var limits = DirectWriteLimits()
        limits.prefersWALWhileIdle = true
        var policy = DirectWritePolicy(limits)
        for count in 1...10 {
            policy.count(large, costs: costs, now: 0)
            expectEqual(policy.takes(large, costs: costs, now: 0), (count == 10))
        }
        expectTrue(policy.takes(large, costs: costs, now: MonotonicTime(.seconds(4))))
        expectTrue(!policy.takes(large, costs: costs, now: MonotonicTime(.seconds(5))))
    }

    @Test func `a large batch is taken unless many partitions write directly`() {
        let slow = Self.costs(microseconds: 5_000, megabytesPerSecond: 200)
        let large = EntryOffer(bytes: 192 << 10, largestEntryBytes: 192 << 10)
        let now = MonotonicTime(.seconds(100))
        var policy = DirectWritePolicy(DirectWriteLimits())
        expectTrue(policy.limits.mayTake(large))
        expectTrue(!policy.limits.mayTake(EntryOffer(bytes: 300_000, largestEntryBytes: 60_000)))
        for _ in 0..<8 { policy.countWrite(now: now, previous: nil) }
        for _ in 0..<100 { policy.countWrite(now: now + 1, previous: now) }
        expectTrue(policy.takes(large, costs: slow, now: now + 1))
        policy.countWrite(now: now + 2, previous: now - 1)
        expectTrue(!policy.takes(large, costs: slow, now: now + 2))
        expectTrue(!policy.takes(large, costs: slow, now: now + .seconds(1)))
        expectTrue(policy.takes(large, costs: slow, now: now + .seconds(2)))
    }
}
