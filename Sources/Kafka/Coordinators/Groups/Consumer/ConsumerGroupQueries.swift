import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// Builds the response to ConsumerGroupDescribe.
struct ConsumerGroupQueries {
    let group: ConsumerGroup

    func description(
        image: MetadataImage,
        assignors: [Assignor]
    ) -> ConsumerGroupDescribeResponse.DescribedGroup {
        var description = ConsumerGroupDescribeResponse.DescribedGroup()
        description.groupId = group.id
        description.groupState = group.state.rawValue
        description.groupEpoch = group.epoch.rawValue
        description.assignmentEpoch = group.targetEpoch.rawValue
        description.assignorName = group.assignor(among: assignors).rawValue
        description.members = group.members.all.sorted { $0.key < $1.key }.map { id, subscription in
            let assignment = group.assignment(of: id)
            var member = ConsumerGroupDescribeResponse.Member()
            member.memberId = id
            member.instanceId = subscription.instanceId
            member.rackId = subscription.rackId
            member.memberEpoch = assignment.epoch.rawValue
            member.clientId = subscription.clientId
            member.clientHost = subscription.clientHost
            member.subscribedTopicNames = subscription.subscribedTopicNames
            member.subscribedTopicRegex = subscription.subscribedTopicRegex
            member.memberType = subscription.isClassic ? 0 : 1
            // A partition that is being revoked is still the member's (KAFKA-20431).
            member.assignment = Self.described(assignment.owned, image)
            let target = PartitionID.all(in: group.targets[id] ?? [:])
            member.targetAssignment = Self.described(target, image)
            return member
        }
        return description
    }

    private static func described(
        _ partitions: [PartitionID],
        _ image: MetadataImage
    ) -> ConsumerGroupDescribeResponse.Assignment {
        var assignment = ConsumerGroupDescribeResponse.Assignment()
        assignment.topicPartitions = partitions.byTopic.compactMap { id, indexes in
            guard let topic = image.topic(id) else { return nil }
            var entry = ConsumerGroupDescribeResponse.TopicPartitions()
            (entry.topicId, entry.topicName, entry.partitions) = (id, topic.name, indexes)
            return entry
        }
        return assignment
    }
}
