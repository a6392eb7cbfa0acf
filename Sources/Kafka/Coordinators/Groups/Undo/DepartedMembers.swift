import KafkaMessages
import Platform

/// The members of consumer and streams groups that have just left or timed out.
///
/// Java's client commits its positions after that too, so a rewind fences them with the present members.
struct DepartedMembers {
    private static let maxBytes = 1 << 20

    let table: RemovedMemberTable

    init(_ context: GroupContext) { table = RemovedMemberTable(.departed, context) }

    /// Beyond the limit, it forgets the members whose time ends first.
    ///
    /// - Returns: The records that must precede the members' removal in the log.
    func note(_ members: [RemovedMember], of group: String, now: Uptime) -> [CoordinatorRecord] {
        let records = table.add(members, of: group, now: now)
        guard table.byteCount > Self.maxBytes else { return records }
        let entries = table.active.flatMap { group, members in
            members.map { (deadline: $1.deadline, group: group, id: $0) }
        }
        // Freeing an eighth spares the next departures this scan.
        var tombstones: [CoordinatorRecord] = []
        for entry in entries.sorted(by: <) where table.byteCount > Self.maxBytes / 8 * 7 {
            tombstones += table.remove([entry.id], of: entry.group)
        }
        return records + tombstones
    }

    /// Those whose time is not over, sorted, each with the time that remains.
    func members(of group: String, now: Uptime) -> [RemovedMember] {
        (table.active[group] ?? [:]).filter { $1.deadline > now }.sorted { $0.key < $1.key }.map {
            RemovedMember(
                id: $0,
                isClassic: false,
                ownsPartitions: false,
                fenceMs: $1.deadline - now
            )
        }
    }

    func hasAny(of group: String) -> Bool { table.active[group] != nil }
}
