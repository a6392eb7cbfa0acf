import Bytes
import Platform
import Raft
import RaftTesting
import Simulator
import Synchronization
import TestSupport
import Testing
import WriteAheadLog

@testable import RaftRuntime

struct WALStorageSuiteTests {
    @Test func `the storage in the WAL passes the public suite across power cuts`() throws {
        let seeds = Atomic<UInt64>(0)
        let fixture = RaftLogStorageFixture(
            make: {
                let simulation = Simulation(seed: seeds.add(1, ordering: .relaxed).newValue)
                return try SimulatedWALStorage(simulation, SimulatedFileSystem(simulation))
            },
            reopenAfterCrash: { try $0.reopenAfterPowerCut() }
        )
        var suite = RaftLogStorageSuite(fixture)
        suite.seeds = 0..<20
        expectTrue(try suite.run().crashes > 150)
    }
}

/// A group's storage with a WAL of its own, on a simulated disk.
private final class SimulatedWALStorage: DurableRaftLogStorage {
    private let simulation: Simulation
    private let disk: SimulatedFileSystem
    private let platform: SimulatedPlatform
    private let node: StorageNode
    private let log: WALRaftStorage

    init(_ simulation: Simulation, _ disk: SimulatedFileSystem) throws {
        self.simulation = simulation
        self.disk = disk
        platform = SimulatedPlatform(simulation, host: "node", files: disk)
        node = try StorageNode(platform, directory: "/wal")
        log = node.found[1] ?? WALRaftStorage(group: 1, membership: Membership())
        try log.finishRecovery(applied: log.base.index, term: log.base.term)
        log.fetch = { [unowned log, wal = node.wal] range, positions in
            log.fetched(range, (try? wal.read(positions)) ?? [])
        }
    }

    deinit { platform.end() }

    func sync(_ completion: @escaping @Sendable (Result<Void, any Error>) -> Void) {
        guard log.hasPending else { return completion(.success(())) }
        let isDurable = Box(false)
        node.write([log], on: platform.loops[0]) { isDurable.value = true }
        let succeeded = simulation.run(for: .seconds(10)) { isDurable.value }
        completion(succeeded ? .success(()) : .failure(RaftError.storageFailed))
    }

    /// The power fails at some point of writing what was not synced.
    func reopenAfterPowerCut() throws -> SimulatedWALStorage {
        if log.hasPending {
            var generator = simulation.makeGenerator()
            disk.changesUntilPowerCut = 1 + generator.below(3)
            node.write([log], on: platform.loops[0])
            _ = simulation.run(for: .milliseconds(100)) { !disk.isOn }
        }
        disk.cutPower()
        platform.end()
        disk.powerOn()
        return try SimulatedWALStorage(simulation, disk)
    }

    var firstIndex: LogIndex { log.firstIndex }
    var lastIndex: LogIndex { log.lastIndex }
    var hardState: HardState { log.hardState }
    var base: SnapshotMetadata { log.base }

    func term(at index: LogIndex) throws(RaftLogReadError) -> Term { try log.term(at: index) }

    func kind(at index: LogIndex) throws(RaftLogReadError) -> RaftEntry.Kind {
        try log.kind(at: index)
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws(RaftLogReadError) -> [RaftEntry] {
        try log.entries(in: range, maxBytes: maxBytes)
    }

    func get(_ index: LogIndex) throws(RaftLogReadError) -> RaftEntry? { try log.get(index) }
    func snapshot() throws(RaftLogReadError) -> Snapshot { try log.snapshot() }
    func append(_ entries: [RaftEntry]) { log.append(entries) }
    func setHardState(_ hardState: HardState) { log.setHardState(hardState) }
    func truncateSuffix(from index: LogIndex) { log.truncateSuffix(from: index) }
    func truncatePrefix(through index: LogIndex) { log.truncatePrefix(through: index) }
    func reset(to snapshot: SnapshotMetadata) { log.reset(to: snapshot) }
}
