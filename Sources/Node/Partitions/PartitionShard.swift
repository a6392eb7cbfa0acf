import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// The partitions of one event loop; higher layers attach to it through ``features``.
///
/// Handlers on the same loop call it without a hop; those on another loop hop once per request.
package actor PartitionShard: LoopActor {
    package nonisolated let loop: EventLoop

    package nonisolated let localNode: LocalNode
    package nonisolated let dataDisk: DataDisk
    package nonisolated let memory: NodeMemory
    package nonisolated let writing: SegmentWriting
    package nonisolated let raft: ShardRaft
    package nonisolated let expiry: ExpirySettings
    /// The worker that decompresses produced batches; loops may share one.
    package nonisolated let codecWorker: CodecWorker
    /// The Raft groups of this loop, exposed for node-wide components such as the dispatcher.
    ///
    /// The reference may be passed between loops, but must be used on the shard's loop.
    package nonisolated let manager: RaftReplicaManager
    /// The in-sync voters of the groups that this loop leads.
    package nonisolated let inSync: InSyncTable
    private let cache: TailCache
    /// The partitions by Raft group, including those of kept topics.
    package private(set) var partitions: [UInt64: Partition] = [:]
    /// While a name passes from one topic to another, it maps to the topic that took it last.
    private var partitionsByName: [TopicPartition: Partition] = [:]
    package nonisolated let scheduler: StorageScheduler
    package private(set) var flusher: SegmentFlusher
    private let directWriter: DirectWriter
    private let retention: RetentionCheck
    private let deletions: DeletionLog
    private var spareSweep = SpareSweep()
    private let firstRetention = FirstCheck()
    private var evictor: ProducerEvictor
    private(set) lazy var intake = BatchIntake(
        loop: loop,
        worker: codecWorker,
        schemas: features.schemaValidator,
        shard: self
    )
    private(set) lazy var verifications = VerificationQueue(
        loop: loop,
        verifier: features.transactionVerifier,
        shard: self
    )
    package let features = PartitionFeatures()
    private(set) lazy var reader = PartitionReader(
        localNode: localNode,
        dataDisk: dataDisk,
        remote: remoteReads,
        limiter: readLimiter
    )
    private let firstCampaigns: FirstCampaigns
    private let diskMonitor: DiskMonitor
    private let admission: ReplicaAdmission
    private var sweepTimer: LoopTimer?

    package init(
        loop: EventLoop,
        localNode: LocalNode,
        dataDisk: DataDisk,
        memory: NodeMemory,
        writing: SegmentWriting,
        raft: ShardRaft,
        expiry: ExpirySettings,
        codecWorker: CodecWorker
    ) {
        self.loop = loop
        (self.localNode, self.dataDisk, self.memory) = (localNode, dataDisk, memory)
        (self.writing, self.raft, self.expiry) = (writing, raft, expiry)
        self.codecWorker = codecWorker
        cache = TailCache(budget: memory.cacheBytesPerLoop)
        readLimiter = LogLimiter(every: .seconds(10), clock: loop.clock)
        deletions = DeletionLog(localNode.log, clock: loop.clock)
        firstCampaigns = FirstCampaigns(loop: loop)
        inSync = InSyncTable(loop: loop)
        manager = RaftReplicaManager(
            loop: loop,
            wal: dataDisk.wal,
            managers: localNode.loops,
            reader: dataDisk.coldReader,
            replicaID: localNode.replicaID,
            generator: raft.makeGenerator(),
            config: raft.config,
            transport: raft.transport,
            snapshotLimits: raft.snapshotLimits,
            metrics: raft.metrics
        )
        scheduler = StorageScheduler(
            loop: loop,
            worker: dataDisk.segmentWriter,
            budget: dataDisk.diskBudget,
            wal: dataDisk.wal
        )
        flusher = SegmentFlusher(
            manager: manager,
            scheduler: scheduler,
            cache: cache,
            localNode: localNode,
            dataDisk: dataDisk,
            memory: memory,
            writing: writing
        )
        directWriter = DirectWriter(
            loop: loop,
            scheduler: scheduler,
            flusher: flusher,
            localNode: localNode,
            dataDisk: dataDisk,
            writing: writing
        )
        retention = RetentionCheck(localNode: localNode)
        evictor = ProducerEvictor(localNode, memory: memory.stateMemory, expiry: expiry)
        diskMonitor = DiskMonitor(
            localNode: localNode,
            dataDisk: dataDisk,
            flusher: flusher,
            clock: loop.clock
        )
        admission = ReplicaAdmission(loop: loop, localNode: localNode, dataDisk: dataDisk)
        features.add(TrimmedLeaders(loop: loop))
        manager.memory = ShardMemory(cache: cache, budget: memory.budget)
    }

    // MARK: The coarse clock

    private static let sweepInterval = Nanoseconds.milliseconds(100)
    /// The sweep interval while no produce waits and the disk has free space.
    private static let restingInterval = Nanoseconds.seconds(1)
    private static let fullDiskRetentionInterval = Nanoseconds.seconds(5)

    /// Starts the periodic sweep for produce timeouts, retention and the handling of a full disk.
    package func startSweeping() {
        retentionDue = loop.clock.monotonic + expiry.retentionNanoseconds
        planSweep(after: Self.sweepInterval)
    }

    private func planSweep(after delay: Nanoseconds) {
        sweepTimer?.cancel()
        sweepTimer = loop.schedule(in: delay) { [weak self] in
            self?.onLoop { $0.sweep() }
        }
    }

    private var retentionDue = MonotonicTime.max
    /// From this time on, a full disk makes retention due.
    private var earlyRetentionDue = MonotonicTime.min
    /// Partitions in which a produce has begun to wait.
    private var withProduces: [Partition] = []
    package nonisolated let readLimiter: LogLimiter

    package nonisolated var nodeID: NodeID {
        localNode.replicaID.node
    }

    nonisolated var coldReader: Worker { dataDisk.coldReader }

    package nonisolated var directories: ReplicaDirectories {
        ReplicaDirectories(localNode: localNode, dataDisk: dataDisk)
    }

    package var remoteReads: RemoteLogReader {
        RemoteLogReader(
            loop: loop,
            storage: features.remoteStorage,
            logger: localNode.log,
            limiter: readLimiter
        )
    }

    private func sweep() {
        let now = loop.clock.monotonic
        for partition in partitionsWithProduces() {
            partition.expireProduces(at: now)
            partition.refuseUnmet()
        }
        if status.isDiskFull, now >= earlyRetentionDue {
            earlyRetentionDue = now + Self.fullDiskRetentionInterval
            requestEarlyRetention()
        }
        if now >= retentionDue {
            retentionDue = now + expiry.retentionNanoseconds
            applyRetention()
        }
        evictor.check(partitions.values, at: now)
        directWriter.flushOverdue(at: now)
        diskMonitor.check(self, at: now)
        admission.check(at: now)
        let isDiskFull = status.isDiskFull
        spareSweep.run(on: partitions.values, in: dataDisk, isDiskFull: isDiskFull, at: now)
        let rests = withProduces.isEmpty && !status.isFull
        planSweep(
            after: rests
                ? min(Self.restingInterval, max(0, retentionDue - now)) : Self.sweepInterval
        )
    }

    /// Runs the periodic check of retention now.
    package func applyRetention() {
        if localNode.clusterClock.isStarting {
            retentionDue = min(retentionDue, loop.clock.monotonic + Self.restingInterval)
        }
        applyRetention(to: partitions.values.sorted { $0.groupID < $1.groupID })
    }

    /// Keeps that many bytes fewer of flushed batches in memory; 0 ends the reservation.
    package func reserveCache(_ bytes: Int) { cache.reserve(bytes) }

    /// Has retention applied to all partitions, as soon as current metadata confirms their limits.
    package func requestEarlyRetention() {
        for observer in features.observers {
            for partition in partitions.values { observer.retentionIsDue(in: partition) }
        }
    }

    /// Applies retention to these partitions, and logs what it has deleted.
    package func applyRetention(to due: [Partition]) {
        deletions.observe(due) {
            retention.run(
                on: due,
                observers: features.observers,
                flusher: flusher,
                isDiskFull: status.isDiskFull
            )
        }
    }

    /// Applies retention to one partition early, because a ``RecordHold`` has released records.
    package func applyRetention(to partition: Partition) {
        guard !partition.isRemoved else { return }
        retention.run(
            on: [partition],
            observers: features.observers,
            flusher: flusher,
            isDiskFull: status.isDiskFull
        )
    }

    private func scheduleFirstRetention() {
        firstRetention.schedule(on: loop, interval: expiry.retentionNanoseconds) {
            [weak self] in
            self?.onLoop { $0.applyRetention() }
        }
    }

    package func applyLocalRetention() {
        let tiered = partitions.values.filter(\.log.remote.isTiered)
        retention.runLocal(on: tiered.sorted { $0.groupID < $1.groupID }, flusher: flusher)
    }

    /// Whether the WAL and the segments have free space.
    package var status: NodeStatus { diskMonitor.status }

    func produceWaits(in partition: Partition) {
        withProduces.append(partition)
        if withProduces.count == 1 { planSweep(after: Self.sweepInterval) }
    }

    /// The partitions with waiting produces, in a deterministic order.
    func partitionsWithProduces() -> [Partition] {
        withProduces.removeAll { $0.leavesTimeoutList() }
        return withProduces.sorted { $0.groupID < $1.groupID }
    }

    package func requestFlush(_ partition: Partition) { flusher.requestFlush(partition) }

    /// ``StorageScheduler/run(_:_:)`` for a step that can fail.
    package func step<Value: Sendable>(
        _ priority: StorageScheduler.Priority,
        _ body: @escaping @Sendable () throws -> (result: Value, bytes: Int)
    ) async throws -> Value {
        let outcome: Result<Value, any Error> = await scheduler.run(priority) {
            do {
                let (result, bytes) = try body()
                return (.success(result), bytes)
            } catch {
                return (.failure(error), 0)
            }
        }
        return try outcome.get()
    }

    // MARK: Starting and removing partitions

    /// Opens a partition's log and starts its replica; returns once the replica is started.
    package func start(_ start: PartitionStart) async throws -> Partition {
        let space =
            admission.isIncoming(start.groupID)
            ? await DiskSpace.measure(in: dataDisk, on: coldReader) : nil
        let recovery = PartitionRecovery(
            loop: loop,
            localNode: localNode,
            dataDisk: dataDisk,
            raft: raft,
            expiry: expiry,
            manager: manager
        )
        let (opened, storage) = try await recovery.recover(
            start,
            cache: cache,
            remoteStorage: features.remoteStorage
        )
        if let abstention = start.abstention {
            let other = abstention.otherVoter.map { ReplicaID(node: $0) }
            storage.wentBack(below: abstention.fence, votingFor: other)
        }
        return try startReplica(start, opened, storage, admittingTo: space)
    }

    /// Does not suspend: a started replica applies entries, and its observers must not miss any.
    private func startReplica(
        _ start: PartitionStart,
        _ opened: OpenedPartition,
        _ storage: WALRaftStorage,
        admittingTo space: DiskSpace?
    ) throws -> Partition {
        let log = opened.log
        let stateMachine = PartitionStateMachine(
            log: log,
            states: features.states,
            context: SnapshotContext(
                loop: loop,
                reader: dataDisk.coldReader,
                writer: dataDisk.segmentWriter,
                directory: opened.directory,
                log: localNode.log,
                groupID: start.groupID,
                admission: admission,
                shard: self
            )
        )
        log.remoteStore = features.remoteStorage?.bucket.ownership
        try stateMachine.begin()
        let replica = try manager.start(
            group: start.groupID,
            storage: storage,
            stateMachine: stateMachine
        )
        replica.expectTerms(above: start.votedUpTo)
        let partition = Partition(
            start,
            replica: replica,
            stateMachine: stateMachine,
            inSync: inSync,
            events: PartitionEvents(
                shard: self,
                flusher: flusher,
                features: features,
                deletions: deletions,
                leaders: localNode.leaders,
                logger: localNode.log
            ),
            clock: localNode.clusterClock
        )
        add(partition, admittingTo: space)
        if !log.damage.isEmpty { partition.announceDamage() }
        if start.recovered != nil { scheduleFirstRetention() }
        for observer in features.observers {
            observer.started(partition, isReopened: start.recovered != nil)
        }
        if let state = start.state, let loader = opened.loader {
            stateMachine.replicatedLog = state.replicatedLog
            state.replicatedLog.attach(partition, to: state, loader: loader)
        }
        if replica.isAlone {
            replica.campaign()
        } else if isFirstInitialVoter(start) {
            firstCampaigns.begin(replica)
        }
        return partition
    }

    /// `space` is `nil` unless the replica is incoming, and so may have to wait for free space.
    private func add(_ partition: Partition, admittingTo space: DiskSpace?) {
        if !partition.isInternal { partition.traffic.nodeRecords = localNode.producedRecords }
        if !features.recordHolds.isEmpty {
            partition.log.holdRetention { [weak partition, weak features] first in
                guard let partition, let holds = features?.recordHolds else { return first }
                return holds.reduce(.max) { min($0, $1.firstKept(in: partition, from: first)) }
            }
        }
        partitions[partition.groupID] = partition
        partitionsByName[partition.id] = partition
        if let space { admission.admit(partition, in: space) }
        flusher.follow(partition)
        directWriter.follow(partition)
    }

    /// Whether this is the preferred replica of a new group, which campaigns first.
    private func isFirstInitialVoter(_ start: PartitionStart) -> Bool {
        guard start.recovered == nil, case .initialVoter(let voters) = start.beginning else {
            return false
        }
        return voters.first.map { ReplicaID(node: $0) } == localNode.replicaID
    }

    /// Stops a partition that is deleted and removes its files.
    package func remove(_ groupID: UInt64) async {
        guard let partition = takeOut(groupID) else { return }
        partition.remove()
        await directories.remove(partition.directory)
    }

    /// Preserves a partition's committed records in the quarantine; false if that failed.
    @discardableResult
    package func quarantine(
        _ groupID: UInt64,
        in directory: TopicPartition,
        because reason: String
    ) async -> Bool {
        if let partition = partitions[groupID] { await flusher.flushAndWait(partition) }
        return await directories.quarantine(directory, .contradicted(reason)) == nil
    }

    /// Stops a partition permanently, and leaves its files.
    package func abandon(_ groupID: UInt64) { takeOut(groupID)?.remove() }

    /// Stops a replica that has left its group, and removes its files; its vote is kept in case it
    /// is added again.
    package func retire(_ groupID: UInt64) async {
        guard let directory = partitions[groupID]?.directory else { return }
        if let stale = partitions[groupID], directories.isStale(directory) {
            await flusher.flushAndWait([stale], within: .seconds(10))
            let records = UnflushedRecords(
                id: directory,
                payloads: (stale.replica.storage as? WALRaftStorage)?.detachedPayloads ?? [],
                flushed: stale.log.flushedOffset
            )
            await records.save(in: localNode, dataDisk: dataDisk)
        }
        let isDurable = await withUnsafeContinuation { continuation in
            guard let partition = takeOut(groupID) else {
                return continuation.resume(returning: false)
            }
            partition.retire { continuation.resume(returning: $0) }
        }
        if isDurable { await directories.remove(directory) }
    }

    private func releaseName(of partition: Partition) {
        if partitionsByName[partition.id] === partition { partitionsByName[partition.id] = nil }
    }

    private func takeOut(_ groupID: UInt64) -> Partition? {
        guard let partition = partitions.removeValue(forKey: groupID) else { return nil }
        releaseName(of: partition)
        localNode.leaders.remove(partition.groupID)
        partition.log.discard()
        admission.endWait(of: groupID)
        deletions.forget(partition)
        directWriter.forget(partition)
        flusher.forget(partition)
        return partition
    }

    /// Whether the replica abstains permanently, and so is useful only after it is recreated.
    package func mustBeginAnew(_ groupID: UInt64) -> Bool {
        partitions[groupID]?.replica.storage.abstention?.isForGood ?? false
    }

    /// Keeps the WAL state of a replica that has left this node, until its group is deleted; see
    /// ``WALRaftStorage/isRemoved``.
    package func keepTombstone(_ storage: RecoveredGroup) { manager.keepRemoved(storage) }

    /// Drops the tombstone of a group that is permanently deleted.
    package func dropTombstone(of groupID: UInt64) { manager.forgetRemoved(groupID) }

    /// Gives a running replica the name, the epoch floor and the configuration that its topic has now.
    package func update(
        _ groupID: UInt64,
        to id: TopicPartition,
        epochFloor: LeaderEpoch,
        _ configuration: EffectiveTopicConfiguration
    ) {
        guard let partition = partitions[groupID] else { return }
        if case let old = partition.id, old != id {
            releaseName(of: partition)
            partition.rename(to: id)
            for observer in features.observers { observer.renamed(partition, from: old) }
        }
        partitionsByName[id] = partition
        configure(id, configuration)
        partition.raiseEpochFloor(to: epochFloor)
    }

    package func configure(_ id: TopicPartition, _ configuration: EffectiveTopicConfiguration) {
        guard let partition = partitionsByName[id] else { return }
        let isShortened = configuration.retainsLess(than: partition.configuration)
        partition.configuration = configuration
        partition.log.configuration = LogConfiguration(
            configuration,
            of: id,
            in: localNode,
            expiry: expiry,
            remoteStorage: features.remoteStorage
        )
        for observer in features.observers { observer.configurationChanged(of: partition) }
        guard isShortened else { return }
        for observer in features.observers { observer.retentionIsDue(in: partition) }
    }

    package func partition(_ id: TopicPartition) -> Partition? { partitionsByName[id] }

    /// The partition of a Raft group; no name is hashed.
    package func partition(ofGroup id: UInt64) -> Partition? { partitions[id] }

    /// The partition if it belongs to `groupID`; a deleted topic's partition may still have the
    /// same name.
    package func partition(_ id: TopicPartition, of groupID: UInt64) -> Partition? {
        guard let partition = partitions[groupID], partition.id == id else { return nil }
        return partition
    }

    package func readEach<Reading>(
        _ read: (Partition) -> Reading
    ) -> [TopicPartition: Reading] {
        partitionsByName.mapValues(read)
    }

    /// Stops background work, and flushes as much as the time allows.
    package func stop(within nanoseconds: Nanoseconds) async {
        for observer in features.observers { observer.stop() }
        directWriter.stop()
        scheduler.stop()
        await flushAll(within: nanoseconds)
        await manager.stopCaching()
    }

    /// Flushes all partitions to segments, so that the next start has nothing to replay.
    ///
    /// The partitions with the most unflushed bytes go first, in case the time runs out.
    func flushAll(within nanoseconds: Nanoseconds = .max) async {
        let mostFirst = partitions.values.sorted {
            ($1.log.unflushedBytes, $0.groupID) < ($0.log.unflushedBytes, $1.groupID)
        }
        for partition in mostFirst { partition.log.completeIndexes() }
        await flusher.flushAndWait(mostFirst, within: nanoseconds)
        await withUnsafeContinuation { continuation in
            // The trims are begun and queued in one step, so that no later flush overtakes them.
            let releases = mostFirst.flatMap { $0.log.releaseSpares(all: true) }
            let trims = releases + mostFirst.compactMap { $0.log.beginTrim() }
            dataDisk.segmentWriter.execute {
                for trim in trims { trim() }
                continuation.resume()
            }
        }
    }
}
