import KafkaMessages
import KafkaProtocol
import KafkaWire

/// One outcome for some offsets of a topic.
package struct AcknowledgedOffsets {
    /// Kafka's code of the outcome.
    let type: Int8
    /// By partition; a partition's ranges ascend.
    let offsets: [Int32: [ClosedRange<Int64>]]

    package init(type: Int8, offsets: [Int32: [ClosedRange<Int64>]]) {
        (self.type, self.offsets) = (type, offsets)
    }
}

extension ShareFetchRequest {
    /// Names some partitions of one topic; only their `acknowledgements` are sent.
    package init(
        group: String,
        member: String,
        topicID: KafkaUUID,
        partitions: [Int32],
        acknowledging acknowledgements: AcknowledgedOffsets? = nil
    ) {
        self.init()
        (groupId, memberId, minBytes) = (group, member, 1)
        var topic = FetchTopic()
        topic.topicId = topicID
        topic.partitions = partitions.map { index in
            var entry = FetchPartition()
            entry.partitionIndex = index
            guard let acknowledgements else { return entry }
            entry.acknowledgementBatches = (acknowledgements.offsets[index] ?? []).map {
                var batch = AcknowledgementBatch()
                (batch.firstOffset, batch.lastOffset) = ($0.lowerBound, $0.upperBound)
                batch.acknowledgeTypes = [acknowledgements.type]
                return batch
            }
            return entry
        }
        topics = partitions.isEmpty ? [] : [topic]
    }
}

extension ShareAcknowledgeRequest {
    package init(
        group: String,
        member: String,
        topicID: KafkaUUID,
        _ acknowledgements: AcknowledgedOffsets
    ) {
        self.init()
        (groupId, memberId) = (group, member)
        var topic = AcknowledgeTopic()
        topic.topicId = topicID
        topic.partitions = acknowledgements.offsets.sorted { $0.key < $1.key }.map {
            index,
            ranges in
            var entry = AcknowledgePartition()
            entry.partitionIndex = index
            entry.acknowledgementBatches = ranges.map {
                var batch = AcknowledgementBatch()
                (batch.firstOffset, batch.lastOffset) = ($0.lowerBound, $0.upperBound)
                batch.acknowledgeTypes = [acknowledgements.type]
                return batch
            }
            return entry
        }
        topics = topic.partitions.isEmpty ? [] : [topic]
    }
}
