import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform

/// OffsetFetch: of some partitions or all, of one group or from version 8 several.
///
/// A group, topic or partition that is named more than once is answered once.
struct OffsetFetchHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...10
    let broker: BrokerServices

    private typealias RequestedTopic = OffsetFetchRequest.OffsetFetchRequestTopics
    private typealias GroupResponse = OffsetFetchResponse.OffsetFetchResponseGroup

    private struct TopicOffsets: Sendable {
        var name: String
        /// Zero unless the request names the topic by id.
        var id = KafkaUUID.zero
        var partitions: [(index: Int32, offset: CommittedOffset?)]
        var error = ErrorCode.none

        /// Whether an offset is not in the topic that was asked for, or that has the name now.
        func hasStale(in image: MetadataImage) -> Bool {
            let current = image.topic(name)?.id
            return partitions.contains { isStale($0.offset, current) }
        }

        func withoutStale(in image: MetadataImage) -> TopicOffsets {
            let current = image.topic(name)?.id
            var topic = self
            for place in partitions.indices where isStale(partitions[place].offset, current) {
                topic.partitions[place].offset = nil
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
        var response = OffsetFetchResponse()
        guard version >= 8 else {
            let topics = request.topics?.map { topic in
                var entry = RequestedTopic()
                entry.name = topic.name
                entry.partitionIndexes = topic.partitionIndexes
                return entry
            }
            let group = await fetch(request.groupId, topics, version: version)
            response.errorCode = group.errorCode
            response.topics = group.topics.map(Self.singleGroupForm)
            return response
        }
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for entries in request.groups.grouped(by: \.groupId) {
            let wantsAll = entries.contains { $0.topics == nil }
            let topics = wantsAll ? nil : entries.flatMap { $0.topics ?? [] }
            let group = await fetch(entries[0].groupId, topics, version: version)
            for topic in group.topics {
                // Index, offset, leader epoch and error code.
                try size.add(
                    topic.partitions.reduce(0) { $0 + 18 + ($1.metadata?.wireByteCount ?? 0) }
                )
            }
            response.groups.append(group)
        }
        return response
    }

    /// The offsets of one group; all of them if `topics` is `nil`.
    private func fetch(
        _ group: String,
        _ topics: [RequestedTopic]?,
        version: Int16
    ) async -> GroupResponse {
        let usesIDs = version >= 10
        let requested = topics.map { resolve($0, usesIDs: usesIDs) }
        var response = GroupResponse()
        response.groupId = group
        if let found = await offsets(of: group, requested, usesIDs: usesIDs) {
            response.topics = found.map(Self.response)
            return response
        }
        let refusal = await broker.groups.refusal(key: group)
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
        let image = broker.image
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

    /// `nil` when this node is not the group's coordinator, or cannot tell which topics there are.
    private func offsets(
        of group: String,
        _ requested: [TopicOffsets]?,
        usesIDs: Bool
    ) async -> [TopicOffsets]? {
        guard var found = await committed(of: group, requested) else { return nil }
        var image = broker.image
        if found.contains(where: { $0.hasStale(in: image) }) {
            // Either the topic was deleted or this node has not heard of it yet.
            do { image = try await broker.metadata.linearizableImage() } catch { return nil }
            found = found.map { $0.withoutStale(in: image) }
        }
        guard requested == nil else { return found }
        // Only topics that exist are listed: tools go on to ask for the ends of their logs.
        return found.compactMap { topic in
            var topic = topic
            topic.partitions.removeAll { $0.offset == nil }
            if usesIDs {
                guard let id = image.topic(topic.name)?.id else { return nil }
                topic.id = id
            }
            return topic.partitions.isEmpty ? nil : topic
        }
    }

    private func committed(
        of group: String,
        _ requested: [TopicOffsets]?
    ) async -> [TopicOffsets]? {
        // The client may have sent a commit right before, and not waited for the answer.
        _ = await broker.groups.request(key: group) { coordinator, token, _ in
            coordinator.awaitCommits(of: group, token: token)
        }
        // Another may coordinate the group by now, and have later commits.
        guard await broker.groups.confirmsLead(key: group) else { return nil }
        return await broker.groups.read(key: group) { coordinator in
            guard var topics = requested else {
                return coordinator.committedOffsets(group: group).map { topic, partitions in
                    TopicOffsets(
                        name: topic,
                        partitions: partitions.map { ($0.partition, $0.offset) }
                    )
                }
            }
            for place in topics.indices {
                let name = topics[place].name
                topics[place].partitions = topics[place].partitions.map { index, _ in
                    (
                        index,
                        coordinator.committedOffset(group: group, topic: name, partition: index)
                    )
                }
            }
            return topics
        }
    }

    private static func response(
        _ offsets: TopicOffsets
    ) -> OffsetFetchResponse.OffsetFetchResponseTopics {
        var topic = OffsetFetchResponse.OffsetFetchResponseTopics()
        topic.name = offsets.name
        topic.topicId = offsets.id
        topic.partitions = offsets.partitions.map { partition in
            var entry = OffsetFetchResponse.OffsetFetchResponsePartitions()
            entry.partitionIndex = partition.index
            entry.committedOffset = partition.offset?.offset ?? -1
            entry.committedLeaderEpoch = partition.offset?.leaderEpoch ?? -1
            entry.metadata = partition.offset?.metadata ?? ""
            entry.errorCode = offsets.error.rawValue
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

extension Sequence {
    /// The elements with equal keys together, in the order in which the keys first appear.
    fileprivate func grouped<Key: Hashable>(by key: (Element) -> Key) -> [[Element]] {
        var places: [Key: Int] = [:]
        var groups: [[Element]] = []
        for element in self {
            if let place = places[key(element)] {
                groups[place].append(element)
            } else {
                places[key(element)] = groups.count
                groups.append([element])
            }
        }
        return groups
    }
}
