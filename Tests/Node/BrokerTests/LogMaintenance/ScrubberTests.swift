import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore

/// What a node finds and repairs by itself, without any client reading.
struct ScrubberTests {
    enum Harm: CaseIterable {
        case flipped, cut, deleted

        func apply(to path: String, on disk: SimulatedFileSystem) throws {
            switch self {
            case .flipped: disk.damage(path) { $0[$0.count - 2] ^= 1 }
            case .cut: disk.damage(path) { $0.removeLast(3) }
            case .deleted: try disk.remove(path)
            }
        }
    }

    @Test(arguments: Harm.allCases)
    func `indexes are rebuilt without a peer, also at feature level 1`(harm: Harm) throws {
        let cluster = try DamagedCluster(1, scrubMilliseconds: 2_000) {
            $0.broker.maxFeatureLevel = .initial
        }
        try cluster.flush()
        let (segments, disk) = (try cluster.segments(1), cluster[1].disk)
        let newest = try unwrap(segments.last).files
        let paths = [
            segments[0].files.indexPath, segments[1].files.timeIndexPath, newest.indexPath,
        ]
        let before = paths.map(disk.contents)
        for path in paths { try harm.apply(to: path, on: disk) }
        try cluster.wait(1, for: \.indexesRebuilt, toReach: 3)
        expectEqual(paths.map(disk.contents), before)
        try cluster.produce(3)
        try cluster.restart()
        try cluster.wait(1, for: \.scrubPasses, toReach: 2)
        expectEqual(cluster.counter(1, \.indexesRebuilt), 0)
        expectEqual(cluster.counter(1, \.damageFound), 0)
        expectEqual(disk.contents("/data/topics/orders-0/checkpoint")[4...5], [0, 3])
        try expectEqual(cluster.served(by: 1), cluster.values)
    }

    @Test func `a read that finds an index missing has it rebuilt`() throws {
        let cluster = try DamagedCluster(1)
        try cluster.restart()
        let path = try cluster.segments(1)[1].files.indexPath
        try cluster[1].disk.remove(path)
        try expectEqual(cluster.fetch(14, from: 1).first, cluster.values[14])
        try cluster.wait(1, for: \.indexesRebuilt, toReach: 1)
        expectTrue(cluster[1].disk.exists(path))
    }

    @Test(arguments: Harm.allCases, ["checkpoint", "partition.metadata"])
    func `a file that describes the log is written again`(harm: Harm, name: String) throws {
        let cluster = try DamagedCluster(1, scrubMilliseconds: 2_000)
        try cluster.flush()
        let (path, disk) = ("/data/topics/orders-0/" + name, cluster[1].disk)
        let before = disk.contents(path)
        try harm.apply(to: path, on: disk)
        try cluster.nodes.eventually("\(name) is as it was") { disk.contents(path) == before }
        try cluster.wait(1, for: \.filesRestored, toReach: 1)
    }

    @Test func `a partition's whole directory comes back under a running node`() throws {
        let cluster = try DamagedCluster(scrubMilliseconds: 2_000)
        try cluster.flush()
        let count = try cluster.segments(2).count
        try cluster[2].disk.removeTree("/data/topics/orders-0")
        try cluster.wait(2, for: \.segmentsRepaired, toReach: count)
        try cluster.restart()
        try expectEqual(cluster.stored(2), cluster.values)
    }

    @Test func `an interval of 0 turns it off`() throws {
        let cluster = try DamagedCluster(1, scrubMilliseconds: 0)
        try cluster.flush()
        cluster.run(seconds: 120)
        expectEqual(cluster.counter(1, \.scrubbedBytes), 0)
        expectTrue(!cluster[1].disk.exists("/data/" + ScrubCursor.fileName))
    }

    @Test func `a pass keeps to the budget, and to its interval across a restart`() throws {
        let rate = 64 << 10
        let cluster = try DamagedCluster(1, records: 0, scrubMilliseconds: 100_000) {
            $0.broker.options.backgroundBytesPerSecond = rate
        }
        try cluster.produce(20, bytes: 60_000)
        try cluster.flush()
        cluster.run(seconds: 100)
        try cluster.nodes.eventually("the pass begins") { cluster.counter(1, \.scrubbedBytes) > 0 }
        cluster.run(seconds: 10)
        #expect(cluster.counter(1, \.scrubbedBytes) <= 12 * rate)
        try cluster.wait(1, for: \.scrubPasses, toReach: 1)
        #expect(cluster.counter(1, \.scrubbedBytes) > 20 * 60_000)
        try cluster.restart()
        cluster.run(seconds: 30)
        expectEqual(cluster.counter(1, \.scrubbedBytes), 0)
    }

    @Test func `a node that restarts more often than a segment takes gets to its end`() throws {
        let cluster = try DamagedCluster(
            1,
            records: 0,
            scrubMilliseconds: 1_000,
            segmentBytes: 1 << 30
        ) {
            $0.broker.options.backgroundBytesPerSecond = 256 << 10
        }
        try cluster.produce(100, bytes: 60_000)
        try cluster.flush()
        try cluster.flip(99, on: 1)
        var incarnations = 0
        while try cluster.damage(1).isEmpty, incarnations < 20 {
            try cluster.restart()
            cluster.run(seconds: 12)
            #expect(cluster.counter(1, \.scrubbedBytes) < 5 << 20)
            incarnations += 1
        }
        #expect((2..<20).contains(incarnations))
    }

    @Test func `a damaged progress file only schedules a new pass`() throws {
        let simulation = Simulation(seed: 1)
        defer { withExtendedLifetime(simulation) {} }
        let disk = SimulatedFileSystem(simulation)
        try disk.createDirectory("/data")
        let path = "/data/" + ScrubCursor.fileName
        let cursor = ScrubCursor(passStart: 7, position: .init(groupID: 3, offset: Offset(9)))
        try cursor.write(to: "/data", disk)
        expectEqual(ScrubCursor.read(from: "/data", disk), cursor)
        for position in disk.contents(path).indices {
            try disk.open(path, .readWrite).sync()
            disk.damage(path) { $0[position] ^= 1 }
            expectNil(ScrubCursor.read(from: "/data", disk))
            disk.damage(path) { $0.removeSubrange(position...) }
            expectNil(ScrubCursor.read(from: "/data", disk))
            try cursor.write(to: "/data", disk)
        }
    }
}
