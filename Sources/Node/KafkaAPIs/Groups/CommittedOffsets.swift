import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads a group's offsets for an authorized OffsetFetch, if this node coordinates the group.
struct CommittedOffsets: Sendable {
    typealias RequestedTopic = OffsetFetchRequest.OffsetFetchRequestTopics
    typealias GroupResponse = OffsetFetchResponse.OffsetFetchResponseGroup

    let cache: MetadataCache
    let metadata: MetadataService
    let groups: GroupService

    /// The client that asks for a group's offsets.
    struct Reader: Sendable {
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

    fileprivate struct TopicOffsets: Sendable {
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

    /// The offsets in `topics`, which names each partition once; all of them if it is `nil`.
    func fetch(for reader: Reader, _ topics: [RequestedTopic]?) async -> GroupResponse {
        let usesIDs = reader.client.version >= 10
        var response = GroupResponse()
        response.groupId = reader.group
        do {
            let requested = topics?.map { resolve($0, usesIDs: usesIDs) }
            response.topics = try await offsets(for: reader, requested, usesIDs: usesIDs)
                .map { Self.response($0, withTimes: reader.wantsCommitTimes) }
        } catch {
            response.errorCode = error.code.rawValue
        }
        return response
    }

    /// The entry of a topic whose offsets are not read.
    static func refusal(
        of topic: RequestedTopic,
        _ error: ErrorCode
    ) -> OffsetFetchResponse.OffsetFetchResponseTopics {
        var refused = TopicOffsets(topic)
        refused.error = error
        return response(refused)
    }

    private func resolve(_ requested: RequestedTopic, usesIDs: Bool) -> TopicOffsets {
        var topic = TopicOffsets(requested)
        if usesIDs, let known = cache.image.topic(topic.id) {
            topic.name = known.name
        } else if usesIDs {
            topic.error = .unknownTopicId
        }
        return topic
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
}

extension CommittedOffsets.TopicOffsets {
    fileprivate init(_ topic: CommittedOffsets.RequestedTopic) {
        self.init(
            name: topic.name,
            id: topic.topicId,
            partitions: topic.partitionIndexes.map { ($0, nil) }
        )
    }
}
