import KafkaMessages
import KafkaProtocol

/// A request that an admin client sends to the node that it remembers as a group's coordinator.
package protocol GroupRequest: KafkaRequest {
    /// `nil` if the request is not to be forwarded, as when it names several groups.
    var forwardedGroup: String? { get }
    /// The error codes in which a node that does not coordinate the group says so.
    static func errorCodes(in response: Response) -> [Int16]
}

extension APIKey {
    /// Whether the API's request is a ``GroupRequest``; a node serves no other forwarded request.
    var isGroupRequest: Bool {
        switch self {
        case .offsetFetch, .offsetCommit, .offsetDelete, .describeGroups, .consumerGroupDescribe,
            .deleteGroups:
            true
        default: false
        }
    }
}

/// Only in the form of version 8 and later, to which its handler converts the earlier ones.
extension OffsetFetchRequest: GroupRequest {
    package var forwardedGroup: String? { groups.count == 1 ? groups[0].groupId : nil }

    package static func errorCodes(in response: OffsetFetchResponse) -> [Int16] {
        response.groups.map(\.errorCode)
    }
}

extension OffsetCommitRequest: GroupRequest {
    /// A member must find its coordinator anyway, and does so when its commit is refused.
    package var forwardedGroup: String? { generationIdOrMemberEpoch < 0 ? groupId : nil }

    package static func errorCodes(in response: OffsetCommitResponse) -> [Int16] {
        response.topics.flatMap(\.partitions).map(\.errorCode)
    }
}

extension OffsetDeleteRequest: GroupRequest {
    package var forwardedGroup: String? { groupId }

    package static func errorCodes(in response: OffsetDeleteResponse) -> [Int16] {
        [response.errorCode]
    }
}

extension DescribeGroupsRequest: GroupRequest {
    package var forwardedGroup: String? { groups.count == 1 ? groups[0] : nil }

    package static func errorCodes(in response: DescribeGroupsResponse) -> [Int16] {
        response.groups.map(\.errorCode)
    }
}

extension ConsumerGroupDescribeRequest: GroupRequest {
    package var forwardedGroup: String? { groupIds.count == 1 ? groupIds[0] : nil }

    package static func errorCodes(in response: ConsumerGroupDescribeResponse) -> [Int16] {
        response.groups.map(\.errorCode)
    }
}

extension DeleteGroupsRequest: GroupRequest {
    package var forwardedGroup: String? { groupsNames.count == 1 ? groupsNames[0] : nil }

    package static func errorCodes(in response: DeleteGroupsResponse) -> [Int16] {
        response.results.map(\.errorCode)
    }
}
