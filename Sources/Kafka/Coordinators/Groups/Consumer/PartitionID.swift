import Bytes
import ClusterMetadata
import KafkaMessages

/// A partition, by its topic's id.
package struct PartitionID: Hashable, Comparable, Sendable {
    package let topic: KafkaUUID
    package let index: Int32

    package init(topic: KafkaUUID, index: Int32) {
        self.topic = topic
        self.index = index
    }

    package static func < (left: PartitionID, right: PartitionID) -> Bool {
        (left.topic.high, left.topic.low, left.index)
            < (right.topic.high, right.topic.low, right.index)
    }

    static func all(in set: PartitionSet) -> [PartitionID] {
        set.flatMap { topic, indexes in indexes.map { PartitionID(topic: topic, index: $0) } }
    }
}

extension PartitionID: BinaryCodable {
    package static let layout = Layout(Self.init(topic:index:), \.topic, \.index)
}

extension Sequence<PartitionID> {
    /// The partitions per topic, both in ascending order.
    var byTopic: [(topic: KafkaUUID, indexes: [Int32])] {
        var topics: [(topic: KafkaUUID, indexes: [Int32])] = []
        for partition in sorted() {
            if topics.last?.topic != partition.topic { topics.append((partition.topic, [])) }
            topics[topics.count - 1].indexes.append(partition.index)
        }
        return topics
    }
}
