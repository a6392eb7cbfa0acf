import Platform
import Raft
import WriteAheadLog

/// The groups of a host, both dormant in its log and running.
///
/// A dormant group pins its WAL files until it runs.
final class HostedGroups: WALReclaimerDelegate, @unchecked Sendable {
    // Unchecked: confined to `home`.
    let home: EventLoop
    let reclaimer: WALReclaimer
    private let node: ReplicaID
    private let recovered: RecoveredGroups
    /// The groups that ran on a storage of the program before this host was opened.
    private let externalGroups: Set<UInt64>
    private let managers: [RaftReplicaManager]
    private var started: Set<UInt64> = []
    private(set) var watches: [(watch: LeaderWatch, loop: EventLoop)] = []
    private(set) var isClosed = false
    /// The number of groups that are starting; closing the host waits until it is zero.
    private var startsUnderWay = 0
    private var onStartsEnded: (() -> Void)?
    /// Whether the refused groups are being rewritten.
    private var isRewriting = false

    init(
        _ node: ReplicaID,
        _ log: OpenedLog,
        managers: [RaftReplicaManager]
    ) {
        self.node = node
        recovered = log.recovered
        externalGroups = log.externalGroups
        self.managers = managers
        home = managers[0].loop
        reclaimer = WALReclaimer(wal: log.wal, managers: managers, logger: Logger("raft"))
        for (group, file) in log.recovered.oldestFiles { reclaimer.pin(group, from: file) }
    }

    func manager(of group: UInt64) -> RaftReplicaManager {
        managers[Int(group % UInt64(managers.count))]
    }

    var dormant: [UInt64] { externalGroups.subtracting(started).union(recovered.groups).sorted() }

    // MARK: Starting a group

    /// Whether a group is being created, joined or reopened.
    enum Origin: Sendable {
        case new(voters: [ReplicaID])
        case joining
        case known
    }

    /// Takes a group's log to start the group; follow it with ``ended(_:_:)`` or
    /// ``putBack(_:_:_:)``.
    func begin(
        _ group: UInt64,
        _ origin: Origin,
        external: ExternalLogStorage?
    ) throws(RaftHostError) -> any ReplicaStorage & Sendable {
        try check(group, origin, isExternal: external != nil)
        let storage: any ReplicaStorage & Sendable
        if let external { storage = external } else { storage = try walStorage(of: group, origin) }
        started.insert(group)
        startsUnderWay += 1
        return storage
    }

    private func check(_ group: UInt64, _ origin: Origin, isExternal: Bool) throws(RaftHostError) {
        guard !isClosed else { throw .closed }
        guard !started.contains(group) else { throw .groupExists(group) }
        let isInWAL = recovered.has(group)
        let isKnown = isInWAL || externalGroups.contains(group)
        switch origin {
        case .new(let voters):
            guard !isKnown else { throw .groupExists(group) }
            guard voters.contains(node) else {
                throw .invalidConfiguration("node \(node) makes a group it does not belong to")
            }
        case .joining:
            guard !isKnown else { throw .groupExists(group) }
        case .known:
            guard isKnown else { throw .unknownGroup(group) }
            guard isInWAL != isExternal else {
                throw .invalidConfiguration(
                    isInWAL
                        ? "group \(group) is in the host's write-ahead log; open it without a storage"
                        : "group \(group) has a storage of its own; open it with that storage"
                )
            }
        }
    }

    private func walStorage(
        of group: UInt64,
        _ origin: Origin
    ) throws(RaftHostError) -> WALRaftStorage {
        switch origin {
        case .new(let voters):
            return .bootstrapped(group: group, membership: Membership(voters: voters))
        case .joining: return .joining(group: group)
        case .known:
            do {
                return try recovered.storage(of: group, membership: Membership(), isNew: false)
            } catch {
                // The reclaimer may be waiting for this group, which can be rewritten now.
                if let file = recovered.oldestFiles[group] { reclaimer.pin(group, from: file) }
                throw .groupLost(group, error.description)
            }
        }
    }

    /// Returns a log on which no replica was started, so that the group can be opened later.
    func putBack(_ group: UInt64, _ storage: any ReplicaStorage & Sendable, _ origin: Origin) {
        if case .known = origin, let log = storage as? WALRaftStorage {
            recovered.putBack(log)
        }
        started.remove(group)
        startEnded()
    }

    private func startEnded() {
        startsUnderWay -= 1
        guard startsUnderWay == 0, let body = onStartsEnded else { return }
        onStartsEnded = nil
        body()
    }

    /// Ends a start; if it failed (`watch` is nil), the group's part of the log stays pinned.
    func ended(_ group: UInt64, _ watch: LeaderWatch?) {
        defer { startEnded() }
        guard let watch else { return }
        reclaimer.unpin(group)
        watches.append((watch, manager(of: group).loop))
    }

    // MARK: Reclaiming the WAL

    /// Rewrites the refused groups to newer files, so that they do not block reclaiming.
    func pinnedGroupsKeepFiles(below file: UInt64) {
        home.execute { [self] in
            let refused = recovered.refused
            guard !isClosed, !isRewriting, refused.contains(where: { $0.oldestFile < file }) else {
                return
            }
            isRewriting = true
            Task(executorPreference: home) { [self] in
                await reclaimer.rewrite(refused, outOfFilesBelow: file, on: home)
                let isDone = refused.allSatisfy { $0.oldestFile >= file }
                home.execute { [self] in
                    isRewriting = false
                    // Meanwhile the target may have risen, or another group may have been refused.
                    if isDone { reclaimer.reclaim(below: file) }
                }
            }
        }
    }

    // MARK: Closing

    /// Stops starting groups and releasing WAL files; returns `false` if already closed.
    func close() -> Bool {
        reclaimer.stop()
        defer { isClosed = true }
        return !isClosed
    }

    /// Returns once every start that had begun has ended.
    func startsEnded() async {
        await withUnsafeContinuation { continuation in
            home.execute { [self] in
                guard startsUnderWay > 0 else { return continuation.resume() }
                onStartsEnded = { continuation.resume() }
            }
        }
    }
}
