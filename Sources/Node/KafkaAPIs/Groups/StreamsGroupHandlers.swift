import ClusterMetadata
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security

/// StreamsGroupHeartbeat: membership and the assignment of tasks in Kafka Streams (KIP-1071).
struct StreamsGroupHeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    /// The heartbeat interval, in milliseconds, for a member whose internal topics are being
    /// created.
    private static let creationPollInterval: Int32 = 500

    let groups: GroupService
    let levels: FeatureLevels
    let creations: StreamsTopicCreations

    func handle(
        _ request: StreamsGroupHeartbeatRequest,
        _ context: RequestContext
    ) async -> StreamsGroupHeartbeatResponse? {
        // A node of release 0.2.0 would skip the group's records, and one of 0.3.0 the instance ids.
        let level: FeatureLevel = request.instanceId == nil ? .level3 : .level4
        switch await levels.status(of: level) {
        case .reached: break
        case .unknown:
            return .init(.coordinatorNotAvailable, "the metadata has no leader at the moment")
        case .notReached where level == .level4:
            return .init(
                .invalidRequest,
                "static members of streams groups need \(FeatureLevel.featureName) 4; "
                    + "finish the cluster's upgrade, or remove group.instance.id"
            )
        case .notReached:
            return .init(
                .unsupportedVersion,
                "streams groups need \(FeatureLevel.featureName) 3; "
                    + "finish the cluster's upgrade, or use group.protocol=classic"
            )
        }
        let id = request.groupId
        guard !id.isEmpty else { return .init(.invalidRequest, "the group id must not be empty") }
        let client = GroupClient(
            clientID: context.clientID,
            host: "/" + context.client.host,
            version: context.apiVersion
        )
        let reply = await groups.request(key: id) { coordinator, token, now in
            coordinator.streamsHeartbeat(request, client, token: token, now: now)
        }
        guard case .streamsHeartbeat(var response, let missingTopics) = reply else {
            return .init(await groups.refusal(key: id))
        }
        guard !missingTopics.isEmpty else { return response }
        if let failure = creations.begin(missingTopics, of: id, for: context) {
            let code = StreamsStatus.Code.missingInternalTopics.rawValue
            if let index = response.status?.firstIndex(where: { $0.statusCode == code }) {
                response.status?[index].statusDetail += "; " + failure
            }
        } else {
            response.heartbeatIntervalMs = min(
                response.heartbeatIntervalMs,
                Self.creationPollInterval
            )
        }
        return response
    }
}

/// StreamsGroupDescribe: the topology, the members, and their current and target tasks.
struct StreamsGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    /// As from a Kafka broker without a plugin for topology descriptions (KIP-1331).
    private static let descriptionNotStored: Int8 = 1

    let groups: GroupService

    func handle(
        _ request: StreamsGroupDescribeRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> StreamsGroupDescribeResponse? {
        var response = StreamsGroupDescribeResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for id in request.groupIds.distinct(by: \.self) {
            var group = await groups.describe(id, type: "streams") { $0.describeStreamsGroup(id) }
            if request.includeAuthorizedOperations && group.errorCode == ErrorCode.none.rawValue {
                group.authorizedOperations = context.access.authorizedOperations(onGroup: id)
            }
            if request.includeTopologyDescription && group.errorCode == ErrorCode.none.rawValue {
                group.topologyDescriptionStatus = Self.descriptionNotStored
            }
            try size.add(group.topics.reduce(0) { $0 + $1.utf8.count })
            for member in group.members { try size.add(Self.leastBytes(of: member)) }
            response.groups.append(group)
        }
        return response
    }

    private static func leastBytes(of member: StreamsGroupDescribeResponse.Member) -> Int {
        let lists = [member.assignment, member.targetAssignment].flatMap {
            $0.activeTasks + $0.standbyTasks
        }
        let offsetBytes = 12 * (member.taskOffsets.count + member.taskEndOffsets.count)
        let idBytes = member.memberId.wireByteCount + member.clientId.wireByteCount
        return lists.reduce(idBytes + offsetBytes) {
            $0 + 4 * $1.partitions.count
        }
    }
}

extension StreamsGroupDescribeResponse.DescribedGroup {
    fileprivate var topics: [String] {
        (topology?.subtopologies ?? []).flatMap { subtopology -> [String] in
            let created = subtopology.repartitionSourceTopics + subtopology.stateChangelogTopics
            let names: [String] = created.map(\.name)
            return subtopology.sourceTopics + subtopology.repartitionSinkTopics + names
        }
    }
}

// MARK: Authorization

/// Read on the group, and Describe on each topic of the topology.
///
/// An internal topic is created only for a member that may create it; the handler sees to that.
extension StreamsGroupHeartbeatRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        let topics = (topology?.subtopologies ?? []).flatMap { subtopology -> [String] in
            let created = subtopology.repartitionSourceTopics + subtopology.stateChangelogTopics
            let names: [String] = created.map(\.name)
            return subtopology.sourceTopics + subtopology.repartitionSinkTopics + names
        }
        let denial =
            access.denial(of: .read, on: .group(groupId))
            ?? access.denial(of: .describe, onTopics: topics)
        return require(denial, StreamsGroupHeartbeatResponse()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}

/// Describe on each group, and on each topic of its topology.
extension StreamsGroupDescribeRequest: AuthorizedRequest {
    private typealias Group = StreamsGroupDescribeResponse.DescribedGroup

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.groupIds, StreamsGroupDescribeResponse(), results: \.groups, oncePer: \.self) {
            id in
            access.denial(of: .describe, on: .group(id)).map { Group(id, $0.error, $0.message) }
        }
        .filtering(self) { response in
            response.groups = response.groups.map { group in
                guard let denial = access.denial(of: .describe, onTopics: group.topics) else {
                    return group
                }
                // Not the denial's message, which would name the topic.
                return Group(group.groupId, denial.error, "needs Describe on the group's topics")
            }
        }
    }
}
