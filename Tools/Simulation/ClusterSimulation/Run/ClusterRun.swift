import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import ObjectStorage
import Platform
import Simulator

/// One run: starts a cluster, runs clients under faults, and then heals it.
///
/// The cluster must converge, and the clients' history must be one that a log allows.
package final class ClusterRun {
    private let world: ClusterWorld
    private let injector: FaultInjector
    private var producers: [SimulatedProducer] = []
    private var consumers: [AssignedConsumer] = []
    private var members: [GroupMember] = []
    private var groups: [(name: String, topicPartitions: [TopicPartition])] = []
    private var committers: [OffsetCommitter] = []
    private let operatorClient: Operator
    private let configurer: Configurer
    private let churningGroups: [GroupWorkload]
    private let transactions: TransactionWorkload
    private let backups: BackupWorkload?
    private let secondClusters: SecondClusters?
    private let restore: RestoreWorkload?
    private let security: SecurityWorkload?
    private let membership: MembershipChanges?
    private let shares: ShareWorkload?
    private let registry: RegistryWorkload?
    private let undo: UndoWorkload?
    private var generator: ClusterGenerator
    private var outcome = ClusterOutcome()

    private init(_ world: ClusterWorld) {
        self.world = world
        injector = FaultInjector(world)
        operatorClient = Operator(in: world)
        configurer = Configurer(in: world)
        let consumers = GroupWorkload("churn", speaking: world.plan.groupProtocols, in: world)
        churningGroups =
            world.plan.hasStreamsGroup == true
            ? [consumers, GroupWorkload("streams", speaking: .streams, in: world)] : [consumers]
        transactions = TransactionWorkload(in: world)
        generator = world.simulation.makeGenerator()
        backups = BackupWorkload(in: world)
        secondClusters = SecondClusters(in: world)
        restore = RestoreWorkload(in: world)
        security = SecurityWorkload(in: world)
        membership = MembershipChanges(in: world)
        shares = ShareWorkload(in: world)
        registry = RegistryWorkload(in: world)
        undo = UndoWorkload(in: world)
    }

    /// Plays a run to its end; `narrate` receives each event as it happens.
    package static func play(
        _ plan: ClusterPlan,
        keepsHistory: Bool = false,
        narrate: ((String) -> Void)? = nil
    ) -> ClusterOutcome {
        play(
            plan.withDrawnWorkloads,
            keepsHistory: keepsHistory,
            narrate: narrate,
            script: playDrawnFaults
        )
    }

    private static func playDrawnFaults(_ world: ClusterWorld, _ injector: FaultInjector) {
        injector.begin()
        _ = world.simulation.run(for: .seconds(world.faultSeconds))
    }

    /// Plays a run whose faults are those of `script`, which runs while the clients work.
    static func play(
        _ plan: ClusterPlan,
        keepsHistory: Bool = false,
        narrate: ((String) -> Void)? = nil,
        script: (ClusterWorld, FaultInjector) -> Void
    ) -> ClusterOutcome {
        Logger.configure(level: narrate == nil ? .error : .warning, format: .text)
        PlantedClusterBug.plant(plan.plant)
        CoverageMark.startCounting()
        defer { CoverageMark.watch(nil) }
        let run = ClusterRun(ClusterWorld(plan, narrate: narrate)).play(script)
        if keepsHistory { run.outcome.history = run.world.history.map(\.line) }
        return run.outcome
    }

    /// Returns the run of the last cluster: this one, or the one restored from its bucket.
    private func play(_ script: (ClusterWorld, FaultInjector) -> Void) -> ClusterRun {
        if boot() {
            begin()
            script(world, injector)
            if let plan = world.shape.objectStorage?.restore, awaitRestorablePoint() {
                return playRestore(plan)
            }
            heal()
        }
        check()
        endMachines()
        return self
    }

    private func check(restored: WrittenPoint? = nil) {
        world.isOver = true
        for node in world.nodes where node.selfRestarts > 0 && !node.isRolledBack {
            world.report(.wrongResponse, "node \(node.id) took its own disk for an old copy")
        }
        recordCompactedTopics()
        world.add(HistoryChecker.check(world.history))
        shares?.check(world.history)
        backups?.checkPoints(restored: restored)
        conclude()
    }

    private func endMachines() {
        for node in world.reachableNodes { node.platform?.end() }
    }

    /// The guarantees of compaction depend on what the run has done to the clocks.
    private func recordCompactedTopics() {
        let none = HistoryEvent.CompactionDelays(minLag: 0, deleteRetention: 0)
        for topic in world.topics {
            guard let plan = topic.compaction else { continue }
            world.record(.compacted(topic: topic.name, world.clocks == .right ? plan.delays : none))
        }
        if registry != nil { world.record(.compacted(topic: SchemasTopic.name, none)) }
        if world.shares?.queue.isCompacted == true {
            world.record(.compacted(topic: SharePlan.queue, none))
        }
    }

    private var loop: EventLoop { world.clients.loops[0] }

    /// Runs until a condition holds; reports a failure to converge if it does not in time.
    private func wait(_ what: String, seconds: Int64, _ isSo: () -> Bool) -> Bool {
        let done = world.simulation.run(for: .seconds(seconds), until: isSo)
        if !done { world.report(.notConverged, "not within \(seconds) s: \(what)") }
        return done
    }

    /// Runs a body on the clients' loop; false when it does not end in time.
    private func perform(
        _ what: String,
        seconds: Int64,
        _ body: @escaping @Sendable () async -> Void
    ) -> Bool {
        let flag = Flag()
        Task(executorPreference: loop) {
            await body()
            flag.isSet = true
        }
        return wait(what, seconds: seconds) { flag.isSet }
    }

    // MARK: The restore

    /// If the faults have let no recent point through, they are healed for one.
    private func awaitRestorablePoint() -> Bool {
        guard let backups else { return false }
        let isRecent = backups.restorablePoints.last?.requestedAt ?? 0 > world.history.count / 3
        if !isRecent || generator.chance(1, in: 6) {
            injector.heal()
            guard bringUp(), waitForNewestLevel() else { return false }
            _ = world.simulation.run(for: .seconds(3)) {
                world.transactions == nil || world.counts.transactions >= 4
            }
            backups.awaitPoint()
            _ = world.simulation.run(for: .milliseconds(Int64(generator.below(500))))
        }
        return world.violations.isEmpty && !backups.restorablePoints.isEmpty
    }

    private func playRestore(_ plan: ObjectStoragePlan.Restore) -> ClusterRun {
        injector.heal()
        world.narrate(
            "the cluster \(plan.leavesOldClusterRunning ? "is given up" : "is destroyed")"
        )
        if !plan.leavesOldClusterRunning {
            destroy()
            // A root that is still on its way would expire the point that is chosen.
            _ = world.simulation.run(for: StoreFaults.longestDelay)
        }
        let points = backups?.restorablePoints ?? []
        let chosen =
            generator.chance(1, in: 3) ? points.dropLast().last ?? points.last : points.last
        if chosen != nil { injector.count(.restores) }
        check(restored: chosen)
        guard let point = chosen, world.violations.isEmpty else {
            endMachines()
            return self
        }
        world.narrate("recovery point \(point.root.id) is restored to \(plan.nodes) nodes")
        let next = ClusterRun(ClusterWorld(restoring: point, of: world, nodes: plan.nodes))
        world.onNarrate = nil
        if let security { next.security?.restore(from: point, of: security) }
        if let shares { next.shares?.restore(from: point, of: shares) }
        if let registry { next.registry?.restore(from: point, of: registry) }
        if next.restore?.prepareNodes() == true {
            for node in next.world.nodes { node.start() }
            next.begin()
            Self.playDrawnFaults(next.world, next.injector)
            destroy()
            next.heal()
        }
        next.check()
        next.endMachines()
        next.outcome.add(earlier: outcome)
        // Events that this cluster has planned refer to it until the simulation ends.
        return withExtendedLifetime(self) { next }
    }

    private func destroy() {
        for node in world.nodes { node.wipe() }
        world.clients.end()
    }

    // MARK: The beginning

    private func boot() -> Bool {
        if world.faults.contains(.foreignDisks) { injector.diskMistakes.runEarlierCluster() }
        for node in world.nodes { node.start() }
        guard
            wait("the nodes are up", seconds: 60, { self.world.nodes.allSatisfy { $0.isUp } })
        else { return false }
        let world = world
        let operatorClient = operatorClient
        var generator = generator
        let churns = world.shape.segmentWrites.churns
        let configs = world.topics.map { Self.drawConfigs(of: $0, churns: churns, &generator) }
        self.generator = generator
        for (topic, config) in zip(world.topics, configs)
        where config.contains(where: { $0.name == "retention.bytes" }) {
            world.limitedTopics.insert(topic.name)
        }
        return perform("topics are created", seconds: 60) { [shares] in
            for (topic, config) in zip(world.topics, configs) {
                while !(await operatorClient.create(
                    topic.name,
                    topic.partitions,
                    replicas: topic.replicas,
                    configs: config
                )) {
                    await world.clients.loops[0].sleep(nanoseconds: .milliseconds(500))
                }
            }
            // The feature level of an earlier release refuses their configuration.
            if !world.faults.contains(.upgrades) { await shares?.configure() }
        }
    }

    private static func drawConfigs(
        of topic: WorkTopic,
        churns: Bool,
        _ generator: inout ClusterGenerator
    ) -> [(name: String, value: String)] {
        var configs: [(name: String, value: String)] = []
        if generator.chance(2, in: 3) {
            configs.append(("segment.bytes", "\([16_384, 65_536, 262_144][generator.below(3)])"))
        }
        if generator.chance(1, in: 3) { configs.append(("retention.bytes", "40000")) }
        if churns, topic.compaction == nil, topic.tiering == nil {
            return SegmentWritePlan.churnConfigs
        }
        if let plan = topic.compaction, !plan.beginsLate { configs += plan.configs + [plan.policy] }
        if let plan = topic.tiering, plan.course == .fromCreation { configs += plan.configs }
        return configs
    }

    private func begin() {
        let world = world
        world.beginCourse()
        producers = (1...2 + generator.below(3)).map { SimulatedProducer($0, in: world) }
        let compacted = world.topics.filter { $0.compaction != nil }.flatMap(\.topicPartitions)
        for partitions in [compacted, world.widePartitions] where !partitions.isEmpty {
            producers.append(
                SimulatedProducer(producers.count + 1, in: world, assigned: partitions)
            )
        }
        let caching = CachingWorkload(in: world)
        if let partitions = caching?.mixedPartitions, !partitions.isEmpty {
            producers.append(
                SimulatedProducer(producers.count + 1, in: world, assigned: partitions)
            )
        }
        for task in caching?.tasks ?? [] { administer(task) }
        // Other consumers stay near the end, and would seldom meet the damage.
        let damagesSegments = !world.faults.isDisjoint(with: [.segmentDamage, .indexDamage])
        let partitions = world.topicPartitions + world.transactionalPartitions
        for (number, partition) in partitions.enumerated()
        where compacted.contains(partition) || world.isTransactional(partition.topic)
            || (damagesSegments && generator.chance(1, in: 2))
        {
            let restorer = Restorer(number, of: partition, in: world)
            Task(executorPreference: loop) { await restorer.run() }
        }
        for topic in world.topics {
            guard let plan = topic.compaction, plan.beginsLate else { continue }
            let client = Operator(in: world)
            administer { await client.beginCompaction(of: topic.name, plan) }
        }
        for topic in world.topics {
            guard let plan = topic.tiering, plan.course != .fromCreation else { continue }
            let client = Operator(in: world)
            administer { await client.beginTiering(of: topic.name, plan) }
        }
        for (number, partition) in partitions.enumerated()
        where world.isTransactional(partition.topic) || generator.chance(2, in: 3) {
            consumers.append(AssignedConsumer(number, of: partition, in: world))
        }
        for number in 0..<generator.below(3) {
            let name = "g\(number)"
            var partitions = world.topicPartitions
            partitions.shuffle(using: &generator)
            partitions = partitions.prefix(1 + generator.below(4)).sorted()
            groups.append((name, partitions))
            for member in 0...generator.below(3) {
                members.append(
                    GroupMember("\(name)-m\(member)", group: name, reading: partitions, in: world)
                )
            }
        }
        committers = (0..<1 + generator.below(2)).map { OffsetCommitter($0, in: world) }
        for committer in committers { groups.append((committer.group, [committer.topicPartition])) }
        for producer in producers { Task(executorPreference: loop) { await producer.run() } }
        for consumer in consumers { Task(executorPreference: loop) { await consumer.run() } }
        for member in members { Task(executorPreference: loop) { await member.run() } }
        for committer in committers { Task(executorPreference: loop) { await committer.run() } }
        for node in world.nodes {
            let observer = Observer(of: node, in: world)
            Task(executorPreference: loop) { await observer.run() }
        }
        let health = HealthWatcher(in: world)
        Task(executorPreference: loop) { await health.run() }
        let (operatorClient, configurer) = (operatorClient, configurer)
        administer { await operatorClient.run() }
        administer { await configurer.run() }
        transactions.begin()
        for group in churningGroups {
            groups.append((group.name, world.topicPartitions))
            group.start()
        }
        backups?.begin()
        secondClusters?.begin()
        security?.begin()
        if let shares { administer { await shares.run() } }
        if let registry { administer { await registry.run() } }
        if let undo { administer { await undo.run() } }
        if let restore { Task(executorPreference: loop) { await restore.run() } }
        if let membership { Task(executorPreference: loop) { await membership.run() } }
        injector.watchMarks()
    }

    /// Starts a client that changes topics; in a restored cluster, once those have been checked.
    private func administer(_ body: @escaping @Sendable () async -> Void) {
        Task(executorPreference: loop) { [restore, loop] in
            while restore?.stage == .starting { await loop.sleep(nanoseconds: .milliseconds(20)) }
            await body()
        }
    }

    // MARK: The end

    private var expected: [SimulatedNode] { world.nodes.filter { !$0.isWiped } }

    private func heal() {
        let healed = world.simulation.clock.monotonicNanoseconds
        injector.heal()
        guard bringUp(), waitForNewestLevel() else { return }
        if let membership {
            let what = "the node that joined is removed"
            guard wait(what, seconds: 120, { membership.hasEnded }) else { return }
            for _ in 0..<membership.removals { injector.count(.membership) }
        }
        world.areProducersEnding = true
        guard
            wait(
                "producers are done",
                seconds: 120,
                {
                    producers.allSatisfy(\.hasEnded) && operatorClient.hasEnded
                        && configurer.hasEnded && transactions.hasEnded
                        && security?.hasEnded ?? true && registry?.hasEnded ?? true
                }
            )
        else {
            describe(producers.flatMap(\.lanes).filter { !$0.hasEnded })
            return
        }
        guard waitForSecurity(), waitForTransactions(), waitForShareGroups(), waitForRegistry(),
            undo?.finish() ?? true
        else { return }
        let finalChecks = FinalChecks(world, expected.map(\.id), groups)
        guard perform("replicas are equal", seconds: 120, { await finalChecks.awaitEqual() }) else {
            let world = world
            world.narrate(finalChecks.state)
            _ = perform("replicas are described", seconds: 10) {
                for line in await finalChecks.describe() { world.narrate(line) }
            }
            return
        }
        outcome.secondsToHeal =
            (world.simulation.clock.monotonicNanoseconds - healed) / 1_000_000_000
        guard waitForSoundFiles(), waitForLossReports() else { return }
        guard wait("consumers are done", seconds: 60, { consumers.allSatisfy(\.hasEnded) }) else {
            for consumer in consumers where !consumer.hasEnded {
                world.narrate(
                    "\(consumer.name) is at \(consumer.position) of \(consumer.topicPartition)"
                )
            }
            return
        }
        let workload = transactions
        guard perform("offsets are stable", seconds: 60, { await workload.readOffsets() })
        else { return }
        guard churningGroups.allSatisfy(waitForOwners) else { return }
        world.areGroupsEnding = true
        guard
            wait(
                "members are done",
                seconds: 120,
                {
                    members.allSatisfy(\.hasEnded) && committers.allSatisfy(\.hasEnded)
                        && churningGroups.allSatisfy(\.hasEnded)
                        && restore?.stage ?? .checked == .checked
                }
            )
        else { return }
        for loss in expected.compactMap(configurer.loss) { world.report(.wrongResponse, loss) }
        _ = perform("everything is read", seconds: 240) { await finalChecks.readEverything() }
        for node in world.nodes where node.isWiped && node.isUp {
            world.report(.wrongResponse, "node \(node.id) was wiped, and taken in all the same")
        }
        if world.violations.isEmpty { UndoWorkload.awaitExpiry(in: world) }
        if world.violations.isEmpty { backups?.awaitCollection() }
        if world.violations.isEmpty, let backups {
            for kind in secondClusters?.play(beside: backups) ?? [] { injector.count(kind) }
        }
    }

    private func waitForSecurity() -> Bool {
        guard let security else { return true }
        let nodes = expected
        return perform("all nodes have and serve a new user", seconds: 120) {
            await security.awaitConvergence(of: nodes)
        }
    }

    private func waitForLossReports() -> Bool {
        guard let caching = CachingWorkload(in: world) else { return true }
        return perform("losses are reported", seconds: 30) { await caching.awaitReports() }
    }

    /// Nobody ends the transactions of crashed producers but their coordinators.
    private func waitForTransactions() -> Bool {
        let (transactions, nodes) = (transactions, expected.map(\.id))
        let isDone = perform("transactions complete", seconds: 120) {
            await transactions.awaitCompletion(on: nodes)
        }
        if !isDone { world.report(.hangingTransaction, transactions.unfinished) }
        return isDone
    }

    private func waitForShareGroups() -> Bool {
        guard let shares else { return true }
        let isDone = perform("share groups settle every record", seconds: 120) {
            await shares.finish()
        }
        if !isDone { world.narrate(shares.unfinished) }
        return isDone
    }

    private func waitForRegistry() -> Bool {
        guard let registry else { return true }
        let nodes = expected
        let isDone = perform("all nodes register, and list the same schemas", seconds: 120) {
            await registry.awaitConvergence(of: nodes)
        }
        if !isDone { world.narrate(registry.lastFailure) }
        return isDone
    }

    private func waitForOwners(in group: GroupWorkload) -> Bool {
        let isStable = perform("all partitions have owners", seconds: group.secondsToStabilize) {
            await group.waitUntilStable()
        }
        if !isStable, let reason = group.instability { world.narrate(reason) }
        return isStable
    }

    /// The nodes find and repair all damage by themselves, also where no client reads.
    private func waitForSoundFiles() -> Bool {
        var damage: [String] = []
        for seconds in [1, 2, 4, 8, 15, 30, 60, 0] as [Int64] {
            damage = expected.flatMap { FileCheck.damage(on: $0, in: world) }
            guard let first = damage.first else { return true }
            world.narrate("not yet repaired: \(first)")
            _ = world.simulation.run(for: .seconds(seconds))
        }
        for line in damage { world.report(.notConverged, "not repaired within 120 s: \(line)") }
        return false
    }

    /// Waits for the newest feature level, unless a node is wiped.
    ///
    /// A node that is lost and not replaced may block the upgrade permanently.
    private func waitForNewestLevel() -> Bool {
        wait("the newest feature level is finalized", seconds: 60) {
            world.nodes.contains(where: \.isWiped)
                || world.nodes.allSatisfy { $0.image.featureLevel == .newest }
        }
    }

    /// Describes the partitions on which producers are stuck.
    private func describe(_ lanes: [ProducerLane]) {
        let world = world
        let finalChecks = FinalChecks(world, expected.map(\.id), groups)
        _ = perform("what they write to is described", seconds: 10) {
            for lane in lanes {
                world.narrate(lane.description)
                for line in await finalChecks.describe(lane.topicPartition) { world.narrate(line) }
            }
        }
    }

    /// Starts the nodes that are down, and restarts those on which an fdatasync has failed.
    private func bringUp() -> Bool {
        let world = world
        let simulation = world.simulation
        // A start in a restore waits for every other node.
        for node in expected where node.state == .down && world.bucket != nil { node.start() }
        // Stops and starts that are under way end first.
        _ = simulation.run(for: .seconds(20)) { [self] in
            expected.allSatisfy { $0.state == .up || $0.state == .down }
        }
        for node in expected where injector.mustRestart(node) {
            // It may be the run's only fault, after which `acks=1` guarantees nothing.
            world.record(.fault("node \(node.id) is killed, to start afresh"))
            node.kill()
        }
        for node in expected where node.state == .down { node.start() }
        // With all faults healed, every start must succeed.
        var attempts = 0
        let isUp = wait("all nodes are up", seconds: 60) {
            for node in expected where node.state == .down && attempts < Self.mostAttempts {
                let failure = node.failure ?? "its process is gone"
                world.report(.notConverged, "node \(node.id) does not start: \(failure)")
                attempts += 1
                node.start()
            }
            return attempts == Self.mostAttempts || expected.allSatisfy { $0.isUp }
        }
        return isUp && attempts < Self.mostAttempts
    }

    private static let mostAttempts = 20

    private func conclude() {
        outcome.faults = world.faults
        outcome.violations = world.violations.map(\.description)
        outcome.trace = world.simulation.trace.description
        outcome.time = world.simulation.clock.monotonicNanoseconds
        outcome.steps = world.simulation.steps
        outcome.produced = HistoryChecker.records(
            Array(world.history.dropFirst(world.restoredEvents))
        )
        outcome.acknowledged = world.counts.acknowledged
        outcome.polled = world.counts.polled
        outcome.commits = world.counts.commits
        outcome.transactions = world.counts.transactions
        outcome.topics = world.counts.topics
        outcome.leaders = world.counts.leaderEpochs
        outcome.responseCount = world.counts.responseCount
        outcome.securityChanges = world.counts.securityChanges
        outcome.logins = world.counts.logins
        outcome.renewals = world.counts.renewals
        outcome.refusals = world.counts.refusals
        outcome.deliveries = world.counts.deliveries
        outcome.schemas = world.counts.schemas
        outcome.tasks = world.counts.tasks
        outcome.episodes = world.course.episodeCount
        outcome.replaced = world.nodes.count(where: \.isReplaced)
        outcome.faultCounts = injector.counts.filter { $0.count > 0 }
        outcome.lastEvents = world.lastEvents
        outcome.marks = CoverageMark.tally
    }
}
