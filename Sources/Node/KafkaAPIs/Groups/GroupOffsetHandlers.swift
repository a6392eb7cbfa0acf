import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security

/// OffsetCommit: responds once the offsets are durable.
struct OffsetCommitHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 2...10
    let cache: MetadataCache
    let groups: GroupService

    /// Commits of one connection are begun concurrently, and must keep their order.
    ///
    /// They do because a loop runs jobs in order and each commit passes the same awaits on its way
    /// to the coordinator: add no conditional `await` before that.
    func handle(
        _ request: OffsetCommitRequest,
        _ context: RequestContext
    ) async -> OffsetCommitResponse? {
        let requester = request.generationIdOrMemberEpoch < 0 ? context.requester : nil
        return await commit(request, version: context.apiVersion, as: .timed, by: requester)
    }

    /// Also for TxnOffsetCommit, whose `version` is always one that names topics.
    func commit(
        _ original: OffsetCommitRequest,
        version: Int16,
        as kind: CoordinatorWrite.Kind,
        by requester: Requester? = nil
    ) async -> OffsetCommitResponse {
        let image = cache.image
        let level = GroupRecordLevel(image.featureLevel)
        var request = level.storable(original)
        var refused: [TopicPartition: ErrorCode] = [:]
        var topicIDs: [String: KafkaUUID] = [:]
        var hasKnownPartition = false
        for (index, topic) in request.topics.enumerated() {
            let known = version >= 10 ? image.topic(topic.topicId) : image.topic(topic.name)
            // Unknown ids all keep the empty name, which no topic has.
            let name = known?.name ?? topic.name
            if version >= 10 { request.topics[index].name = name }
            topicIDs[name] = known?.id
            for partition in topic.partitions {
                if known?.partitions[checked: partition.partitionIndex] != nil {
                    hasKnownPartition = true
                } else {
                    refused[TopicPartition(topic: name, partition: partition.partitionIndex)] =
                        known == nil && version >= 10 ? .unknownTopicId : .unknownTopicOrPartition
                }
            }
        }
        guard hasKnownPartition else { return OffsetCommitResponse(request, refused, else: .none) }
        guard level.canStore(name: request.groupId) else {
            return OffsetCommitResponse(request, refused, else: .invalidGroupId)
        }
        let reply = await groups.request(key: request.groupId) {
            [request, topicIDs, refused] coordinator, token, now in
            coordinator.commitOffsets(
                request,
                version: version,
                as: kind,
                topicIDs: topicIDs,
                refused: refused,
                by: requester,
                token: token,
                now: now
            )
        }
        if case .offsetCommit(let response) = reply { return response }
        let refusal = await groups.refusal(key: request.groupId)
        return OffsetCommitResponse(request, refused, else: refusal)
    }
}

/// OffsetDelete: takes committed offsets away from a group that does not read the topics.
struct OffsetDeleteHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    let cache: MetadataCache
    let groups: GroupService

    func handle(
        _ request: OffsetDeleteRequest,
        _ context: RequestContext
    ) async -> OffsetDeleteResponse? {
        var response = OffsetDeleteResponse()
        guard !request.groupId.isEmpty else {
            response.errorCode = ErrorCode.invalidGroupId.rawValue
            return response
        }
        // A deposed coordinator lacks its successor's commits, and would find nothing to delete.
        guard await groups.confirmsLead(key: request.groupId) else {
            response.errorCode = await groups.refusal(key: request.groupId).rawValue
            return response
        }
        let image = cache.image
        let reply = await groups.request(key: request.groupId) { coordinator, token, now in
            coordinator.deleteOffsets(request, by: context.requester, token: token, now: now) {
                topic,
                partition in
                image.topic(topic)?.partitions[checked: partition] != nil
            }
        }
        if case .offsetDelete(let response) = reply { return response }
        response.errorCode = await groups.refusal(key: request.groupId).rawValue
        return response
    }
}

extension RequestContext {
    /// The console's requests have no port: they come over no connection that a consumer could use.
    var requester: Requester {
        Requester(
            principal: identity.principal.description,
            connection: client.peer.hasSuffix(":0") ? nil : client.peer
        )
    }
}
