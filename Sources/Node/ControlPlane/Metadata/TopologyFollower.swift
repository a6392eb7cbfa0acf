import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Starts and removes this node's replicas as the committed metadata says, in its order.
package actor TopologyFollower: LoopActor, WALReclaimerDelegate {
    private static let retryNanoseconds = Nanoseconds.seconds(2)
    /// At startup so many replicas start at once, which share thread wake-ups and WAL commits.
    private static let concurrentStarts = 256

    package nonisolated let loop: EventLoop

    private let nodeID: NodeID
    private let shards: [PartitionShard]
    private let published: PublishedImage
    private let staticConfigs: [String: String]
    private let coordinators: any InternalTopicOwners
    private let leaders: LeaderTable
    private let reclaimer: WALReclaimer
    private let log: Logger
    private let limiter: LogLimiter
    private let unrecordedAbstention: LastingCondition
    private let recovered: RecoveredGroups
    /// The recovered WAL records of partitions that could not be started.
    private var waiting: [UInt64: RecoveredGroup] = [:]
    /// Stale groups whose recovered records are saved.
    private var savedStale: Set<UInt64> = []
    private var queue: [Step] = []
    /// Replicas that the metadata has removed from this node.
    ///
    /// That metadata may be long outdated: the replicas may have returned since, and hold the only
    /// copy of their records. So current metadata decides.
    private var leaving: [UInt64: (directory: TopicPartition, topicID: KafkaUUID)] = [:]
    /// Groups of ``MetadataDelta/vanishedTopics``.
    private var vanished: Set<UInt64> = []
    /// Set if the data directory is, or once was, an old copy.
    private var rollback: Rollback?
    /// Whether the leaving replicas wait for current metadata.
    private var isConfirmingLeaving = false
    private let isCurrent: @Sendable () async -> Bool
    /// The oldest WAL file of each group that was taken from the recovered WAL and is not started yet.
    private var starting: [UInt64: UInt64] = [:]
    /// Initially true, so that changes wait until the existing replicas are started.
    private var isRunning = true
    /// Whether every group in which this node may have voted or acknowledged before this start has
    /// been seen; later groups are new.
    private var hasSeenAllGroups = false
    /// Whether the metadata may still name deleted topics and lack newer ones.
    ///
    /// Two kinds of partitions wait until it is current:
    /// - those without a WAL record: as an initial voter of a deleted and forgotten group, this
    ///   node would vote again in terms in which it has already voted;
    /// - those whose directory belongs to another topic of the same name, which may be the newer
    ///   one.
    private var mayBeOld = false
    private var postponed: [Step] = []
    private var lastConfiguration:
        (topicID: KafkaUUID, version: UInt64, value: EffectiveTopicConfiguration)?

    private enum Step {
        case start(groupID: UInt64)
        case remove(directory: TopicPartition, topicID: KafkaUUID, groupID: UInt64)
        /// Removes a replica that has left this node according to current metadata.
        case retire(groupID: UInt64)
        /// The group is deleted for good.
        case forget(groupID: UInt64)
        /// Also renames its replicas.
        case configure(topicID: KafkaUUID)
        case configureAll
        /// Removes the replicas that left this node while it was down.
        case sweep
        /// Moves the records of unstarted groups out of the WAL files below this one.
        case moveWaiting(below: UInt64)
    }

    package init(
        loop: EventLoop,
        nodeID: NodeID,
        shards: [PartitionShard],
        published: PublishedImage,
        staticConfigs: [String: String],
        coordinators: any InternalTopicOwners,
        leaders: LeaderTable,
        reclaimer: WALReclaimer,
        log: Logger,
        recovered: RecoveredGroups,
        rollback: Rollback? = nil,
        isCurrent: @escaping @Sendable () async -> Bool
    ) {
        self.isCurrent = isCurrent
        self.loop = loop
        self.nodeID = nodeID
        self.shards = shards
        self.published = published
        self.staticConfigs = staticConfigs
        self.coordinators = coordinators
        self.leaders = leaders
        self.reclaimer = reclaimer
        self.log = log
        unrecordedAbstention = LastingCondition(clock: loop.clock)
        limiter = LogLimiter(every: .seconds(10), clock: loop.clock)
        self.recovered = recovered
        self.rollback = rollback
    }

    /// Queues the steps for a change, which run in the background.
    package func enqueue(_ delta: MetadataDelta) {
        for gone in delta.removed(from: nodeID) {
            if delta.vanishedTopics.contains(gone.topicID) {
                vanished.insert(gone.partition.groupID)
            }
            queue.append(
                .remove(
                    directory: gone.directory,
                    topicID: gone.topicID,
                    groupID: gone.partition.groupID
                )
            )
        }
        for topic in delta.removedTopics {
            queue += topic.partitions.map { .forget(groupID: $0.groupID) }
        }
        forgetOffsets(of: delta.deletedTopics)
        if delta.linksChanged || !delta.createdTopics.isEmpty
            || delta.partitions.contains(where: { $0.old == nil })
        {
            Task(executorPreference: loop) { [coordinators] in await coordinators.topicsGrew() }
        }
        // A name is given up before another topic takes it.
        let changed = delta.reconfiguredTopics
        queue += changed.filter(\.isKept).map { .configure(topicID: $0.id) }
        queue += delta.placed(on: nodeID).map { .start(groupID: $0.partition.groupID) }
        queue += changed.filter { !$0.isKept }.map { .configure(topicID: $0.id) }
        if delta.brokerConfigsChanged { queue.append(.configureAll) }
        runInBackground()
    }

    /// Deletes the committed consumer offsets of deleted topics.
    private func forgetOffsets(of deleted: [MetadataImage.Topic]) {
        guard !deleted.isEmpty else { return }
        Task.immediate(executorPreference: loop) { [coordinators] in
            for topic in deleted { await coordinators.topicDeleted(topic) }
        }
    }

    /// Removes the replicas that the metadata does not name; call it once the metadata is current.
    package func sweep(after rollback: Rollback? = nil) {
        self.rollback = rollback
        mayBeOld = false
        queue.append(.sweep)
        runInBackground()
    }

    /// Whether every replica is started or removed as current metadata says.
    package var isSettled: Bool { !mayBeOld && !isRunning }

    /// Whether no replica of the group is still to be started or retired.
    func hasReleased(_ groupID: UInt64) -> Bool {
        guard !mayBeOld, !isRunning, leaving[groupID] == nil else { return false }
        // A replica that was refused at its start is kept until a sweep.
        guard recovered.has(groupID) else { return true }
        sweep(after: rollback)
        return false
    }

    package nonisolated func pinnedGroupsKeepFiles(below file: UInt64) {
        loop.execute { [self] in onLoop { $0.moveWaiting(outOfFilesBelow: file) } }
    }

    /// Goes through the queue, so that no partition starts while its records are being rewritten.
    private func moveWaiting(outOfFilesBelow file: UInt64) {
        guard unstarted.contains(where: { $0.oldestFile < file }) else { return }
        queue.append(.moveWaiting(below: file))
        runInBackground()
    }

    /// The recovered WAL records of partitions that cannot be started until something changes.
    private var unstarted: [RecoveredGroup] {
        (waiting.values + recovered.refused).sorted { $0.group < $1.group }
    }

    private func runInBackground() {
        guard !isRunning, !queue.isEmpty else { return }
        isRunning = true
        Task.immediate(executorPreference: loop) { await self.run() }
    }

    /// Starts reclaiming WAL files, except those that unstarted groups need.
    ///
    /// The node learns only later of topics that the metadata's segments do not name.
    package func startReclaiming() {
        let files = recovered.oldestFiles.merging(starting) { $1 }
        for (group, file) in files { reclaimer.pin(group, from: file) }
        reclaimer.start(delegate: self)
    }

    /// Returns the metadata group's recovered WAL state, including what damage may have destroyed.
    ///
    /// If there is none, the cluster is asked whether it knows this node.
    package func takeMetadata(voters: [NodeID]) throws -> RecoveredGroup? {
        try takeRecovered(MetadataPartition.groupID, voters)
    }

    /// Starts all replicas that the metadata assigns to this node, and returns once they are
    /// started.
    ///
    /// - Parameters:
    ///   - image: At least the metadata that was committed when the node stopped.
    ///   - mayBeOld: Whether topics may have been created or deleted since the image; partitions for
    ///     which that matters are started by ``sweep()``.
    ///   - progress: Counts the replicas that are started.
    package func startAll(
        in image: MetadataImage,
        mayBeOld: Bool,
        reportingTo progress: StartupProgress = StartupProgress()
    ) async {
        precondition(isRunning && !hasSeenAllGroups, "steps ran before the replicas were started")
        self.mayBeOld = mayBeOld
        let groups = image.storedTopics.flatMap(\.partitions)
            .filter { $0.assignment.isHosted(on: nodeID) }.map(\.groupID)
        await keepTombstones(image)
        let isMany = groups.count > FlushRound.mostSyncedAlone
        let volume = isMany ? await shards[0].directories.syncVolume() : nil
        for first in stride(from: 0, to: groups.count, by: Self.concurrentStarts) {
            progress.enter(.startingReplicas(started: first, of: groups.count))
            let starts = groups[first...].prefix(Self.concurrentStarts).map { groupID in
                Task.immediate(executorPreference: loop) {
                    await self.start(groupID, synced: volume)
                }
            }
            for start in starts { await start.value }
        }
        await run()
    }

    /// The votes and acknowledgements of replicas that have left this node remain binding.
    private func keepTombstones(_ image: MetadataImage) async {
        for storage in recovered.takeRemoved() {
            let shard = shard(of: storage.group)
            await shard.keepTombstone(storage)
            // An image that is old, or is being refilled, does not know the later groups yet.
            if image.partition(ofGroup: storage.group) == nil, storage.group < image.nextGroupID {
                await shard.dropTombstone(of: storage.group)
            }
        }
    }

    /// Must come before the WAL releases what it has of a replica that was not started.
    private func saveIfStale(_ groupID: UInt64) async {
        let shard = shard(of: groupID)
        guard let id = published.current.topics.directory(ofGroup: groupID),
            shard.directories.isStale(id)
        else { return }
        let payloads = waiting[groupID]?.detachedPayloads ?? recovered.detachedPayloads(of: groupID)
        guard !payloads.isEmpty, savedStale.insert(groupID).inserted else { return }
        await UnflushedRecords(id: id, payloads: payloads, flushed: .zero).save(
            in: shard.localNode,
            dataDisk: shard.dataDisk
        )
    }

    private func sweepLeft() async {
        precondition(!mayBeOld, "replicas would be removed by metadata that may be old")
        for group in recovered.groups { await saveIfStale(group) }
        let image = published.current
        let left = recovered.takeLeft { group in
            group == MetadataPartition.groupID
                || image.partition(ofGroup: group)?.assignment.isHosted(on: nodeID) == true
        }
        for storage in left where image.partition(ofGroup: storage.group) != nil {
            await shard(of: storage.group).keepTombstone(storage)
        }
        for storage in left { reclaimer.unpin(storage.group) }
        var running: Set<TopicPartition> = [MetadataPartition.id]
        for shard in shards { running.formUnion(await shard.partitions.values.map(\.directory)) }
        let directories = shard(of: MetadataPartition.groupID).directories
        for id in await directories.list() where !running.contains(id) {
            // The replica may have returned meanwhile; its start is then in the queue.
            let partition = published.current.topics.partition(inDirectory: id)
            guard partition?.assignment.isHosted(on: nodeID) != true else { continue }
            await directories.removeLeft(id, in: published.current)
        }
    }

    private func run() async {
        while !queue.isEmpty {
            let steps = queue
            queue = []
            for step in steps { await carryOut(step) }
        }
        isRunning = false
    }

    private func shard(of groupID: UInt64) -> PartitionShard {
        shards[Placement.loop(of: groupID, of: shards.count)]
    }

    private func carryOut(_ step: Step) async {
        switch step {
        case .start(let groupID): await start(groupID)
        case .remove(let directory, let topicID, let groupID):
            leaving[groupID] = (directory, topicID)
            if published.current.partition(ofGroup: groupID) == nil {
                await removeLeaving(groupID, isDeleted: true)
            } else {
                confirmLeaving()
            }
        case .retire(let groupID): await retire(groupID)
        case .forget(let groupID):
            await removeLeaving(groupID, isDeleted: true)
            await shard(of: groupID).dropTombstone(of: groupID)
        case .configure(let topicID): await configure(topicID)
        case .configureAll:
            for topic in published.current.storedTopics { await configure(topic.id) }
        case .sweep:
            hasSeenAllGroups = true
            queue += postponed
            postponed = []
            await sweepLeft()
        case .moveWaiting(let file):
            await reclaimer.rewrite(unstarted, outOfFilesBelow: file, on: loop)
        }
    }

    /// Retires the leaving replicas once the metadata is current.
    private func confirmLeaving() {
        guard !isConfirmingLeaving, !leaving.isEmpty else { return }
        isConfirmingLeaving = true
        let loop = loop
        let isCurrent = isCurrent
        Task.immediate(executorPreference: loop) { [weak self] in
            while let groups = await self?.leaving.keys.sorted() {
                if await isCurrent() {
                    await self?.confirmedLeaving(groups)
                    return
                }
                await loop.sleep(for: .milliseconds(500))
            }
        }
    }

    private func confirmedLeaving(_ groups: [UInt64]) {
        isConfirmingLeaving = false
        queue += groups.map { .retire(groupID: $0) }
        runInBackground()
        // The check did not cover replicas that began to leave meanwhile.
        if !Set(leaving.keys).isSubset(of: groups) { confirmLeaving() }
    }

    private func retire(_ groupID: UInt64) async {
        guard leaving[groupID] != nil else { return }
        guard let partition = published.current.partition(ofGroup: groupID) else {
            return await removeLeaving(groupID, isDeleted: true)
        }
        let isHosted = partition.assignment.isHosted(on: nodeID)
        let mustBeginAnew = await shard(of: groupID).mustBeginAnew(groupID)
        if !isHosted || mustBeginAnew { await removeLeaving(groupID, isDeleted: false) }
        leaving[groupID] = nil
        if isHosted { await start(groupID) }
    }

    private func removeLeaving(_ groupID: UInt64, isDeleted: Bool) async {
        guard let (directory, topicID) = leaving.removeValue(forKey: groupID) else { return }
        let shard = shard(of: groupID)
        let reason = "the metadata no longer has its topic, and records no deletion of it"
        if vanished.remove(groupID) != nil,
            await !shard.quarantine(groupID, in: directory, because: reason)
        {
            await shard.abandon(groupID)
        } else if await shard.partitions[groupID] == nil {
            await saveIfStale(groupID)
            await shard.directories.removeUnstarted(directory, of: topicID)
        } else if isDeleted {
            await shard.remove(groupID)
        } else {
            await shard.retire(groupID)
        }
        leaders.remove(groupID)
        waiting.removeValue(forKey: groupID)?.discardJournalRecords()
        if isDeleted { recovered.forget(groupID) }
        reclaimer.unpin(groupID)
    }

    /// Returns a group's recovered WAL state; `nil` if this node never had a replica of it.
    ///
    /// With a damaged WAL, that is certain only for groups that are newer than the damage.
    private func takeRecovered(_ group: UInt64, _ voters: [NodeID]) throws -> RecoveredGroup? {
        let mayBeLost = !hasSeenAllGroups && !recovered.damage.isEmpty
        guard mayBeLost || recovered.has(group) else { return nil }
        return try recovered.storage(
            of: group,
            membership: Membership(voters: voters.map { ReplicaID(node: $0) }),
            isNew: false
        )
    }

    /// `synced` is a volume that was synced after the last change of the replica's directory.
    private func start(_ groupID: UInt64, synced: (any Volume)? = nil) async {
        let version = published.version
        // Read together: across a suspension, `mayBeOld` could turn false while `image` stays old.
        let (image, mayBeOld, rollback) = (published.current, mayBeOld, rollback)
        // Deleted again meanwhile, or moved away: the removal follows in the queue.
        guard let partition = image.topics.groups[groupID],
            let topic = image.storedTopic(partition.topicID),
            let beginning = image.partition(partition)?.beginning(on: nodeID)
        else { return }
        let id = TopicPartition(topic: topic.name, partition: partition.index)
        let directory = topic.directory(of: partition.index)
        // The replica may still be running, or may have to be retired first.
        let isRunning = await shard(of: groupID).partitions[groupID] != nil
        guard leaving[groupID] == nil else { return }
        let configuration = configuration(of: topic, in: image, version: version)
        guard !isRunning else {
            // The replica has missed the changes made while it was not assigned to this node.
            return await shard(of: groupID)
                .update(groupID, to: id, epochFloor: topic.epochFloor, configuration)
        }
        if mayBeOld,
            await shard(of: groupID).directories.belongsToOtherTopic(directory, than: topic.id)
        {
            return postpone(groupID)
        }
        // An added replica learns the group's members from its leader.
        let voters: [NodeID] = if case .initialVoter(let voters) = beginning { voters } else { [] }
        var remembered = waiting.removeValue(forKey: groupID)
        do {
            if remembered == nil { remembered = try takeRecovered(groupID, voters) }
            let term = remembered?.hardState.term ?? .zero
            let isRolledBack = rollback?.concerns(group: groupID, at: term) == true
            if remembered == nil || isRolledBack, mayBeOld {
                keepWaiting(remembered, groupID)
                return postpone(groupID)
            }
            var start = PartitionStart(
                id: id,
                topicID: topic.id,
                groupID: groupID,
                configuration: configuration,
                beginning: beginning,
                recovered: remembered,
                deletedTopics: image.topics.removed
            )
            (start.directory, start.epochFloor) = (directory, topic.epochFloor)
            start.syncedVolume = synced
            if isRolledBack {
                let assignment = topic.partitions[Int(id.partition)].assignment
                start.abstention = rollback?.abstention(of: nodeID, in: assignment)
            }
            // Clients may know any name from the cluster that this one was restored from.
            start.votedUpTo = max(topic.epochFloor, image.restore?.epoch ?? 0).term
            starting[groupID] = remembered?.oldestFile
            start.state = await coordinators.makeState(of: id, on: shard(of: groupID).loop)
            _ = try await shard(of: groupID).start(start)
            starting[groupID] = nil
            reclaimer.unpin(groupID)
        } catch {
            starting[groupID] = nil
            if remembered == nil, error is PartitionStartError, case .initialVoter = beginning,
                voters != [nodeID]
            {
                return await startAbstaining(id, groupID: groupID)
            }
            await couldNotStart(id, groupID, remembered, error)
        }
    }

    private func postpone(_ groupID: UInt64) {
        precondition(!hasSeenAllGroups, "group \(groupID) would wait for a sweep that has run")
        postponed.append(.start(groupID: groupID))
    }

    /// Computing a configuration takes longer than opening a partition, so a topic's partitions
    /// share one.
    ///
    /// `version` is the ``PublishedImage/version`` from before `image` was read.
    private func configuration(
        of topic: MetadataImage.Topic,
        in image: MetadataImage,
        version: UInt64
    ) -> EffectiveTopicConfiguration {
        if let last = lastConfiguration, last.topicID == topic.id, last.version == version {
            return last.value
        }
        let value = TopicConfigurationResolver(image).configuration(
            of: topic,
            on: nodeID,
            staticBroker: staticConfigs
        )
        lastConfiguration = (topic.id, version, value)
        return value
    }

    /// Restarts an initial voter whose directory is damaged and of which the WAL has no record.
    ///
    /// The directory is the only sign that the replica may have voted, so the abstention must be
    /// durable before the directory is quarantined.
    private func startAbstaining(_ id: TopicPartition, groupID: UInt64) async {
        let storage = WALRaftStorage(group: groupID, membership: Membership())
        storage.abstain(until: .unreachable, .missingLog)
        reclaimer.pin(groupID, from: storage.oldestFile)
        await reclaimer.rewrite([storage], outOfFilesBelow: .max, on: loop)
        if storage.hasDurableState {
            waiting[groupID] = storage
            unrecordedAbstention.ended {
                log.info(
                    "the write-ahead log has space for replicas to be refilled",
                    ["seconds": $0]
                )
            }
        } else {
            reclaimer.unpin(groupID)
            unrecordedAbstention.holds {
                log.warning(
                    "a damaged replica cannot be refilled until the write-ahead log has free space; retrying",
                    ["partition": "\(id)"]
                )
            }
        }
        retryStart(groupID)
    }

    /// Keeps a group's WAL records until the group can be started.
    private func keepWaiting(_ remembered: RecoveredGroup?, _ groupID: UInt64) {
        if let remembered { reclaimer.pin(groupID, from: remembered.oldestFile) }
        waiting[groupID] = remembered
    }

    private func couldNotStart(
        _ id: TopicPartition,
        _ groupID: UInt64,
        _ remembered: RecoveredGroup?,
        _ error: any Error
    ) async {
        keepWaiting(remembered, groupID)
        // The files may be gone because the topic was deleted since.
        if mayBeOld, error is PartitionStartError {
            return postpone(groupID)
        }
        leaders.abandon(groupID)
        // A full disk, too many open files or an I/O error may be temporary.
        guard error is FileError else {
            log.error(
                "a partition could not be started and stays offline",
                ["partition": "\(id)", "error": "\(error)"]
            )
            return
        }
        limiter.limited { suppressed in
            log.error(
                "a partition could not be started; it is tried again",
                ["partition": "\(id)", "error": "\(error)", "suppressed": "\(suppressed)"]
            )
        }
        retryStart(groupID)
    }

    private func retryStart(_ groupID: UInt64) {
        _ = loop.schedule(in: Self.retryNanoseconds) { [weak self] in
            self?.onLoop {
                $0.queue.append(.start(groupID: groupID))
                $0.runInBackground()
            }
        }
    }

    private func configure(_ topicID: KafkaUUID) async {
        let image = published.current
        guard let topic = image.storedTopic(topicID) else { return }
        let configuration = TopicConfigurationResolver(image).configuration(
            of: topic,
            on: nodeID,
            staticBroker: staticConfigs
        )
        for partition in topic.partitions where partition.assignment.isHosted(on: nodeID) {
            let groupID = partition.groupID
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .keptTopicRemoved, topic.isKept {
                await shard(of: groupID).remove(groupID)
                await start(groupID)
            }
            #endif
            await shard(of: groupID).update(
                groupID,
                to: TopicPartition(topic: topic.name, partition: partition.index),
                epochFloor: topic.epochFloor,
                configuration
            )
        }
    }
}
