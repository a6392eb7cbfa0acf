import ClusterMetadata
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

/// One of the two clusters of a run with a link: its clients and its faults.
final class LinkSite: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// Something did not happen in time, and that has been reported.
    struct Stuck: Error {}

    let world: ClusterWorld
    let plan: LinkPlan
    /// One per fault period; their scheduled events refer to them until the simulation ends.
    private(set) var injectors: [FaultInjector]
    private var producers: [SimulatedProducer] = []
    private var members: [GroupMember] = []
    private var consumers: [AssignedConsumer] = []
    private var transactions: TransactionWorkload?
    let shares: ShareWorkload?
    let registry: RegistryWorkload?

    init(_ shape: ClusterShape, of plan: LinkPlan, clients: SimulatedPlatform) {
        self.plan = plan
        world = ClusterWorld(shape, of: plan, clients: clients)
        injectors = [FaultInjector(world)]
        (shares, registry) = (ShareWorkload(in: world), RegistryWorkload(in: world))
    }

    private var loop: EventLoop { world.clients.loops[0] }
    private var nodeIDs: [Int32] { world.nodes.map(\.id) }

    /// The metadata of a random running node; another node may be further ahead.
    var image: MetadataImage? {
        world.nodes.filter(\.isUp).randomElement(using: &world.generator)?.image
    }

    /// Whether the partition's records are part of the history.
    func isRecorded(_ partition: TopicPartition) -> Bool {
        !plan.unrecordedTopics.contains(partition.topic)
    }

    // MARK: Running the simulation

    func wait(_ what: String, seconds: Int64 = 120, _ isSo: () -> Bool) throws(Stuck) {
        guard !world.simulation.run(for: .seconds(seconds), until: isSo) else { return }
        world.report(.notConverged, "not within \(seconds) s: \(what)")
        throw Stuck()
    }

    /// Starts a client; the flag is set once it has ended.
    @discardableResult
    func start(_ body: @escaping @Sendable () async -> Void) -> Flag {
        let flag = Flag()
        Task(executorPreference: loop) {
            await body()
            flag.isSet = true
        }
        return flag
    }

    @discardableResult
    func perform<Value: Sendable>(
        _ what: String,
        _ body: @escaping @Sendable () async -> Value
    ) throws(Stuck) -> Value {
        if case .success(let value)? = world.clients.run(for: .seconds(120), body) { return value }
        world.report(.notConverged, "not within 120 s: \(what)")
        throw Stuck()
    }

    // MARK: Faults

    func beginFaults() {
        world.isHealed = false
        world.record(.fault("faults begin"))
        world.beginCourse()
        injectors.append(FaultInjector(world))
        injectors.last?.begin()
    }

    func heal() { injectors.last?.heal() }

    /// Starts the nodes that are down; with the faults healed, every start must succeed.
    func bringUp() throws(Stuck) {
        var starts = 0
        try wait("all nodes are up", seconds: 60) {
            for node in world.nodes where node.state == .down && starts < 20 {
                starts += 1
                node.start()
            }
            return world.nodes.allSatisfy(\.isUp)
        }
    }

    // MARK: Clients

    func startProducer(assigned: [TopicPartition] = []) -> SimulatedProducer {
        let producer = SimulatedProducer(producers.count + 1, in: world, assigned: assigned)
        producers.append(producer)
        start { await producer.run() }
        return producer
    }

    func startClients() {
        world.finalEnds = [:]
        for assigned in [[], [], world.topicPartitions] { _ = startProducer(assigned: assigned) }
        members = plan.groups.map {
            let name = world.producerName("\($0.name)-member")
            return GroupMember(name, group: $0.name, reading: $0.topicPartitions, in: world)
        }
        for member in members { start { await member.run() } }
        transactions = TransactionWorkload(in: world)
        transactions?.begin()
        if let shares { start { await shares.run() } }
        if let registry { start { await registry.run() } }
    }

    /// They read every partition from its start, until the clients have stopped.
    func startConsumers() {
        consumers = plan.topics.flatMap(\.topicPartitions).enumerated().map {
            AssignedConsumer($0.offset, of: $0.element, in: world)
        }
        for consumer in consumers { start { await consumer.run() } }
    }

    /// Returns once no client works, no transaction is open, and all replicas end alike.
    ///
    /// Share groups leave what they have not settled, unless `settlingJobs`.
    func stopClients(settlingJobs: Bool) throws(Stuck) {
        (world.areProducersEnding, world.areGroupsEnding) = (true, true)
        guard let transactions else { return }
        if let shares { try stop(shares, settlingJobs: settlingJobs) }
        try wait("producers and members are done") {
            producers.allSatisfy(\.hasEnded) && members.allSatisfy(\.hasEnded)
                && transactions.hasEnded && registry?.hasEnded ?? true
        }
        try perform("transactions complete") { [nodeIDs] in
            await transactions.awaitCompletion(on: nodeIDs)
        }
        try awaitEqualReplicas()
        try wait("consumers are done") { consumers.allSatisfy(\.hasEnded) }
        try perform("offsets are read") { [world, plan = plan.groups] in
            await transactions.readOffsets()
            let reader = RetryingClient("last-reader", requestTimeout: .seconds(3), in: world)
            for (group, partitions) in plan {
                for partition in partitions {
                    while await reader.stableOffset(group: group, of: partition) == nil {}
                }
            }
        }
    }

    private func stop(_ shares: ShareWorkload, settlingJobs: Bool) throws(Stuck) {
        guard settlingJobs else {
            shares.dismissWorkers()
            return try wait("the share groups' clients are done") { shares.hasEnded }
        }
        do {
            try perform("share groups settle every record") { await shares.finish() }
        } catch {
            world.narrate(shares.unfinished)
            throw error
        }
    }

    /// Every replica of these topics, or of all, and the groups' positions.
    func read(topics names: [String]? = nil) throws(Stuck) -> SiteContent {
        let topics = (image?.sortedTopics ?? []).filter {
            names?.contains($0.name) ?? (!$0.isInternal && $0.name != LinkPlan.takenTopic)
        }
        let (reader, groups) = (SiteReader("auditor", in: world), plan.allGroups)
        return try perform("everything is read") {
            SiteContent(
                replicas: await reader.replicas(of: topics),
                positions: await reader.allPositions(of: groups)
            )
        }
    }

    /// The topics, configurations, rules, ends and positions, in lines.
    func describe() throws(Stuck) -> [String] {
        try awaitEqualReplicas()
        let image = image ?? MetadataImage()
        let topics = image.sortedTopics.filter { !$0.isInternal }
        let (reader, groups) = (SiteReader("auditor", in: world), plan.allGroups)
        return try perform("the cluster is described") {
            var lines = ["\(topics.map(\.name))", "\(await reader.allPositions(of: groups))"]
            lines.append("\(image.acls.all.map { "\($0)" }.sorted())")
            for topic in topics {
                lines.append("\(topic.name) \(topic.configs.sorted { $0.key < $1.key })")
                for partition in topic.topicPartitions {
                    let end = await reader.retry { await reader.end(of: partition) }
                    lines.append("\(partition) ends at \(end)")
                }
            }
            return lines
        }
    }

    func awaitEqualReplicas() throws(Stuck) {
        let finalChecks = FinalChecks(world, nodeIDs, [])
        try perform("replicas are equal") { await finalChecks.awaitEqual() }
    }
}
