import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

extension FeatureLevels {
    /// Why share groups cannot be used yet: an older node would skip their records.
    func refusalOfShareGroups() async -> MetadataError? {
        switch await status(of: .level3) {
        case .reached: nil
        case .unknown: .init(.coordinatorNotAvailable, "the metadata has no leader at the moment")
        case .notReached:
            .init(
                .unsupportedVersion,
                "share groups",
                needs: .level3,
                at: published.current.featureLevel
            )
        }
    }
}

/// ShareGroupHeartbeat: membership and assignment in a share group (KIP-932).
struct ShareGroupHeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...1
    let groups: GroupService
    let levels: FeatureLevels

    func handle(
        _ request: ShareGroupHeartbeatRequest,
        _ context: RequestContext
    ) async -> ShareGroupHeartbeatResponse? {
        if let refusal = await levels.refusalOfShareGroups() {
            return .init(refusal.code, refusal.message)
        }
        guard !request.groupId.isEmpty else {
            return .init(.invalidRequest, "the group id must not be empty")
        }
        // Where a partition starts is decided once, by a configuration that may have just been set.
        let isInDoubt =
            request.subscribedTopicNames == nil ? false : await !levels.metadata.isCurrent()
        let client = GroupClient(
            clientID: context.clientID,
            host: "/" + context.client.host,
            version: context.apiVersion
        )
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.shares.heartbeat(
                request,
                client,
                isMetadataInDoubt: isInDoubt,
                token: token,
                now: now
            )
        }
        if case .shareHeartbeat(let response) = reply { return response }
        return ShareGroupHeartbeatResponse(await groups.refusal(key: request.groupId))
    }
}

/// ShareGroupDescribe: epochs, members, and their assignments.
struct ShareGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...1
    let groups: GroupService

    func handle(
        _ request: ShareGroupDescribeRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> ShareGroupDescribeResponse? {
        var response = ShareGroupDescribeResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for id in request.groupIds.distinct(by: \.self) {
            var group = await groups.describe(id, type: "share") { $0.shares.describe(id) }
            if request.includeAuthorizedOperations && group.errorCode == ErrorCode.none.rawValue {
                group.authorizedOperations = context.access.authorizedOperations(onGroup: id)
            }
            for member in group.members {
                for text in member.subscribedTopicNames + [member.memberId, member.clientId] {
                    try size.add(text.wireByteCount)
                }
                for topic in member.assignment.topicPartitions {
                    try size.add(16 + 4 * topic.partitions.count)
                }
            }
            response.groups.append(group)
        }
        return response
    }
}

/// AlterShareGroupOffsets: sets where a group without members starts, and forgets what was in flight.
struct AlterShareGroupOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    let groups: GroupService
    let levels: FeatureLevels

    func handle(
        _ request: AlterShareGroupOffsetsRequest,
        _ context: RequestContext
    ) async -> AlterShareGroupOffsetsResponse? {
        if let refusal = await levels.refusalOfShareGroups() {
            return .init(refusal.code, refusal.message)
        }
        guard !request.groupId.isEmpty else { return .init(.invalidGroupId) }
        guard await levels.metadata.isCurrent() else {
            return .init(
                .coordinatorNotAvailable,
                "the group's configuration cannot be read at the moment; try again"
            )
        }
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.shares.alterOffsets(request, by: context.requester, token: token, now: now)
        }
        if case .shareOffsetsAltered(let response) = reply { return response }
        return AlterShareGroupOffsetsResponse(await groups.refusal(key: request.groupId))
    }
}

/// DeleteShareGroupOffsets: deletes the delivery state of a group without members, topic by topic.
struct DeleteShareGroupOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    let groups: GroupService

    func handle(
        _ request: DeleteShareGroupOffsetsRequest,
        _ context: RequestContext
    ) async -> DeleteShareGroupOffsetsResponse? {
        guard !request.groupId.isEmpty else { return .init(.invalidGroupId) }
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.shares.deleteOffsets(request, by: context.requester, token: token, now: now)
        }
        if case .shareOffsetsDeleted(let response) = reply { return response }
        return DeleteShareGroupOffsetsResponse(await groups.refusal(key: request.groupId))
    }
}
