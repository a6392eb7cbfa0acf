import Admin
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Asks a group's coordinator to describe the group to the console's caller.
struct GroupReader {
    let id: String
    let node: NodeID
    let client: ConsoleContext

    /// `nil` for a share or streams group with a topic that the caller may not describe.
    func read(_ type: GroupType) async throws(ConsoleError) -> GroupInfo? {
        switch type {
        case .classic: try await classic()
        case .consumer: try await consumer()
        case .share: try await share()
        case .streams: try await streams()
        }
    }

    private func classic() async throws(ConsoleError) -> GroupInfo? {
        var request = DescribeGroupsRequest()
        request.groups = [id]
        let groups = try await client.send(request, version: 5, to: node).groups
        for group in groups { try ConsoleError.check(group.errorCode, group.errorMessage) }
        return await client.worker.run {
            groups.first.map { GroupInfo($0, decode: ConsumerProtocol.assignment) }
        }
    }

    private func consumer() async throws(ConsoleError) -> GroupInfo? {
        var request = ConsumerGroupDescribeRequest()
        request.groupIds = [id]
        let groups = try await client.send(request, version: 0, to: node).groups
        for group in groups { try ConsoleError.check(group.errorCode, group.errorMessage) }
        return groups.first.map(GroupInfo.init)
    }

    private func share() async throws(ConsoleError) -> GroupInfo? {
        var request = ShareGroupDescribeRequest()
        request.groupIds = [id]
        guard let group = try await client.send(request, version: 1, to: node).groups.first,
            try isVisible(group)
        else { return nil }
        return GroupInfo(group)
    }

    private func streams() async throws(ConsoleError) -> GroupInfo? {
        var request = StreamsGroupDescribeRequest()
        request.groupIds = [id]
        guard let group = try await client.send(request, version: 0, to: node).groups.first,
            try isVisible(group)
        else { return nil }
        return await client.worker.run { GroupInfo(group) }
    }

    private func isVisible(_ group: some ItemResult) throws(ConsoleError) -> Bool {
        guard group.errorCode != ErrorCode.topicAuthorizationFailed.rawValue else { return false }
        try ConsoleError.check(group.errorCode, group.errorMessage)
        return true
    }
}
