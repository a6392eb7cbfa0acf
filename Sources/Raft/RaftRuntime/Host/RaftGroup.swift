public import Bytes
import Platform
public import Raft

/// A handle to a host's replica of one group, which can be used from any task.
///
/// Only the leader accepts proposals, leadership transfers and membership changes. On another
/// replica they throw ``RaftError/notLeader(leader:)``, which names the leader. Reads work on any
/// replica.
public final class RaftGroup<Machine: StateMachine>: Sendable {
    /// The group's id, which is the same on all its replicas.
    public let id: UInt64
    private let replica: PartitionReplica
    private let hosted: HostedMachine<Machine>
    private let watch: LeaderWatch
    private let loop: EventLoop
    private let host: RaftHost

    init(
        _ replica: PartitionReplica,
        _ hosted: HostedMachine<Machine>,
        _ watch: LeaderWatch,
        loop: EventLoop,
        host: RaftHost
    ) {
        id = replica.group
        self.replica = replica
        self.hosted = hosted
        self.watch = watch
        self.loop = loop
        self.host = host
    }

    // MARK: Writing

    /// The maximum size of a command, 64 MiB.
    public static var maxCommandBytes: Int { 64 << 20 }

    /// Replicates a command, and returns the result of applying it on this replica.
    ///
    /// When the call returns, the command is durable on a majority. After
    /// ``RaftError/outcomeUnknown`` or a timeout in the caller, the command may still be applied,
    /// so a caller that retries needs a state machine that detects duplicates.
    ///
    /// - Parameter command: Bytes that only the state machine interprets, at most
    ///   ``maxCommandBytes``. An empty command changes nothing.
    /// - Returns: The result of ``StateMachine/apply(_:)``.
    /// - Throws: ``RaftError/notLeader(leader:)``, ``RaftError/overloaded`` (retriable),
    ///   ``RaftError/tooLarge(limit:)``, ``RaftError/outcomeUnknown``, or the error with which the
    ///   replica stopped.
    public func propose(_ command: ByteSlice) async throws(RaftError) -> ByteSlice {
        // A larger entry fits in no frame, and would block the group permanently.
        guard command.count <= Self.maxCommandBytes else {
            throw .tooLarge(limit: Self.maxCommandBytes)
        }
        guard replica.walStorage == nil || !host.isLogFull else { throw .overloaded }
        let result: Result<ByteSlice, RaftError> = await withUnsafeContinuation { continuation in
            loop.execute { [replica, hosted] in
                // A stopped or failed replica reports its own error instead.
                guard replica.isStopped || replica.hasFailed || hosted.admitsProposal() else {
                    return continuation.resume(returning: .failure(.overloaded))
                }
                replica.propose(RaftPayload(command)) { continuation.resume(returning: $0) }
            }
        }
        return try result.get()
    }

    // MARK: Reading

    /// Performs a linearizable read, which sees every command committed before the call.
    ///
    /// A follower gets the read index from its leader. `body` runs on the group's event loop and
    /// must not block.
    ///
    /// - Parameter body: A closure that reads the state machine without changing it.
    /// - Returns: The result of `body`.
    /// - Throws: ``RaftError/notLeader(leader:)`` if no leader is known;
    ///   ``RaftError/timedOut`` after `RaftConfig.readTimeoutMilliseconds`.
    public func read<Value: Sendable>(
        _ body: @escaping @Sendable (Machine) -> Value
    ) async throws(RaftError) -> Value {
        let result: Result<Value, RaftError> = await withUnsafeContinuation { continuation in
            loop.execute { [replica, hosted] in
                replica.readIndex { result in
                    continuation.resume(returning: result.map { _ in body(hosted.machine) })
                }
            }
        }
        return try result.get()
    }

    /// Reads this replica's state machine, which may be stale.
    public func readLocally<Value: Sendable>(
        _ body: @escaping @Sendable (Machine) -> Value
    ) async -> Value {
        await loop.run { [hosted] in body(hosted.machine) }
    }

    /// Waits until this replica has applied every entry that was committed before the call.
    ///
    /// - Returns: The index of the last entry applied by then.
    /// - Throws: The same errors as ``read(_:)``.
    public func readIndex() async throws(RaftError) -> LogIndex {
        let result: Result<LogIndex, RaftError> = await withUnsafeContinuation { continuation in
            loop.execute { [replica] in
                replica.readIndex { continuation.resume(returning: $0) }
            }
        }
        return try result.get()
    }

    // MARK: Leaders

    /// Role, term, commit index, leader and members, as this replica knows them.
    public var info: PartitionReplica.Info {
        get async { await loop.run { [replica] in replica.info } }
    }

    /// Returns the leader that this replica knows, waiting until there is one.
    ///
    /// - Throws: The error with which the replica stopped.
    public func leader() async throws(RaftError) -> ReplicaID {
        let result: Result<ReplicaID, RaftError> = await withUnsafeContinuation { continuation in
            loop.execute { [watch] in watch.wait { continuation.resume(returning: $0) } }
        }
        return try result.get()
    }

    /// Sets the closure that is called whenever the known leader changes or is lost.
    ///
    /// `listener` runs on the group's event loop, first with the current leader. It replaces any
    /// previous listener.
    public func onLeaderChange(
        _ listener: @escaping @Sendable (_ leader: ReplicaID?, _ term: Term) -> Void
    ) {
        loop.execute { [watch] in watch.listen(listener) }
    }

    /// Starts an election at once, without waiting for the election timeout.
    public func campaign() { loop.execute { [replica] in replica.campaign() } }

    /// Transfers leadership to another voter, once that voter has the whole log.
    ///
    /// The call returns when the transfer has begun. Proposals are refused during the transfer, and
    /// accepted again after an election timeout if it fails.
    public func transferLeadership(to target: ReplicaID) async throws(RaftError) {
        try await onLoop { (replica) throws(RaftError) in
            try replica.transferLeadership(to: target)
        }
    }

    // MARK: Members

    /// Changes the group's membership, one change at a time.
    ///
    /// The call returns once this replica has applied the change and left any automatic joint
    /// configuration. The host of a new member must have joined the group
    /// (``RaftHost/joinGroup(_:stateMachine:)``), and all hosts must know its address. A change
    /// that results in two voters is always joint, and completes once both have every committed
    /// entry.
    public func changeMembership(_ change: ConfigurationChange) async throws(RaftError) {
        try await onLoop { (replica) async throws(RaftError) in
            try await replica.changeMembership(change)
        }
    }

    private func onLoop(
        _ body: @escaping @Sendable (PartitionReplica) async throws(RaftError) -> Void
    ) async throws(RaftError) {
        let task = Task(executorPreference: loop) { [replica] in
            do throws(RaftError) {
                try await body(replica)
                return Result<Void, RaftError>.success(())
            } catch {
                return .failure(error)
            }
        }
        try await task.value.get()
    }

    // MARK: The log

    /// Writes the state to an image, and drops the log up to the image's index.
    ///
    /// A host does this automatically when the log reaches half of its size limit.
    ///
    /// - Returns: The index after which the log starts.
    /// - Throws: ``RaftError/snapshotFailed(_:)`` if the image could not be created or written.
    @discardableResult
    public func compact() async throws(RaftError) -> LogIndex {
        let result: Result<LogIndex, RaftError> = await withUnsafeContinuation { continuation in
            loop.execute { [hosted] in hosted.compact { continuation.resume(returning: $0) } }
        }
        return try result.get()
    }
}
