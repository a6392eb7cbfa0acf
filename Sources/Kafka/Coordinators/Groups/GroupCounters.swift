import KafkaProtocol
import Platform

/// What a coordinator's metrics need of a group beyond its ``GroupSummary``.
package struct GroupCounters: Sendable {
    /// The generation or group epoch, which each rebalance raises; 0 before the first member.
    ///
    /// A classic group's is not yet committed, so that rebalances count even if none completes.
    package var epoch: GroupEpoch = 0
    /// `.min` without offsets.
    package var lastCommit = ClusterTime.min

    package init() {}
}

extension GroupCoordinatorShard {
    /// By group id.
    package var counters: [String: GroupCounters] {
        context.names.sorted.reduce(into: [:]) { all, id in
            var group = GroupCounters()
            group.epoch =
                reconciledGroup(id)?.epoch ?? shareGroups[id]?.epoch ?? classicGroups[id]?
                .generation ?? 0
            for slots in (offsets.table.groups[id] ?? [:]).values {
                for slot in slots.values {
                    group.lastCommit = max(
                        group.lastCommit,
                        slot.committed?.offset.commitTimestamp ?? .min
                    )
                }
            }
            all[id] = group
        }
    }
}
