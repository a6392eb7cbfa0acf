import Bytes
import ClientWorkarounds
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security

/// OffsetFetch: the offsets of some partitions or all, of one group or from version 8 several.
///
/// A group, topic or partition that is named more than once appears once in the response.
struct OffsetFetchHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...10
    let cache: MetadataCache
    let offsets: CommittedOffsets
    let forwarder: GroupRequestForwarder

    private typealias Group = OffsetFetchRequest.OffsetFetchRequestGroup
    private typealias RequestedTopic = CommittedOffsets.RequestedTopic
    private typealias GroupResponse = CommittedOffsets.GroupResponse

    func handle(
        _ request: OffsetFetchRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> OffsetFetchResponse? {
        guard context.apiVersion >= 8 else { return try await handleSingleGroup(request, context) }
        var response = OffsetFetchResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        // Index, offset, leader epoch, error code and the tagged time.
        let fixed = request.wantsCommitTimes ? 29 : 18
        for entries in request.groups.grouped(by: \.groupId) {
            var group = entries[0]
            let wantsAll = entries.contains { $0.topics == nil }
            group.topics = wantsAll ? nil : entries.flatMap { $0.topics ?? [] }
            let found = try await authorizedOffsets(of: group, in: request, context)
            for topic in found.topics {
                try size.add(
                    topic.partitions.reduce(0) { $0 + fixed + ($1.metadata?.wireByteCount ?? 0) }
                )
            }
            response.groups.append(found)
        }
        return response
    }

    /// Versions 1 to 7.
    private func handleSingleGroup(
        _ request: OffsetFetchRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> OffsetFetchResponse {
        var group = Group()
        group.groupId = request.groupId
        group.topics = request.topics?.map { topic in
            var entry = RequestedTopic()
            entry.name = topic.name
            entry.partitionIndexes = topic.partitionIndexes
            return entry
        }
        var found = try await authorizedOffsets(of: group, in: request, context)
        if context.apiVersion < 2, let error = ErrorCode(rawValue: found.errorCode), error != .none
        {
            // Version 1 has error codes for partitions only.
            found.errorCode = 0
            found.topics = Self.merged(group.topics ?? [], usesIDs: false)
                .map { CommittedOffsets.refusal(of: $0, error) }
        }
        var response = OffsetFetchResponse()
        response.errorCode = found.errorCode
        response.topics = found.topics.map(Self.singleGroupForm)
        return response
    }

    /// A forbidden topic is refused if the request names it, and otherwise left out.
    ///
    /// This node decides that whichever node has the offsets.
    private func authorizedOffsets(
        of group: Group,
        in request: OffsetFetchRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> GroupResponse {
        let (access, usesIDs) = (context.access, context.apiVersion >= 10)
        if let denial = access.denial(of: .describe, on: .group(group.groupId)) {
            var response = GroupResponse()
            (response.groupId, response.errorCode) = (group.groupId, denial.code)
            return response
        }
        func name(_ given: String, _ id: KafkaUUID) -> String? {
            usesIDs ? cache.image.topic(id)?.name : given
        }
        guard let topics = group.topics else {
            var response = try await fetch(group, in: request, context)
            response.topics.removeAll { topic in
                guard let name = name(topic.name, topic.topicId) else {
                    return !access.isUnrestricted
                }
                return !access.allows(.describe, on: .topic(name))
            }
            return response
        }
        var allowed = group
        allowed.topics = []
        var refused: [OffsetFetchResponse.OffsetFetchResponseTopics] = []
        for topic in Self.merged(topics, usesIDs: usesIDs) {
            guard let name = name(topic.name, topic.topicId) else {
                refused.append(CommittedOffsets.refusal(of: topic, .unknownTopicId))
                continue
            }
            if let denial = access.denial(of: .describe, on: .topic(name)) {
                refused.append(CommittedOffsets.refusal(of: topic, denial.error))
            } else {
                allowed.topics?.append(topic)
            }
        }
        var response = try await fetch(allowed, in: request, context)
        if response.errorCode == 0 { response.topics += refused }
        return response
    }

    private func fetch(
        _ group: Group,
        in request: OffsetFetchRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> GroupResponse {
        let reader = CommittedOffsets.Reader(
            group: group.groupId,
            client: GroupClient(
                clientID: context.clientID,
                host: "/" + context.client.host,
                version: context.apiVersion
            ),
            memberID: group.memberId,
            memberEpoch: GroupEpoch(group.memberEpoch),
            requiresStable: request.requireStable,
            wantsCommitTimes: request.wantsCommitTimes
        )
        guard request.groups.count <= 1 else {
            return await offsets.fetch(for: reader, group.topics)
        }
        var single = OffsetFetchRequest()
        single.groups = [group]
        single.requireStable = request.requireStable
        single.unknownTaggedFields = request.unknownTaggedFields
        let version = max(8, context.apiVersion)
        let response = try await forwarder.respond(to: single, version: version, context) {
            () async throws(ConnectionEnd) -> OffsetFetchResponse? in
            var response = OffsetFetchResponse()
            response.groups = [await offsets.fetch(for: reader, group.topics)]
            return response
        }
        guard let found = response?.groups.first else {
            throw ConnectionEnd(reason: "the coordinator's response lacks the group")
        }
        return found
    }

    /// Names each topic once, and each of its partitions.
    private static func merged(_ topics: [RequestedTopic], usesIDs: Bool) -> [RequestedTopic] {
        let repeats = usesIDs ? topics.grouped(by: \.topicId) : topics.grouped(by: \.name)
        return repeats.map { entries in
            var topic = entries[0]
            topic.partitionIndexes = entries.flatMap(\.partitionIndexes).distinct(by: \.self)
            return topic
        }
    }

    /// The same fields, in the types of versions 1 to 7.
    private static func singleGroupForm(
        _ batched: OffsetFetchResponse.OffsetFetchResponseTopics
    ) -> OffsetFetchResponse.OffsetFetchResponseTopic {
        var topic = OffsetFetchResponse.OffsetFetchResponseTopic()
        topic.name = batched.name
        topic.partitions = batched.partitions.map { partition in
            var entry = OffsetFetchResponse.OffsetFetchResponsePartition()
            entry.partitionIndex = partition.partitionIndex
            entry.committedOffset = partition.committedOffset
            entry.committedLeaderEpoch = partition.committedLeaderEpoch
            entry.metadata = partition.metadata
            entry.errorCode = partition.errorCode
            return entry
        }
        return topic
    }
}

extension OffsetFetchRequest {
    fileprivate var wantsCommitTimes: Bool {
        unknownTaggedFields.contains { $0.tag == PrivateTag.commitTime }
    }
}
