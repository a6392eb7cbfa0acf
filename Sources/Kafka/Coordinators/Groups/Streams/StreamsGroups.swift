import ClusterMetadata
import KafkaMessages
import Platform

/// The streams groups of a shard.
final class StreamsGroups: ReconciledGroups {
    struct State: LeaderState {
        /// Kept until the topology or the topics change.
        var layout: TopologyLayout?
        /// When the initial delay ends.
        var firstAssignment = Uptime.min
        /// Whether each member has reported all the tasks that it was given.
        var confirmations: [String: Bool] = [:]
        var offsets = TaskOffsets()
    }

    unowned let context: GroupContext
    let table: GroupTable<StreamsGroup, State>
    let migration: GroupMigration

    init(_ context: GroupContext, classicGroups: ClassicGroups) {
        self.context = context
        table = GroupTable(context)
        migration = GroupMigration(context: context, classicGroups: classicGroups)
    }

    func draft(of id: String) -> StreamsDraft {
        let image = context.image()
        return StreamsDraft(
            table[id]?.group ?? StreamsGroup(id: id),
            layout: layout(of: id, in: image),
            offsets: table[id]?.state.offsets ?? TaskOffsets(),
            image: image,
            configuration: configuration(of: id, in: image)
        )
    }

    /// `nil` if no streams group has the id.
    func description(of id: String) -> StreamsGroupDescribeResponse.DescribedGroup? {
        guard let entry = table[id] else { return nil }
        return StreamsGroupQueries(group: entry.group)
            .description(layout: layout(of: id, in: context.image()), entry.state.offsets)
    }

    func sessionTimeout(of member: StreamsMember, in id: String) -> Int32 {
        configuration(of: id, in: context.image()).timers.sessionTimeout
    }

    func followUp(_ id: String, now: Uptime, _ effects: inout GroupEffects) {
        guard let entry = table[id] else { return }
        if entry.group.isEmpty { entry.state.offsets = TaskOffsets() }
        // Forgets removed members, and scans only when there must be some.
        guard entry.state.confirmations.count > entry.group.members.count else { return }
        entry.state.confirmations = entry.state.confirmations.filter {
            entry.group.members[$0.key] != nil
        }
    }

    /// When the group may be assigned, if the draft is about to take a heartbeat.
    func firstAssignment(for draft: StreamsDraft, now: Uptime) -> Uptime {
        if draft.group.isEmpty {
            return now + Milliseconds(draft.configuration.initialRebalanceDelayMs)
        }
        return table[draft.group.id]?.state.firstAssignment ?? .min
    }

    /// `nil` until the member has reported its tasks to this coordinator.
    func isConfirmed(_ member: String, in id: String) -> Bool? {
        table[id]?.state.confirmations[member]
    }

    /// Sets the member's timers; `isConfirmed` if it has reported every task that it now has.
    func noteHeartbeat(of member: String, in id: String, isConfirmed: Bool, now: Uptime) {
        guard let entry = table[id] else { return }
        renewSession(of: member, in: id, now: now)
        entry.state.confirmations[member] = isConfirmed
        if !isConfirmed && entry.group.assignment(of: member).epoch != entry.group.targetEpoch {
            startRebalanceTimer(of: member, in: id, restarts: false, now: now)
        } else {
            watchRevocation(of: member, in: id, restarts: false, now: now)
        }
    }

    private func configuration(
        of id: String,
        in image: MetadataImage
    ) -> StreamsGroupConfiguration {
        GroupConfigurationResolver(image).streamsGroupConfiguration(
            id,
            on: context.settings.consumer.nodeID,
            staticBroker: context.settings.brokerConfigs
        )
    }

    private func layout(of id: String, in image: MetadataImage) -> TopologyLayout? {
        guard let entry = table[id], let topology = entry.group.topology else { return nil }
        let kept = entry.state.layout
        if kept?.topology !== topology || kept?.topics != TopicsVersion(image) {
            entry.state.layout = TopologyLayout(topology, in: image)
        }
        return entry.state.layout
    }
}
