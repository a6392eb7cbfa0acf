import Bytes
import Inspection
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

/// A stopped standalone node whose changelog was compacted, and has lost a tombstone to that.
private struct CompactedNode {
    static let directory = "/data/topics/\(Changelog.topic)-0"
    static let checkpoint = directory + "/checkpoint"

    let log: Changelog
    let machine: Machine
    let records = (0..<12).map { "key\($0)=new" }
    /// The partition's files as they were before the compaction.
    let uncompacted: [String: [UInt8]]

    init() throws {
        let log = try Changelog(
            seed: 1,
            ["segment.bytes": "400", "index.interval.bytes": "100"],
            isStandalone: true
        )
        let machine = log.cluster.machine(1)
        try log.put("deleted", "old")
        for number in 0..<12 { try log.put("key\(number)", "old") }
        try log.put("deleted", nil)
        for number in 0..<12 { try log.put("key\(number)", "new") }
        try log.cluster.flush(machine)
        let paths = machine.disk.paths.filter { $0.hasPrefix(Self.directory) }
        uncompacted = Dictionary(
            uniqueKeysWithValues: paths.map { ($0, machine.disk.contents($0)) }
        )
        self.log = log
        self.machine = machine
        try log.alter(Changelog.compacted)
        try log.expectEverywhere(records)
        try machine.stop()
    }

    func paths(ending: String) -> [String] {
        machine.disk.paths.filter { $0.hasPrefix(Self.directory) && $0.hasSuffix(ending) }.sorted()
    }

    /// Runs a process on the disk of the stopped node.
    func run<T>(_ body: (SimulatedFileSystem) throws -> T) rethrows -> T {
        if !machine.disk.isOn { machine.disk.powerOn() }
        let process = SimulatedPlatform(log.cluster.simulation, host: "tool", files: machine.disk)
        defer { process.end() }
        return try body(machine.disk)
    }

    func putBack(_ path: String) throws {
        let bytes = try unwrap(uncompacted[path])
        try run { try $0.replaceAtomically(path, with: ByteSlice(bytes)) }
    }

    func damagedPaths() throws -> [String] {
        let findings = try run { try DirectoryInspection("/data", files: $0).findings }
        return findings.filter { $0.severity == .damage }.map(\.path)
    }

    /// Repairs the directory and starts the node; what the start rebuilds needs no plan.
    func repair() throws -> (losses: [Loss], warnings: [String]) {
        let plan: RepairPlan? = try run { disk in
            let repair = try DirectoryRepair("/data", files: disk)
            try repair.apply(now: log.cluster.simulation.clock.wall)
            guard case .plan(let plan) = repair.proposal else { return nil }
            return plan
        }
        try expectEqual(damagedPaths(), [])
        machine.start()
        try machine.waitReady()
        _ = try log.leader()
        return (plan?.losses ?? [], plan?.warnings ?? [])
    }

    /// The records that are not named as lost; the first is at offset 14.
    func records(allBut losses: [Loss]) -> [String] {
        let id = TopicPartition(topic: Changelog.topic, partition: 0)
        return records.indices
            .filter { place in
                !losses.contains { $0.covers(Offset(Int64(place) + 14), of: id) }
            }
            .map { records[$0] }
    }
}

/// `inspect` and `repair` on segments that compaction has rewritten.
struct CompactedDirectoryRepairTests {
    @Test(arguments: [".log", ".index", "/checkpoint"], [false, true])
    func `the node serves all that the plan did not name, and compacts again`(
        file: String,
        isDeleted: Bool
    ) throws {
        let node = try CompactedNode()
        try expectEqual(node.damagedPaths(), [])
        let path = try unwrap(node.paths(ending: file).first)
        if isDeleted {
            try node.run { try $0.remove(path) }
        } else {
            // In a segment, that is the gap batch which it begins with.
            node.machine.disk.damage(path) { $0[min(30, $0.count - 1)] ^= 1 }
        }
        let plan = try node.repair()
        let left = node.records(allBut: plan.losses)
        expectTrue(left == node.records || (file == ".log" && isDeleted))
        expectEqual(plan.warnings.contains { $0.contains("deleted key") }, (file == ".log"))
        try node.log.expectEverywhere(left)
        try node.log.put("key11", "newest")
        try node.log.expectEverywhere(left.dropLast() + ["key11=newest"])
    }

    @Test func `a checkpoint from before the compaction hides no rewritten segment`() throws {
        let node = try CompactedNode()
        try node.putBack(CompactedNode.checkpoint)
        try expectEqual(node.damagedPaths(), [CompactedNode.checkpoint])
        try expectEqual(node.repair().losses, [])
        try expectEqual(node.log.read(from: node.machine), node.records)
    }

    /// After a power cut, any of the files that a rewrite has replaced may be back.
    @Test func `without a checkpoint, one replaced segment does not hide its successor`() throws {
        let node = try CompactedNode()
        try node.putBack(CompactedNode.directory + "/00000000000000000000.log")
        node.machine.disk.damage(CompactedNode.checkpoint) { $0[30] ^= 1 }
        try expectEqual(node.repair().losses, [])
        try expectEqual(node.log.read(from: node.machine), node.records)
    }

    @Test func `without a checkpoint, an unfinished rewrite does not hide its sources`() throws {
        let node = try CompactedNode()
        let first = try unwrap(node.paths(ending: ".log").first)
        let gap = node.machine.disk.contents(first).prefix(RecordBatch.headerBytes)
        let unfinished = CompactedNode.directory + "/00000000000000000000.99.log"
        try node.run { try $0.replaceAtomically(unfinished, with: ByteSlice(Array(gap))) }
        node.machine.disk.damage(CompactedNode.checkpoint) { $0[30] ^= 1 }
        try expectEqual(node.repair().losses, [])
        try expectEqual(node.log.read(from: node.machine), node.records)
    }
}
