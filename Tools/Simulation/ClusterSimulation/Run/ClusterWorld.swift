import Bytes
import ClusterMetadata
import Compression
import KafkaHistory
import KafkaProtocol
import NodeCore
import Platform
import Simulator

/// A topic that clients work with.
struct WorkTopic {
    let name: String
    let partitions: Int32
    var replicas: Int16
    /// Whether reassignments keep the topic's number of replicas.
    let keepsReplicas: Bool
    var compaction: CompactionPlan?
    /// Transactions write to it, and its consumers are `read_committed`.
    var isTransactional = false
    var tiering: TieringPlan?

    var topicPartitions: [TopicPartition] {
        (0..<partitions).map { TopicPartition(topic: name, partition: $0) }
    }
}

/// The worst fault that a run has injected into a node's clock.
enum ClockState: Comparable {
    case right, drifted
    /// One clock was far off, and those of a majority were right.
    case oneWrong
    case jumped
}

/// Counts the operations of a run, for its summary.
struct WorldCounts {
    var acknowledged = 0
    var polled = 0
    var commits = 0
    var transactions = 0
    var rebalances = 0
    /// Assignments confirmed while their group had members of both protocols.
    var mixedAssignments = 0
    var topics = 0
    var moves = 0
    var leaders = 0
    var securityChanges = 0
    var logins = 0
    var renewals = 0
    var refusals = 0
    var deliveries = 0
    var schemas = 0
    var tasks = 0
    /// The requests of all kinds that got a response.
    var responseCount = 0
    /// The number of distinct leader epochs that clients have seen, over all partitions.
    private(set) var leaderEpochs = 0
    private var epochs: [TopicPartition: Int32] = [:]

    /// Records a leader epoch that a client has seen; other clients may have seen it already.
    mutating func recordEpoch(_ epoch: Int32, of partition: TopicPartition) {
        guard epoch > epochs[partition] ?? -1 else { return }
        epochs[partition] = epoch
        leaderEpochs += 1
    }

}

/// A cluster of whole nodes, its clients, and their history.
final class ClusterWorld: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// The recovery point that a cluster is restored from.
    struct Origin {
        let point: WrittenPoint
        let state: SavedState
    }

    let plan: ClusterPlan
    /// How long this cluster has faults: a run with a restore divides its time between two.
    let faultSeconds: Int64
    /// `nil` in a run without an object store.
    let bucket: AuditedBucket?
    /// `nil` for the first cluster of a run.
    let origin: Origin?
    let faults: ClusterFaults
    let shape: ClusterShape
    /// `nil` in a run without transactions.
    let transactions: TransactionPlan?
    /// `nil` in a run without share groups.
    private(set) var shares: SharePlan?
    /// `nil` in a run without cached topics.
    private(set) var caching: CachingLedger?
    let simulation: Simulation
    let clients: SimulatedPlatform
    private(set) var nodes: [SimulatedNode] = []
    /// The node that joins and leaves, in a run with that fault.
    private(set) var guest: SimulatedNode?
    var reachableNodes: [SimulatedNode] { nodes + [guest].compactMap(\.self) }
    private(set) var topics: [WorkTopic] = []
    /// The partitions that all kinds of clients use.
    private(set) var topicPartitions: [TopicPartition] = []
    /// The partitions of the topic that is wide enough for flushes to share a sync, if there is one.
    private(set) var widePartitions: [TopicPartition] = []
    private let victimIndex: Int
    var generator: ClusterGenerator
    /// The schedule of fault episodes, from the start of the workload.
    private(set) var course: Course
    /// The longest pause of a client between fault episodes.
    let calmPace: Int64
    private(set) var history: [HistoryEvent] = []
    private(set) var violations: [HistoryViolation] = []
    var counts = WorldCounts()
    /// Receives a description of each event as it happens.
    var onNarrate: ((String) -> Void)?
    private var story: [String] = []
    private static let storyLength = 40

    var areProducersEnding = false
    /// The topics whose plain and idempotent producers end before the others.
    var closedTopics: Set<String> = []
    var areGroupsEnding = false
    /// Whether fault injection has ended.
    var isHealed = false
    /// The metadata leader, as last reported by any node.
    var controller: Int32?
    /// The value from which ``Configurer`` counts `retention.ms` up: practically unlimited, or so
    /// short that a clock jump deletes records.
    let retention: Int64
    var clocks = ClockState.right
    /// The nodes whose files, other than indexes, a fault has changed or made unreadable.
    private(set) var damagedNodes: Set<Int32> = []
    /// A node has had another disk than the one that it wrote to.
    var hasChangedDisks = false
    /// The node whose own retention may have dropped records that the cluster keeps.
    var trimmedNode: Int32?
    /// The latest time at which a disk may be full; what is kept for an undo yields then.
    var diskFullUntil: Int64?
    /// The nodes whose disk was full.
    var filledDisks: Set<Int32> = []
    /// Whether the run has ended, so that nothing more is checked.
    var isOver = false
    /// Below these offsets, records were acknowledged with `acks=all`.
    var acknowledgedEnds: [TopicPartition: Int64] = [:]
    /// Where partitions end, once nobody writes any more.
    var finalEnds: [TopicPartition: Int64] = [:]
    /// The Raft groups of topics that somebody asked to delete, and of copies kept for an undo.
    private var deletedGroups: Set<UInt64> = []
    private var deletedTopics: Set<String> = []
    /// The offsets below which somebody asked to delete records, or a restore had none.
    private(set) var deletedRecords: [TopicPartition: Int64] = [:]
    /// The nodes whose replica of a partition was to go to the guest.
    private var vacated: [TopicPartition: Set<Int32>] = [:]
    /// By Raft group, how often a leader has given up its share groups' locks.
    ///
    /// It does so within its term when it cannot propose, as in a handover that then fails.
    var shareLockDrops: [UInt64: UInt64] = [:]
    /// When a node last dropped a partition's unsettled jobs, to free its disk.
    private(set) var jobsDroppedAt: [TopicPartition: Int64] = [:]
    /// The topics that have a `retention.bytes`.
    var limitedTopics: Set<String> = []
    /// The events that stand for what a restored cluster begins with.
    private(set) var restoredEvents = 0
    private var producerIDs: [Int64: String] = [:]
    private var probeGenerator: ClusterGenerator

    init(_ plan: ClusterPlan, narrate: ((String) -> Void)?) {
        self.plan = plan
        onNarrate = narrate
        simulation = Simulation(seed: plan.seed)
        var generator = simulation.makeGenerator()
        var storeGenerator = ObjectStoragePlan.generator(for: plan)
        let storeFaults = ObjectStoragePlan.drawFaults(plan, &storeGenerator)
        let drawn = plan.faults?.withImplied.subtracting(.ofStore) ?? ClusterFaults.draw(&generator)
        faults = CachingWorkload.narrow(drawn, for: plan).union(storeFaults ?? [])
        faultSeconds = faults.contains(.restores) ? plan.seconds - plan.seconds / 3 : plan.seconds
        var shape = ClusterShape.draw(&generator, for: plan)
        // A partition waits for a lost node if its leader is trimmed and its third replica lags.
        if faults.contains(.wipes), !shape.keepsLittle.allSatisfy(\.self) {
            shape.keepsLittle = [false]
        }
        shape.objectStorage = storeFaults.map { ObjectStoragePlan(plan, $0, &storeGenerator) }
        bucket = shape.objectStorage.map { [simulation] in AuditedBucket(simulation, $0) }
        origin = nil
        clients = SimulatedPlatform(simulation, host: "clients")
        shape.security = SecurityPlan(plan, on: clients)
        self.shape = shape
        probeGenerator = generator.fork()
        retention = generator.chance(1, in: 3) ? 900_000 : 604_800_000
        calmPace = .seconds(plan.isLong ? [5, 20, 60][generator.below(3)] : 0)
        course = Course(seconds: 0, from: 0, &generator)
        victimIndex = generator.below(plan.nodes)
        var transactions =
            plan.transactions ?? TransactionPlan.draw(&generator, isLong: plan.isLong)
        // Transactions are what a recovery point can tear, so most runs with a store have them.
        for _ in 0..<2 where storeFaults != nil && transactions == nil {
            transactions = TransactionPlan.draw(&storeGenerator, isLong: plan.isLong)
        }
        self.transactions = transactions
        self.generator = generator
        makeNodes()
        drawTopics()
        for index in topics.indices where shape.objectStorage?.brokerConfigs.isEmpty == true {
            topics[index].tiering = TieringPlan.draw(faults, &storeGenerator)
        }
        if plan.hasShareGroups == true { shares = SharePlan(for: self) }
        caching = CachingLedger(in: self)
    }

    /// A new cluster on other machines, with the topics and kinds of clients of `old`.
    init(restoring point: WrittenPoint, of old: ClusterWorld, nodes count: Int) {
        var plan = old.plan
        plan.nodes = count
        self.plan = plan
        (simulation, bucket, onNarrate) = (old.simulation, old.bucket, old.onNarrate)
        faults = old.faults.subtracting(
            count < 3 ? [.restores, .upgrades, .needingPeers] : [.restores, .upgrades]
        )
        faultSeconds = max(1, plan.seconds / 3)
        var shape = old.shape
        shape.incarnation += 1
        shape.objectStorage?.restore = nil
        self.shape = shape
        let state = point.state
        origin = Origin(point: point, state: state)
        clients = SimulatedPlatform(simulation, host: "clients")
        var generator = simulation.makeGenerator()
        probeGenerator = generator.fork()
        victimIndex = generator.below(count)
        self.generator = generator
        (transactions, retention, calmPace) = (old.transactions, old.retention, old.calmPace)
        (course, clocks, story) = (old.course, old.clocks, old.story)
        (topics, topicPartitions, widePartitions) = (
            old.topics, old.topicPartitions, old.widePartitions
        )
        (limitedTopics, producerIDs, shares) = (old.limitedTopics, old.producerIDs, old.shares)
        for index in topics.indices {
            let saved = old.plan.nodes < count ? 3 : topics[index].replicas
            topics[index].replicas = min(saved, Int16(count))
        }
        // A point also has the records that were deleted and are kept for an undo.
        deletedRecords = old.deletedRecords
        for log in state.logs {
            deletesRecords(of: log.topicPartition, before: log.offsets.lowerBound)
        }
        let groups = Set(
            (transactions?.applications ?? []).indices.map(TransactionalApplication.id)
        )
        history = RestoredHistory.events(
            of: state,
            compacted: compactedTopics,
            transactional: groups,
            unrecorded: [SharePlan.queue, SharePlan.deadLetters, SchemasTopic.name]
        )
        .map { HistoryEvent(time: 0, $0) }
        makeNodes()
        caching = CachingLedger(in: self)
        caching?.restore(state, of: old)
        restoredEvents = history.count
    }

    /// One of the two clusters of a run with a link.
    convenience init(_ shape: ClusterShape, of link: LinkPlan, clients: SimulatedPlatform) {
        self.init(
            shape,
            link.run,
            in: link.simulation,
            faults: link.faults,
            clients: clients,
            link: link
        )
    }

    /// A cluster whose topics and clients are another plan's.
    init(
        _ shape: ClusterShape,
        _ plan: ClusterPlan,
        in simulation: Simulation,
        faults: ClusterFaults,
        clients: SimulatedPlatform,
        link: LinkPlan? = nil
    ) {
        (self.plan, self.simulation, self.faults) = (plan, simulation, faults)
        (self.shape, self.clients) = (shape, clients)
        (bucket, origin, transactions) = (nil, nil, link?.transactions)
        (topics, topicPartitions) = (link?.topics ?? [], link?.plainPartitions ?? [])
        faultSeconds = plan.seconds + (link == nil ? 0 : LinkPlan.cutOverSeconds)
        // No topic gets this retention, and with it no acknowledgement is looked up on the disks.
        (retention, calmPace, victimIndex) = (0, 0, 0)
        var generator = simulation.makeGenerator()
        probeGenerator = generator.fork()
        course = Course(seconds: 0, from: 0, &generator)
        self.generator = generator
        makeNodes()
        if plan.hasShareGroups == true { shares = SharePlan(for: self) }
    }

    private func makeNodes() {
        bucket?.world = self
        nodes = (1...plan.nodes).map {
            SimulatedNode(Int32($0), of: plan.nodes, simulation, shape, bucket: bucket)
        }
        if faults.contains(.membership), origin == nil {
            let id = Int32(plan.nodes + 1)
            guest = SimulatedNode(id, of: plan.nodes, simulation, shape, bucket: bucket)
            guest?.narrate = { [unowned self] in self.narrate($0) }
        }
        for node in nodes {
            node.narrate = { [unowned self] in self.narrate($0) }
            if faults.contains(.upgrades) { node.maxFeatureLevel = Upgrades.firstLevel(of: plan) }
            node.disk.lies.aboutSync = plan.plant == .lyingSync
        }
    }

    var incarnation: UInt32 { shape.incarnation }

    /// Records carry their producer's name, so a second cluster's producers need other names.
    func producerName(_ name: String) -> String { incarnation == 1 ? name : "new-" + name }

    var compactedTopics: Set<String> {
        let queue = shares?.queue.isCompacted == true ? [SharePlan.queue] : []
        return Set(topics.filter { $0.compaction != nil }.map(\.name) + [SchemasTopic.name] + queue)
    }

    /// The one node that may lose data of all its partitions, or of the internal ones.
    var victim: SimulatedNode { nodes[victimIndex] }

    func noteDamage(on node: SimulatedNode) { damagedNodes.insert(node.id) }

    func compaction(of topic: String) -> CompactionPlan? {
        topics.first { $0.name == topic }?.compaction
    }

    func isTransactional(_ topic: String) -> Bool {
        topics.contains { $0.isTransactional && $0.name == topic }
    }

    var transactionalPartitions: [TopicPartition] {
        topics.filter(\.isTransactional).flatMap(\.topicPartitions)
    }

    /// Starts the course of fault episodes at the current time.
    func beginCourse() {
        course = Course(
            seconds: faultSeconds,
            from: simulation.clock.monotonicNanoseconds,
            &generator
        )
    }

    private func drawTopics() {
        let most = min(3, plan.nodes)
        if let transactions {
            topics = transactions.drawTopics(replicas: Int16(most), faults, &generator)
        }
        for number in 0..<(transactions == nil ? 2 : 1) + generator.below(2) {
            let isSmall = !faults.losesNodeData && generator.chance(1, in: 4)
            let partitions = Int32(1 + generator.below(3))
            let safe = drawsPair(from: &generator) ? min(2, most) : most
            let topic = WorkTopic(
                name: "t\(number)",
                partitions: partitions,
                replicas: Int16(isSmall ? 1 + generator.below(most) : safe),
                keepsReplicas: !isSmall,
                compaction: generator.chance(1, in: 3) ? CompactionPlan(faults, &generator) : nil
            )
            topics.append(topic)
            topicPartitions += topic.topicPartitions
        }
        guard generator.chance(1, in: faults.contains(.tornFlushes) ? 4 : 10) else { return }
        // A flush round shares its sync among more than 8 partitions of one of the two loops.
        let partitions = Int32(20 + generator.below(8))
        let wide = WorkTopic(
            name: "wide",
            partitions: partitions,
            replicas: Int16(most),
            keepsReplicas: true
        )
        topics.append(wide)
        widePartitions = wide.topicPartitions
    }

    /// Whether a topic gets two replicas where a log is damaged.
    ///
    /// One of two that lost entries takes part again, for the other has them; a wiped disk of two must
    /// be sure to be replaced.
    func drawsPair(from generator: inout ClusterGenerator) -> Bool {
        guard !faults.contains(.oldDisks) else { return false }
        let replaces = faults.contains(.emptyDisks) && !faults.contains(.readErrors)
        guard replaces || (faults.damagesWAL && !faults.contains(.wipes)) else { return false }
        return generator.chance(1, in: 2)
    }

    /// Whether it has two replicas, and one of them went with a log that damage took as a whole.
    func hasLostMajority(_ partition: TopicPartition) -> Bool {
        guard let lost = nodes.first(where: { $0.isWiped || $0.isReplaced }),
            !lost.replacesEmptyDisk,
            topics.contains(where: { $0.name == partition.topic && $0.replicas == 2 }),
            let topic = nodes.first(where: { $0 !== lost })?.image.topic(partition.topic)
        else { return false }
        return topic.partitions[Int(partition.partition)].assignment.replicas.contains(
            NodeID(lost.id)
        )
    }

    // MARK: The history

    func record(_ what: HistoryEvent.What) {
        history.append(HistoryEvent(time: simulation.clock.monotonicNanoseconds, what))
    }

    /// How many events are known to precede a time by a node's wall clock.
    func eventCount(before milliseconds: Int64) -> Int {
        guard clocks == .right else { return restoredEvents }
        let age = Int64.milliseconds(clients.clock.wallMilliseconds - milliseconds + 2)
        let time = simulation.clock.monotonicNanoseconds - age
        return max(restoredEvents, history.lastIndex { $0.time < time } ?? 0)
    }

    func narrate(_ line: String) {
        let seconds = simulation.clock.monotonicNanoseconds / 1_000_000
        let text = "\(seconds / 1_000).\(String(seconds % 1_000 + 1_000).dropFirst()) \(line)"
        onNarrate?(text)
        if story.count == Self.storyLength { story.removeFirst() }
        story.append(text)
    }

    var lastEvents: [String] { story }

    func report(_ rule: HistoryViolation.Rule, _ what: String) {
        narrate("\(rule.rawValue): \(what)")
        guard violations.count < 20 else { return }
        violations.append(HistoryViolation(rule, what))
    }

    func add(_ found: [HistoryViolation]) {
        for violation in found where violations.count < 20 { violations.append(violation) }
    }

    /// Whether moves leave the topic's replicas on the nodes they are on.
    func staysPut(_ name: String) -> Bool {
        guard let topic = topics.first(where: { $0.name == name }) else { return true }
        return topic.keepsReplicas && Int(topic.replicas) == nodes.count
    }

    /// Whether no move can have taken the node's replica away; one that comes back begins empty.
    func staysPut(_ partition: TopicPartition, on node: Int32) -> Bool {
        staysPut(partition.topic) && vacated[partition]?.contains(node) != true
    }

    /// A move that involves the guest is about to be requested.
    func moves(_ partition: TopicPartition, to replicas: [Int32]) {
        vacated[partition, default: []].formUnion(nodes.map(\.id).filter { !replicas.contains($0) })
    }

    func deletes(_ topic: String) {
        record(.deleteTopic(topic))
        deletedTopics.insert(topic)
        for known in nodes.compactMap({ $0.image.topic(topic) }) {
            deletedGroups.formUnion(known.partitions.map(\.groupID))
        }
    }

    func isDeleted(_ topic: String) -> Bool { deletedTopics.contains(topic) }

    func deletesRecords(of partition: TopicPartition, before offset: Int64) {
        deletedRecords[partition] = max(offset, deletedRecords[partition] ?? 0)
    }

    /// The highest offset at which a log may start; `nil` if retention may have moved its start.
    ///
    /// A follower on the ``trimmedNode`` may start later, and a move may leave no other replica.
    func latestStart(of partition: TopicPartition) -> Int64? {
        let expires =
            plan.hasNights || (retention < 3_600_000 && (plan.isLong || clocks == .jumped))
        guard let topic = topics.first(where: { $0.name == partition.topic }), !expires,
            topic.tiering?.course != .interrupted, !limitedTopics.contains(topic.name),
            !shape.keepsLittle.contains(true), trimmedNode == nil || staysPut(topic.name)
        else { return nil }
        return deletedRecords[partition] ?? 0
    }

    func producerStarted(_ name: String, id: Int64) {
        if let other = producerIDs.updateValue(name, forKey: id) {
            report(.wrongResponse, "\(other) and \(name) were both given producer id \(id)")
        }
    }

    /// The winner of each election, by group and term.
    private var winners: [[UInt64]: (node: Int32, incarnation: Int)] = [:]
    private var newestTerms: [UInt64: UInt64] = [:]
    /// The newest term and the node's incarnation when it last loaded a coordinator, by group and node.
    private var coordinatorLoads: [[UInt64]: (term: UInt64?, incarnation: Int)] = [:]

    /// A cluster that goes back to a backup uses its terms again.
    func forgetElections() { (winners, newestTerms) = ([:], [:]) }

    func newestTerm(of group: UInt64) -> UInt64? { newestTerms[group] }

    /// The node that has won the highest term of a Raft group.
    func newestLeader(of group: UInt64) -> Int32? {
        newestTerms[group].flatMap { winners[[group, $0]]?.node }
    }

    /// A sole voter holds no election, so there is no leader on record for it.
    func isNewestLeader(_ node: SimulatedNode, of group: UInt64) -> Bool {
        nodes.count == 1 || newestLeader(of: group) == node.id
    }

    func coordinatorLoaded(by node: SimulatedNode, group: UInt64) {
        coordinatorLoads[[group, UInt64(node.id)]] = (newestTerms[group], node.incarnation)
    }

    /// Whether `node` has won the newest term of a coordinator's group, and has loaded it since.
    func isCoordinator(_ node: SimulatedNode, of group: UInt64) -> Bool {
        guard let load = coordinatorLoads[[group, UInt64(node.id)]] else { return false }
        return load == (newestTerms[group], node.incarnation) && isNewestLeader(node, of: group)
    }

    func electionWon(by node: SimulatedNode, group: UInt64, term: UInt64) {
        newestTerms[group] = max(term, newestTerms[group] ?? 0)
        node.noteElection()
        // A copy goes with its act, as a deleted topic does.
        for image in nodes.map(\.image) {
            guard let id = image.topics.groups[group]?.topicID else { continue }
            if image.storedTopic(id)?.isKept == true { deletedGroups.insert(group) }
        }
        let now = (node.id, node.incarnation)
        guard let before = winners.updateValue(now, forKey: [group, term]), before != now else {
            return
        }
        report(
            .twoLeaders,
            "nodes \(before.node) and \(node.id) have both won term \(term) of group \(group)"
        )
    }

    /// A replica may lose acknowledged entries only through damage or the deletion of its topic.
    ///
    /// A node may start with metadata that still names a deleted topic.
    func logEndLost(by node: SimulatedNode, of group: UInt64) {
        if damagedNodes.contains(node.id) || isDeleted(group: group) { return }
        report(.acknowledgedBeforeDurable, "node \(node.id) lost entries that it had acknowledged")
    }

    /// Repairs would hide a node's own mistakes, such as a missing sync: damage needs a fault.
    ///
    /// A node may start with metadata that still names a topic whose files it has removed.
    func damageFound(by node: SimulatedNode, _ mark: CoverageMark, group: UInt64) {
        if damagedNodes.contains(node.id) || isDeleted(group: group) { return }
        report(
            .wrongResponse,
            "node \(node.id) reached \(mark.rawValue) in group \(group), and no fault damaged it"
        )
    }

    /// Only the metadata shows that an undo has replaced a topic, or that a kept copy has expired.
    private func isDeleted(group: UInt64) -> Bool {
        guard group != MetadataPartition.groupID else { return false }
        return deletedGroups.contains(group)
            || nodes.map(\.newestImage).contains {
                group < $0.nextGroupID && $0.topics.groups[group] == nil
            }
    }

    func jobsDropped(by node: SimulatedNode, of group: UInt64) {
        guard filledDisks.contains(node.id) else {
            return report(.recordNotSettled, "node \(node.id) drops jobs, and its disk is not full")
        }
        let partition = nodes.lazy.compactMap { $0.image.topics.name(ofGroup: group) }.first
        if let partition { jobsDroppedAt[partition] = simulation.clock.monotonicNanoseconds }
    }

    // MARK: Durability

    /// Occasionally checks that the disks have the batch that has just been acknowledged.
    func acknowledged(
        _ producer: SimulatedProducer,
        _ id: Int,
        _ batch: RecordBatch,
        _ partition: TopicPartition,
        at offset: Int64
    ) {
        counts.acknowledged += 1
        guard producer.acks == .all, retention > 3_600_000, probeGenerator.chance(1, in: 10),
            !faults.contains(.wipes), damagedNodes.isEmpty, compaction(of: partition.topic) == nil,
            !hasChangedDisks, staysPut(partition.topic),
            caching?.topics.contains(partition.topic) != true,
            topics.contains(where: { $0.name == partition.topic })
        else { return }
        // The CRC and the header fields it covers identify the batch, in the codec it is stored in.
        let rules = RecordRules(compressor: shape.codec.map { Compressor($0) })
        guard let stored = try? rules.check(batch, with: RecordDecoder()).batch else {
            return report(.wrongResponse, "\(producer.name): a malformed batch was acknowledged")
        }
        let key = stored.bytes[17..<RecordBatch.headerBytes].array
        let endings = [".wal", ".log"]
        // The guest can have one of the replicas in place of another node.
        let holders = reachableNodes.count { $0.disk.durablyHolds(key, inFilesEndingWith: endings) }
        // The acknowledgement of a retry may come when only the bucket has the batch.
        if 2 * holders <= nodes.count, bucket?.holds(key) == true { return }
        // Or after retention has dropped it.
        if 2 * holders <= nodes.count, shape.segmentWrites.churns,
            reachableNodes.contains(where: { $0.storedLogStart(of: partition) > offset })
        {
            return
        }
        record(
            .durable(
                process: producer.name,
                id: id,
                nodes: holders,
                replicas: nodes.count
            )
        )
    }
}
