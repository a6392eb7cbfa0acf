import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import RecordAPIs
import Security

// The permissions that requests to the coordinator of a share group need.

/// Read on the group, and Describe on each topic that it names.
///
/// A subscription starts the group in its topics. If that can delay their retention, it needs Read.
extension ShareGroupHeartbeatRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        let holds = subscribedTopicNames != nil && access.mayHoldRetention(through: groupId)
        let denial =
            access.denial(of: .read, on: .group(groupId))
            ?? access.denial(of: holds ? .read : .describe, onTopics: subscribedTopicNames ?? [])
        return require(denial, ShareGroupHeartbeatResponse()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}

/// Describe on each group, and on every topic that is assigned in it.
extension ShareGroupDescribeRequest: AuthorizedRequest {
    private typealias Group = ShareGroupDescribeResponse.DescribedGroup

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.groupIds, ShareGroupDescribeResponse(), results: \.groups, oncePer: \.self) {
            id in
            access.denial(of: .describe, on: .group(id)).map { Group(id, $0.error, $0.message) }
        }
        .filtering(self) { response in
            response.groups = response.groups.map { Self.visible($0, access) }
        }
    }

    private static func visible(_ group: Group, _ access: Access) -> Group {
        let topics = group.members.flatMap(\.assignment.topicPartitions).map(\.topicName)
        guard let denial = access.denial(of: .describe, onTopics: topics.distinct(by: \.self))
        else { return group }
        return Group(group.groupId, denial.error, denial.message)
    }
}

/// Read on the group, and on each topic.
extension AlterShareGroupOffsetsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if let denial = access.denial(of: .read, on: .group(groupId)) {
            return .refused(AlterShareGroupOffsetsResponse(denial.error, denial.message))
        }
        return restrict(\.topics, AlterShareGroupOffsetsResponse(), results: \.responses) { topic in
            guard let denial = access.denial(of: .read, on: .topic(topic.topicName)) else {
                return nil
            }
            var refused = AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic()
            refused.topicName = topic.topicName
            refused.partitions = topic.partitions.map { asked in
                var partition =
                    AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition()
                (partition.partitionIndex, partition.errorCode) = (
                    asked.partitionIndex, denial.code
                )
                return partition
            }
            return refused
        }
    }

    package func changes(_ response: AlterShareGroupOffsetsResponse) -> [AdministrativeChange] {
        zip(topics, response.responses).flatMap { topic, results in
            zip(topic.partitions, results.partitions).map { asked, result in
                AdministrativeChange(
                    "group:\(groupId)",
                    "start \(topic.topicName)-\(asked.partitionIndex) at offset \(asked.startOffset)",
                    code: result.errorCode
                )
            }
        }
    }
}

/// Delete on the group, and Read on each topic.
extension DeleteShareGroupOffsetsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if let denial = access.denial(of: .delete, on: .group(groupId)) {
            return .refused(DeleteShareGroupOffsetsResponse(denial.error, denial.message))
        }
        return restrict(\.topics, DeleteShareGroupOffsetsResponse(), results: \.responses) {
            topic in
            guard let denial = access.denial(of: .read, on: .topic(topic.topicName)) else {
                return nil
            }
            var refused = DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic()
            refused.topicName = topic.topicName
            (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
            return refused
        }
    }

    package func changes(_ response: DeleteShareGroupOffsetsResponse) -> [AdministrativeChange] {
        response.responses.map {
            .init("group:\(groupId)", "delete the offsets of \($0.topicName)", code: $0.errorCode)
        }
    }
}
