public import Bytes
public import Raft
public import RaftRuntime

/// Tests a state machine on a simulated cluster.
///
/// The trial runs the real library on simulated machines, disks and a simulated network, in virtual
/// time. It proposes commands while power fails, the network is partitioned and logs are compacted.
/// Then it heals all faults and compares the replicas. A seed determines every event of a run.
///
/// The state machine must follow these rules:
///
/// | rule | because |
/// |---|---|
/// | an entry has the same result on every replica, also when it is applied again after a restart | replicas share nothing but entries |
/// | `lastApplied` is the index of the last applied entry, or of the restored snapshot | Raft continues from there |
/// | replicas that applied the same entries have byte-identical snapshots | replicas are compared by their snapshots |
/// | a restored snapshot produces the same snapshot again | a snapshot must contain the whole state |
public struct StateMachineTrial<Machine: StateMachine>: Sendable {
    /// The number of replicas, from 1 to 7.
    public var replicas = 3
    /// The number of commands; each is retried until it is acknowledged.
    public var commands = 200
    /// The average number of commands between faults or compactions; 0 disables them.
    public var commandsPerFault = 8
    /// A fixture whose storage each replica uses instead of the host's write-ahead log.
    ///
    /// The storage is reopened after every power cut. A storage that cannot be reopened keeps all
    /// its data.
    public var storage: RaftLogStorageFixture?

    let make: @Sendable () -> Machine
    let command: @Sendable (UInt64) -> ByteSlice

    /// Creates a trial of the state machines that `stateMachine` returns.
    ///
    /// - Parameters:
    ///   - stateMachine: Creates an empty state machine.
    ///   - command: Creates a command from a random number.
    public init(
        stateMachine: @escaping @Sendable () -> Machine,
        command: @escaping @Sendable (UInt64) -> ByteSlice
    ) {
        make = stateMachine
        self.command = command
    }

    /// Runs one simulation on the calling thread, and returns when it is over.
    ///
    /// - Parameter seed: The seed, which determines the whole run.
    /// - Returns: The statistics of the run.
    /// - Throws: The first violation.
    @discardableResult
    public func run(seed: UInt64) throws(TrialViolation) -> TrialReport {
        precondition((1...7).contains(replicas), "a trial of \(replicas) replicas")
        let world = TrialWorld(self, seed: seed)
        return try world.play()
    }
}

/// The statistics of one run of a trial.
public struct TrialReport: Equatable, Sendable {
    public internal(set) var acknowledged = 0
    /// The number of log entries, including Raft's no-ops and configuration entries.
    public internal(set) var entries = 0
    public internal(set) var powerCuts = 0
    public internal(set) var partitions = 0
    public internal(set) var compactions = 0
    /// A hash of all events, which is equal for identical runs.
    public internal(set) var trace = ""
}

/// A rule that a state machine violated.
public enum TrialViolation: Error, Equatable, Sendable, CustomStringConvertible {
    case answersDiffer(seed: UInt64, index: LogIndex)
    case lastAppliedIsWrong(seed: UInt64, index: LogIndex, found: LogIndex)
    case statesDiffer(seed: UInt64, index: LogIndex)
    case snapshotIsIncomplete(seed: UInt64, index: LogIndex)
    case snapshotFailed(seed: UInt64, reason: String)
    /// The cluster made no progress although a majority was running, so the replicas are failing.
    case isStuck(seed: UInt64, reason: String)

    public var description: String {
        switch self {
        case .answersDiffer(let seed, let index):
            "seed \(seed): entry \(index) had different results"
        case .lastAppliedIsWrong(let seed, let index, let found):
            "seed \(seed): after entry \(index), lastApplied is \(found)"
        case .statesDiffer(let seed, let index):
            "seed \(seed): replicas that applied all through \(index) have different snapshots"
        case .snapshotIsIncomplete(let seed, let index):
            "seed \(seed): restored, the snapshot as of \(index) makes another one"
        case .snapshotFailed(let seed, let reason):
            "seed \(seed): a snapshot could not be made or restored: \(reason)"
        case .isStuck(let seed, let reason): "seed \(seed): no progress: \(reason)"
        }
    }
}
