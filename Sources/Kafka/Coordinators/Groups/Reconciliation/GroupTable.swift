import Platform

/// The leader's volatile state for a group, besides its timers; it ends with the leadership.
protocol LeaderState {
    init()
}

/// A shard's committed groups of one kind, each with the leader's volatile state.
final class GroupTable<Group: ReconciledGroup, State: LeaderState> {
    /// When a member is removed.
    struct Deadlines {
        var session: Uptime
        /// For the revocation, or for a classic member's next JoinGroup or SyncGroup.
        var rebalance = Uptime.max

        var earliest: Uptime { min(session, rebalance) }
    }

    struct Timers {
        var deadlines: [String: Deadlines] = [:]
        var isExpiryQueued = false
        /// The topics that the group's metadata hash was last compared with.
        var checkedTopics: TopicsVersion?
        var lastAssignment: Uptime?
    }

    final class Entry {
        fileprivate(set) var group: Group
        var timers = Timers()
        var state = State()

        init(id: String) { group = Group(id: id) }
    }

    private unowned let context: GroupContext
    private(set) var entries: [String: Entry] = [:]
    private(set) var recordCount = 0

    init(_ context: GroupContext) { self.context = context }

    subscript(id: String) -> Entry? { entries[id] }

    func replay(_ change: Group.Change, of id: String) {
        let entry = entries[id] ?? Entry(id: id)
        let (bytes, members) = (entry.group.byteCount, entry.group.members.count)
        recordCount -= entry.group.recordCount
        entry.group.apply(change)
        recordCount += entry.group.recordCount
        context.memory.add(
            entry.group.byteCount - bytes,
            members: entry.group.members.count - members
        )
        if entry.group.recordCount == 0 {
            precondition(
                entry.group.byteCount == 0,
                "the removed group \(id) still takes \(entry.group.byteCount) bytes"
            )
            entries[id] = nil
            context.names.remove(id, Group.holder)
        } else if entries.updateValue(entry, forKey: id) == nil {
            context.names.add(id, Group.holder)
        }
    }
}
