import Bytes
import ClusterMetadata
import KafkaMessages
import Platform

/// The part of a share group that a recovery point keeps: its partitions, but not its members.
package struct SavedShareGroup: Sendable {
    package let id: String
    let topics: [KafkaUUID: ShareTopic]

    /// Layout, per topic: its id, and then ``ShareTopic``.
    package var encodedTopics: ByteSlice {
        var writer = ByteWriter(capacity: 256)
        for (id, topic) in topics.sortedByTopic {
            writer.write(id)
            topic.write(to: &writer)
        }
        return writer.finishContiguous()
    }

    /// The group's records in a restored cluster with the topics of `image`.
    ///
    /// Each started partition is started again in its old epoch. That changes nothing where its state
    /// was restored; where the point lacks it, as in a topic that is not tiered, it begins anew.
    /// So does an unconfirmed start at the log's end or at a time: it would now resolve to a later offset.
    package func records(in image: MetadataImage) -> [CoordinatorRecord] {
        var changes: [ShareChange] = [.epoch(1)]
        for (id, saved) in topics.sortedByTopic {
            guard let count = image.topic(id)?.partitions.count else { continue }
            // The new cluster numbers its Raft groups anew.
            var topic = ShareTopic(
                firstRaftGroup: 0,
                initialCount: min(saved.initialCount, Int32(count))
            )
            for (index, var partition) in saved.partitions where Int(index) < count {
                switch partition.stage {
                case .started, .starting(.latest), .starting(.duration):
                    partition.stage = .starting(.earliest)
                case .starting(.earliest), .starting(.offset), .restoring, .deleting: break
                }
                topic.partitions[index] = partition
            }
            if !topic.partitions.isEmpty { changes.append(.topic(id, topic)) }
        }
        return changes.map { $0.record(group: id) }
    }
}

extension SavedShareGroup {
    package init(id: String, encodedTopics: ByteSlice) throws(MalformedBytes) {
        guard id.wireByteCount <= ShareGroups.maxGroupIDBytes else {
            throw .invalidLength(Int64(id.wireByteCount))
        }
        var reader = ByteReader(encodedTopics)
        var topics: [KafkaUUID: ShareTopic] = [:]
        while reader.remaining > 0 {
            let topic = try reader.readUUID()
            topics[topic] = try ShareTopic(from: &reader)
        }
        self.init(id: id, topics: topics)
    }
}
