import KafkaMessages
import KafkaProtocol
import NodeCore
import RecordAPIs
import Security

// The permissions that requests about groups and their offsets need.

/// Describe on each group or transactional id.
extension FindCoordinatorRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        func denial(_ key: String) -> Denial? {
            switch keyType {
            case 0: access.denial(of: .describe, on: .group(key))
            case 1: access.denial(of: .describe, on: .transactionalID(key))
            // The handler refuses the other types.
            default: nil
            }
        }
        guard version >= 4 else {
            return require(denial(key), FindCoordinatorResponse()) {
                ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
                ($0.nodeId, $0.port) = (-1, -1)
            }
        }
        // The handler would create the coordinators' topic for a client that may do nothing.
        guard !coordinatorKeys.isEmpty else { return .refused(FindCoordinatorResponse()) }
        return restrict(
            \.coordinatorKeys,
            FindCoordinatorResponse(),
            results: \.coordinators,
            oncePer: \.self
        ) { key in
            guard let denial = denial(key) else { return nil }
            var refused = FindCoordinatorResponse.Coordinator()
            (refused.key, refused.nodeId, refused.port) = (key, -1, -1)
            (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
            return refused
        }
    }
}

// MARK: Membership

/// Read on the group.
extension JoinGroupRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .read, on: .group(groupId)), JoinGroupResponse()) {
            $0.errorCode = $1.code
            $0.protocolName = version >= 7 ? nil : ""
        }
    }
}

/// Read on the group.
extension SyncGroupRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .read, on: .group(groupId)), SyncGroupResponse()) {
            $0.errorCode = $1.code
        }
    }
}

/// Read on the group.
extension HeartbeatRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .read, on: .group(groupId)), HeartbeatResponse()) {
            $0.errorCode = $1.code
        }
    }
}

/// Read on the group.
extension LeaveGroupRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .read, on: .group(groupId)), LeaveGroupResponse()) {
            $0.errorCode = $1.code
        }
    }
}

/// Read on the group, and Describe on each topic that it names.
///
/// A pattern matches only topics that its member may describe; the coordinator sees to that.
extension ConsumerGroupHeartbeatRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        let denial =
            access.denial(of: .read, on: .group(groupId))
            ?? access.denial(of: .describe, onTopics: subscribedTopicNames ?? [])
        return require(denial, ConsumerGroupHeartbeatResponse()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}

// MARK: Administration

/// Lists the groups with Describe; Describe on the cluster stands for all.
extension ListGroupsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if access.allows(.describe, on: .cluster) { return .allowed }
        return .restricted(self) { response in
            response.groups.removeAll { !access.allows(.describe, on: .group($0.groupId)) }
        }
    }
}

/// Describe on each group.
extension DescribeGroupsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.groups, DescribeGroupsResponse(), results: \.groups, oncePer: \.self) { id in
            guard let denial = access.denial(of: .describe, on: .group(id)) else { return nil }
            var refused = DescribeGroupsResponse.DescribedGroup()
            (refused.groupId, refused.errorCode) = (id, denial.code)
            return refused
        }
    }
}

/// Describe on each group, and on every topic that is assigned in it.
extension ConsumerGroupDescribeRequest: AuthorizedRequest {
    private typealias Group = ConsumerGroupDescribeResponse.DescribedGroup

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.groupIds, ConsumerGroupDescribeResponse(), results: \.groups, oncePer: \.self) {
            id in
            access.denial(of: .describe, on: .group(id)).map { Group(id, $0.error, $0.message) }
        }
        .filtering(self) { response in
            response.groups = response.groups.map { Self.visible($0, access) }
        }
    }

    private static func visible(_ group: Group, _ access: Access) -> Group {
        let topics = group.members.flatMap {
            $0.assignment.topicPartitions + $0.targetAssignment.topicPartitions
        }
        let names = topics.map(\.topicName).distinct(by: \.self)
        guard let denial = access.denial(of: .describe, onTopics: names) else { return group }
        return Group(group.groupId, denial.error, denial.message)
    }
}

/// Delete on each group.
extension DeleteGroupsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.groupsNames, DeleteGroupsResponse(), results: \.results, oncePer: \.self) { id in
            guard let denial = access.denial(of: .delete, on: .group(id)) else { return nil }
            var refused = DeleteGroupsResponse.DeletableGroupResult()
            (refused.groupId, refused.errorCode) = (id, denial.code)
            return refused
        }
    }

    package func changes(_ response: DeleteGroupsResponse) -> [AdministrativeChange] {
        response.results.map { .init("group:\($0.groupId)", "delete", code: $0.errorCode) }
    }
}

// MARK: Offsets

/// Read on the group, and on each topic.
extension OffsetCommitRequest: AuthorizedRequest {
    private typealias Refused = OffsetCommitResponse.OffsetCommitResponseTopic

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if let denial = access.denial(of: .read, on: .group(groupId)) {
            var response = OffsetCommitResponse()
            response.topics = topics.map { Self.refusal(of: $0, denial.error) }
            return .refused(response)
        }
        return restrict(\.topics, OffsetCommitResponse(), results: \.topics) { topic in
            // An id that is unknown now must not reach the handler, which might know it.
            guard let name = version >= 10 ? access.topicName(of: topic.topicId) : topic.name else {
                return Self.refusal(of: topic, .unknownTopicId)
            }
            return access.denial(of: .read, on: .topic(name))
                .map { Self.refusal(of: topic, $0.error) }
        }
    }

    private static func refusal(of topic: OffsetCommitRequestTopic, _ error: ErrorCode) -> Refused {
        var refused = Refused()
        (refused.name, refused.topicId) = (topic.name, topic.topicId)
        refused.partitions = topic.partitions.map { asked in
            var partition = OffsetCommitResponse.OffsetCommitResponsePartition()
            (partition.partitionIndex, partition.errorCode) = (asked.partitionIndex, error.rawValue)
            return partition
        }
        return refused
    }
}

/// Describe on each group, and on each topic.
extension OffsetFetchRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}

/// Delete on the group, and Read on each topic.
extension OffsetDeleteRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if let denial = access.denial(of: .delete, on: .group(groupId)) {
            return require(denial, OffsetDeleteResponse()) { $0.errorCode = $1.code }
        }
        return restrict(\.topics, OffsetDeleteResponse(), results: \.topics) { topic in
            guard let denial = access.denial(of: .read, on: .topic(topic.name)) else { return nil }
            var refused = OffsetDeleteResponse.OffsetDeleteResponseTopic()
            refused.name = topic.name
            refused.partitions = topic.partitions.map { asked in
                var partition = OffsetDeleteResponse.OffsetDeleteResponsePartition()
                partition.partitionIndex = asked.partitionIndex
                partition.errorCode = denial.code
                return partition
            }
            return refused
        }
    }

    package func changes(_ response: OffsetDeleteResponse) -> [AdministrativeChange] {
        response.topics.compactMap { topic in
            let deleted = topic.partitions.filter { $0.errorCode == 0 }.map(\.partitionIndex)
            guard !deleted.isEmpty else { return nil }
            return AdministrativeChange(
                "group:\(groupId)",
                "delete the offsets of \(topic.name), partitions \(deleted)",
                code: response.errorCode
            )
        }
    }
}
