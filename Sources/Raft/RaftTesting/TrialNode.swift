import Platform
import Raft
import RaftRuntime
import RaftTransport
import Simulator

/// One simulated machine of a trial: its disk, which survives restarts, and its current process.
final class TrialNode<Machine: StateMachine>: @unchecked Sendable {
    // Unchecked: a simulation runs on one thread.
    typealias Group = RaftGroup<ObservedMachine<Machine>>

    static var group: UInt64 { 1 }
    static var port: UInt16 { 7000 }

    let id: ReplicaID
    private let simulation: Simulation
    let disk: SimulatedFileSystem
    private let addresses: [ReplicaID: String]
    private let make: @Sendable () -> ObservedMachine<Machine>
    private var platform: SimulatedPlatform?
    private(set) var group: Group?
    private(set) var failure: RaftHostError?
    private let fixture: RaftLogStorageFixture?
    private var instance: StorageInstance?

    init(
        _ id: ReplicaID,
        _ simulation: Simulation,
        addresses: [ReplicaID: String],
        fixture: RaftLogStorageFixture? = nil,
        make: @escaping @Sendable () -> ObservedMachine<Machine>
    ) {
        self.id = id
        self.simulation = simulation
        self.addresses = addresses
        self.fixture = fixture
        self.make = make
        disk = SimulatedFileSystem(simulation)
    }

    static func host(_ id: ReplicaID) -> String { "node-\(id)" }

    var isOn: Bool { platform?.isOn == true }

    var loop: EventLoop? { isOn ? platform?.loops[0] : nil }

    func powerOn() {
        if !disk.isOn { disk.powerOn() }
        let platform = SimulatedPlatform(simulation, host: Self.host(id), files: disk)
        self.platform = platform
        group = nil
        let threads = RaftThreads(platform)
        Task(executorPreference: platform.loops[0]) { [weak self] in
            await self?.boot(threads, platform)
        }
    }

    private func boot(_ threads: RaftThreads, _ platform: SimulatedPlatform) async {
        var configuration = RaftHostConfiguration(
            cluster: "trial",
            node: id,
            directory: "/raft",
            network: FramedNetwork(listen: addresses[id] ?? "")
        )
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 256 << 10
        do throws(RaftHostError) {
            let host = try await RaftHost.open(configuration, on: threads)
            try host.setPeers(addresses)
            group = try await startGroup(in: host, on: platform.loops[0])
        } catch {
            if platform.isOn { failure = error }
        }
    }

    private func startGroup(
        in host: RaftHost,
        on loop: EventLoop
    ) async throws(RaftHostError) -> Group {
        // A group whose creation was not durable was never visible, so it is safe to create it
        // again.
        let isKnown = await host.dormantGroups.contains(Self.group)
        let (id, voters) = (Self.group, addresses.keys.sorted())
        guard let storage = try openStorage(on: loop) else {
            if isKnown { return try await host.openGroup(id, stateMachine: make) }
            return try await host.createGroup(id, voters: voters, stateMachine: make)
        }
        if isKnown { return try await host.openGroup(id, storage: storage, stateMachine: make) }
        return try await host.createGroup(id, voters: voters, storage: storage, stateMachine: make)
    }

    private func openStorage(on loop: EventLoop) throws(RaftHostError) -> TrialStorage? {
        guard let fixture else { return nil }
        do {
            let opened = try instance?.reopenAfterCrash?() ?? instance ?? fixture.make()
            instance = opened
            return TrialStorage(opened.storage, on: loop)
        } catch {
            throw .storage("the storage could not be opened: \(error)")
        }
    }

    func cutPower() {
        group = nil
        disk.cutPower()
        platform?.end()
    }
}
