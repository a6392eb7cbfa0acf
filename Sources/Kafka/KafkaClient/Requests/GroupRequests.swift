import KafkaMessages
import KafkaProtocol

extension OffsetCommitRequest {
    /// A commit from outside the group; a member also sets its id and epoch.
    package init(group: String, _ offsets: [TopicPartition: Int64], metadata: String = "") {
        self.init()
        groupId = group
        topics = offsets.byTopic.map { name, offsets in
            var topic = OffsetCommitRequestTopic()
            topic.name = name
            topic.partitions = offsets.map { index, offset in
                var entry = OffsetCommitRequestPartition()
                (entry.partitionIndex, entry.committedOffset) = (index, offset)
                entry.committedMetadata = metadata
                return entry
            }
            return topic
        }
    }
}

extension OffsetFetchRequest {
    /// In the form for one group, up to version 7; `nil` asks for all its offsets.
    package init(group: String, _ partitions: [TopicPartition]?) {
        self.init()
        groupId = group
        topics = partitions?.byTopic.map { name, indexes in
            var topic = OffsetFetchRequestTopic()
            (topic.name, topic.partitionIndexes) = (name, indexes)
            return topic
        }
    }
}

extension OffsetDeleteRequest {
    package init(group: String, _ partitions: [TopicPartition]) {
        self.init()
        groupId = group
        topics = partitions.byTopic.map { name, indexes in
            var topic = OffsetDeleteRequestTopic()
            topic.name = name
            topic.partitions = indexes.map { index in
                var entry = OffsetDeleteRequestPartition()
                entry.partitionIndex = index
                return entry
            }
            return topic
        }
    }
}

extension AlterShareGroupOffsetsRequest {
    package init(group: String, starts: [TopicPartition: Int64]) {
        self.init()
        groupId = group
        topics = starts.byTopic.map { name, offsets in
            var topic = AlterShareGroupOffsetsRequestTopic()
            topic.topicName = name
            topic.partitions = offsets.map { index, offset in
                var entry = AlterShareGroupOffsetsRequestPartition()
                (entry.partitionIndex, entry.startOffset) = (index, offset)
                return entry
            }
            return topic
        }
    }
}

extension DescribeShareGroupOffsetsRequest {
    /// Asks for all partitions of each group.
    package init(groups ids: [String]) {
        self.init()
        groups = ids.map { id in
            var group = DescribeShareGroupOffsetsRequestGroup()
            (group.groupId, group.topics) = (id, nil)
            return group
        }
    }
}
