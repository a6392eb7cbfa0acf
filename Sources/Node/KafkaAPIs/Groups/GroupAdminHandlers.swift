import Bytes
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

/// ListGroups: the groups of every coordinator on this node.
struct ListGroupsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let groups: GroupService

    func handle(
        _ request: ListGroupsRequest,
        _ context: RequestContext
    ) async -> ListGroupsResponse? {
        var response = ListGroupsResponse()
        let states = Set(request.statesFilter.map(Self.stateName))
        let types = Set(request.typesFilter.map { $0.lowercased() })
        guard let lists = await groups.readAll({ $0.list() }) else {
            response.errorCode = ErrorCode.coordinatorLoadInProgress.rawValue
            return response
        }
        for group in lists.joined()
        where states.isEmpty || states.contains(group.state.rawValue.lowercased()) {
            guard types.isEmpty || types.contains(group.type.rawValue) else { continue }
            var entry = ListGroupsResponse.ListedGroup()
            entry.groupId = group.id
            entry.protocolType = group.protocolType
            entry.groupState = group.state.rawValue
            entry.groupType = group.type.rawValue
            response.groups.append(entry)
        }
        response.groups.sort { $0.groupId < $1.groupId }
        return response
    }

    /// A filter's state in lower case, without the white space around it.
    private static func stateName(_ filter: String) -> String {
        var name = filter.drop(while: \.isWhitespace)
        while name.last?.isWhitespace == true { name.removeLast() }
        // Kafka's coordinator spells this one state differently in filters.
        return name.lowercased() == "not_ready" ? "notready" : name.lowercased()
    }
}

/// DescribeGroups: states and members.
struct DescribeGroupsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...6
    let groups: GroupService

    func handle(
        _ request: DescribeGroupsRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> DescribeGroupsResponse? {
        var response = DescribeGroupsResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for id in request.groups.distinct(by: \.self) {
            var group = await describe(id, version: context.apiVersion)
            if request.includeAuthorizedOperations && group.errorCode == ErrorCode.none.rawValue {
                group.authorizedOperations = context.access.authorizedOperations(onGroup: id)
            }
            for member in group.members {
                try size.add(member.memberId.wireByteCount + member.clientId.wireByteCount)
                try size.add(member.memberMetadata.count + member.memberAssignment.count)
            }
            response.groups.append(group)
        }
        return response
    }

    private func describe(
        _ id: String,
        version: Int16
    ) async -> DescribeGroupsResponse.DescribedGroup {
        guard var group = await groups.read(key: id, { $0.describe(id) }) else {
            var refused = DescribeGroupsResponse.DescribedGroup()
            refused.groupId = id
            refused.errorCode = await groups.refusal(key: id).rawValue
            return refused
        }
        if version >= 6 && group.groupState == GroupState.dead.rawValue {
            group.errorCode = ErrorCode.groupIdNotFound.rawValue
            group.errorMessage = "no classic group has this id"
        }
        return group
    }
}

/// DeleteGroups: only groups without members.
struct DeleteGroupsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    let groups: GroupService

    func handle(
        _ request: DeleteGroupsRequest,
        _ context: RequestContext
    ) async -> DeleteGroupsResponse? {
        var response = DeleteGroupsResponse()
        for id in request.groupsNames.distinct(by: \.self) {
            let reply = await groups.request(key: id) { coordinator, token, now in
                coordinator.delete(id, by: context.requester, token: token, now: now)
            }
            var result = DeleteGroupsResponse.DeletableGroupResult()
            result.groupId = id
            if case .delete(let code) = reply {
                result.errorCode = code
            } else {
                result.errorCode = await groups.refusal(key: id).rawValue
            }
            response.results.append(result)
        }
        return response
    }
}
