import KafkaMessages
import NodeCore
import RecordAPIs
import Security

/// Describe on each topic.
extension ListOffsetsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.topics, ListOffsetsResponse(), results: \.topics) { topic in
            guard let denial = access.denial(of: .describe, on: .topic(topic.name)) else {
                return nil
            }
            var refused = ListOffsetsResponse.ListOffsetsTopicResponse()
            refused.name = topic.name
            refused.partitions = topic.partitions.map { asked in
                var partition = ListOffsetsResponse.ListOffsetsPartitionResponse()
                partition.partitionIndex = asked.partitionIndex
                partition.errorCode = denial.code
                return partition
            }
            return refused
        }
    }
}

/// Describe on each topic, or ClusterAction.
extension OffsetForLeaderEpochRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if access.allows(.clusterAction, on: .cluster) { return .allowed }
        return restrict(\.topics, OffsetForLeaderEpochResponse(), results: \.topics) { topic in
            guard let denial = access.denial(of: .describe, on: .topic(topic.topic)) else {
                return nil
            }
            var refused = OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult()
            refused.topic = topic.topic
            refused.partitions = topic.partitions.map { asked in
                var partition = OffsetForLeaderEpochResponse.EpochEndOffset()
                (partition.partition, partition.errorCode) = (asked.partition, denial.code)
                return partition
            }
            return refused
        }
    }
}

/// Delete on each topic.
extension DeleteRecordsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.topics, DeleteRecordsResponse(), results: \.topics) { topic in
            guard let denial = access.denial(of: .delete, on: .topic(topic.name)) else {
                return nil
            }
            var refused = DeleteRecordsResponse.DeleteRecordsTopicResult()
            refused.name = topic.name
            refused.partitions = topic.partitions.map { asked in
                var partition = DeleteRecordsResponse.DeleteRecordsPartitionResult()
                partition.partitionIndex = asked.partitionIndex
                (partition.lowWatermark, partition.errorCode) = (-1, denial.code)
                return partition
            }
            return refused
        }
    }

    package func changes(_ response: DeleteRecordsResponse) -> [AdministrativeChange] {
        zip(topics, response.topics).flatMap { topic, results in
            zip(topic.partitions, results.partitions).map { asked, result in
                // Naming the new start turns items that did not move it into repeats.
                let start = result.errorCode == 0 ? result.lowWatermark : asked.offset
                return AdministrativeChange(
                    "topic:\(topic.name)",
                    "delete the records of partition \(asked.partitionIndex) before \(start)",
                    code: result.errorCode
                )
            }
        }
    }
}
