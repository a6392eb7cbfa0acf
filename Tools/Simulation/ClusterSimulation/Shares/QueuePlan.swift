import Platform

/// How jobs are removed from the share groups' own topic, and which edge-case jobs it gets.
struct QueuePlan {
    typealias Config = CompactionPlan.Config

    enum Cleanup {
        case none
        /// No cleanup either, but by the nodes' retention settings, so one node's mistake could
        /// affect it.
        case inherited
        case time(milliseconds: Int64)
        case size
        case compaction
    }

    /// The jobs that can end only by expiring.
    enum Stranded {
        case none
        /// Some have a time header for tomorrow.
        case farJobs
        /// The first group's workers leave permanently.
        case deserted
    }

    static let endlessRetention: [Config] = [("retention.ms", "-1"), ("retention.bytes", "-1")]
    /// The queue's `max.message.bytes`, if it gets jobs of that size.
    static let maxBatchBytes = 8_000

    private(set) var cleanup = Cleanup.none
    private(set) var stranded = Stranded.none
    /// Some batches have timestamps of up to 50 minutes ahead.
    private(set) var hasEarlyTimestamps = false
    /// The `max.message.bytes` of the dead letters; `nil` if no job is near a limit.
    private(set) var maxLetterBytes: Int?
    /// Some jobs crash each worker that gets them.
    private(set) var hasPoison = false

    /// A link's checks compare whole logs, so its queue keeps everything.
    init(for world: ClusterWorld, _ generator: inout ClusterGenerator) {
        let (plan, faults) = (world.plan, world.faults)
        hasEarlyTimestamps = generator.chance(1, in: 4)
        // Each crash leaves a member behind, whose session is long in a long run.
        hasPoison = generator.chance(1, in: 4) && !plan.isLong
        guard plan.link == nil else { return }
        if generator.chance(1, in: 3) {
            maxLetterBytes = [Self.maxBatchBytes, 1_500][generator.below(2)]
        }
        let mayInherit =
            !faults.isDisjoint(with: .wrongNode) && !world.shape.keepsLittle.contains(true)
        let choices: [Cleanup] = [
            mayInherit ? .inherited : .none, mayInherit ? .inherited : .none,
            .time(milliseconds: 200), .time(milliseconds: 200), .time(milliseconds: 1_000),
            .size, .compaction, .compaction,
        ]
        cleanup = choices[generator.below(choices.count)]
        // A timestamp or a clock that was ahead postpones retention.
        guard case .time = cleanup, !hasEarlyTimestamps, !plan.isLong,
            faults.isDisjoint(with: [.clocks, .wrongClock])
        else { return }
        stranded = [.none, .farJobs, .deserted][generator.below(3)]
    }

    /// Draws from a generator of its own, so that the rest of the shape does not depend on it.
    static func adjust(_ shape: inout ClusterShape, for plan: ClusterPlan) {
        var seeded = ClusterGenerator(seed: plan.seed &+ SharePlan.salt)
        var generator = seeded.fork()
        shape.shareWaitingRecords = [nil, 4, 4, 16][generator.below(4)]
        guard !plan.isLong, generator.chance(3, in: 4) else { return }
        shape.retentionCheckMilliseconds = min(shape.retentionCheckMilliseconds, 250)
    }

    var isCompacted: Bool { if case .compaction = cleanup { true } else { false } }

    /// Milliseconds for which the topic itself keeps a job; `nil` for ever.
    var minAge: Int64? {
        switch cleanup {
        case .none, .inherited: nil
        case .time(let milliseconds): milliseconds
        case .size, .compaction: 0
        }
    }

    var configs: [Config] {
        let limit: [Config] =
            maxLetterBytes == nil ? [] : [("max.message.bytes", "\(Self.maxBatchBytes)")]
        return cleanupConfigs + limit
    }

    private var cleanupConfigs: [Config] {
        let rolling: Config = ("segment.ms", "300")
        return switch cleanup {
        case .none: Self.endlessRetention
        case .inherited: []
        case .time(let age): [("retention.ms", "\(age)"), ("retention.bytes", "-1"), rolling]
        case .size: [("retention.ms", "-1"), ("retention.bytes", "2000"), rolling]
        case .compaction:
            Self.endlessRetention + [
                ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01"),
                ("max.compaction.lag.ms", "500"), rolling,
            ]
        }
    }

    var deadLetterConfigs: [Config] {
        let limit: [Config] = maxLetterBytes.map { [("max.message.bytes", "\($0)")] } ?? []
        return [("errors.deadletterqueue.group.enable", "true")] + Self.endlessRetention + limit
    }
}
