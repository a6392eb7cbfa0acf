import Bytes
import Platform
public import Raft
import Synchronization
import WriteAheadLog

/// One node of a cluster, with its write-ahead log, its peer connections and its replicas.
///
/// A host runs replicas of any number of groups.
///
/// | step | call |
/// |---|---|
/// | open the host | ``open(_:on:)`` |
/// | set the peers | ``setPeers(_:)``, again whenever a node is added, removed or moved |
/// | create a group, once, on each initial voter | ``createGroup(_:voters:stateMachine:)`` |
/// | reopen a group after a restart | ``openGroup(_:stateMachine:)`` |
/// | prepare a node to be added to a group | ``joinGroup(_:stateMachine:)`` |
/// | use your own ``RaftLogStorage`` | the same three, with `storage:` |
/// | close the host | ``close()``, exactly once |
public final class RaftHost: Sendable {
    /// The id of this node.
    public let node: ReplicaID
    /// The address at which other nodes reach this one, or `nil` without a network.
    public let address: String?
    private let files: HostFiles
    private let log: OpenedLog
    private let logBytes: Int
    private let workers: HostWorkers
    private let groups: HostedGroups
    private let loops: [EventLoop]
    private let managers: [RaftReplicaManager]
    private let transport: (any HostTransport)?
    private let dispatcher: RaftDispatcher?

    private init(_ parts: HostParts, address: String?) {
        node = parts.configuration.node
        self.address = address
        files = parts.files
        log = parts.log
        logBytes = parts.configuration.logBytes
        workers = parts.workers
        groups = parts.groups
        loops = parts.loops
        managers = parts.managers
        transport = parts.transport
        dispatcher = parts.dispatcher
    }

    // MARK: Opening

    /// Recovers the log in the configured directory and starts the transport.
    ///
    /// - Parameters:
    ///   - configuration: The host's identity, directory and settings.
    ///   - threads: The event loops, which all hosts of a program share.
    /// - Returns: A host with no running groups; the recovered groups must be opened.
    /// - Throws: ``RaftHostError``, in which case nothing is left open.
    public static func open(
        _ configuration: RaftHostConfiguration,
        on threads: RaftThreads
    ) async throws(RaftHostError) -> RaftHost {
        try configuration.validate()
        let platform = threads.platform
        let incarnation = UInt64(platform.clock.wallMilliseconds) * 1_000_000
        let transport = try configuration.network?.makeTransport(
            for: HostSeat(
                cluster: configuration.cluster,
                node: configuration.node,
                incarnation: incarnation,
                threads: threads
            )
        )
        let parts = try await HostParts(configuration, platform, transport, incarnation)
        var address: String?
        if let transport, let dispatcher = parts.dispatcher {
            do {
                address = try await transport.start(delegate: dispatcher)
            } catch {
                await parts.abandon()
                throw error
            }
        }
        parts.watchLog()
        return RaftHost(parts, address: address)
    }

    // MARK: Peers

    /// Sets the nodes of the cluster and their addresses, which may include this node.
    ///
    /// - Parameter addresses: The complete list; a node that is missing from it is forgotten.
    /// - Throws: ``RaftHostError/invalidConfiguration(_:)`` if an address cannot be parsed.
    public func setPeers(_ addresses: [ReplicaID: String]) throws(RaftHostError) {
        let others = addresses.filter { $0.key != node }
        try transport?.setPeers(others)
        dispatcher?.follow(others.keys.sorted())
    }

    // MARK: Groups

    /// The ids of the known groups, on any storage, that have not been opened, in ascending order.
    ///
    /// Their part of the log is kept until they are opened.
    public var dormantGroups: [UInt64] {
        get async { await groups.home.run { [groups] in groups.dormant } }
    }

    /// Creates a group; call this only once on each initial voter, with the same list of voters.
    ///
    /// A single voter leads at once. Several voters elect a leader as soon as a majority is
    /// running.
    ///
    /// - Parameters:
    ///   - id: A group id that was never used in this cluster.
    ///   - voters: The initial voters, including this node.
    ///   - stateMachine: Creates an empty state machine; called on the group's event loop.
    /// - Returns: The group, once its replica is running.
    /// - Throws: ``RaftHostError/groupExists(_:)`` if the log has the group;
    ///   ``RaftHostError/groupLost(_:_:)`` if it does not, but an image of the group exists.
    public func createGroup<Machine: StateMachine>(
        _ id: UInt64,
        voters: [ReplicaID],
        stateMachine: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        try await start(id, .new(voters: voters), stateMachine)
    }

    /// Reopens this node's existing replica of a group.
    ///
    /// If the directory was lost, there is no replica to reopen. A replica that lost its votes and
    /// entries must not return under its old id: remove it from its groups and join with a new id.
    ///
    /// - Parameters:
    ///   - id: The group's id.
    ///   - stateMachine: Creates an empty state machine; called on the group's event loop. The host
    ///     restores its state from the last image and the log.
    /// - Returns: The group, once its replica is running.
    /// - Throws: ``RaftHostError/unknownGroup(_:)`` if the log does not have the group.
    public func openGroup<Machine: StateMachine>(
        _ id: UInt64,
        stateMachine: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        try await start(id, .known, stateMachine)
    }

    /// Starts an empty replica, which waits for the group's leader to add it and send it the state.
    ///
    /// - Parameters:
    ///   - id: The group's id.
    ///   - stateMachine: Creates an empty state machine; called on the group's event loop.
    /// - Returns: The group, whose leader this replica does not know yet.
    /// - Throws: ``RaftHostError/groupExists(_:)`` if the log has the group.
    public func joinGroup<Machine: StateMachine>(
        _ id: UInt64,
        stateMachine: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        try await start(id, .joining, stateMachine)
    }

    // MARK: Groups with their own storage

    /// Like ``createGroup(_:voters:stateMachine:)``, with the group's log in `storage`.
    ///
    /// The host keeps the group's snapshots, and records that the group exists.
    ///
    /// - Parameters:
    ///   - id: A group id that was never used in this cluster.
    ///   - voters: The initial voters, including this node.
    ///   - storage: An empty storage for this group only; the host sets its membership.
    ///   - stateMachine: Creates an empty state machine; called on the group's event loop.
    /// - Returns: The group, once its replica is running.
    /// - Throws: ``RaftHostError/groupExists(_:)`` if the host knows the group;
    ///   ``RaftHostError/invalidConfiguration(_:)`` if the storage is not empty.
    public func createGroup<Machine: StateMachine>(
        _ id: UInt64,
        voters: [ReplicaID],
        storage: sending any RaftLogStorage,
        stateMachine: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        try await start(id, .new(voters: voters), external: adapt(storage, for: id), stateMachine)
    }

    /// Like ``openGroup(_:stateMachine:)``, for a group whose log is in `storage`.
    ///
    /// - Parameters:
    ///   - id: The group's id.
    ///   - storage: The reopened storage with which the group was created or joined.
    ///   - stateMachine: Creates an empty state machine; called on the group's event loop.
    /// - Returns: The group, once its replica is running.
    /// - Throws: ``RaftHostError/unknownGroup(_:)`` if the host does not know the group;
    ///   ``RaftHostError/groupLost(_:_:)`` if the storage is empty.
    public func openGroup<Machine: StateMachine>(
        _ id: UInt64,
        storage: sending any RaftLogStorage,
        stateMachine: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        try await start(id, .known, external: adapt(storage, for: id), stateMachine)
    }

    /// Like ``joinGroup(_:stateMachine:)``, with the group's log in `storage`.
    ///
    /// - Parameters:
    ///   - id: The group's id.
    ///   - storage: An empty storage for this group only.
    ///   - stateMachine: Creates an empty state machine; called on the group's event loop.
    /// - Returns: The group, whose leader this replica does not know yet.
    /// - Throws: The same errors as ``createGroup(_:voters:storage:stateMachine:)``.
    public func joinGroup<Machine: StateMachine>(
        _ id: UInt64,
        storage: sending any RaftLogStorage,
        stateMachine: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        try await start(id, .joining, external: adapt(storage, for: id), stateMachine)
    }

    private func adapt(_ storage: any RaftLogStorage, for id: UInt64) -> ExternalLogStorage {
        ExternalLogStorage(storage, on: groups.manager(of: id).loop)
    }

    // MARK: Starting a group

    private func start<Machine: StateMachine>(
        _ id: UInt64,
        _ origin: HostedGroups.Origin,
        external: ExternalLogStorage? = nil,
        _ make: @escaping @Sendable () -> Machine
    ) async throws(RaftHostError) -> RaftGroup<Machine> {
        let groups = groups
        let begun = await groups.home.run {
            Result { () throws(RaftHostError) in try groups.begin(id, origin, external: external) }
        }
        let storage = try begun.get()
        var image: GroupImage?
        do throws(RaftHostError) {
            switch origin {
            case .known: image = try await loadImage(of: id)
            case .new:
                // An image without a log means that an earlier replica's votes and acknowledgements
                // are lost.
                guard try await loadImage(of: id) == nil else {
                    throw .groupLost(id, "its image is here, and its log is gone")
                }
            case .joining: break
            }
            if let external {
                try await ExternalGroupStart(
                    id: id,
                    storage: external,
                    files: files,
                    worker: workers.images
                ).prepare(origin)
            }
        } catch {
            await groups.home.run { groups.putBack(id, storage, origin) }
            throw error
        }
        let manager = groups.manager(of: id)
        let start = GroupStart(
            id: id,
            storage: storage,
            image: image,
            files: files,
            worker: workers.images,
            budget: external == nil ? nil : LogBudget(limit: logBytes)
        )
        let result = await manager.loop.run { [self] in
            Result { () throws(RaftHostError) in try start.run(manager, make, self) }
        }
        let watch = (try? result.get())?.watch
        await groups.home.run { groups.ended(id, watch) }
        let started = try result.get()
        // A single voter leads after one write, so wait for it instead of making the caller retry.
        if started.isAlone { _ = try? await started.group.leader() }
        return started.group
    }

    private func loadImage(of id: UInt64) async throws(RaftHostError) -> GroupImage? {
        let files = files
        let loaded = await workers.images.run {
            Result { () throws(RaftHostError) in try files.image(of: id) }
        }
        return try loaded.get()
    }

    /// Whether proposals must wait for a compaction or for free disk space.
    var isLogFull: Bool { log.wal.pressure.admission(of: .produce) >= .wait }

    // MARK: Closing

    /// Stops all replicas, and closes the connections and the log.
    ///
    /// To the other nodes this looks like a crash, so transfer leadership first if that matters.
    /// Pending proposals fail with ``RaftError/outcomeUnknown``.
    ///
    /// - Throws: ``RaftHostError/storage(_:)`` if the end of the log could not be written.
    ///   Everything that was acknowledged is still durable.
    public func close() async throws(RaftHostError) {
        let groups = groups
        guard await groups.home.run({ groups.close() }) else { throw .closed }
        await groups.startsEnded()
        let watches = await groups.home.run {
            groups.watches.map { LoopWatch(watch: $0.watch, loop: $0.loop) }
        }
        dispatcher?.stopHeartbeats()
        await transport?.stop()
        for manager in managers {
            let external = await manager.loop.run {
                let replicas = manager.all
                for replica in replicas { replica.stop() }
                return replicas.compactMap { $0.storage as? ExternalLogStorage }
            }
            // The program may reopen its storages as soon as `close` returns.
            for storage in external { await storage.waitForSync() }
        }
        for entry in watches { await entry.loop.run { entry.watch.ended(.stopped) } }
        let failure: RaftHostError?
        do {
            try await log.wal.close()
            failure = nil
        } catch {
            failure = .storage(error.description)
        }
        await workers.images.run {}
        // The worker's completions run on the loops, and need the managers to still exist.
        for manager in managers { await manager.loop.run {} }
        workers.stop()
        log.lock.release()
        if let failure { throw failure }
    }
}

private struct LoopWatch: Sendable {
    let watch: LeaderWatch
    let loop: EventLoop
}
