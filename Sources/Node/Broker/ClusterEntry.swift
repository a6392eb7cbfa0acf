import Backup
import ClusterMetadata
import ControlPlane
import Coordination
import KafkaMessages
import KafkaServer
import LogMaintenance
import NodeCore
import Operations
import Partitions
import Platform
import Raft
import RaftRuntime
import Security
import WriteAheadLog

/// The part of a start that ends when the cluster has registered the node and it may serve.
struct ClusterEntry {
    let gate: ProduceGate
    let follower: TopologyFollower
    private let boot: NodeBoot
    private let partitions: PartitionLayer
    private let control: ControlLayer

    private var settings: Node.Settings { boot.settings }
    private var network: ClusterNetwork? { boot.network }
    private var published: PublishedImage { boot.published }
    private var localNode: LocalNode { partitions.localNode }
    private var dataDisk: DataDisk { partitions.dataDisk }
    private var metadata: MetadataService { control.metadata }

    init(
        _ boot: NodeBoot,
        _ partitions: PartitionLayer,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer
    ) {
        (self.boot, self.partitions, self.control) = (boot, partitions, control)
        let shards = partitions.shards
        let reclaimer = WALReclaimer(
            wal: boot.wal,
            managers: shards.map(\.manager),
            logger: boot.log
        )
        gate = ProduceGate(
            wal: boot.wal,
            reclaimer: reclaimer,
            flushes: partitions.writing.flushMeter,
            budget: partitions.memory.budget,
            // In a cluster the leaderships move away then, and clients must learn of it.
            stallTimeout: boot.network == nil
                ? ProduceGate.standaloneStallTimeout : DiskMonitor.stuckTimeout,
            metrics: boot.metrics
        )
        follower = TopologyFollower(
            loop: boot.loop,
            nodeID: boot.nodeID,
            shards: shards,
            published: boot.published,
            staticConfigs: boot.settings.broker.brokerConfigs,
            coordinators: NodeCoordinators(
                groups: coordination.groups,
                transactions: coordination.transactions
            ),
            leaders: partitions.localNode.leaders,
            reclaimer: reclaimer,
            log: boot.log,
            recovered: boot.recovered,
            rollback: boot.rollback,
            isCurrent: { [weak metadata = control.metadata] in await metadata?.isCurrent() ?? true }
        )
    }

    /// Joins the metadata group, registers as a broker, and starts the replicas assigned to this
    /// node.
    func run(listeners: [ListenerSettings]) async throws {
        do {
            try await enter(listeners: listeners)
        } catch {
            try await checkMetadataReplica()
            throw error
        }
        if let owner = settings.cluster?.observer {
            await OfflineMetadataWatch.attach(to: metadata.shard, of: metadata, owner: owner)
        }
        try await checkMetadataReplica()
    }

    /// An offline replica follows nothing, so the node would never have the current users and ACLs.
    private func checkMetadataReplica() async throws(NodeError) {
        guard let fault = await metadata.fault else { return }
        let error = NodeError(offlineMetadataOf: boot.nodeID, fault)
        if case .forkedMetadata = error {
            await boot.loop.sleep(for: OfflineMetadataWatch.votingTime)
        }
        throw error
    }

    private func enter(listeners: [ListenerSettings]) async throws {
        let mayBeOld = try await startMetadata()
        let changes = MetadataChangeLog(clock: boot.platform.clock)
        await startPartitions(mayBeOld: mayBeOld, changes)
        if settings.broker.isTrial {
            try await waitUntilCurrent()
            try TrialStart.check(published.current, at: settings.broker.dataDirectory)
            TrialStart.announce(settings.broker, in: boot.log)
        }
        settings.startup.enter(.registering)
        // Leaders fill the WAL from now on, however long registering takes, and so does a restore
        // before a standalone node's partitions lead. But a damaged file must stay: it is the only
        // evidence of possible losses in groups that the metadata does not name yet.
        let reclaimsEarly =
            (network != nil || boot.restoreFile != nil) && boot.recovered.damage.isEmpty
        if reclaimsEarly { await follower.startReclaiming() }
        let advertised = listeners.map(BrokerListener.init)
        let registration = registration(advertising: advertised)
        let lifecycle = BrokerLifecycle(
            registration: registration,
            clusterID: boot.directory.clusterID
        )
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .staleAclsServed, mayBeOld {
            Task.immediate(executorPreference: boot.loop) { [control, follower] in
                try? await lifecycle.register(in: control.metadata)
                await control.startDuties()
                await follower.startReclaiming()
            }
            return
        }
        #endif
        do {
            try await lifecycle.register(in: metadata)
        } catch {
            throw NodeError.notRegistered(boot.nodeID, error)
        }
        if await metadata.waitForFirstRecord() { try await rememberRegistration() }
        await network?.generations.registered()
        changes.start(at: published.current)
        await ListenerRegistration(advertised, of: registration, in: metadata)
            .start(isAlone: network == nil)
        await control.startDuties()
        // A node whose metadata log has only just begun must not remove the other data that it
        // finds.
        if mayBeOld { sweepOnceCurrent() }
        settings.startup.enter(.restoring)
        try await MetadataRestorer(
            settings.broker,
            cluster: settings.cluster,
            file: boot.restoreFile,
            storage: partitions.features.objectStorage,
            saved: partitions.restorer.saved,
            metadata: metadata,
            in: localNode,
            dataDisk: dataDisk
        )?.run()
        try await applySecurity(of: registration)
        settings.startup.enter(.starting)
        if network == nil {
            settings.startup.enter(.awaitingLeaders)
            // Recovered cached entries wait for free space, which deleting a topic may have to make.
            await localNode.leaders.waitForLeaders(
                of: published.current.topics.allGroups,
                in: published,
                needsFreeSpace: boot.wal.journals.pendingBytes > 0
            )
        }
        if !reclaimsEarly { await follower.startReclaiming() }
        await control.clock.start()
    }

    private func registration(advertising advertised: [BrokerListener]) -> BrokerRegistration {
        let raft = network?.advertised ?? SocketAddress(host: "localhost", port: 0)
        return BrokerRegistration(
            id: boot.nodeID,
            directoryID: boot.directory.directoryID,
            incarnation: NodeIncarnation.id(of: boot.incarnation),
            kafka: advertised.registrationAddress,
            raft: BrokerEndpoint(host: raft.host, port: raft.port),
            rack: settings.rack.map { String(wireBytes: $0.utf8) }
        )
    }

    /// Returns whether the metadata that the node applies first may be out of date.
    private func startMetadata() async throws -> Bool {
        // A node that joins learns the voters from their leader.
        let voters =
            settings.cluster.map { $0.seeds.isEmpty ? $0.nodes.map(\.id) : [] } ?? [boot.nodeID]
        let remembered = try await follower.takeMetadata(voters: voters)
        if network == nil, remembered?.hasOtherVoters(than: localNode.replicaID) == true {
            throw NodeError.belongsToCluster(settings.broker.dataDirectory)
        }
        guard remembered != nil || !boot.directory.properties.isRegistered else {
            let path = settings.broker.dataDirectory
            throw network == nil ? NodeError.logGone(path) : .logGoneOf(boot.nodeID, path)
        }
        let formation = try await control.openNetwork()
        var beginning = PartitionBeginning.initialVoter(voters: voters)
        var votedUpTo = Term.zero
        if remembered == nil {
            if network != nil { settings.startup.enter(.formingCluster) }
            if boot.directory.properties.recovery?.metadataSource == boot.nodeID {
                beginning = .initialVoter(voters: [boot.nodeID])
            } else if let formation, formation.network.settings.replacesEmptyDisk {
                let replacement = EmptyDiskReplacement(
                    formation: formation,
                    startup: settings.startup,
                    loop: boot.loop
                )
                (beginning, votedUpTo) = try await replacement.introduce()
            } else if let formation {
                (beginning, votedUpTo) = try await formation.introduce()
            }
            // Before the node's first vote, the directory records which cluster it has joined.
            if properties != boot.directory.properties {
                try await properties.write(boot.platform.files, on: dataDisk.segmentWriter)
            }
        }
        try await metadata.start(
            recovered: remembered,
            beginning: beginning,
            votedUpTo: votedUpTo,
            rollback: boot.rollback
        )
        // An added replica first receives entries that may be long outdated.
        if case .addedReplica = beginning { return true }
        return remembered != nil || boot.rollback != nil
    }

    private func startPartitions(mayBeOld: Bool, _ changes: MetadataChangeLog) async {
        let (loop, duties) = (boot.loop, control.duties)
        let survivors = network.map { _ in
            SurvivorElector(
                nodeID: boot.nodeID,
                shards: partitions.shards,
                metadata: metadata,
                follower: follower
            )
        }
        let image = await metadata.onChange { [network, published, follower] delta in
            changes.changed(delta, to: published.current)
            network?.learnMembers(from: published.current)
            // Not from the task: the follower must get the deltas in their order.
            follower.onLoop { $0.enqueue(delta) }
            Task.immediate(executorPreference: loop) {
                await duties?.changed(delta)
                await survivors?.changed(delta)
            }
        }
        network?.learnMembers(from: image)
        await follower.startAll(in: image, mayBeOld: mayBeOld, reportingTo: settings.startup)
    }

    private func applySecurity(of registration: BrokerRegistration) async throws {
        if let user = settings.bootstrapUser {
            settings.startup.enter(.creatingBootstrapUser)
            try await BootstrapUserCreation(user: user, metadata: metadata, published: published)
                .run()
        }
        // Until it has applied its registration, a node may not know that its cluster is secured.
        if settings.broker.isSecured || settings.firstUsers != nil
            || published.current.broker(boot.nodeID)?.registration != registration
        {
            try await waitUntilCurrent()
        }
        await settings.firstUsers?.store(in: metadata, published: published)
        await PolicyFollower(
            settings.broker.protection,
            of: registration,
            metadata: metadata,
            network: network,
            conditions: localNode.conditions
        ).start()
    }

    /// The directory's properties, with the cluster's id as far as it is known now.
    private var properties: DirectoryProperties {
        var properties = boot.directory.properties
        properties.clusterUUID = network?.admission.cluster ?? published.current.clusterUUID
        return properties
    }

    /// Marks the directory as registered, so that a later start without metadata knows that the log
    /// is lost.
    private func rememberRegistration() async throws(FileError) {
        let (files, worker) = (boot.platform.files, dataDisk.segmentWriter)
        var properties = boot.directory.properties
        if !properties.isRegistered {
            properties = self.properties
            properties.isRegistered = true
            properties.featureLevel = published.current.featureLevel
            try await properties.write(files, on: worker)
        }
        let marker = FeatureLevelMarker(published: published, files: files, worker: worker) {
            [wal = boot.wal, platform = boot.platform] level in
            // Earlier releases refuse the directory from here on, so none reads such a WAL.
            if level >= .level4 { wal.allowOverlap { platform.makeWorker(name: "wal-commits") } }
        }
        await marker.follow(properties, upTo: settings.broker.maxFeatureLevel, on: boot.loop)
    }

    /// Registering gives up waiting for its own record, so the node may still have users and ACLs
    /// that were deleted while it was down.
    private func waitUntilCurrent() async throws {
        settings.startup.enter(.catchingUp)
        let waiting = LastingCondition(clock: boot.platform.clock)
        while !(await metadata.isCurrent()) {
            if let fault = await metadata.fault { throw fault }
            waiting.holds {
                boot.log.warning(
                    "the node serves no clients until it has the current users and ACLs"
                )
            }
            await boot.loop.sleep(for: .milliseconds(500))
        }
        waiting.ended { boot.log.info("the node has the current users and ACLs", ["seconds": $0]) }
    }

    private func sweepOnceCurrent() {
        let loop = boot.loop
        Task.immediate(executorPreference: loop) {
            [weak follower, weak network, published, metadata] in
            while !(await metadata.isCurrent()) {
                await loop.sleep(for: .milliseconds(500))
                guard follower != nil else { return }
            }
            let group = published.current.nextGroupID
            let limited = await network?.generations.limitRollback(toGroupsBelow: group)
            await follower?.sweep(after: limited)
        }
    }
}
