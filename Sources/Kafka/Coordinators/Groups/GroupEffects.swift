import ClusterMetadata
import KafkaMessages
import KafkaProtocol

package typealias GroupEffects = CoordinatorEffects<GroupReply, GroupAction>

/// Work that the group coordinator needs done outside.
package enum GroupAction: Sendable {
    case resolvePatterns(PatternQuery)
    /// One attempt to send the intents to the partitions' leaders; its outcome goes to
    /// ``ShareCoordinator``.
    case changeShareState(group: String, [ShareIntent])
}

/// A reply of the group coordinator.
package enum GroupReply: Sendable, Equatable {
    case join(JoinGroupResponse)
    case sync(SyncGroupResponse)
    case heartbeat(HeartbeatResponse)
    case leave(LeaveGroupResponse)
    case consumerHeartbeat(ConsumerGroupHeartbeatResponse)
    case shareHeartbeat(ShareGroupHeartbeatResponse)
    case shareOffsetsAltered(AlterShareGroupOffsetsResponse)
    case shareOffsetsDeleted(DeleteShareGroupOffsetsResponse)
    /// With the internal topics that the caller is to create.
    case streamsHeartbeat(
        StreamsGroupHeartbeatResponse,
        missingTopics: [StreamsGroupTopologyValue.TopicInfo]
    )
    case offsetCommit(OffsetCommitResponse)
    case offsetDelete(OffsetDeleteResponse)
    /// The error code of one group's deletion.
    case delete(Int16)
    /// Why a request about saved positions has failed, if it has.
    case undo(MetadataError?)
    /// The outcome of a link's ``GroupUpdate``.
    case followed(ErrorCode)
    /// All earlier commits have finished.
    case commitsEnded
    /// The client has disconnected, so no response is sent.
    case clientIsGone
}
