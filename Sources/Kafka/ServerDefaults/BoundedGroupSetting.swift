/// A number that the node sets for all groups of a kind, and that each group may override within bounds.
///
/// It stands for the group key `share.session.timeout.ms`, say, and for the node's settings
/// `group.share.session.timeout.ms`, `group.share.min.…` and `group.share.max.…`.
package struct BoundedGroupSetting: Sendable, Hashable {
    package enum Family: String, CaseIterable, Sendable { case consumer, share, streams }

    package struct Values: Sendable, Hashable {
        package var value: Int
        package var minimum: Int
        package var maximum: Int
    }

    package let family: Family
    package let suffix: String
    package let defaults: Values
    /// The range of the value and of its bounds.
    package let range: ClosedRange<Int>
    /// The setting's name in the description of its bounds.
    package let noun: String
    package let help: String

    package var groupKey: String { "\(family.rawValue).\(suffix)" }
    package var key: String { "group.\(groupKey)" }
    package var minimumKey: String { "group.\(family.rawValue).min.\(suffix)" }
    package var maximumKey: String { "group.\(family.rawValue).max.\(suffix)" }

    package static func sessionTimeout(_ family: Family) -> Self {
        Self(
            family: family,
            suffix: "session.timeout.ms",
            defaults: Values(value: 45_000, minimum: 45_000, maximum: 60_000),
            range: 1...Int(Int32.max),
            noun: "session timeout",
            help: "Time without a heartbeat after which a member is removed."
        )
    }

    package static func heartbeatInterval(_ family: Family) -> Self {
        Self(
            family: family,
            suffix: "heartbeat.interval.ms",
            defaults: Values(value: 5_000, minimum: 5_000, maximum: 15_000),
            range: 1...Int(Int32.max),
            noun: "heartbeat interval",
            help: "Heartbeat interval that members are given."
        )
    }

    package static func assignmentInterval(_ family: Family) -> Self {
        Self(
            family: family,
            suffix: "assignment.interval.ms",
            defaults: Values(value: 1_000, minimum: 0, maximum: 15_000),
            range: 0...Int(Int32.max),
            noun: "assignment interval",
            help: "Least time between two computations of a group's assignment."
        )
    }

    package static let lockDuration = Self(
        family: .share,
        suffix: "record.lock.duration.ms",
        defaults: Values(value: 30_000, minimum: 15_000, maximum: 60_000),
        range: 100...3_600_000,
        noun: "lock duration",
        help: "Time that a member has to acknowledge a record before it is delivered again."
    )

    package static let deliveryLimit = Self(
        family: .share,
        suffix: "delivery.count.limit",
        defaults: Values(value: 5, minimum: 2, maximum: 10),
        range: 2...25,
        noun: "delivery limit",
        help: "How often a record is delivered at most."
    )

    package static let maxRecordLocks = Self(
        family: .share,
        suffix: "partition.max.record.locks",
        defaults: Values(value: 2_000, minimum: 100, maximum: 4_000),
        range: 100...10_000,
        noun: "limit on record locks",
        help: "Records of one partition that a group may have in flight."
    )

    package static func all(of family: Family) -> [Self] {
        [sessionTimeout(family), heartbeatInterval(family), assignmentInterval(family)]
            + (family == .share ? [lockDuration, deliveryLimit, maxRecordLocks] : [])
    }

    package static let all = Family.allCases.flatMap(all(of:))
}
