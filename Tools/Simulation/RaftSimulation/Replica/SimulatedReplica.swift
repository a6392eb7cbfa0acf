import Raft

/// One replica of a simulated group: its node while it is up, its disk, its state machine.
final class SimulatedReplica {
    let id: ReplicaID
    /// The replica's index among the replicas of the run.
    let position: Int
    let configuration: RaftNode.Configuration
    let disk: SimulatedDisk
    var machine = HistoryMachine()

    /// The Raft node; while the replica is down, its last state.
    var node: RaftNode
    private(set) var isUp = false
    /// Increases with each start and crash; pending events of an earlier incarnation are ignored.
    var incarnation = 0
    /// Whether the replica's disk is lost permanently, so that it never restarts.
    var isLost = false
    /// The process is paused until this time.
    var pausedUntil = 0
    /// The tick interval of the replica's clock.
    var tickPeriod: Int
    var applies: [[RaftEntry]] = []
    var isApplying = false

    // MARK: For the checks

    struct Seen {
        var role = RaftRole.follower
        var term = Term.zero
        var vote: ReplicaID?
        var commit = LogIndex.zero
        var applied = LogIndex.zero
    }

    var seen = Seen()
    /// Changes of membership in its log that it has not seen committed.
    var changes: [LogIndex] = []
    /// The candidate that the replica voted for, per term.
    var votes: [Term: ReplicaID] = [:]

    init(
        position: Int,
        configuration: RaftNode.Configuration,
        disk: SimulatedDisk,
        tickPeriod: Int
    ) throws(RaftConfigurationError) {
        id = configuration.id
        self.position = position
        self.configuration = configuration
        self.disk = disk
        self.tickPeriod = tickPeriod
        node = try RaftNode(
            configuration: configuration,
            log: disk,
            hardState: disk.durable.hardState,
            membership: Membership()
        )
    }

    /// Starts the replica from the state on its disk.
    func start() throws(RaftConfigurationError) {
        disk.recover()
        // The reads that a start needs are never deferred.
        let unavailability = disk.unavailability
        disk.unavailability = 0
        defer { disk.unavailability = unavailability }
        machine = disk.durable.snapshot.map(HistoryMachine.init) ?? HistoryMachine()
        applies.removeAll()
        isApplying = false
        incarnation += 1
        node = try RaftNode(
            configuration: configuration,
            log: disk,
            hardState: disk.durable.hardState,
            membership: machine.membership,
            applied: machine.index,
            abstainUntil: disk.abstainUntil
        )
        isUp = true
    }

    /// Goes down as when the power fails.
    func crash(keeping count: Int, torn entries: Int?) {
        isUp = false
        incarnation += 1
        applies.removeAll()
        isApplying = false
        pausedUntil = 0
        disk.crash(keeping: count, torn: entries)
    }
}
