import KafkaProtocol
import Platform
import ServerDefaults

/// The overrides of one consumer group, in milliseconds; `nil` leaves the node's setting in force.
package struct GroupConfiguration: Sendable, Equatable {
    package var sessionTimeout: Int32?
    package var heartbeatInterval: Int32?
    /// The shortest time between two computations of the target assignment.
    package var assignmentInterval: Int32?

    package init(
        sessionTimeout: Int32? = nil,
        heartbeatInterval: Int32? = nil,
        assignmentInterval: Int32? = nil
    ) {
        self.sessionTimeout = sessionTimeout
        self.heartbeatInterval = heartbeatInterval
        self.assignmentInterval = assignmentInterval
    }
}

/// The timers of a group's membership that are in force, in milliseconds.
package struct GroupTimers: Sendable, Equatable {
    package var sessionTimeout: Int32
    package var heartbeatInterval: Int32
    /// The shortest time between two computations of the target assignment.
    package var assignmentInterval: Int32

    init(_ family: BoundedGroupSetting.Family, _ lookup: ConfigurationLookup) {
        sessionTimeout = lookup.number(.init(.sessionTimeout(family)))
        heartbeatInterval = lookup.number(.init(.heartbeatInterval(family)))
        assignmentInterval = lookup.number(.init(.assignmentInterval(family)))
    }
}

/// How the records of a share group are delivered.
package struct ShareGroupConfiguration: Sendable, Equatable {
    package var start: ShareStart
    package var readsCommitted: Bool
    package var lockDurationMs: Milliseconds
    package var deliveryLimit: Int
    package var maxRecordLocks: Int
    package var allowsRenewal: Bool
    package var retryBackoffMs: Milliseconds
    /// At least ``retryBackoffMs``.
    package var retryBackoffMaxMs: Milliseconds
    package var deliveryDelayMs: Milliseconds
    package var deliveryTimeHeader: String?
    package var ordersByKey: Bool
    package var deadLetterTopic: String?
    package var copiesDeadLetters: Bool
    /// Whether a record that retention is about to remove is copied; true unless explicitly turned
    /// off.
    package var copiesExpiredJobs: Bool
    /// How long beyond a topic's retention its log is kept for the group's unsettled records.
    package var retentionExtensionMs: Milliseconds

    /// Whether retention and compaction wait for the group; false with Kafka's defaults.
    package var usesQueueSettings: Bool {
        deadLetterTopic != nil || deliveryDelayMs > 0 || deliveryTimeHeader != nil
            || retryBackoffMs > 0 || ordersByKey
    }

    /// The built-in defaults.
    package init() { self.init(ConfigurationLookup(group: [:], staticBroker: [:])) }

    fileprivate init(_ lookup: ConfigurationLookup) {
        start = lookup.text(.offsetReset).flatMap(ShareStart.init(offsetReset:)) ?? .latest
        readsCommitted = lookup.text(.isolationLevel) == "read_committed"
        lockDurationMs = lookup.number(.lockDuration)
        deliveryLimit = lookup.number(.deliveryLimit)
        maxRecordLocks = lookup.number(.maxRecordLocks)
        allowsRenewal = lookup.text(.renewal) == "true"
        retryBackoffMs = lookup.number(.retryBackoff)
        retryBackoffMaxMs = max(retryBackoffMs, lookup.number(.retryBackoffMax))
        deliveryDelayMs = lookup.number(.deliveryDelay)
        deliveryTimeHeader = lookup.text(.deliveryTimeHeader)
        ordersByKey = lookup.text(.ordering) == "key"
        deadLetterTopic = lookup.text(.deadLetterTopic)
        copiesDeadLetters = lookup.text(.copiesDeadLetters) == "true"
        let copies = lookup.layers(of: GroupConfigurationKey.copiesDeadLetters.definition)
        copiesExpiredJobs = copiesDeadLetters || copies.first?.source == .builtIn
        retentionExtensionMs = lookup.number(.retentionExtension)
    }
}

/// The effective membership settings of a share group.
package struct ShareMembershipConfiguration: Sendable, Equatable {
    package var timers: GroupTimers
    package var maxSize: Int
}

/// The effective settings of a streams group.
package struct StreamsGroupConfiguration: Sendable, Equatable {
    /// The name of the only task assignor.
    package static let assignor = "sticky"

    package var timers: GroupTimers
    package var maxSize: Int
    package var standbyReplicas: Int
    package var initialRebalanceDelayMs: Int32
    /// The keys of the client tags in which the copies of a task should differ.
    package var rackAwareTags: [String]
    package var taskOffsetIntervalMs: Int32
    package var acceptableRecoveryLag: Int64
}

/// A group's configuration, from its own values and those of the brokers.
package struct GroupConfigurationResolver {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    package func groupConfiguration(_ group: String) -> GroupConfiguration {
        guard let configs = image.entityConfigs.groups[group] else { return GroupConfiguration() }
        func value(_ setting: BoundedGroupSetting) -> Int32? {
            configs[setting.groupKey].flatMap { Int32($0) }
        }
        return GroupConfiguration(
            sessionTimeout: value(.sessionTimeout(.consumer)),
            heartbeatInterval: value(.heartbeatInterval(.consumer)),
            assignmentInterval: value(.assignmentInterval(.consumer))
        )
    }

    package func shareGroupConfiguration(
        _ group: String,
        staticBroker: [String: String]
    ) -> ShareGroupConfiguration {
        ShareGroupConfiguration(
            ConfigurationLookup(group: image.configs(of: .group(group)), staticBroker: staticBroker)
        )
    }

    package func shareMembershipConfiguration(
        _ group: String,
        on broker: NodeID,
        staticBroker: [String: String]
    ) -> ShareMembershipConfiguration {
        let lookup = ConfigurationLookup(
            group: group,
            on: broker,
            in: image,
            staticBroker: staticBroker
        )
        return ShareMembershipConfiguration(
            timers: GroupTimers(.share, lookup),
            maxSize: staticBroker["group.share.max.size"].flatMap { Int($0) }
                ?? Defaults.shareGroupMaxSize
        )
    }

    package func streamsGroupConfiguration(
        _ group: String,
        on broker: NodeID,
        staticBroker: [String: String]
    ) -> StreamsGroupConfiguration {
        let lookup = ConfigurationLookup(
            group: group,
            on: broker,
            in: image,
            staticBroker: staticBroker
        )
        return StreamsGroupConfiguration(
            timers: GroupTimers(.streams, lookup),
            maxSize: staticBroker["group.streams.max.size"].flatMap { Int($0) } ?? Int(Int32.max),
            standbyReplicas: lookup.number(.standbyReplicas),
            initialRebalanceDelayMs: lookup.number(.initialRebalanceDelay),
            rackAwareTags: ConfigurationValueType.elements(of: lookup.text(.rackAwareTags) ?? ""),
            taskOffsetIntervalMs: lookup.number(.taskOffsetInterval),
            acceptableRecoveryLag: lookup.number(.acceptableRecoveryLag)
        )
    }

    /// How long the offsets of an empty group are kept; `nil` while each node uses
    /// its own setting.
    package var offsetsRetention: Milliseconds? {
        TopicConfigurationResolver(image).clusterValue(of: .offsets).map {
            Milliseconds(RetentionDefault.offsets.limit($0))
        }
    }
}

extension ConfigurationLookup {
    /// `nil` if the value is empty.
    fileprivate func text(_ key: GroupConfigurationKey) -> String? {
        let text = value(of: key.definition)
        return text.isEmpty ? nil : text
    }

    fileprivate func number<Number: LosslessStringConvertible & ExpressibleByIntegerLiteral>(
        _ key: GroupConfigurationKey
    ) -> Number {
        Number(value(of: key.definition)) ?? Number(key.definition.defaultValue) ?? 0
    }
}
