import KafkaHistory
import Platform

/// The share groups of a run, and their topics.
///
/// It draws from a separate generator, so that the run of a seed without share groups does not
/// change.
struct SharePlan {
    typealias Config = CompactionPlan.Config

    struct Group {
        let rules: ShareRules
        let topics: [String]
        let workers: Int
        let configs: [Config]
        /// Milliseconds after the group's start in which it has no worker.
        let absence: Range<Int64>?
    }

    /// The topic that only share groups read.
    ///
    /// Its records have headers, and keys that repeat.
    static let queue = "queue"
    static let deadLetters = "dlq.queue"
    static let timeHeader = "due"
    static let poisonHeader = "poison"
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
    let queue: QueuePlan
    /// The configuration of both the queue and the dead-letter topic.
    private(set) var topicConfigs: [Config] = []
    private(set) var groups: [Group] = []

    init(for world: ClusterWorld) {
        var seeded = ClusterGenerator(seed: world.plan.seed ^ ~Self.salt)
        var generator = seeded.fork()
        queuePartitions = Int32(1 + generator.below(2))
        deadLetterPartitions = Int32(1 + generator.below(2))
        keys = [2, 6, 30][generator.below(3)]
        queue = QueuePlan(for: world, &generator)
        topicConfigs.append(("segment.bytes", generator.chance(2, in: 3) ? "16384" : "1048576"))
        if world.bucket != nil {
            var local = TieringPlan.drawLocalRetention(&generator)
            // It must not exceed the queue's retention.
            if queue.minAge != nil { local.value = local.name.hasSuffix(".ms") ? "200" : "1" }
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
            // Scenario 33, KAFKA-20183.
            groups.append(drawGroup(number, beside: other?.name, in: world, &generator))
        }
    }

    private func drawRules(_ name: String, _ generator: inout ClusterGenerator) -> ShareRules {
        var rules = ShareRules(group: name)
        rules.readsCommitted = generator.chance(2, in: 3)
        rules.lockDuration = [200, 600, 2_000][generator.below(3)]
        rules.deliveryLimit = [2, 2, 3, 5, 10][generator.below(queue.hasPoison ? 3 : 5)]
        rules.maxBackoff = 100
        // Kafka's defaults, for which retention does not wait.
        if queue.stranded == .none, generator.chance(1, in: 10) { return rules }
        rules.ordersByKey = generator.chance(1, in: 2)
        if generator.chance(4, in: 5) {
            rules.deadLetters = ShareRules.DeadLetters(
                topic: Self.deadLetters,
                partitions: deadLetterPartitions,
                copiesRecords: [true, true, nil, nil, false][generator.below(5)]
            )
            if let limit = queue.maxLetterBytes { rules.deadLetters?.maxBytes = limit }
        }
        rules.backoff = [0, 0, 30, 1_500][generator.below(4)]
        rules.maxBackoff = max(rules.backoff, [100, 2_000][generator.below(2)])
        rules.delay = [0, 0, 0, 300, 1_500][generator.below(5)]
        let hasHeader = generator.chance(1, in: 2) || queue.stranded == .farJobs
        rules.timeHeader = hasHeader ? Self.timeHeader : nil
        if queue.stranded != .none || generator.chance(1, in: 2) {
            rules.retentionExtension = [0, 300, 1_000][generator.below(3)]
        }
        return rules
    }

    private func drawGroup(
        _ number: Int,
        beside other: String?,
        in world: ClusterWorld,
        _ generator: inout ClusterGenerator
    ) -> Group {
        var rules = drawRules("share:\(number)", &generator)
        var topics = [Self.queue] + (other.map { [$0] } ?? [])
        var absence: Range<Int64>?
        if number == 0, queue.stranded == .deserted {
            // Nothing but its own commits moves the start of a group that holds retention.
            rules.ordersByKey = rules.ordersByKey || !rules.usesQueueSettings
            (topics, absence) = ([Self.queue], Int64(generator.below(2_000))..<Int64.max)
        } else if generator.chance(1, in: 4) {
            let from = Int64(generator.below(1_000))
            absence = from..<from + 500 + Int64(generator.below(2_000))
        } else if rules.deadLetters != nil, world.plan.link == nil, generator.chance(1, in: 4) {
            // A letter keeps its job's time header, and never expires.
            if queue.stranded != .farJobs { topics.append(Self.deadLetters) }
        }
        let shape = world.shape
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
            configs: Self.configs(of: rules) + membership,
            absence: absence
        )
    }

    private static func configs(of rules: ShareRules) -> [Config] {
        let copies: [Config] =
            (rules.deadLetters?.copiesRecords).map {
                [("errors.deadletterqueue.copy.record.enable", "\($0)")]
            } ?? []
        return copies + [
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
            ("share.retention.extension.ms", "\(rules.retentionExtension)"),
        ]
    }
}
