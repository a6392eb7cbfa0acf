import Platform
import Raft
import WriteAheadLog

/// What a host knows of its groups: those in its log, and those that run.
///
/// A group in the log pins its WAL files until it runs.
final class HostedGroups: WALReclaimerDelegate, @unchecked Sendable {
    // Unchecked: confined to `home`.
    let home: EventLoop
    let reclaimer: WALReclaimer
    private let node: ReplicaID
    private let recovered: RecoveredGroups
    private let managers: [RaftReplicaManager]
    private var started: Set<UInt64> = []
    private(set) var watches: [(watch: LeaderWatch, loop: EventLoop)] = []
    private(set) var isClosed = false
    /// Groups on their way from the log to their loops; a host ends when there are none.
    private var startsUnderWay = 0
    private var onStartsEnded: (() -> Void)?
    /// The refused groups are being written again.
    private var isRewriting = false

    init(
        _ node: ReplicaID,
        _ log: OpenedLog,
        managers: [RaftReplicaManager]
    ) {
        self.node = node
        recovered = log.recovered
        self.managers = managers
        home = managers[0].loop
        reclaimer = WALReclaimer(wal: log.wal, managers: managers, logger: Logger("raft"))
        for (group, file) in log.recovered.oldestFiles { reclaimer.pin(group, from: file) }
    }

    func manager(of group: UInt64) -> RaftReplicaManager {
        managers[Int(group % UInt64(managers.count))]
    }

    var dormant: [UInt64] { recovered.groups }

    // MARK: Starting a group

    /// Who starts a group, and what of it is there.
    enum Origin: Sendable {
        case new(voters: [ReplicaID])
        case joining
        case known
    }

    /// Takes a group's log, to start it from; must end with ``ended(_:_:)`` or ``putBack(_:)``.
    func begin(
        _ group: UInt64,
        _ origin: Origin
    ) -> Result<LoopConfined<WALRaftStorage>, RaftHostError> {
        guard !isClosed else { return .failure(.closed) }
        let isKnown = recovered.has(group)
        guard !started.contains(group) else { return .failure(.groupExists(group)) }
        let storage: WALRaftStorage
        switch origin {
        case .new(let voters):
            guard !isKnown else { return .failure(.groupExists(group)) }
            guard voters.contains(node) else {
                return .failure(
                    .invalidConfiguration("node \(node) makes a group it does not belong to")
                )
            }
            storage = .bootstrapped(group: group, membership: Membership(voters: voters))
        case .joining:
            guard !isKnown else { return .failure(.groupExists(group)) }
            storage = .joining(group: group)
        case .known:
            guard isKnown else { return .failure(.unknownGroup(group)) }
            do {
                storage = try recovered.storage(
                    of: group,
                    membership: Membership(),
                    isNew: false
                )
            } catch {
                // The reclaimer may be waiting for this group, which can be rewritten now.
                if let file = recovered.oldestFiles[group] { reclaimer.pin(group, from: file) }
                return .failure(.groupLost(group, error.description))
            }
        }
        started.insert(group)
        startsUnderWay += 1
        return .success(LoopConfined(storage))
    }

    /// Nothing was done with the group's log: it can be opened another time.
    func putBack(_ storage: LoopConfined<WALRaftStorage>, _ origin: Origin) {
        let storage = storage.value
        if case .known = origin { recovered.putBack(storage) }
        started.remove(storage.group)
        startEnded()
    }

    private func startEnded() {
        startsUnderWay -= 1
        guard startsUnderWay == 0, let body = onStartsEnded else { return }
        onStartsEnded = nil
        body()
    }

    /// The group runs, or could not be started: then its part of the log is kept as it is.
    func ended(_ group: UInt64, _ watch: LeaderWatch?) {
        defer { startEnded() }
        guard let watch else { return }
        reclaimer.unpin(group)
        watches.append((watch, manager(of: group).loop))
    }

    // MARK: Reclaiming the WAL

    /// Groups that cannot go on are kept, and moved out of the way of the others.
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
                    // The target may have risen, or another group been refused, meanwhile.
                    if isDone { reclaimer.reclaim(below: file) }
                }
            }
        }
    }

    // MARK: The end

    /// No group can be started from now on; `false` if that was said before.
    func close() -> Bool {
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
