import Platform
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions
@testable import Simulator
@testable import WriteAheadLog

/// Each kind of file in a data directory is flipped, cut and deleted while its node is down.
struct DamagedFileMatrixTests {
    enum Fault: CaseIterable, Sendable { case flipped, cut, deleted }

    enum Topic: String, CaseIterable, Sendable {
        case user = "t"
        case metadata = "__chronik_metadata"
        case offsets = "__consumer_offsets"

        var directory: String { "/data/topics/\(rawValue)-0" }
    }

    enum Part: CaseIterable, Sendable {
        case oldestSegment, newestSegment, index, timeIndex, checkpoint, identity, directory
    }

    enum Target: Sendable, Equatable {
        case partition(Topic, Part)
        case oldestWAL, middleWAL, newestWAL, newestWALAfterCrash
        case marker, bounds, properties

        /// The internal partitions have one segment.
        static var all: [Target] {
            var all: [Target] = [.oldestWAL, .middleWAL, .newestWAL, .newestWALAfterCrash]
            all += [.marker, .bounds, .properties]
            for topic in Topic.allCases {
                for part in Part.allCases where topic == .user || part != .oldestSegment {
                    all.append(.partition(topic, part))
                }
            }
            return all
        }

        /// At the small size the targets take turns, so each topic and the WAL still meet each fault.
        ///
        /// Three consecutive seeds of commits play the whole matrix.
        var faults: [Fault] {
            let turn = Self.all.prefix { $0 != self }.count
            let third = Int(Rotation.current.seed % 3)
            let fault = Fault.allCases[(turn + turn / 6 + third) % Fault.allCases.count]
            return sized([fault], full: Fault.allCases)
        }
    }

    @Test(arguments: Target.all)
    func `one of three nodes heals by itself`(target: Target) throws {
        let stored = try StoredCluster(nodes: 3, seed: 71)
        for fault in target.faults {
            try stored.write()
            try stop(stored, for: target)
            let properties = stored.victim.disk.contents("/data/meta.properties")
            stored.victim.damage = { try Self.inflict(fault, on: target, $0) }
            if target == .properties {
                let refusal = #expect(throws: DataDirectoryError.self) { try stored.restart() }
                expectEqual(refusal?.description.contains("replace the node"), true)
                stored.victim.kill()
                stored.victim.damage = { disk in
                    _ = try disk.open("/data/meta.properties", .create)
                    disk.damage("/data/meta.properties") { $0 = properties }
                }
            }
            try stored.restart()
            try stored.waitWhole()
        }
    }

    @Test(arguments: Target.all, Fault.allCases)
    func `a standalone node rebuilds it or refuses`(target: Target, fault: Fault) throws {
        let stored = try StoredCluster(nodes: 1, seed: 72)
        // More than the WAL keeps, so that the segments are the only copy.
        try stored.write(records: 60)
        try stop(stored, for: target)
        var damaged: [String: [UInt8]] = [:]
        stored.victim.damage = { [unowned stored] in
            try Self.inflict(fault, on: target, $0)
            damaged = stored.files(in: "/data")
        }
        func expectUntouched(_ directory: String) {
            let isSame =
                stored.files(in: directory) == damaged.filter { $0.key.hasPrefix(directory + "/") }
            expectTrue(isSame, "files in \(directory) were changed")
        }
        switch (target, fault) {
        case (.marker, _), (.bounds, _), (.partition(_, .index), _), (.partition(_, .timeIndex), _),
            (.partition(_, .identity), .deleted):
            try stored.restart()
            try stored.waitWhole()
        case (.partition(.user, _), _):
            try stored.restart()
            expectTrue(try stored.served() < stored.values.count)
            expectTrue(try !stored.isHealthy(stored.victim))
            expectUntouched(Topic.user.directory)
        case (.partition(.offsets, _), _):
            try stored.restart()
            try expectEqual(stored.served(), stored.values.count)
            expectTrue(try !stored.servesOffset() && !stored.isHealthy(stored.victim))
            expectUntouched(Topic.offsets.directory)
        default:
            let refusal = #expect(throws: (any Error).self) { try stored.restart() }
            expectContains("\(try unwrap(refusal))", "`chronik-server repair`")
            expectUntouched("/data/topics")
            if case .partition = target { return }
            expectUntouched("/data")
        }
    }

    /// Stops the victim while its WAL has three files in use, and has released those that hold the
    /// beginnings of its partitions.
    private func stop(_ stored: StoredCluster, for target: Target, attempts: Int = 20) throws {
        let machine = stored.victim
        let wal = try unwrap(machine.node).admin.shards[0].dataDisk.wal
        let newest = try Self.filesInUse(machine.disk).upperBound
        while try wal.oldestFile <= newest || Self.filesInUse(machine.disk).count < 3 {
            try stored.produce()
        }
        if target == .newestWALAfterCrash { machine.kill() } else { try machine.stop() }
        guard target == .middleWAL else { return }
        // A flush that was under way may have released files during the stop.
        machine.disk.processStarted {}
        let count = try Self.filesInUse(machine.disk).count
        machine.disk.processEnded()
        guard count < 3 else { return }
        try #require(attempts > 1, "the WAL has only \(count) files after every stop")
        try stored.restart()
        try stop(stored, for: target, attempts: attempts - 1)
    }

    private static func filesInUse(_ disk: SimulatedFileSystem) throws -> ClosedRange<UInt64> {
        let bounds = try LogBounds.read(disk, "/data/wal")
        let oldest = try unwrap(bounds.oldest)
        let tail = try unwrap(bounds.tail)
        return oldest...tail.sequence
    }

    private static func inflict(
        _ fault: Fault,
        on target: Target,
        _ disk: SimulatedFileSystem
    ) throws {
        let paths = try Self.paths(of: target, disk)
        try #require(!paths.isEmpty)
        for path in paths {
            try disk.open(path, .readWrite).sync()
            let size = disk.contents(path).count
            try #require(size > 0, "\(path) is empty")
            // Most of a WAL file may be unused. After a crash a flip in its last batch is a torn tail.
            let inWAL = target == .newestWALAfterCrash && fault == .flipped ? 20 : 4_096 + 60
            let at = path.hasSuffix(".wal") ? inWAL : target == .bounds ? 4_096 + 10 : size * 3 / 4
            switch fault {
            case .flipped: disk.damage(path) { $0[at] ^= 1 }
            case .cut: disk.damage(path) { $0.removeLast(size - at) }
            case .deleted: try disk.remove(path)
            }
        }
        if case .partition(let topic, .directory) = target, fault == .deleted {
            try disk.removeTree(topic.directory)
        }
    }

    private static func paths(of target: Target, _ disk: SimulatedFileSystem) throws -> [String] {
        let inUse = try filesInUse(disk)
        func wal(_ sequence: UInt64) -> [String] { ["/data/wal/" + FileName.log(sequence)] }
        switch target {
        case .oldestWAL: return wal(inUse.lowerBound)
        case .middleWAL: return wal(inUse.lowerBound + 1)
        case .newestWAL, .newestWALAfterCrash: return wal(inUse.upperBound)
        case .marker: return ["/data/wal/" + FileName.cleanShutdown]
        case .bounds: return ["/data/wal/" + FileName.bounds]
        case .properties: return ["/data/meta.properties"]
        case .partition(let topic, let part):
            let all = disk.paths.filter {
                $0.hasPrefix(topic.directory + "/") && !disk.contents($0).isEmpty
            }
            func named(_ suffix: String) -> [String] { all.filter { $0.hasSuffix(suffix) } }
            return switch part {
            case .oldestSegment: Array(named(".log").prefix(1))
            case .newestSegment: Array(named(".log").suffix(1))
            case .index: named(".index")
            case .timeIndex: named(".timeindex")
            case .checkpoint: named("/checkpoint")
            case .identity: named("/partition.metadata")
            case .directory: all
            }
        }
    }
}
