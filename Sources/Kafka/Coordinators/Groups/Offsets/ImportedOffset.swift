import KafkaMessages
import KafkaProtocol
import Platform

/// A group's position on a link's source, for the same offset of the mirror.
package struct ImportedOffset: Sendable, Equatable {
    package let partition: TopicPartition
    package let topicID: KafkaUUID
    package let offset: Offset
    package let metadata: String
    /// The topic was written here before, so a group that has no members now may have had some.
    package let wasPrimary: Bool

    package init(
        _ partition: TopicPartition,
        topicID: KafkaUUID,
        offset: Offset,
        metadata: String = "",
        wasPrimary: Bool = false
    ) {
        self.partition = partition
        self.topicID = topicID
        self.offset = offset
        self.metadata = metadata
        self.wasPrimary = wasPrimary
    }
}

extension GroupCoordinatorShard {
    /// Commits the positions that move forward, unless the group consumes in this cluster.
    ///
    /// This is all that a link can do below feature level 4; see ``FollowedOffsets``.
    /// `NON_EMPTY_GROUP` means that the group is behind, but was not changed because it consumes
    /// here.
    ///
    /// The offsets carry no leader epoch, because the source's epochs mean nothing in this
    /// cluster's logs.
    package func importOffsets(
        _ positions: [ImportedOffset],
        of group: String,
        clusterTime: ClusterTime,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let use = FollowedOffsets(self).use(of: group)
        var (due, withheld): ([ImportedOffset], [ImportedOffset]) = ([], [])
        for position in positions {
            let (topic, index) = (position.partition.topic, position.partition.partition)
            let old = committedOffset(group: group, topic: topic, partition: index)
                .flatMap { $0.topicID == position.topicID || $0.topicID == .zero ? $0 : nil }
            let follows = use == .neverJoined || (use == .hadMembers && position.wasPrimary)
            guard let old, old.offset >= position.offset else {
                if follows { due.append(position) } else { withheld.append(position) }
                continue
            }
            let isStale = old.commitTimestamp < clusterTime - FollowedOffsets.refreshInterval
            if follows, old.offset == position.offset, isStale || old.metadata != position.metadata
            {
                due.append(position)
            }
        }
        var request = OffsetCommitRequest()
        request.groupId = group
        let byTopic = Dictionary(grouping: due.isEmpty ? withheld : due, by: \.partition.topic)
        for position in byTopic.sorted(by: { $0.key < $1.key }).flatMap(\.value) {
            request.add(.init(position.offset, metadata: position.metadata), to: position.partition)
        }
        // A commit that has no outcome yet may be ahead of these.
        guard !due.isEmpty, !offsets.hasCommitsUnderWay(of: group) else {
            var effects = GroupEffects()
            let code: ErrorCode = due.isEmpty ? .nonEmptyGroup : .coordinatorLoadInProgress
            let response = OffsetCommitResponse(request, [:], else: code)
            effects.replies.append((token, .offsetCommit(response)))
            return effects
        }
        return commitOffsets(
            request,
            topicIDs: byTopic.compactMapValues { $0.first?.topicID },
            token: token,
            now: now
        )
    }
}
