import ClusterMetadata
import KafkaProtocol
import Platform
import Simulator

/// The command line's choices for a run with a link; the seed draws those that are `nil`.
package struct LinkChoices: Sendable, Equatable {
    package enum CutOver: String, Sendable { case promotion, failover }

    /// How the source goes back in time before the cut-over.
    package enum Setback: String, Sendable, CaseIterable {
        case never
        case oldDisks = "old-disks"
        case restore
    }

    package var cutOver: CutOver?
    /// Whether the source becomes the target's mirror after the cut-over.
    package var reverses: Bool?
    package var setback: Setback?

    package init(cutOver: CutOver? = nil, reverses: Bool? = nil, setback: Setback? = nil) {
        self.setback = setback
        self.cutOver = cutOver
        self.reverses = reverses
    }

    var arguments: [String] {
        [
            cutOver.map { "--cut-over \($0)" }, reverses.map { "--reverse \($0 ? "yes" : "no")" },
            setback.map { "--setback \($0.rawValue)" },
        ]
        .compactMap(\.self)
    }
}

/// The plan that the seed draws for a run with a link.
struct LinkPlan {
    enum CutOver {
        case promotion
        /// The source's clients have stopped, and there are no faults.
        case failoverFromIdle
        case failoverFromBusy
        /// The clusters do not reach each other until it is done.
        case failoverFromUnreachable
    }

    /// How long faults go on once a cut-over has begun.
    static let cutOverSeconds: Int64 = 4
    /// The topic that is created, and gets a partition, while the link runs.
    static let lateTopic = "late"
    /// The group without members that commits any offset, also backwards and beyond the end.
    static let roamingGroup = "roaming"
    /// Another such group, which may also commit on the mirror, as a trial job would.
    static let trialGroup = "trial"
    /// A share group without members, whose configuration and start change while the link runs.
    static let idleShareGroup = "idle-workers"
    /// The name that the source may give to a new topic, and that the target has already.
    static let takenTopic = "taken"

    /// With the seed's choice of share groups, the registry and ACLs.
    let run: ClusterPlan
    let simulation: Simulation
    let faults: ClusterFaults
    let cutOver: CutOver
    let reverses: Bool
    let setback: LinkChoices.Setback
    let hasTrial: Bool
    let hasNameConflict: Bool
    /// Whether the source may delete or compact what the link lacks, so that a topic may fail.
    let mayOutrun: Bool
    /// The link's rate until a promotion has waited for it; `nil` for no limit.
    let bytesPerSecond: Int?
    /// Whether the late topic is promoted while the others are written.
    let promotesEarly: Bool
    let sourceShape: ClusterShape
    let targetShape: ClusterShape
    private(set) var transactions: TransactionPlan?
    private(set) var topics: [WorkTopic] = []
    /// By topic.
    private(set) var configs: [String: [CompactionPlan.Config]] = [:]
    /// Each has one member, so that its commits only go forward.
    private(set) var groups: [(name: String, topicPartitions: [TopicPartition])] = []

    init(_ given: ClusterPlan) {
        simulation = Simulation(seed: given.seed)
        var generator = simulation.makeGenerator()
        var run = given
        run.link = given.link ?? LinkChoices()
        for workload in [\ClusterPlan.hasShareGroups, \.hasRegistry, \.isSecured] {
            let isDrawn = generator.chance(1, in: 2)
            run[keyPath: workload] = given[keyPath: workload] ?? isDrawn
        }
        self.run = run
        (hasTrial, hasNameConflict) = (generator.chance(1, in: 3), generator.chance(1, in: 5))
        let setbacks: [LinkChoices.Setback] =
            run.link?.reverses == true ? [] : [.oldDisks, .restore]
        let draw = generator.below(10)
        setback = run.link?.setback ?? (draw < setbacks.count ? setbacks[draw] : .never)
        // Other faults seldom meet the steps of a cut-over.
        let drawn = ClusterFaults.draw(&generator).union(
            generator.chance(1, in: 2) ? .targeted : []
        )
        faults = (run.faults ?? drawn).intersection(.ofLink)
        let failovers: [CutOver] = [
            .failoverFromIdle, .failoverFromBusy, .failoverFromUnreachable,
            .failoverFromUnreachable,
        ]
        let kind = run.link?.cutOver ?? (generator.chance(3, in: 5) ? .promotion : .failover)
        let failover =
            setback == .never ? failovers[generator.below(failovers.count)] : .failoverFromIdle
        cutOver = kind == .promotion ? .promotion : failover
        reverses = run.link?.reverses ?? (setback == .never && generator.chance(1, in: 3))
        mayOutrun = !reverses && setback == .never && generator.chance(1, in: 3)
        bytesPerSecond = generator.chance(1, in: 3) ? 1_000 << generator.below(3) : nil
        promotesEarly =
            kind == .promotion && bytesPerSecond == nil && setback == .never
            && generator.chance(1, in: 2)
        var shape = Self.drawShape("source", incarnation: 1, for: run, &generator)
        if setback == .restore { shape.backupStore = SimulatedObjectStore(simulation) }
        sourceShape = shape
        targetShape = Self.drawShape("target", incarnation: 2, for: run, &generator)
        drawWorkload(&generator)
    }

    /// The partitions that no transaction writes to.
    var plainPartitions: [TopicPartition] {
        topics.filter { !$0.isTransactional }.flatMap(\.topicPartitions)
    }

    /// The groups that move to the target, and go on there.
    var movingGroups: [String] { groups.map(\.name) + transactionalGroups }

    var transactionalGroups: [String] {
        (transactions?.applications ?? []).indices.map(TransactionalApplication.id)
    }

    /// The applications' inputs and outputs, which must move together.
    var transactionalTopics: [String] {
        let inputs = (transactions?.applications ?? []).filter(\.consumes).map(\.input?.topic)
        return topics.filter { $0.isTransactional || inputs.contains($0.name) }.map(\.name)
    }

    /// Whether the link has time to follow all that an idle source has, before it fails over.
    var failsOverInSync: Bool {
        cutOver == .failoverFromIdle && setback == .never && bytesPerSecond == nil && !mayOutrun
            && targetShape.linkSyncMilliseconds ?? 0 <= 1_000
    }

    /// Every group that commits offsets.
    var allGroups: [String] { movingGroups + [Self.roamingGroup, Self.trialGroup] }

    /// The topics of queues and schemas, whose records are no part of a history.
    var unrecordedTopics: [String] {
        (run.hasShareGroups == true ? [SharePlan.queue, SharePlan.deadLetters] : [])
            + (run.hasRegistry == true ? [SchemasTopic.name] : [])
    }

    /// The topics that the source has when the link is created.
    var firstTopics: [String] { topics.map(\.name) + unrecordedTopics }

    /// Whether the run gives cause for a difference that the operator must accept.
    ///
    /// All else must follow, so a promotion that waits for another acceptance does not converge.
    func causes(_ difference: Difference) -> Bool {
        switch difference.kind {
        case .topic: hasNameConflict && difference.name == Self.takenTopic
        // A compacted queue may be cleaned before its state is mirrored.
        case .deliveryState: difference.detail.hasSuffix("compaction may have removed here")
        // A grant that is revoked after a first promotion stays.
        case .acl: promotesEarly && difference.name != Difference.wholeKind
        default: false
        }
    }

    func isCompacted(_ topic: String) -> Bool {
        topic == SchemasTopic.name || topics.contains { $0.name == topic && $0.compaction != nil }
    }

    /// Whether each replica moves its log start by itself.
    func hasRetention(_ topic: String) -> Bool {
        configs[topic]?.contains { $0.name == "retention.bytes" } == true
    }

    private static func drawShape(
        _ site: String,
        incarnation: UInt32,
        for run: ClusterPlan,
        _ generator: inout ClusterGenerator
    ) -> ClusterShape {
        var shape = ClusterShape.draw(&generator, for: run)
        (shape.site, shape.incarnation, shape.keepsLittle) = (site, incarnation, [false])
        shape.linkSyncMilliseconds = [300, 1_000, 5_000][generator.below(3)]
        shape.enforcesAcls = run.isSecured == true
        shape.scrubIntervalMilliseconds = 60_000
        return shape
    }

    private mutating func drawWorkload(_ generator: inout ClusterGenerator) {
        // Transactions are what a failover can tear, so seven of eight runs have them.
        for _ in 0..<3 where transactions == nil {
            transactions = TransactionPlan.draw(&generator, isLong: false)
        }
        topics = transactions?.drawTopics(replicas: 3, faults, &generator) ?? []
        for number in 0...generator.below(2) {
            topics.append(
                WorkTopic(
                    name: "t\(number)",
                    partitions: Int32(1 + generator.below(2)),
                    replicas: 3,
                    keepsReplicas: true,
                    compaction: number == 1 ? CompactionPlan(faults, &generator) : nil
                )
            )
        }
        for topic in topics { configs[topic.name] = drawConfigs(of: topic, &generator) }
        let partitions = topics.flatMap(\.topicPartitions)
        for index in (transactions?.applications ?? []).indices {
            transactions?.applications[index].input = partitions[generator.below(partitions.count)]
        }
        groups = (0...generator.below(2)).map {
            ("g\($0)", partitions.shuffled(using: &generator).prefix(3).sorted())
        }
    }

    private func drawConfigs(
        of topic: WorkTopic,
        _ generator: inout ClusterGenerator
    ) -> [CompactionPlan.Config] {
        guard let compaction = topic.compaction else {
            let expires = mayOutrun && generator.chance(1, in: 2)
            return expires ? SegmentWritePlan.churnConfigs : [("segment.bytes", "16384")]
        }
        // The default is a day, which outlasts every fault and every jump of a clock.
        return compaction.configs.filter { mayOutrun || $0.name != "delete.retention.ms" }
            + [compaction.policy]
    }
}
