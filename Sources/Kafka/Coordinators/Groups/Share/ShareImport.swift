import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// A share group's state in one partition, as a link's source has it.
package struct ImportedDelivery: Sendable, Equatable {
    package let topicID: KafkaUUID
    package let partition: Int32
    package let state: SavedDelivery

    package init(topicID: KafkaUUID, partition: Int32, state: SavedDelivery) {
        (self.topicID, self.partition, self.state) = (topicID, partition, state)
    }
}

/// The local state of a share group that a link needs.
package struct ShareGroupUse: Sendable, Equatable {
    /// The topics that the members subscribe to, sorted.
    package var subscribedTopics: [String] = []
    /// Whether a partition's leader has yet to confirm a change of its state.
    package var isChanging = false

    package init() {}
}

extension ShareCoordinator {
    package var groupIDs: [String] { groups.entries.keys.sorted() }

    /// Rises when a member joins or leaves, and with each change of state; 0 without such a group.
    package func epoch(of id: String) -> GroupEpoch { groups[id]?.epoch ?? 0 }

    /// `nil` if a group of another type has the id.
    package func use(of id: String) -> ShareGroupUse? {
        var use = ShareGroupUse()
        guard let group = groups[id] else { return groups.context.names.contains(id) ? nil : use }
        use.subscribedTopics = Set(group.members.values.flatMap(\.subscribedTopicNames)).sorted()
        use.isChanging = group.pendingCount > 0
        return use
    }

    /// Replaces the states, and creates the group if need be; from feature level 4 on.
    ///
    /// Refuses with `fencedStateEpoch` unless the group is still in `epoch`, and with
    /// `nonEmptyGroup` if a member subscribes to one of the topics.
    package func importDeliveries(
        _ states: [ImportedDelivery],
        of id: String,
        inEpoch epoch: GroupEpoch,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let administration = ShareAdministration(token: token, groups: groups, by: nil)
        let caller = Caller(token: token) { .shareOffsetsAltered(.init($0)) }
        return decide(on: id, for: caller, now: now) {
            administration.replace(states, of: id, inEpoch: epoch, now: $1, &$0)
        }
    }
}
