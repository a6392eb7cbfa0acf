import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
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
    let metadata: MetadataService
    let groups: GroupService

    private typealias RequestedTopic = OffsetFetchRequest.OffsetFetchRequestTopics
    private typealias GroupResponse = OffsetFetchResponse.OffsetFetchResponseGroup

    /// The client that asks for a group's offsets.
    private struct Reader: Sendable {
        let group: String
        let client: GroupClient
        var memberID: String?
        var memberEpoch: GroupEpoch = -1
        let requiresStable: Bool
        var wantsCommitTimes = false
    }

    private struct Refusal: Error {
        let code: ErrorCode
    }

    private struct TopicOffsets: Sendable {
        var name: String
        /// Zero unless the request names the topic by id.
        var id = KafkaUUID.zero
        var partitions: [(index: Int32, offset: CommittedOffset?)]
        var error = ErrorCode.none
        /// For a client that requires stable offsets: those that a transaction may still change.
        var unstable: Set<Int32> = []

        /// Whether an offset is not in the topic that was asked for, or that has the name now.
        func hasStale(in image: MetadataImage) -> Bool {
            let current = image.topic(name)?.id
            return partitions.contains { isStale($0.offset, current) }
        }

        func withoutStale(in image: MetadataImage) -> TopicOffsets {
            let current = image.topic(name)?.id
            var topic = self
            for index in partitions.indices where isStale(partitions[index].offset, current) {
                topic.partitions[index].offset = nil
            }
            return topic
        }

        private func isStale(_ offset: CommittedOffset?, _ current: KafkaUUID?) -> Bool {
            guard let offset, offset.topicID != .zero else { return false }
            return offset.topicID != current || (id != .zero && offset.topicID != id)
        }
    }

    func handle(
        _ request: OffsetFetchRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> OffsetFetchResponse? {
        let version = context.apiVersion
        let client = GroupClient(
            clientID: context.clientID,
            host: "/" + context.client.host,
            version: version
        )
        var response = OffsetFetchResponse()
        guard version >= 8 else {
            let topics = request.topics?.map { topic in
                var entry = RequestedTopic()
                entry.name = topic.name
                entry.partitionIndexes = topic.partitionIndexes
                return entry
            }
            let reader = Reader(
                group: request.groupId,
                client: client,
                requiresStable: request.requireStable
            )
            let group = await fetch(for: reader, topics, version: version, context.access)
            response.errorCode = group.errorCode
            response.topics = group.topics.map(Self.singleGroupForm)
            return response
        }
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        let wantsTimes = request.unknownTaggedFields.contains { $0.tag == PrivateTag.commitTime }
        for entries in request.groups.grouped(by: \.groupId) {
            let wantsAll = entries.contains { $0.topics == nil }
            let topics = wantsAll ? nil : entries.flatMap { $0.topics ?? [] }
            let reader = Reader(
                group: entries[0].groupId,
                client: client,
                memberID: entries[0].memberId,
                memberEpoch: GroupEpoch(entries[0].memberEpoch),
                requiresStable: request.requireStable,
                wantsCommitTimes: wantsTimes
            )
            let group = await fetch(for: reader, topics, version: version, context.access)
            for topic in group.topics {
                // Index, offset, leader epoch, error code and the tagged time.
                let fixed = wantsTimes ? 29 : 18
                try size.add(
                    topic.partitions.reduce(0) { $0 + fixed + ($1.metadata?.wireByteCount ?? 0) }
                )
            }
            response.groups.append(group)
        }
        return response
    }

    /// The offsets of one group; all of them if `topics` is `nil`.
    private func fetch(
        for reader: Reader,
        _ topics: [RequestedTopic]?,
        version: Int16,
        _ access: Access
    ) async -> GroupResponse {
        let usesIDs = version >= 10
        let requested = topics.map { resolve($0, usesIDs: usesIDs) }
        var response = GroupResponse()
        response.groupId = reader.group
        let refusal: ErrorCode
        do {
            let found = try await authorizedOffsets(
                for: reader,
                requested,
                usesIDs: usesIDs,
                access
            )
            response.topics = found.map { Self.response($0, withTimes: reader.wantsCommitTimes) }
            return response
        } catch {
            refusal = error.code
        }
        if version >= 2 {
            response.errorCode = refusal.rawValue
        } else {
            // Version 1 has error codes for partitions only.
            response.topics = (requested ?? []).map { topic in
                var topic = topic
                topic.error = refusal
                return Self.response(topic)
            }
        }
        return response
    }

    private func resolve(_ topics: [RequestedTopic], usesIDs: Bool) -> [TopicOffsets] {
        let image = cache.image
        let repeats = usesIDs ? topics.grouped(by: \.topicId) : topics.grouped(by: \.name)
        return repeats.map { entries in
            let indexes = entries.flatMap(\.partitionIndexes).distinct(by: \.self)
            var topic = TopicOffsets(
                name: entries[0].name,
                id: entries[0].topicId,
                partitions: indexes.map { ($0, nil) }
            )
            guard usesIDs else { return topic }
            if let known = image.topic(topic.id) {
                topic.name = known.name
            } else {
                topic.error = .unknownTopicId
            }
            return topic
        }
    }

    /// A forbidden topic is refused if the request names it, and otherwise left out.
    private func authorizedOffsets(
        for reader: Reader,
        _ requested: [TopicOffsets]?,
        usesIDs: Bool,
        _ access: Access
    ) async throws(Refusal) -> [TopicOffsets] {
        if let denial = access.denial(of: .describe, on: .group(reader.group)) {
            throw Refusal(code: denial.error)
        }
        guard let requested else {
            return try await offsets(for: reader, nil, usesIDs: usesIDs)
                .filter { access.allows(.describe, on: .topic($0.name)) }
        }
        var (allowed, refused): ([TopicOffsets], [TopicOffsets]) = ([], [])
        for var topic in requested {
            if topic.error == .none,
                let denial = access.denial(of: .describe, on: .topic(topic.name))
            {
                topic.error = denial.error
                refused.append(topic)
            } else {
                allowed.append(topic)
            }
        }
        return try await offsets(for: reader, allowed, usesIDs: usesIDs) + refused
    }

    private func offsets(
        for reader: Reader,
        _ requested: [TopicOffsets]?,
        usesIDs: Bool
    ) async throws(Refusal) -> [TopicOffsets] {
        var found = try await committed(for: reader, requested)
        var image = cache.image
        if found.contains(where: { $0.hasStale(in: image) }) {
            // Either the topic was deleted or this node has not learned of it yet.
            do {
                image = try await metadata.linearizableImage()
            } catch {
                throw Refusal(code: await groups.refusal(key: reader.group))
            }
            // An undo returns offsets before their topic; a consumer that got none would reset.
            if requested != nil,
                found.contains(where: {
                    $0.hasStale(in: image) && image.undo.reservation(of: $0.name) != nil
                })
            {
                throw Refusal(code: .coordinatorLoadInProgress)
            }
            found = found.map { $0.withoutStale(in: image) }
        }
        guard requested == nil else { return found }
        // Only topics that exist are listed: tools go on to ask for the ends of their logs.
        return found.compactMap { topic in
            var topic = topic
            let unstable = topic.unstable
            topic.partitions.removeAll { $0.offset == nil && !unstable.contains($0.index) }
            if usesIDs {
                guard let id = image.topic(topic.name)?.id else { return nil }
                topic.id = id
            }
            return topic.partitions.isEmpty ? nil : topic
        }
    }

    private func committed(
        for reader: Reader,
        _ requested: [TopicOffsets]?
    ) async throws(Refusal) -> [TopicOffsets] {
        let group = reader.group
        let sender = OffsetReader(
            group: group,
            memberID: reader.memberID ?? "",
            epoch: reader.memberEpoch,
            client: reader.client
        )
        // The client may have sent a commit right before, and not waited for the response.
        let begun = await groups.request(key: group) { sender.begin(in: $0, token: $1, now: $2) }
        // Another node may coordinate the group by now, and have later commits.
        guard begun != nil, await groups.confirmsLead(key: group),
            let result = await groups.read(key: group, { Self.read($0, reader, requested) })
        else { throw Refusal(code: await groups.refusal(key: group)) }
        return try result.get()
    }

    private static func read(
        _ coordinator: GroupCoordinatorShard,
        _ reader: Reader,
        _ requested: [TopicOffsets]?
    ) -> Result<[TopicOffsets], Refusal> {
        let group = reader.group
        if let code = coordinator.checkFetch(
            group: group,
            member: reader.memberID ?? "",
            epoch: reader.memberEpoch
        ) {
            return .failure(Refusal(code: code))
        }
        let unstable = reader.requiresStable ? coordinator.unstablePartitions(group: group) : [:]
        var topics = requested ?? everything(of: group, in: coordinator, and: unstable)
        for position in topics.indices {
            let name = topics[position].name
            let pending = unstable[name] ?? []
            topics[position].unstable = pending
            topics[position].partitions = topics[position].partitions.map { index, _ in
                guard !pending.contains(index) else { return (index, nil) }
                return (
                    index, coordinator.committedOffset(group: group, topic: name, partition: index)
                )
            }
        }
        return .success(topics)
    }

    /// The partitions with a committed or an unstable offset, sorted.
    private static func everything(
        of group: String,
        in coordinator: GroupCoordinatorShard,
        and unstable: [String: Set<Int32>]
    ) -> [TopicOffsets] {
        var all = unstable
        for (topic, partitions) in coordinator.committedOffsets(group: group) {
            all[topic, default: []].formUnion(partitions.lazy.map(\.partition))
        }
        return all.sorted { $0.key < $1.key }.map { topic, partitions in
            TopicOffsets(name: topic, partitions: partitions.sorted().map { ($0, nil) })
        }
    }

    private static func response(
        _ offsets: TopicOffsets,
        withTimes: Bool = false
    ) -> OffsetFetchResponse.OffsetFetchResponseTopics {
        var topic = OffsetFetchResponse.OffsetFetchResponseTopics()
        topic.name = offsets.name
        topic.topicId = offsets.id
        topic.partitions = offsets.partitions.map { partition in
            var entry = OffsetFetchResponse.OffsetFetchResponsePartitions()
            entry.partitionIndex = partition.index
            entry.committedOffset = partition.offset?.offset.rawValue ?? -1
            entry.committedLeaderEpoch = partition.offset?.leaderEpoch.rawValue ?? -1
            entry.metadata = partition.offset?.metadata ?? ""
            if withTimes, let time = partition.offset?.commitTimestamp {
                var writer = ByteWriter(capacity: 8)
                writer.write(time.rawValue)
                entry.unknownTaggedFields = [
                    TaggedField(tag: PrivateTag.commitTime, data: writer.finishContiguous())
                ]
            }
            let isUnstable = offsets.unstable.contains(partition.index)
            entry.errorCode = (isUnstable ? .unstableOffsetCommit : offsets.error).rawValue
            return entry
        }
        return topic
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
