import KafkaHistory
import Platform

/// The share groups of a run, and their topics.
///
/// It draws from a generator of its own, so that a seed without share groups is the same run as ever.
struct SharePlan {
    typealias Config = CompactionPlan.Config

    struct Group {
        let rules: ShareRules
        let topics: [String]
        let workers: Int
        let configs: [Config]
    }

    /// The topic that only share groups read.
    ///
    /// Its records have headers, and keys that repeat.
    static let queue = "queue"
    static let deadLetters = "dlq.queue"
    static let timeHeader = "due"
    static let endlessRetention: [Config] = [("retention.ms", "-1"), ("retention.bytes", "-1")]
    static let salt: UInt64 = 0x54A4_ED54_A4ED_0000
    /// Bounds that let the groups have timers of less than a second.
    static let brokerConfigs: [Config] = [
        ("group.share.min.record.lock.duration.ms", "100"),
        ("group.share.min.session.timeout.ms", "1000"),
        ("group.share.min.heartbeat.interval.ms", "100"),
    ]

    let queuePartitions: Int32
    let deadLetterPartitions: Int32
    let keys: Int
    /// Whether records and groups ask for delays.
    ///
    /// A clock that jumps back would prolong them by an hour.
    let hasDelays: Bool
    /// Of both topics, which keep every record.
    private(set) var topicConfigs: [Config] = []
    /// Whether the queue goes by the nodes' retention, so that one node's mistake could reach it.
    let queueInheritsRetention: Bool
    private(set) var groups: [Group] = []

    init(for world: ClusterWorld) {
        var seeded = ClusterGenerator(seed: world.plan.seed ^ ~Self.salt)
        var generator = seeded.fork()
        queuePartitions = Int32(1 + generator.below(2))
        deadLetterPartitions = Int32(1 + generator.below(2))
        keys = [2, 6, 30][generator.below(3)]
        hasDelays = world.faults.isDisjoint(with: [.clocks, .wrongClock])
        queueInheritsRetention =
            !world.faults.isDisjoint(with: .wrongNode) && !world.shape.keepsLittle.contains(true)
        topicConfigs.append(("segment.bytes", generator.chance(2, in: 3) ? "16384" : "1048576"))
        if world.bucket != nil {
            let local = TieringPlan.drawLocalRetention(&generator)
            topicConfigs += [("remote.storage.enable", "true"), local]
        }
        // The others may lose their majority, or have too many partitions.
        let others = (world.plan.link == nil ? world.topics : []).filter {
            $0.keepsReplicas && $0.replicas >= min(3, world.nodes.count) && $0.partitions <= 3
        }
        for number in 0...generator.below(2) {
            let wantsTransactions = generator.chance(1, in: 2)
            let transactional = others.filter { $0.isTransactional && wantsTransactions }
            let choices = transactional.isEmpty ? others : transactional
            let other = choices.randomElement(using: &generator)
            let topics = [Self.queue] + (other.map { [$0.name] } ?? [])
            // Scenario 33, KAFKA-20183.
            groups.append(drawGroup("share:\(number)", topics, world.shape, &generator))
        }
    }

    private func drawGroup(
        _ name: String,
        _ topics: [String],
        _ shape: ClusterShape,
        _ generator: inout ClusterGenerator
    ) -> Group {
        var rules = ShareRules(group: name)
        rules.readsCommitted = generator.chance(2, in: 3)
        rules.lockDuration = [200, 600, 2_000][generator.below(3)]
        rules.deliveryLimit = [2, 3, 5, 10][generator.below(4)]
        rules.ordersByKey = generator.chance(1, in: 2)
        if generator.chance(2, in: 3) {
            rules.deadLetters = ShareRules.DeadLetters(
                topic: Self.deadLetters,
                partitions: deadLetterPartitions,
                copiesRecords: generator.chance(3, in: 4)
            )
        }
        if hasDelays {
            rules.backoff = [0, 0, 30, 1_500][generator.below(4)]
            rules.maxBackoff = max(rules.backoff, [100, 2_000][generator.below(2)])
            rules.delay = [0, 0, 0, 300][generator.below(4)]
            rules.timeHeader = generator.chance(1, in: 2) ? Self.timeHeader : nil
        }
        let membership: [Config] = [
            ("share.partition.max.record.locks", generator.chance(1, in: 2) ? "100" : "2000"),
            ("share.session.timeout.ms", "\(max(shape.groupSessionMilliseconds, 1_000))"),
            ("share.heartbeat.interval.ms", "500"),
            ("share.assignment.interval.ms", generator.chance(1, in: 2) ? "0" : "200"),
        ]
        return Group(
            rules: rules,
            topics: topics,
            workers: 2 + generator.below(2),
            configs: Self.configs(of: rules) + membership
        )
    }

    private static func configs(of rules: ShareRules) -> [Config] {
        [
            ("share.auto.offset.reset", "earliest"),
            ("share.isolation.level", rules.readsCommitted ? "read_committed" : "read_uncommitted"),
            ("share.record.lock.duration.ms", "\(rules.lockDuration)"),
            ("share.delivery.count.limit", "\(rules.deliveryLimit)"),
            ("share.retry.backoff.ms", "\(rules.backoff)"),
            ("share.retry.backoff.max.ms", "\(rules.maxBackoff)"),
            ("share.delivery.delay.ms", "\(rules.delay)"),
            ("share.delivery.time.header", rules.timeHeader ?? ""),
            ("share.ordering", rules.ordersByKey ? "key" : "none"),
            ("errors.deadletterqueue.topic.name", rules.deadLetters?.topic ?? ""),
            (
                "errors.deadletterqueue.copy.record.enable",
                "\(rules.deadLetters?.copiesRecords ?? false)"
            ),
        ]
    }
}
