import KafkaMessages
import KafkaProtocol
import KafkaWire

/// Where a partition is fetched from, and what the source must agree with.
package struct SourcePosition: Sendable, Equatable {
    package let partition: TopicPartition
    /// Zero if the source has no topic IDs.
    package let topicID: KafkaUUID
    package let offset: Int64
    /// The source's epoch of the batch before ``offset``; -1 if unknown.
    package let lastEpoch: Int32
    package let leaderEpoch: Int32

    package init(
        partition: TopicPartition,
        topicID: KafkaUUID,
        offset: Int64,
        lastEpoch: Int32,
        leaderEpoch: Int32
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
    package typealias Answer = (position: SourcePosition, data: FetchResponse.PartitionData)

    /// From this version on a fetch names topics by ID, so a re-created one is never read.
    private static let firstWithTopicIDs: Int16 = 13
    /// Version 5 is the first whose response has the log's start.
    package static let versions: ClosedRange<Int16> = 5...firstWithTopicIDs

    private let newestVersion: Int16
    /// Of the last request.
    package private(set) var version: Int16
    private var id: Int32 = 0
    private var epoch: Int32 = 0
    private var sent: [TopicPartition: (position: SourcePosition, maxBytes: Int32)] = [:]
    private var names: [KafkaUUID: String] = [:]
    private var fullRequests = 0
    private var mustRestart = false
    /// The partitions of the last response; `nil` if it says nothing about the others.
    private var answered: Set<TopicPartition>?

    package init(newestVersion: Int16) {
        self.newestVersion = newestVersion
        version = newestVersion
    }

    /// Makes sure that the next response has the partition, although nothing may have changed.
    package mutating func refresh(_ partition: TopicPartition) {
        if sent[partition] != nil { mustRestart = true }
    }

    /// `positions` are in the same order from call to call.
    package mutating func request(_ positions: [SourcePosition], maxBytes: Int32) -> FetchRequest {
        let byName = positions.contains { $0.topicID == .zero }
        let wanted = byName ? min(newestVersion, Self.firstWithTopicIDs - 1) : newestVersion
        if wanted != version || mustRestart { (version, epoch, mustRestart) = (wanted, 0, false) }
        var order = positions[...]
        if epoch == 0 {
            (sent, names) = ([:], [:])
            // They take turns at the front, so that full responses starve none.
            let first = fullRequests % max(1, positions.count)
            order = positions[first...] + positions[..<first]
            fullRequests += 1
        }
        var request = FetchRequest()
        (request.sessionId, request.sessionEpoch, request.maxBytes) = (id, epoch, maxBytes)
        for position in order {
            if let known = sent[position.partition], known == (position, maxBytes) { continue }
            sent[position.partition] = (position, maxBytes)
            names[position.topicID] = position.partition.topic
            add(position, maxBytes: maxBytes, to: &request)
        }
        if sent.count > positions.count { forgetAll(but: positions, in: &request) }
        precondition(
            sent.count == positions.count,
            "a session of \(sent.count) partitions for \(positions.count)"
        )
        if version < 7 { (request.sessionId, request.sessionEpoch) = (0, -1) }
        return request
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
        partition.fetchOffset = position.offset
        partition.currentLeaderEpoch = position.leaderEpoch
        if version >= 12 { partition.lastFetchedEpoch = position.lastEpoch }
        partition.partitionMaxBytes = maxBytes
        request.topics[request.topics.count - 1].partitions.append(partition)
    }

    private mutating func forgetAll(but kept: [SourcePosition], in request: inout FetchRequest) {
        for id in Set(sent.keys).subtracting(kept.lazy.map(\.partition)).sorted() {
            var topic = FetchRequest.ForgottenTopic()
            topic.topic = id.topic
            topic.topicId = sent.removeValue(forKey: id)?.position.topicID ?? .zero
            topic.partitions = [id.partition]
            request.forgottenTopicsData.append(topic)
        }
    }

    /// The response's partitions in its order, each once, with what the request said of them.
    ///
    /// `nil` if the broker has lost the session; the next request begins another.
    package mutating func take(
        _ response: FetchResponse
    ) -> [Answer]? {
        let isIncremental = epoch > 0 && response.sessionId != 0
        answered = nil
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
        defer { if isIncremental, response.throttleTimeMs == 0 { answered = seen } }
        return response.responses.flatMap { topic -> [Answer] in
            let name = version >= Self.firstWithTopicIDs ? names[topic.topicId] : topic.topic
            return topic.partitions.compactMap { data in
                let id = TopicPartition(topic: name ?? "", partition: data.partitionIndex)
                guard let known = sent[id], seen.insert(id).inserted else { return nil }
                return (known.position, data)
            }
        }
    }

    /// Whether the last response, by leaving the partition out, has said that it has not changed.
    package func isUnchanged(_ partition: TopicPartition) -> Bool {
        sent[partition] != nil && answered?.contains(partition) == false
    }
}
