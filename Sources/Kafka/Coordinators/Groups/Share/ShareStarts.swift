import ClusterMetadata
import KafkaMessages

/// Decides where a share group starts in the partitions that it has no state in.
///
/// All that a partition holds is new to the group if the partition was added later (KAFKA-20742), or
/// if its topic has taken the name of a deleted one that the group used. A start at the beginning does
/// not depend on its time, so it waits for no member: the backlog then shows that one is needed.
struct ShareStarts {
    let group: ShareGroup
    let image: MetadataImage
    unowned let groups: ShareGroups

    /// The intents for all partitions of the topics that members subscribe to.
    func subscribed(to names: [String]) -> [ShareChange] {
        names.compactMap { name in
            guard let topic = image.topic(name), !topic.isInternal else { return nil }
            return starting(state(in: topic), in: topic) { _ in true }.map { .topic(topic.id, $0) }
        }
    }

    /// The changes that need no member.
    func unattended() -> [ShareChange] {
        var topics = group.topics
        for id in group.topics.sortedByTopic.map(\.key) {
            let successor = successor(of: id)
            guard let topic = successor ?? image.topic(id) else { continue }
            topics[id]?.isReplaced = successor != nil
            let state = topics[topic.id] ?? state(in: topic)
            // A mirror's groups follow its source.
            guard state.partitions.count < topic.partitions.count, !state.isDeleting,
                !image.links.configuration(of: topic.id).isUnpromoted,
                let started = starting(state, in: topic, where: { $0 == .earliest })
            else { continue }
            topics[topic.id] = started
        }
        return topics.filter { $1 != group.topics[$0] }.sortedByTopic.map { .topic($0, $1) }
    }

    private func state(in topic: MetadataImage.Topic) -> ShareTopic {
        if let known = group.topics[topic.id] { return known }
        var state = ShareTopic(topic)
        if group.topics.keys.contains(where: { successor(of: $0)?.id == topic.id }) {
            state.initialCount = 0
        }
        return state
    }

    /// `nil` if no partition is to start.
    private func starting(
        _ state: ShareTopic,
        in topic: MetadataImage.Topic,
        where isWanted: (ShareStart) -> Bool
    ) -> ShareTopic? {
        let missing = (0..<Int32(topic.partitions.count)).filter { state.partitions[$0] == nil }
        guard !missing.isEmpty else { return nil }
        let configured = groups.defaultStart(of: group.id)
        let starts = missing.map { ($0, $0 < state.initialCount ? configured : .earliest) }
            .filter { isWanted($0.1) }
        guard !starts.isEmpty else { return nil }
        var state = state
        let epoch = groups.nextStateEpoch()
        for (index, start) in starts {
            state.partitions[index] = .init(stateEpoch: epoch, stage: .starting(start))
        }
        return state
    }

    /// The topic that was created under the name of a deleted one, unless the group has followed already.
    ///
    /// Only the act of the deletion knows that name, so there is none below feature level 4.
    private func successor(of id: KafkaUUID) -> MetadataImage.Topic? {
        guard let name = image.undo.deletion(of: id)?.topic, let new = image.topic(name),
            let old = image.storedTopic(id), let state = group.topics[id],
            !state.isReplaced, !state.isDeleting,
            ShareTopic(old).firstRaftGroup < ShareTopic(new).firstRaftGroup
        else { return nil }
        // A mirror and a compaction's copy bring records and states of their own.
        let isCopy = image.undo.acts(of: id).contains { $0.keptTopicID == new.id }
        return isCopy || image.links.mirror(of: new.id) != nil ? nil : new
    }
}
