import ClientWorkarounds
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs

/// JoinGroup: responds when the rebalance is over.
struct JoinGroupHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...9
    let cache: MetadataCache
    let groups: GroupService

    func handle(_ request: JoinGroupRequest, _ context: RequestContext) async -> JoinGroupResponse?
    {
        var response = await join(request, context)
        // No protocol is an empty name before version 7, and null from then on.
        if response.protocolName?.isEmpty ?? true {
            response.protocolName = context.apiVersion >= 7 ? nil : ""
        }
        return response
    }

    private func join(
        _ request: JoinGroupRequest,
        _ context: RequestContext
    ) async -> JoinGroupResponse {
        var refused = JoinGroupResponse()
        refused.memberId = request.memberId
        let level = GroupRecordLevel(cache.image.featureLevel)
        if let code = request.groupId.isEmpty ? .invalidGroupId : level.refusal(of: request) {
            refused.errorCode = code.rawValue
            return refused
        }
        let client = GroupClient(
            clientID: level.storable(text: context.clientID),
            host: "/" + context.client.host,
            version: context.apiVersion
        )
        let reply = await groups.request(
            key: request.groupId,
            of: context.client
        ) { coordinator, token, now in
            coordinator.join(request, client, token: token, now: now)
        }
        if case .join(let response) = reply { return response }
        refused.errorCode = await groups.refusal(key: request.groupId).rawValue
        return refused
    }
}

/// SyncGroup: gives each member its part of the leader's assignment.
struct SyncGroupHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let groups: GroupService
    let assignments: EmptyAssignments

    func handle(_ request: SyncGroupRequest, _ context: RequestContext) async -> SyncGroupResponse?
    {
        var response = SyncGroupResponse()
        if assignments.refuses(request, from: context.client) {
            response.errorCode = ErrorCode.rebalanceInProgress.rawValue
            return response
        }
        let reply = await groups.request(
            key: request.groupId,
            of: context.client
        ) { coordinator, token, now in
            coordinator.sync(request, token: token, now: now)
        }
        if case .sync(let response) = reply { return response }
        let refusal = await groups.refusal(ofMemberIn: request.groupId)
        // Old clients do not expect a loading error here; they join again at the same node.
        response.errorCode =
            (refusal == .coordinatorLoadInProgress ? .rebalanceInProgress : refusal).rawValue
        return response
    }
}

/// Heartbeat: keeps a member's session alive, and notifies it of a rebalance.
struct HeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4
    let groups: GroupService

    func handle(_ request: HeartbeatRequest, _ context: RequestContext) async -> HeartbeatResponse?
    {
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.heartbeat(request, token: token, now: now)
        }
        if case .heartbeat(let response) = reply { return response }
        let refusal = await groups.refusal(ofMemberIn: request.groupId)
        var response = HeartbeatResponse()
        // Like Kafka: clients do not expect a loading error here, and their sessions begin anew.
        response.errorCode = (refusal == .coordinatorLoadInProgress ? .none : refusal).rawValue
        return response
    }
}

/// LeaveGroup: one member, or from version 3 several.
struct LeaveGroupHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let groups: GroupService

    func handle(
        _ request: LeaveGroupRequest,
        _ context: RequestContext
    ) async -> LeaveGroupResponse? {
        let version = context.apiVersion
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.leave(request, version: version, token: token, now: now)
        }
        if case .leave(let response) = reply { return response }
        var response = LeaveGroupResponse()
        response.errorCode = await groups.refusal(ofMemberIn: request.groupId).rawValue
        return response
    }
}

extension GroupService {
    /// No group with members has the empty id, whichever node is asked.
    fileprivate func refusal(ofMemberIn group: String) async -> ErrorCode {
        group.isEmpty ? .invalidGroupId : await refusal(key: group)
    }
}
