import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator

/// One share group, and what its workers have seen.
final class SimulatedShareGroup: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let plan: SharePlan.Group
    var history: ShareHistory
    /// Its workers close their sessions and leave.
    var isEnding = false
    var sessions = 0
    /// When it was known to have started in every partition of the queue.
    var startedAt: Int64?
    /// The faults are healed and the queue is no longer written.
    var isCalm = false

    var name: String { plan.rules.group }

    init(_ plan: SharePlan.Group) {
        self.plan = plan
        history = ShareHistory(plan.rules)
    }

    func isAbsent(at now: Int64) -> Bool {
        startedAt.map { plan.absence?.contains((now - $0) / 1_000_000) == true } ?? false
    }

    /// Brings the history's account of clocks and disks up to now.
    func noteFaults(of world: ClusterWorld) {
        let clock = world.simulation.clock
        history.endedAt = clock.monotonicNanoseconds
        history.epoch = clock.wallMilliseconds - clock.monotonicNanoseconds / 1_000_000
        history.spaceShortUntil = max(history.spaceShortUntil, world.diskFullUntil ?? .min)
        history.jobsDroppedAt.merge(world.jobsDroppedAt) { $1 }
        for node in world.reachableNodes {
            history.clocks.include(node.worstClock)
            history.clocks.include(node.measurementError)
        }
    }
}

/// The share groups of a run: their configuration, their start, and their end.
final class ShareWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum Stage {
        case unconfigured, configured, running
        /// The groups never start.
        case abandoned
    }

    private let plan: SharePlan
    private let groups: [SimulatedShareGroup]
    private let producers: [QueueProducer]
    private let workers: [ShareWorker]
    private let admin: RetryingClient
    private var stage = Stage.unconfigured
    private var hasRun = false
    /// Describes what was unsettled at the last check.
    private(set) var unfinished = "the share groups have not started"

    private var client: SimulatedClient { admin.client }
    private var world: ClusterWorld { client.world }

    /// `nil` in a run without share groups.
    init?(in world: ClusterWorld) {
        guard let plan = world.shares else { return nil }
        self.plan = plan
        groups = plan.groups.map(SimulatedShareGroup.init)
        producers = (0..<plan.queuePartitions).map { QueueProducer($0, plan, in: world) }
        workers = groups.flatMap { group in
            (0..<group.plan.workers).map {
                ShareWorker("\(group.name)-w\($0)", of: group, in: world)
            }
        }
        admin = RetryingClient("share-admin", requestTimeout: SimulatedClient.timeout, in: world)
    }

    /// Takes over what the recovery point must and may have of the groups of `old`.
    func restore(from point: WrittenPoint, of old: ShareWorkload) {
        let events = old.world.history
        let ends = point.manifests.mapValues(\.offsets.upperBound.rawValue)
        let now = world.simulation.clock.monotonicNanoseconds
        for (group, former) in zip(groups, old.groups) {
            group.sessions = former.sessions
            group.history = former.history.restored(
                requestedAt: events[..<point.requestedAt].last?.time ?? 0,
                writtenAt: events[point.writtenAt...].first?.time ?? now,
                ends: ends
            )
        }
        takeJobs(of: old, before: ends)
    }

    private func takeJobs(of old: ShareWorkload, before ends: [TopicPartition: Int64]) {
        for (producer, former) in zip(producers, old.producers) {
            producer.sent = former.sent.mapValues {
                var record = $0
                if record.offset.rawValue >= ends[producer.topicPartition] ?? 0 {
                    record.offset = Offset(-1)
                }
                return record
            }
        }
    }

    /// Goes on with the groups of a link's source, whose topics were promoted at these `ends`.
    func takeOver(from old: ShareWorkload, ends: [TopicPartition: Int64], isPlanned: Bool) {
        let now = world.simulation.clock.monotonicNanoseconds
        for (group, former) in zip(groups, old.groups) {
            group.sessions = former.sessions
            former.noteFaults(of: old.world)
            group.history =
                isPlanned
                ? former.history.restored(requestedAt: now, writtenAt: now, ends: ends)
                : former.history.failedOver(at: now, ends: ends)
        }
        takeJobs(of: old, before: ends)
    }

    // MARK: The start

    /// Creates the queue last, so that a node that knows it has the groups' configurations too.
    func configure() async {
        for group in groups {
            let client = Operator(in: world)
            await retry { await client.configure(.group, group.name, group.plan.configs) }
        }
        await create(SharePlan.deadLetters, plan.deadLetterPartitions, plan.queue.deadLetterConfigs)
        await create(SharePlan.queue, plan.queuePartitions, plan.queue.configs)
        if stage == .unconfigured { stage = .configured }
    }

    private func create(_ topic: String, _ partitions: Int32, _ configs: [SharePlan.Config]) async {
        let (client, replicas) = (Operator(in: world), Int16(min(3, world.nodes.count)))
        let all = plan.topicConfigs + configs
        await retry { await client.create(topic, partitions, replicas: replicas, configs: all) }
    }

    private func retry(until isDone: () async -> Bool) async {
        while stage != .abandoned, !(await isDone()) {
            await client.rest(upTo: .milliseconds(300))
        }
    }

    func run() async {
        defer { hasRun = true }
        if stage == .unconfigured, !world.nodes.contains(where: Self.hasQueue) { await configure() }
        // A leader without the configurations would deliver by the defaults.
        await retry { world.nodes.allSatisfy { $0.node == nil || Self.hasQueue($0) } }
        guard stage != .abandoned else { return }
        stage = .running
        world.onNarrate?("\(plan.queue)")
        for group in plan.groups { world.onNarrate?("\(group.rules) reads \(group.topics)") }
        for worker in workers { Task(executorPreference: client.loop) { await worker.run() } }
        Task(executorPreference: client.loop) { await self.startProducers() }
    }

    /// Retention does not wait for a group before it has started in a partition.
    private func startProducers() async {
        for group in groups where plan.queue.minAge != nil {
            while await !hasStarted(group) { await client.pause(upTo: .milliseconds(100)) }
        }
        for group in groups { group.startedAt = client.loop.clock.monotonicNanoseconds }
        for producer in producers { Task(executorPreference: client.loop) { await producer.run() } }
    }

    private func hasStarted(_ group: SimulatedShareGroup) async -> Bool {
        let starts = await starts(of: group)
        return producers.allSatisfy { starts?[$0.topicPartition] ?? -1 >= 0 }
    }

    /// The group's start offsets that are described without an error.
    private func starts(of group: SimulatedShareGroup) async -> [TopicPartition: Int64]? {
        let request = DescribeShareGroupOffsetsRequest(groups: [group.name])
        let outcome = await admin.send(request, version: 1, to: .groupCoordinator(group.name)) {
            $0.groups.first?.errorCode
        }
        guard case .done(let response) = outcome else { return nil }
        var starts: [TopicPartition: Int64] = [:]
        for topic in response.groups.flatMap(\.topics) {
            for found in topic.partitions where found.errorCode == 0 {
                let partition = TopicPartition(
                    topic: topic.topicName,
                    partition: found.partitionIndex
                )
                // An empty partition is described with a lag, and without its start offset.
                starts[partition] = found.lag == 0 ? max(0, found.startOffset) : found.startOffset
            }
        }
        return starts
    }

    private static func hasQueue(_ node: SimulatedNode) -> Bool {
        node.image.topic(SharePlan.queue) != nil
    }

    // MARK: The end

    /// The workers leave, whatever is not settled.
    func dismissWorkers() {
        for group in groups { group.isEnding = true }
    }

    var hasEnded: Bool { producers.allSatisfy(\.hasEnded) && workers.allSatisfy(\.hasEnded) }

    /// Returns once the brokers say that every record is settled, and the workers have left.
    func finish() async {
        // A lost node that is not replaced can hold back the feature level, and new topics.
        await retry { stage == .running || world.nodes.contains(where: \.isWiped) }
        guard stage == .running else {
            stage = .abandoned
            // A topic that is being created must not appear after the last look at the topics.
            while !hasRun { await client.pause(upTo: .milliseconds(300)) }
            return
        }
        unfinished = "the groups have not started, or the queue is still written"
        await retry { producers.allSatisfy(\.hasEnded) }
        for group in groups { group.isCalm = true }
        for group in groups {
            await retry { await isSettled(group) }
            group.isEnding = true
        }
        unfinished = "workers have not left"
        await retry { workers.allSatisfy(\.hasEnded) }
    }

    private func isSettled(_ group: SimulatedShareGroup) async -> Bool {
        unfinished = "the offsets of \(group.name) are not described"
        guard let starts = await starts(of: group) else { return false }
        let others = world.topics.filter { group.plan.topics.contains($0.name) }
        let letters = (0..<plan.deadLetterPartitions)
            .map { TopicPartition(topic: SharePlan.deadLetters, partition: $0) }
            .filter { group.plan.topics.contains($0.topic) }
        var ends: [TopicPartition: Int64] = [:]
        for partition in producers.map(\.topicPartition) + others.flatMap(\.topicPartitions)
            + letters
        {
            guard let end = await admin.latestOffset(of: partition, isolationLevel: 0) else {
                unfinished = "\(partition) does not list its offsets"
                return false
            }
            guard let start = starts[partition], start >= end || end == 0 else {
                let state = starts[partition].map { "\($0)" } ?? "no offset"
                unfinished = "\(group.name) is at \(state) in \(partition), which ends at \(end)"
                return false
            }
            ends[partition] = end
        }
        group.history.settledEnds = ends
        return true
    }

    /// `events` must end with the replicas.
    func check(_ events: [HistoryEvent]) {
        // Retention runs on each node, and a replica that has gone may have begun later.
        let hasSameDisks = !world.hasChangedDisks && world.damagedNodes.isEmpty
        let known = world.topics.filter { topic in
            groups.contains { $0.plan.topics.contains(topic.name) }
                && topic.topicPartitions.allSatisfy { partition in
                    world.latestStart(of: partition) != nil
                        || hasSameDisks
                            && world.nodes.allSatisfy {
                                !$0.isWiped && !$0.isReplaced
                                    && world.staysPut(partition, on: $0.id)
                            }
                }
        }
        var removal = ShareSources.Removal()
        removal.minAges[SharePlan.queue] = plan.queue.minAge
        removal.deletedBefore = world.deletedRecords
        // The end of a topic's tiering deletes its remote log.
        for topic in world.topics where topic.tiering?.course == .interrupted {
            for partition in topic.topicPartitions { removal.deletedBefore[partition] = .max }
        }
        let sources = ShareSources(
            events,
            queued: Dictionary(
                uniqueKeysWithValues: producers.map { ($0.topicPartition, $0.sent) }
            ),
            topics: Set(known.map(\.name) + [SharePlan.deadLetters, SharePlan.queue]),
            removal: removal
        )
        for group in groups {
            group.noteFaults(of: world)
            world.add(ShareChecker.check(group.history, sources))
        }
    }
}
