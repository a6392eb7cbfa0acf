import KafkaProtocol
import ServerDefaults

/// A configuration key of a group.
package struct GroupConfigurationKey: Sendable {
    /// A snapshot of the metadata is one batch, so the count and the ids of groups are limited.
    package static let maxGroups = 10_000
    package static let maxGroupIDBytes = 255
    private static let maxValueBytes = 255

    /// A setting of the node that limits the key's value.
    private struct Bound {
        let name: String
        let builtIn: Int

        func value(in staticBroker: [String: String]) -> Int {
            staticBroker[name].flatMap { Int($0) } ?? builtIn
        }
    }

    package let definition: ConfigurationKey
    /// The feature level from which every node knows the key.
    private(set) var level = FeatureLevel.level3
    private var minimum: Bound?
    private var maximum: Bound?

    init(_ setting: BoundedGroupSetting) {
        definition = ConfigurationKey(
            setting.groupKey,
            .int(Int64(setting.range.lowerBound)...Int64(Int32.max)),
            String(setting.defaults.value),
            broker: setting.key,
            setting.help
        )
        if setting.family == .consumer { level = .level2 }
        minimum = Bound(name: setting.minimumKey, builtIn: setting.defaults.minimum)
        maximum = Bound(name: setting.maximumKey, builtIn: setting.defaults.maximum)
    }

    private init(
        _ name: String,
        _ type: ConfigurationValueType,
        _ defaultValue: String,
        broker: String? = nil,
        maximum: Bound? = nil,
        since level: FeatureLevel = .level3,
        _ documentation: String
    ) {
        definition = ConfigurationKey(name, type, defaultValue, broker: broker, documentation)
        self.maximum = maximum
        self.level = level
    }

    private static let upToAYear = ConfigurationValueType.long(0...365 * 86_400_000)
    private static let natural = ConfigurationValueType.int(0...Int64(Int32.max))

    static let lockDuration = Self(.lockDuration)
    static let deliveryLimit = Self(.deliveryLimit)
    static let maxRecordLocks = Self(.maxRecordLocks)
    static let offsetReset = Self(
        "share.auto.offset.reset",
        .text,
        "latest",
        "Where a share group starts in a partition that is new to it: latest, earliest, or"
            + " by_duration:PnDTnHnMn.nS before the present."
    )
    static let isolationLevel = Self(
        "share.isolation.level",
        .choice(["read_committed", "read_uncommitted"]),
        "read_uncommitted",
        "Whether records of open and aborted transactions are delivered."
    )
    static let renewal = Self(
        "share.renew.acknowledge.enable",
        .boolean,
        "true",
        "Whether members may renew the locks of their records."
    )
    static let retryBackoff = Self(
        "share.retry.backoff.ms",
        upToAYear,
        "0",
        "The wait before a record's second delivery; it doubles with each further one."
    )
    static let retryBackoffMax = Self(
        "share.retry.backoff.max.ms",
        upToAYear,
        "300000",
        "The wait at which share.retry.backoff.ms stops doubling."
    )
    static let deliveryDelay = Self(
        "share.delivery.delay.ms",
        upToAYear,
        "0",
        "The age that a record must have before its first delivery."
    )
    static let deliveryTimeHeader = Self(
        "share.delivery.time.header",
        .text,
        "",
        "The name of a record header with the time before which the record is not delivered."
    )
    static let ordering = Self(
        "share.ordering",
        .choice(["none", "key"]),
        "none",
        "With key, a record is delivered only once all earlier ones of its key are settled."
    )
    static let retentionExtension = Self(
        "share.retention.extension.ms",
        .long(0...3_650 * 86_400_000),
        "7776000000",
        since: .level4,
        "How long beyond its retention a topic is kept for the unsettled records of a group with a"
            + " dead-letter topic, a delay, a back-off or order per key."
    )
    static let deadLetterTopic = Self(
        "errors.deadletterqueue.topic.name",
        .text,
        "",
        "The topic for records that were rejected or reached the delivery limit."
    )
    static let copiesDeadLetters = Self(
        "errors.deadletterqueue.copy.record.enable",
        .boolean,
        "false",
        "Whether a dead letter has the key, value and headers of its record."
    )
    static let standbyReplicas = Self(
        "streams.num.standby.replicas",
        natural,
        "0",
        broker: "group.streams.num.standby.replicas",
        maximum: Bound(
            name: "group.streams.max.standby.replicas",
            builtIn: Defaults.streamsMaxStandbyReplicas
        ),
        "Standby replicas of each stateful task."
    )
    static let initialRebalanceDelay = Self(
        "streams.initial.rebalance.delay.ms",
        natural,
        String(Defaults.streamsInitialRebalanceDelayMs),
        broker: "group.streams.initial.rebalance.delay.ms",
        "Time that a new group waits for more members before its first assignment."
    )
    static let rackAwareTags = Self(
        "streams.rack.aware.assignment.tags",
        .textList,
        "",
        since: .level4,
        "The client tags in which a standby should differ from the other copies of its task."
    )
    static let taskOffsetInterval = Self(
        "streams.task.offset.interval.ms",
        .int(15_000...Int64(Int32.max)),
        "60000",
        since: .level4,
        "Time between two reports of how far a member's state stores have come."
    )
    static let acceptableRecoveryLag = Self(
        "streams.acceptable.recovery.lag",
        .long(0...Int64.max),
        "10000",
        since: .level4,
        "The lag at which members take a warm-up task as caught up; none is ever assigned."
    )
    static let warmupReplicas = Self(
        "streams.num.warmup.replicas",
        .int(0...20),
        "2",
        since: .level4,
        "The most warm-up tasks of the group. Met by any value: none is ever assigned."
    )
    static let assignorName = Self(
        "streams.assignor.name",
        .choice([StreamsGroupConfiguration.assignor]),
        StreamsGroupConfiguration.assignor,
        since: .level4,
        "The group's task assignor."
    )

    /// Sorted by name.
    package static let all: [Self] =
        (BoundedGroupSetting.all.map(Self.init) + [
            offsetReset, isolationLevel, renewal, retryBackoff, retryBackoffMax, deliveryDelay,
            deliveryTimeHeader, ordering, deadLetterTopic, copiesDeadLetters, standbyReplicas,
            initialRebalanceDelay, rackAwareTags, taskOffsetInterval, acceptableRecoveryLag,
            warmupReplicas, assignorName, retentionExtension,
        ]).sorted { $0.definition.name < $1.definition.name }

    /// The topic that setting `key` to `value` would send dead letters to; the client needs WRITE on it.
    package static func deadLetterTarget(key: String, value: String?) -> String? {
        guard key == deadLetterTopic.definition.name else { return nil }
        return value.flatMap(deadLetterTopic.definition.type.canonical).flatMap {
            $0.isEmpty ? nil : $0
        }
    }

    /// The value as it would be stored; it is not checked against the group's other values.
    package func validated(
        _ text: String,
        in image: MetadataImage,
        staticBroker: [String: String]
    ) throws(MetadataError) -> String {
        let value = try definition.validated(text, at: image.featureLevel)
        try check(value, in: image, staticBroker: staticBroker)
        return value
    }

    /// Checks a group's changed values against the cluster, the node's settings and each other.
    static func check(
        _ changed: [String],
        of configs: [String: String],
        in image: MetadataImage,
        staticBroker: [String: String]
    ) throws(MetadataError) {
        for key in all where changed.contains(key.definition.name) {
            guard let value = configs[key.definition.name] else { continue }
            try key.check(value, in: image, staticBroker: staticBroker)
        }
        let lookup = ConfigurationLookup(group: configs, staticBroker: staticBroker)
        for family in BoundedGroupSetting.Family.allCases {
            let timers = GroupTimers(family, lookup)
            guard timers.sessionTimeout <= timers.heartbeatInterval else { continue }
            throw .init(
                .invalidConfig,
                "\(family).session.timeout.ms is \(timers.sessionTimeout); expected more than"
                    + " \(family).heartbeat.interval.ms, \(timers.heartbeatInterval)"
            )
        }
    }

    private func check(
        _ value: String,
        in image: MetadataImage,
        staticBroker: [String: String]
    ) throws(MetadataError) {
        let name = definition.name
        guard image.featureLevel >= level else {
            throw .init(.invalidConfig, name, needs: level, at: image.featureLevel)
        }
        guard value.utf8.count <= Self.maxValueBytes else {
            throw .init(.invalidConfig, "\(name) has at most \(Self.maxValueBytes) bytes")
        }
        try checkBounds(of: value, staticBroker: staticBroker)
        if name == Self.offsetReset.definition.name, ShareStart(offsetReset: value) == nil {
            throw .init(
                .invalidConfig,
                "\(name) is \(value.quotedInput); expected latest, earliest, or by_duration: and a"
                    + " duration such as PT1H30M or P7D"
            )
        }
        if let topic = Self.deadLetterTarget(key: name, value: value) {
            try DeadLetterKeys.checkTarget(topic, in: image)
        }
    }

    func checkBounds(
        of text: String,
        staticBroker: [String: String],
        or code: ErrorCode = .invalidConfig
    ) throws(MetadataError) {
        guard let maximum, let value = Int(text) else { return }
        let (least, most) = (minimum?.value(in: staticBroker) ?? 0, maximum.value(in: staticBroker))
        guard value < least || value > most else { return }
        let from = minimum.map { "\(least) (\($0.name))" } ?? "0"
        throw .init(
            code,
            "\(definition.name) is \(value); expected \(from) to \(most) (\(maximum.name))"
        )
    }
}
