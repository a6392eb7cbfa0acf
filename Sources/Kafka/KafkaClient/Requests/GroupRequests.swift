import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaWire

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
    /// Asks for all partitions of each group, and for their locked jobs.
    package init(groups ids: [String]) {
        self.init()
        groups = ids.map { id in
            var group = DescribeShareGroupOffsetsRequestGroup()
            (group.groupId, group.topics) = (id, nil)
            group.unknownTaggedFields = [TaggedField(tag: PrivateTag.lockedJobs, data: ByteSlice())]
            return group
        }
    }
}

extension PrivateTag {
    /// Empty in a group of a DescribeShareGroupOffsets request.
    ///
    /// Each partition of the response then has the number of its locked jobs under the same tag, as
    /// an i64. Workers on the HTTP port are no members, so only their locks show them.
    package static let lockedJobs: UInt32 = 10_148
}

extension DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition {
    /// `nil` if the broker does not say.
    package var lockedJobs: Int64? {
        unknownTaggedFields.first { $0.tag == PrivateTag.lockedJobs }
            .flatMap { try? Int64(decoding: $0.data) }
            .map { min(max(0, $0), Int64(Int32.max)) }
    }
}

/// The warning of a plan that resets or deletes a share group without members.
package enum LockedJobs {
    /// `nil` if no job is locked; `count` is `nil` if a partition's leader has not reported its locks.
    package static func warning(_ count: Int64?) -> String? {
        guard let count else {
            return
                "A partition's leader has not responded, so it is unknown whether workers on the "
                + "HTTP port hold jobs; stop such workers first."
        }
        guard count > 0 else { return nil }
        return
            "Workers on the HTTP port hold \(count) \(count == 1 ? "job" : "jobs"), which they can then "
            + "no longer settle, and they go on taking jobs; stop them first."
    }
}
