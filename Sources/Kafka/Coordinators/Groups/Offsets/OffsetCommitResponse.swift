import KafkaMessages
import KafkaProtocol

extension OffsetCommitResponse {
    /// Reports the given errors for the partitions in `refused`, and `code` for all others.
    package init(
        _ request: OffsetCommitRequest,
        _ refused: [TopicPartition: ErrorCode],
        else code: ErrorCode
    ) {
        self.init(request, refused) { _ in code }
    }

    init(
        _ request: OffsetCommitRequest,
        _ refused: [TopicPartition: ErrorCode],
        code: (OffsetCommitRequest.OffsetCommitRequestPartition) -> ErrorCode
    ) {
        self.init()
        topics = request.topics.map { topic in
            var response = OffsetCommitResponseTopic()
            response.name = topic.name
            response.topicId = topic.topicId
            response.partitions = topic.partitions.map { partition in
                let id = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                var entry = OffsetCommitResponsePartition()
                entry.partitionIndex = partition.partitionIndex
                entry.errorCode = (refused[id] ?? code(partition)).rawValue
                return entry
            }
            return response
        }
    }
}
