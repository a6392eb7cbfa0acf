import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform

/// FindCoordinator: makes `__consumer_offsets` when the first group asks.
struct FindCoordinatorHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...6

    private enum KeyType: Int8 {
        case group, transaction, share
    }

    let broker: BrokerServices

    func handle(
        _ request: FindCoordinatorRequest,
        _ context: RequestContext
    ) async -> FindCoordinatorResponse? {
        var response = FindCoordinatorResponse()
        let problem = await problem(keyType: request.keyType, version: context.apiVersion)
        if context.apiVersion >= 4 {
            response.coordinators = request.coordinatorKeys.distinct(by: \.self).map { key in
                var entry = FindCoordinatorResponse.Coordinator()
                entry.key = key
                switch place(of: key, problem) {
                case .success(let place):
                    (entry.nodeId, entry.host, entry.port) = (place.id, place.host, place.port)
                case .failure(let problem):
                    entry.errorCode = problem.code.rawValue
                    entry.errorMessage = problem.message
                    (entry.nodeId, entry.port) = (-1, -1)
                }
                return entry
            }
            return response
        }
        switch place(of: request.key, problem) {
        case .success(let place):
            (response.nodeId, response.host, response.port) = (place.id, place.host, place.port)
        case .failure(let problem):
            response.errorCode = problem.code.rawValue
            response.errorMessage = problem.message
            (response.nodeId, response.port) = (-1, -1)
        }
        return response
    }

    private struct Place {
        let id: Int32
        let host: String
        let port: Int32
    }

    private func place(
        of group: String,
        _ problem: MetadataProblem?
    ) -> Result<Place, MetadataProblem> {
        if let problem { return .failure(problem) }
        guard let id = broker.groups.coordinator(of: group) else {
            return .failure(.init(.coordinatorNotAvailable, "the coordinator is being elected"))
        }
        if id == broker.nodeID {
            let (host, port) = (broker.advertised.host, Int32(broker.advertised.port))
            return .success(Place(id: id, host: host, port: port))
        }
        guard let other = broker.image.broker(id) else {
            return .failure(.init(.coordinatorNotAvailable, "the coordinator is not known"))
        }
        return .success(Place(id: id, host: other.host, port: Int32(other.port)))
    }

    private func problem(keyType: Int8, version: Int16) async -> MetadataProblem? {
        switch KeyType(rawValue: keyType) {
        case .group: break
        case .transaction:
            // Of all refusals the one that librdkafka does not take for a reason to ask again.
            return .init(
                .clusterAuthorizationFailed,
                "this broker has no transactions; it coordinates consumer groups only"
            )
        case .share where version >= 6:
            return .init(
                .clusterAuthorizationFailed,
                "this broker has no share groups; it coordinates consumer groups only"
            )
        case .share, nil:
            return .init(.invalidRequest, "version \(version) has no key type \(keyType)")
        }
        let name = InternalTopic.consumerOffsets.rawValue
        if broker.image.topic(name) != nil { return nil }
        do {
            try await TopicCreation(broker: broker).createOnDemand(name)
            return nil
        } catch {
            if error.code == .topicAlreadyExists {
                return .init(.coordinatorNotAvailable, "the coordinators are loading")
            }
            return .init(.coordinatorNotAvailable, error.message)
        }
    }
}

/// ListGroups: of every coordinator on this node.
struct ListGroupsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let broker: BrokerServices

    func handle(
        _ request: ListGroupsRequest,
        _ context: RequestContext
    ) async -> ListGroupsResponse? {
        var response = ListGroupsResponse()
        let states = Set(request.statesFilter.map(Self.stateName))
        let types = Set(request.typesFilter.map { $0.lowercased() })
        guard let groups = await broker.groups.readAll({ $0.list() }) else {
            response.errorCode = ErrorCode.coordinatorLoadInProgress.rawValue
            return response
        }
        for group in groups.joined()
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
        return name.lowercased()
    }
}

/// DescribeGroups: states and members.
struct DescribeGroupsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...6
    let broker: BrokerServices

    func handle(
        _ request: DescribeGroupsRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> DescribeGroupsResponse? {
        var response = DescribeGroupsResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for id in request.groups.distinct(by: \.self) {
            var group = await describe(id, version: context.apiVersion)
            if request.includeAuthorizedOperations && group.errorCode == ErrorCode.none.rawValue {
                group.authorizedOperations = AuthorizedOperations.group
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
        guard var group = await broker.groups.read(key: id, { $0.describe(id) }) else {
            var refused = DescribeGroupsResponse.DescribedGroup()
            refused.groupId = id
            refused.errorCode = await broker.groups.refusal(key: id).rawValue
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
    let broker: BrokerServices

    func handle(
        _ request: DeleteGroupsRequest,
        _ context: RequestContext
    ) async -> DeleteGroupsResponse? {
        var response = DeleteGroupsResponse()
        for id in request.groupsNames.distinct(by: \.self) {
            let reply = await broker.groups.request(key: id) { coordinator, token, now in
                coordinator.delete(id, token: token, now: now)
            }
            var result = DeleteGroupsResponse.DeletableGroupResult()
            result.groupId = id
            if case .delete(let code) = reply {
                result.errorCode = code
            } else {
                result.errorCode = await broker.groups.refusal(key: id).rawValue
            }
            response.results.append(result)
        }
        return response
    }
}
