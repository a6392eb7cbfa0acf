import KafkaProtocol
import NodeCore
import Platform
import ServerDefaults
import Simulator

/// What a seed of the swarm simulation turns on or leaves out.
package enum SwarmFeature: String, Sendable, CaseIterable {
    case transactions, compaction, tiering, restore, queue, link, schemas, caching, moves, purge
    case balancer, http
    case failedDisks = "failed-disks"
    case pausedMoves = "paused-moves"
    case drainedNodes = "drained-nodes"
    case bucketReplication = "bucket-replication"
    case smallDisks = "small-disks"
    case optOut = "opt-out"
    case fullDisks = "full-disks"
    case quietDays = "quiet-days"
    case consumerProtocol = "consumer-protocol"
    case streamsProtocol = "streams-protocol"
    /// Each round changes some keys of topics and groups, and takes the changes back.
    case reconfigure
    /// A deleted topic is created again at once, as running producers cause.
    case autoCreation = "auto-creation"
    case deleteTopic = "delete-topic"
    case deleteRecords = "delete-records"
    case shortenRetention = "shorten-retention"
    case enableCompaction = "enable-compaction"
    case resetOffsets = "reset-offsets"
    case deleteOffsets = "delete-offsets"
    case deleteGroup = "delete-group"
    case endTiering = "end-tiering"
    case table
    case deleteTable = "delete-table"

    static let acts: [Self] = [
        .deleteTopic, .deleteRecords, .shortenRetention, .enableCompaction, .resetOffsets,
        .deleteOffsets, .deleteGroup, .endTiering, .deleteTable,
    ]

    /// These need the balancer: a seed without it draws none, and naming one adds it.
    static let ofBalancer: Set<Self> = [.failedDisks, .pausedMoves, .drainedNodes]

    /// One in so many seeds draws it.
    fileprivate var rarity: Int {
        switch self {
        case .deleteTopic, .deleteRecords, .shortenRetention, .tiering, .streamsProtocol, .http,
            .table, .deleteTable:
            3
        case .link, .restore, .balancer, .bucketReplication: 4
        case .enableCompaction, .resetOffsets, .deleteOffsets, .deleteGroup, .moves, .optOut,
            .endTiering:
            6
        case .fullDisks: 4
        default: 2
        }
    }

    /// Hit when the run has used the feature; drawing it is not enough.
    package var mark: CoverageMark { CoverageMark("used-\(rawValue)") }
}

/// The options of `chronik-sim swarm`.
package struct SwarmChoices: Sendable, Equatable {
    /// The seconds of faults in a round.
    package static let defaultSeconds: Int64 = 3

    /// `nil`: the seed draws them.
    package var features: [SwarmFeature]?
    /// Added to the features that the seed draws.
    package var forced: [SwarmFeature] = []
    /// `nil` for a short run.
    package var days: Int?

    package init(features: [SwarmFeature]? = nil, days: Int? = nil) {
        (self.features, self.days) = (features, days)
    }

    var arguments: [String] {
        let names = features.map { "--features " + $0.map(\.rawValue).joined(separator: ",") }
        let more = forced.isEmpty ? nil : "--with " + forced.map(\.rawValue).joined(separator: ",")
        return [names, more, days.map { "--days \($0)" }].compactMap(\.self)
    }
}

extension ClusterFaults {
    /// The kinds that a swarm run can have.
    package static let ofSwarm: ClusterFaults = [
        .ofLink, .wrongNode, .syncErrors, .interruptedWrites, .slowStore, .flakyStore,
        .storeOutages, .objectDamage, .lostObjects,
    ]
    /// The kinds that end no process.
    static let sparingProcesses: ClusterFaults = [
        .clogs, .slowLinks, .losses, .resets, .partitions, .oneWay, .pauses, .drift, .slowStore,
        .flakyStore, .storeOutages, .objectDamage, .lostObjects,
    ]
}

/// The features, faults and clusters of one swarm run.
///
/// Retention and expiry have their default settings in every run.
struct SwarmPlan {
    typealias Config = CompactionPlan.Config

    static let orders = "orders"
    static let changelog = "changelog"
    static let deadLetters = "dlq.orders"
    static let otherDeadLetters = "dlq.other"
    static let classicGroup = "billing"
    static let consumerGroup = "shipping"
    static let streamsGroup = "reports"
    static let httpGroup = "portal"
    static let shareGroup = "workers"
    static let copiesLettersKey = "errors.deadletterqueue.copy.record.enable"
    static let isolationKey = "share.isolation.level"
    /// Of every group, in milliseconds.
    static let sessionTimeout: Int32 = 3_000
    static let hour = Int64.seconds(3_600)
    static let day = 24 * hour
    private static let httpSalt: UInt64 = 0x4854_5450_4854_5450

    let run: ClusterPlan
    let simulation: Simulation
    let faults: ClusterFaults
    private let orderPartitions: Int32
    private let features: Set<SwarmFeature>
    private let hasSmallSegments: Bool
    /// Otherwise a tiered topic stays whole on the disks, and the bucket only serves backups.
    private let limitsLocalRetention: Bool

    init(_ run: ClusterPlan) {
        self.run = run
        simulation = Simulation(seed: run.seed)
        var generator = simulation.makeGenerator()
        // A generator of their own, so that the run of a seed without these does not depend on them.
        let separate: [SwarmFeature] = [.http, .table, .deleteTable]
        var other = ClusterGenerator(seed: run.seed ^ Self.httpSalt)
        let drawn = SwarmFeature.allCases.filter {
            separate.contains($0)
                ? other.chance(1, in: $0.rarity) : generator.chance(1, in: $0.rarity)
        }
        var features = Set(run.swarm?.features ?? drawn).union(run.swarm?.forced ?? [])
        let named = (run.swarm?.features ?? []) + (run.swarm?.forced ?? [])
        if !SwarmFeature.ofBalancer.isDisjoint(with: named) { features.insert(.balancer) }
        if !features.contains(.balancer) { features.subtract(SwarmFeature.ofBalancer) }
        if named.contains(.deleteTable) { features.insert(.table) }
        // A month's sizes must level off, and a table keeps all its rows.
        if !features.contains(.table) || run.swarm?.days != nil {
            features.subtract([.table, .deleteTable])
        }
        if !features.isDisjoint(with: [.restore, .endTiering]) { features.insert(.tiering) }
        // Otherwise a month's bucket has only recovery points, whose list of deleted topics reaches
        // its limit much later.
        if features.contains(.bucketReplication), run.swarm?.days != nil {
            features.insert(.tiering)
        }
        self.features = features
        let share = 1 + generator.below(3)
        let some = ClusterFaults.ofSwarm.list.filter { _ in generator.chance(share, in: 5) }
        faults = run.faults?.intersection(.ofSwarm) ?? ClusterFaults(some)
        orderPartitions = Int32(1 + generator.below(2))
        hasSmallSegments = generator.chance(2, in: 3) && run.swarm?.days == nil
        limitsLocalRetention = generator.chance(1, in: 2)
    }

    func has(_ feature: SwarmFeature) -> Bool { features.contains(feature) }

    var days: Int? { run.swarm?.days }
    var topics: [String] { [Self.orders] + (has(.compaction) ? [Self.changelog] : []) }

    var groups: [String] {
        let optional: [(feature: SwarmFeature, group: String)] = [
            (.consumerProtocol, Self.consumerGroup), (.streamsProtocol, Self.streamsGroup),
            (.http, Self.httpGroup), (.queue, Self.shareGroup),
        ]
        return [Self.classicGroup] + optional.filter { has($0.feature) }.map(\.group)
    }

    var deadLetterTopics: [String] {
        guard has(.queue) else { return [] }
        return [Self.deadLetters] + (has(.reconfigure) ? [Self.otherDeadLetters] : [])
    }

    static func group(configuredBy key: String) -> String {
        key.hasPrefix("consumer.")
            ? consumerGroup : key.hasPrefix("streams.") ? streamsGroup : shareGroup
    }

    func partitions(of topic: String) -> [TopicPartition] {
        let count = topic.hasPrefix(Self.orders) ? orderPartitions : 1
        return (0..<count).map { TopicPartition(topic: topic, partition: $0) }
    }

    func configs(of topic: String) -> [Config] {
        // The search for purged records needs them uncompressed.
        var configs: [Config] = [("compression.type", "producer")]
        if hasSmallSegments { configs.append(("internal.segment.bytes", "2048")) }
        if has(.caching) { configs.append(("write.caching", "true")) }
        if has(.tiering) {
            configs.append(("remote.storage.enable", "true"))
            if limitsLocalRetention { configs.append(("local.retention.bytes", "1")) }
        }
        guard !deadLetterTopics.contains(topic) else {
            // Quiet days must not remove a letter before the audit has read it.
            let retention: [Config] = days == nil ? [("retention.ms", "-1")] : []
            return configs + retention + [("errors.deadletterqueue.group.enable", "true")]
        }
        if has(.optOut) { configs.append(("undo.enable", "false")) }
        if has(.schemas) { configs.append(("confluent.value.schema.validation", "true")) }
        if hasSmallSegments { configs.append(("max.compaction.lag.ms", "300")) }
        if topic == Self.changelog { configs.append(("cleanup.policy", "compact")) }
        return configs
    }

    static let queueConfigs: [Config] = [
        ("share.auto.offset.reset", "earliest"), (isolationKey, "read_committed"),
        ("share.record.lock.duration.ms", "2000"), ("share.session.timeout.ms", "3000"),
        ("share.heartbeat.interval.ms", "500"), ("share.assignment.interval.ms", "0"),
        ("errors.deadletterqueue.topic.name", deadLetters),
        (copiesLettersKey, "true"),
    ]

    /// Bounds within which the consumer group can get timers of its own.
    private static let brokerConfigs = [
        "group.consumer.min.session.timeout.ms": "1000",
        "group.consumer.session.timeout.ms": "\(sessionTimeout)",
        "group.consumer.min.heartbeat.interval.ms": "100",
        "group.consumer.heartbeat.interval.ms": "500",
    ]

    /// `number` is 1 for the primary, and 2 for its standby.
    func drawCluster(_ number: UInt32, clients: SimulatedPlatform) -> ClusterWorld {
        var (run, generator) = (run, simulation.makeGenerator())
        let usesBucket = has(.bucketReplication)
        let maybeSingle = (days == nil && !usesBucket) || number == 2
        let isSingle = generator.chance(Int(number) + 1, in: 4) && maybeSingle
        run.nodes = has(.moves) && number == 1 ? 4 : isSingle ? 1 : 3
        let hasBalancer = has(.balancer) && number == 1
        let balancer = hasBalancer ? BalancerPlan(needsRacks: usesBucket, &generator) : nil
        run.nodes = balancer?.racks.count ?? run.nodes
        var shape = ClusterShape.draw(&generator, for: run)
        shape.balancer = balancer
        if usesBucket, run.nodes > 1 {
            let racks =
                balancer?.racks.compactMap(\.self)
                ?? BucketReplicationPlan.drawRacks(of: run.nodes, &generator)
            shape.bucketReplication = BucketReplicationPlan(racks: racks, &generator)
        }
        (shape.site, shape.incarnation) = (number == 1 ? "east" : "west", number)
        (shape.keepsLittle, shape.undoRetention, shape.codec) = ([false], nil, nil)
        (shape.hasRegistry, shape.groupSessionMilliseconds) = (
            has(.schemas), Int64(Self.sessionTimeout)
        )
        shape.brokerConfigs = Self.brokerConfigs
        shape.offsetsPartitions = min(2, shape.offsetsPartitions)
        shape.scrubIntervalMilliseconds = BrokerOptions().scrubIntervalMilliseconds
        shape.linkSyncMilliseconds = 500
        if has(.fullDisks), days == nil { SwarmFullDisks.adjust(&shape) }
        shape.isTiered = has(.tiering)
        if has(.table) { shape.tables = SwarmTables.drawOptions(&generator) }
        if shape.isTiered || usesBucket || has(.table) && run.nodes > 1 {
            shape.backupStore = SimulatedObjectStore(simulation)
        }
        if days == nil {
            // Frequent checks let an act take effect while the clients run.
            (shape.retentionCheckMilliseconds, shape.cleaner.backoffMilliseconds) = (500, 400)
            shape.backupPlan = ObjectStoragePlan(run, [], &generator)
        } else {
            shape.retentionCheckMilliseconds = BrokerOptions().retentionCheckMilliseconds
            shape.cleaner = .init()
            // A pass that is running when the heap is measured must not outweigh all the rest.
            shape.cleaner.keyMapBytes = 16 << 10
            // The caches and the internal logs must reach their limits before growth is measured.
            (shape.memoryBytes, shape.cacheBytesPerLoop) = (2 << 20, 128 << 10)
            (shape.groupSnapshotRecords, shape.metadataSnapshotRecords) = (200, 200)
        }
        return ClusterWorld(shape, run, in: simulation, faults: faults, clients: clients)
    }
}
