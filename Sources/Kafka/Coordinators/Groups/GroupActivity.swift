import KafkaMessages
import KafkaProtocol
import Platform

/// The activity of a shard's groups since the last ``GroupCoordinatorShard/takeActivity()``.
package struct GroupActivity: Sendable {
    /// How far a group's consumers have advanced its offsets in a topic.
    package struct Consumption: Sendable, Equatable {
        package var records: Int64 = 0
        /// False if `records` may leave some out.
        package var isKnown = true

        package init(records: Int64 = 0, isKnown: Bool = true) {
            self.records = records
            self.isKnown = isKnown
        }

        package mutating func add(_ other: Consumption) {
            let (sum, overflows) = records.addingReportingOverflow(other.records)
            (records, isKnown) = (overflows ? .max : sum, isKnown && other.isKnown)
        }
    }

    /// Whether the shard has just become leader; then ``changed`` has all groups, and nothing was
    /// counted.
    package var isFirst = false
    /// The groups whose offsets changed, and those that were created or removed.
    package var changed: Set<String> = []
    /// By group and topic id.
    package var consumed: [String: [KafkaUUID: Consumption]] = [:]
}

/// Collects a leading shard's ``GroupActivity``, once somebody has asked for it.
struct GroupActivityCounter {
    typealias Advances = [KafkaUUID: GroupActivity.Consumption]

    private var activity = GroupActivity()
    /// The newest offsets of commits that may not be replayed yet.
    private var accepted: [OffsetTable.Key: Offset] = [:]

    mutating func noteChange(of group: String) { activity.changed.insert(group) }

    mutating func add(_ advances: Advances, to group: String) {
        for (topic, advance) in advances {
            activity.consumed[group, default: [:]][topic, default: .init()].add(advance)
        }
    }

    /// The consumption that a commit adds if it succeeds.
    ///
    /// Resets and consumers that assign their own partitions both commit from outside the group.
    /// Only a consumer sends the leader epoch of its last record, and not every client does.
    mutating func advance(
        to offset: CommittedOffset,
        at key: OffsetTable.Key,
        from slot: OffsetTable.Slot?,
        isFromOutside: Bool,
        followsCommit: Bool
    ) -> GroupActivity.Consumption {
        let stored = slot?.entries.max { $0.position < $1.position }
            .flatMap { $0.belongs(to: offset.topicID) ? $0.offset.offset : nil }
        let pending = accepted.updateValue(offset.offset, forKey: key)
        guard let old = followsCommit ? pending ?? stored : stored, old >= 0 else {
            return .init(isKnown: offset.offset <= 0)
        }
        guard offset.offset > old else { return .init() }
        let mayBeReset = isFromOutside && offset.leaderEpoch < 0
        return mayBeReset ? .init(isKnown: false) : .init(records: offset.offset - old)
    }

    mutating func take(hasCommitsUnderWay: (_ group: String) -> Bool) -> GroupActivity {
        accepted = accepted.filter { hasCommitsUnderWay($0.key.group) }
        defer { activity = GroupActivity() }
        return activity
    }
}

extension GroupCoordinatorShard {
    /// For one caller on the leader; nothing is collected before its first call.
    package func takeActivity() -> GroupActivity {
        if let activity = offsets.takeActivity() { return activity }
        offsets.activity = GroupActivityCounter()
        return GroupActivity(isFirst: true, changed: Set(context.names.sorted))
    }
}
