import Coordinators
import KafkaProtocol
import KafkaWire
import LogStorage
import Platform

/// A partition has no capacity for another share group, whose members therefore get none of its
/// records.
struct StartRefusal {
    static let maxGroupsPerPartition = 1_000
    /// The group's coordinator asks again every second, for as long as the group wants to start.
    private static let lifetime = Nanoseconds.seconds(10)

    private let message: String
    private let expiry: MonotonicTime

    /// `nil` if the group may start.
    init?(
        of group: String,
        in partition: TopicPartition,
        _ table: ShareTable,
        memory: MemoryShare,
        now: MonotonicTime
    ) {
        // Each partition may always have one group, so that some backlogs cannot keep all other
        // groups out.
        guard table.groups[group] == nil, !table.groups.isEmpty else { return nil }
        let reason: String
        if table.groups.count >= Self.maxGroupsPerPartition {
            reason = "it has \(Self.maxGroupsPerPartition) share groups; delete unused ones"
        } else if !memory.admits(group.utf8.count) {
            reason =
                "the memory for share delivery is full; delete unused groups, or raise memory.bytes"
        } else {
            return nil
        }
        message =
            "share group \(group.wireText.prefix(255).debugDescription) cannot start in \(partition),"
            + " and gets none of its records: \(reason)"
        expiry = now + Self.lifetime
    }

    /// `nil` once the coordinator has stopped asking.
    func failure(at now: MonotonicTime) -> String? { now < expiry ? message : nil }
}
