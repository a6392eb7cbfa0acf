import ClusterMetadata
import KafkaProtocol
import KafkaWire

/// How far a consumer instance has delivered and committed its partitions.
struct ConsumerPositions {
    /// The offset after the last delivered record.
    private(set) var next: [TopicPartition: Int64] = [:]
    /// Changes whenever a position is taken back or forgotten, which voids a read in progress.
    private(set) var revision = 0
    private var committed: [TopicPartition: Int64] = [:]
    /// A position is valid only for the topic that had the name when it was set.
    private var topicIDs: [String: KafkaUUID] = [:]

    var uncommitted: [TopicPartition: Int64] { next.filter { committed[$0.key] != $0.value } }

    mutating func move(to offsets: [TopicPartition: Int64], in image: MetadataImage) {
        next.merge(offsets) { $1 }
        for partition in offsets.keys where topicIDs[partition.topic] == nil {
            topicIDs[partition.topic] = image.topic(partition.topic)?.id ?? .zero
        }
    }

    mutating func note(committed offsets: [TopicPartition: Int64]) {
        for (partition, offset) in offsets where next[partition] != nil {
            committed[partition] = offset
        }
    }

    /// The records of a response that did not reach its client are read again.
    mutating func rewind(to earlier: [TopicPartition: Int64]) {
        for (partition, offset) in earlier {
            next[partition] = next[partition].map { min($0, offset) }
        }
        revision += 1
    }

    mutating func keep(where isKept: (TopicPartition) -> Bool) {
        guard !next.keys.allSatisfy(isKept) else { return }
        next = next.filter { isKept($0.key) }
        committed = committed.filter { isKept($0.key) }
        let topics = Set(next.keys.map(\.topic))
        topicIDs = topicIDs.filter { topics.contains($0.key) }
        revision += 1
    }

    mutating func forgetDeletedTopics(in image: MetadataImage) {
        let gone = topicIDs.filter { image.topic($0.key)?.id != $0.value }
        if !gone.isEmpty { keep { gone[$0.topic] == nil } }
    }
}
