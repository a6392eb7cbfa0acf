import ClusterMetadata
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

/// ConsumerGroupHeartbeat: membership and assignment in the consumer protocol (KIP-848).
struct ConsumerGroupHeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    let groups: GroupService
    let levels: FeatureLevels
    let authorizer: Authorizer

    func handle(
        _ request: ConsumerGroupHeartbeatRequest,
        _ context: RequestContext
    ) async -> ConsumerGroupHeartbeatResponse? {
        // A node of release 0.1.0 would skip the group's records.
        switch await levels.status(of: .level2) {
        case .reached: break
        case .unknown:
            return ConsumerGroupHeartbeatResponse(
                .coordinatorNotAvailable,
                "the metadata has no leader at the moment"
            )
        case .notReached:
            return ConsumerGroupHeartbeatResponse(
                .unsupportedVersion,
                "the consumer protocol needs \(FeatureLevel.featureName) 2; "
                    + "finish the cluster's upgrade, or use group.protocol=classic"
            )
        }
        guard !request.groupId.isEmpty else {
            return ConsumerGroupHeartbeatResponse(.invalidRequest, "the group id must not be empty")
        }
        let client = GroupClient(
            clientID: context.clientID,
            host: "/" + context.client.host,
            version: context.apiVersion,
            topics: authorizer.enforcesAcls ? context.access : nil
        )
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.consumerHeartbeat(request, client, token: token, now: now)
        }
        if case .consumerHeartbeat(let response) = reply { return response }
        return ConsumerGroupHeartbeatResponse(await groups.refusal(key: request.groupId))
    }
}

/// ConsumerGroupDescribe: epochs, members, and their current and target assignments.
struct ConsumerGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    let groups: GroupService

    func handle(
        _ request: ConsumerGroupDescribeRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> ConsumerGroupDescribeResponse? {
        var response = ConsumerGroupDescribeResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for id in request.groupIds.distinct(by: \.self) {
            var group = await groups.describe(id, type: "consumer") { $0.describeConsumerGroup(id) }
            if request.includeAuthorizedOperations && group.errorCode == ErrorCode.none.rawValue {
                group.authorizedOperations = context.access.authorizedOperations(onGroup: id)
            }
            for member in group.members { try size.add(Self.leastBytes(of: member)) }
            response.groups.append(group)
        }
        return response
    }

    private static func leastBytes(of member: ConsumerGroupDescribeResponse.Member) -> Int {
        let texts = member.subscribedTopicNames + [member.memberId, member.clientId]
        let topics = member.assignment.topicPartitions + member.targetAssignment.topicPartitions
        return texts.reduce(0) { $0 + $1.wireByteCount }
            + topics.reduce(0) { $0 + 16 + $1.topicName.utf8.count + 4 * $1.partitions.count }
    }
}
