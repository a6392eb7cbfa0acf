import KafkaMessages
import KafkaProtocol

extension Sequence<TopicPartition> {
    /// Grouped as requests list partitions, with the topics in the order of their names.
    package var byTopic: [(name: String, indexes: [Int32])] {
        Dictionary(grouping: self, by: \.topic).sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.map(\.partition)) }
    }
}

extension [TopicPartition: Int64] {
    /// Grouped as requests list offsets, sorted by topic and partition.
    var byTopic: [(name: String, offsets: [(index: Int32, offset: Int64)])] {
        let all = sorted { $0.key < $1.key }
        return [String: [Element]](grouping: all, by: \.key.topic).sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.map { ($0.key.partition, $0.value) }) }
    }
}

extension ListOffsetsRequest {
    /// With `readCommitted`, the latest offset is the last stable one.
    package init(
        _ position: OffsetLookup.Position,
        of partitions: [TopicPartition],
        readCommitted: Bool,
        timeoutMs: Int32
    ) {
        self.init()
        (replicaId, isolationLevel, self.timeoutMs) = (-1, readCommitted ? 1 : 0, timeoutMs)
        topics = partitions.byTopic.map { name, indexes in
            var topic = ListOffsetsTopic()
            topic.name = name
            topic.partitions = indexes.map { index in
                var entry = ListOffsetsPartition()
                (entry.partitionIndex, entry.timestamp) = (index, position.timestamp)
                return entry
            }
            return topic
        }
    }
}

extension DeleteRecordsRequest {
    package init(before starts: [TopicPartition: Int64], timeoutMs: Int32) {
        self.init()
        self.timeoutMs = timeoutMs
        topics = starts.byTopic.map { name, offsets in
            var topic = DeleteRecordsTopic()
            topic.name = name
            topic.partitions = offsets.map { index, offset in
                var entry = DeleteRecordsPartition()
                (entry.partitionIndex, entry.offset) = (index, offset)
                return entry
            }
            return topic
        }
    }
}

extension DescribeProducersRequest {
    package init(_ partitions: [TopicPartition]) {
        self.init()
        topics = partitions.byTopic.map { name, indexes in
            var topic = TopicRequest()
            (topic.name, topic.partitionIndexes) = (name, indexes)
            return topic
        }
    }
}

extension FetchRequest {
    /// Names topics by their names, as up to version 12, and keeps the order of the partitions.
    package init(_ offsets: [(TopicPartition, Int64)], partitionBytes: Int32) {
        self.init()
        for (id, offset) in offsets {
            if topics.last?.topic != id.topic {
                topics.append(FetchTopic())
                topics[topics.count - 1].topic = id.topic
            }
            var partition = FetchPartition()
            (partition.partition, partition.fetchOffset) = (id.partition, offset)
            partition.partitionMaxBytes = partitionBytes
            topics[topics.count - 1].partitions.append(partition)
        }
    }
}
