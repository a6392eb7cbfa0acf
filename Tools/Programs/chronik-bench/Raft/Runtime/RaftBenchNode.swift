import Bytes
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// A node with one replica of every group: one event loop, one log of real files.
final class RaftBenchNode: ReplicaDelegate, @unchecked Sendable {
    // Unchecked: confined to `loop`, apart from what is Sendable itself.
    static let entryBytes = 16
    /// The number of entries that a group keeps for lagging followers, and between two truncations.
    private static let keptEntries = 64

    let id: ReplicaID
    let loop: EventLoop
    let log = WALMetrics()
    /// Entries that were proposed here and committed.
    let committed = Counter()
    /// Proposals whose outcome is not known, or that were refused.
    let failed = Counter()
    /// The number of groups whose ready leader is this node.
    let leading = Gauge()
    private let wal: GroupCommitWAL
    private let manager: RaftReplicaManager
    private let dispatcher: RaftDispatcher
    private var isProposing = false

    /// - Throws: When the log cannot be made.
    init(
        _ id: ReplicaID,
        on loop: EventLoop,
        of platform: RealPlatform,
        directory: String,
        wire: MemoryWire,
        config: RaftConfig
    ) throws(WALError) {
        self.id = id
        self.loop = loop
        wal = try GroupCommitWAL.open(
            WALConfiguration(directory: directory, totalBytes: 4 << 30),
            files: platform.files,
            worker: platform.makeWorker(name: "wal"),
            preparer: platform.makeWorker(name: "files"),
            clock: platform.clock,
            generator: platform.makeGenerator(),
            metrics: log
        ) { _, _, _ in }
        let transport = wire.end(of: id)
        manager = RaftReplicaManager(
            loop: loop,
            wal: wal,
            reader: platform.makeWorker(name: "reads"),
            replicaID: id,
            generator: platform.makeGenerator(),
            config: config,
            transport: transport
        )
        dispatcher = RaftDispatcher(
            managers: [manager],
            transport: transport,
            incarnation: UInt64(max(1, platform.clock.wallMilliseconds)) * 1_000_000,
            placement: { _ in 0 }
        )
        wire.connect(id, dispatcher)
        // The loop runs as long as the process, and keeps the manager alive until then.
        loop.atEndOfTurn { [manager] in withExtendedLifetime(manager) {} }
    }

    /// Groups that are ticked.
    var activeCount: Int { manager.activeCount }

    /// Starts a replica of each group.
    func start(groups: Int, membership: Membership) throws {
        for group in 1...UInt64(groups) {
            let storage = WALRaftStorage.bootstrapped(group: group, membership: membership)
            try storage.finishRecovery(
                applied: LogIndex(1),
                term: Term(1),
                membership: membership
            )
            let machine = CountingMachine(lastApplied: LogIndex(1))
            let replica = try manager.start(group: group, storage: storage, stateMachine: machine)
            replica.delegate = self
        }
        dispatcher.follow(membership.voters)
    }

    /// Makes this node campaign for its share of the groups.
    func campaign(share: UInt64, of count: UInt64) {
        for replica in manager.all where replica.group % count == share { replica.campaign() }
    }

    func replica(_ replica: PartitionReplica, leads: Bool, in term: Term) {
        leading.add(leads ? 1 : -1)
        if leads && isProposing { propose(on: replica) }
    }

    func entriesApplied(by replica: PartitionReplica) {
        let (applied, kept) = (replica.stateMachine.lastApplied.rawValue, UInt64(Self.keptEntries))
        guard applied % kept == 0 else { return }
        replica.truncatePrefix(through: LogIndex(max(kept, applied) - kept))
    }

    // MARK: Proposals

    /// Keeps one entry in flight for each group that this node leads.
    func beginProposing() {
        isProposing = true
        for replica in manager.all where replica.isReadyLeader { propose(on: replica) }
    }

    func endProposing() { isProposing = false }

    private func propose(on replica: PartitionReplica) {
        let payload = RaftPayload(copying: [UInt8](repeating: 7, count: Self.entryBytes))
        replica.propose(payload) { [unowned self, unowned replica] result in
            switch result {
            case .success:
                committed.increment()
                if isProposing { propose(on: replica) }
            case .failure: failed.increment()
            }
        }
    }

    // MARK: Stopping

    func stop() {
        isProposing = false
        dispatcher.stopHeartbeats()
        for replica in manager.all { replica.stop() }
    }

    func closeLog() async throws { try await wal.close() }

    /// Runs `body` on the node's loop.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable (RaftBenchNode) throws -> Value
    ) async throws -> Value {
        let result: Result<Value, any Error> = await withUnsafeContinuation { continuation in
            loop.execute { [self] in
                continuation.resume(returning: Result { try body(self) })
            }
        }
        return try result.get()
    }
}

/// Ignores the committed entries.
private final class CountingMachine: StateMachine {
    private(set) var lastApplied: LogIndex

    init(lastApplied: LogIndex) { self.lastApplied = lastApplied }

    func apply(_ entry: RaftEntry) -> ByteSlice {
        lastApplied = entry.index
        return ByteSlice()
    }

    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice { ByteSlice() }

    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {
        lastApplied = lastIndex
    }
}
