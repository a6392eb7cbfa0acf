import KafkaMessages
import KafkaProtocol
import KafkaWire

/// Where a partition is fetched from, and what the source must agree with.
package struct SourcePosition: Sendable, Equatable {
    package let partition: TopicPartition
    /// Zero if the source has no topic IDs.
    package let topicID: KafkaUUID
    package let offset: Offset
    /// The source's epoch of the batch before ``offset``; -1 if unknown.
    package let lastEpoch: LeaderEpoch
    package let leaderEpoch: LeaderEpoch

    package init(
        partition: TopicPartition,
        topicID: KafkaUUID,
        offset: Offset,
        lastEpoch: LeaderEpoch,
        leaderEpoch: LeaderEpoch
    ) {
        self.partition = partition
        self.topicID = topicID
        self.offset = offset
        self.lastEpoch = lastEpoch
        self.leaderEpoch = leaderEpoch
    }
}

/// The client's side of a fetch session (KIP-227): requests name only the positions that changed.
///
/// A broker that grants no session gets full requests.
package struct SourceSession {
    package typealias FetchResult = (position: SourcePosition, data: FetchResponse.PartitionData)

    /// From this version on a fetch names topics by ID, so a re-created one is never read.
    private static let firstWithTopicIDs: Int16 = 13
    /// Version 5 is the first whose response has the log's start.
    package static let versions: ClosedRange<Int16> = 5...firstWithTopicIDs

    private let newestVersion: Int16
    /// The version of the last request.
    package private(set) var version: Int16
    private var id: Int32 = 0
    private var epoch: Int32 = 0
    private var sent: [TopicPartition: SourcePosition] = [:]
    private var sentMaxBytes: Int32 = 0
    /// The partitions in `sent` that have no topic ID.
    private var namedOnly: Set<TopicPartition> = []
    private var names: [KafkaUUID: String] = [:]
    private var fullRequests = 0
    /// The partitions refreshed since the last request.
    private var refreshed: Set<TopicPartition> = []
    /// The partitions of the last response; `nil` if it says nothing about the others.
    private var responded: Set<TopicPartition>?

    package init(newestVersion: Int16) {
        self.newestVersion = newestVersion
        version = newestVersion
    }

    /// Makes sure that the next response has the partition, although nothing may have changed.
    package mutating func refresh(_ partition: TopicPartition) {
        if sent[partition] != nil { refreshed.insert(partition) }
    }

    /// Whether the partition was added or refreshed after the last request.
    package func awaitsRequest(_ partition: TopicPartition) -> Bool {
        sent[partition] == nil || refreshed.contains(partition)
    }

    /// The session keeps every other partition at its last position.
    package mutating func request(
        _ positions: [SourcePosition],
        removing removed: [TopicPartition] = [],
        maxBytes: Int32
    ) -> FetchRequest {
        let forgotten = removed.compactMap { forget($0) }
        var listed = positions.filter { update($0) }
        let wanted =
            namedOnly.isEmpty ? newestVersion : min(newestVersion, Self.firstWithTopicIDs - 1)
        if wanted != version || !refreshed.isEmpty { (version, epoch, refreshed) = (wanted, 0, []) }
        if epoch == 0 || maxBytes != sentMaxBytes {
            listed = sent.values.sorted { $0.partition < $1.partition }
        }
        sentMaxBytes = maxBytes
        var request = FetchRequest()
        (request.sessionId, request.sessionEpoch, request.maxBytes) = (id, epoch, maxBytes)
        if epoch == 0 {
            names = [:]
            // Partitions take turns at the front, so that full responses starve none.
            let first = fullRequests % max(1, listed.count)
            listed = Array(listed[first...] + listed[..<first])
            fullRequests += 1
        } else {
            request.forgottenTopicsData = forgotten
        }
        for position in listed {
            names[position.topicID] = position.partition.topic
            add(position, maxBytes: maxBytes, to: &request)
        }
        if version < 7 { (request.sessionId, request.sessionEpoch) = (0, -1) }
        return request
    }

    /// Returns whether the position is new.
    private mutating func update(_ position: SourcePosition) -> Bool {
        guard sent.updateValue(position, forKey: position.partition) != position else {
            return false
        }
        if position.topicID == .zero {
            namedOnly.insert(position.partition)
        } else {
            namedOnly.remove(position.partition)
        }
        return true
    }

    private func add(
        _ position: SourcePosition,
        maxBytes: Int32,
        to request: inout FetchRequest
    ) {
        if request.topics.last?.topic != position.partition.topic {
            var topic = FetchRequest.FetchTopic()
            (topic.topic, topic.topicId) = (position.partition.topic, position.topicID)
            request.topics.append(topic)
        }
        var partition = FetchRequest.FetchPartition()
        partition.partition = position.partition.partition
        partition.fetchOffset = position.offset.rawValue
        partition.currentLeaderEpoch = position.leaderEpoch.rawValue
        if version >= 12 { partition.lastFetchedEpoch = position.lastEpoch.rawValue }
        partition.partitionMaxBytes = maxBytes
        request.topics[request.topics.count - 1].partitions.append(partition)
    }

    private mutating func forget(_ id: TopicPartition) -> FetchRequest.ForgottenTopic? {
        guard let position = sent.removeValue(forKey: id) else { return nil }
        namedOnly.remove(id)
        var topic = FetchRequest.ForgottenTopic()
        (topic.topic, topic.topicId, topic.partitions) = (
            id.topic, position.topicID, [id.partition]
        )
        return topic
    }

    /// Returns the response's partitions in order, each once, with their requested positions.
    ///
    /// It returns `nil` if the broker has lost the session; the next request begins another.
    package mutating func take(
        _ response: FetchResponse
    ) -> [FetchResult]? {
        let isIncremental = epoch > 0 && response.sessionId != 0
        responded = nil
        guard response.errorCode == 0 else {
            (id, epoch) = (0, 0)
            return nil
        }
        if response.sessionId == 0 {
            (id, epoch) = (0, 0)
        } else {
            (id, epoch) = (response.sessionId, epoch == .max ? 1 : epoch + 1)
        }
        var seen: Set<TopicPartition> = []
        // A throttled response is empty whatever has changed.
        defer { if isIncremental, response.throttleTimeMs == 0 { responded = seen } }
        return response.responses.flatMap { topic -> [FetchResult] in
            let name = version >= Self.firstWithTopicIDs ? names[topic.topicId] : topic.topic
            return topic.partitions.compactMap { data in
                let id = TopicPartition(topic: name ?? "", partition: data.partitionIndex)
                guard let known = sent[id], seen.insert(id).inserted else { return nil }
                return (known, data)
            }
        }
    }

    /// Whether the last response has said that the partitions which it left out have not changed.
    package var reportsChanges: Bool { responded != nil }

    /// Whether the last response has said that nothing has changed at this position.
    package func isUnchanged(_ position: SourcePosition) -> Bool {
        sent[position.partition] == position && responded?.contains(position.partition) == false
    }
}
