import KafkaMessages
import KafkaProtocol
import NodeCore
import RecordAPIs
import Security

// The permissions that requests of idempotent and transactional producers need.

/// Write on the transactional id; without one, IdempotentWrite or Write on any topic (KIP-679).
extension InitProducerIdRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        var denial: Denial?
        if let transactionalId {
            denial = access.denial(of: .write, on: .transactionalID(transactionalId))
        } else if !access.allows(.write, onAny: .topic) {
            denial = access.denial(of: .idempotentWrite, on: .cluster)
        }
        return require(denial, InitProducerIdResponse()) {
            ($0.errorCode, $0.producerId, $0.producerEpoch) = ($1.code, -1, -1)
        }
    }
}

/// Write on the transactional id and on each topic; ClusterAction for the versions of brokers.
extension AddPartitionsToTxnRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        guard version < 4 else {
            let denial = access.denial(of: .clusterAction, on: .cluster)
            return require(denial, AddPartitionsToTxnResponse()) { $0.errorCode = $1.code }
        }
        guard
            let denial = access.denial(of: .write, on: .transactionalID(v3AndBelowTransactionalId))
        else { return .checkedByHandler }
        var response = AddPartitionsToTxnResponse()
        response.resultsByTopicV3AndBelow = v3AndBelowTopics.map { topic in
            var refused = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult()
            refused.name = topic.name
            refused.resultsByPartition = topic.partitions.map { index in
                var partition = AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult()
                (partition.partitionIndex, partition.partitionErrorCode) = (index, denial.code)
                return partition
            }
            return refused
        }
        return .refused(response)
    }
}

/// Write on the transactional id, and Read on the group.
extension AddOffsetsToTxnRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        let denial =
            access.denial(of: .write, on: .transactionalID(transactionalId))
            ?? access.denial(of: .read, on: .group(groupId))
        return require(denial, AddOffsetsToTxnResponse()) { $0.errorCode = $1.code }
    }
}

/// Write on the transactional id, and Read on the group and on each topic.
extension TxnOffsetCommitRequest: AuthorizedRequest {
    private typealias Refused = TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if let denial = access.denial(of: .write, on: .transactionalID(transactionalId))
            ?? access.denial(of: .read, on: .group(groupId))
        {
            var response = TxnOffsetCommitResponse()
            response.topics = topics.map { Self.refusal(of: $0, denial) }
            return .refused(response)
        }
        return restrict(\.topics, TxnOffsetCommitResponse(), results: \.topics) { topic in
            access.denial(of: .read, on: .topic(topic.name)).map { Self.refusal(of: topic, $0) }
        }
    }

    private static func refusal(of topic: TxnOffsetCommitRequestTopic, _ denial: Denial) -> Refused
    {
        var refused = Refused()
        refused.name = topic.name
        refused.partitions = topic.partitions.map { asked in
            var partition = TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition()
            (partition.partitionIndex, partition.errorCode) = (asked.partitionIndex, denial.code)
            return partition
        }
        return refused
    }
}

/// Write on the transactional id.
extension EndTxnRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .write, on: .transactionalID(transactionalId)), EndTxnResponse())
        {
            $0.errorCode = $1.code
        }
    }
}

/// Alter or ClusterAction on the cluster.
extension WriteTxnMarkersRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        if access.allows(.alter, on: .cluster) { return .allowed }
        return require(access.denial(of: .clusterAction, on: .cluster), WriteTxnMarkersResponse()) {
            response,
            denial in
            response.markers = markers.map { marker in
                let partitions = marker.partitions
                let errors = partitions.map { _ in denial.error }
                return WriteTxnMarkersHandler.result(of: marker.producerId, partitions, errors)
            }
        }
    }

    package func changes(_ response: WriteTxnMarkersResponse) -> [AdministrativeChange] {
        zip(markers, response.markers).flatMap { marker, result in
            let verb = marker.transactionResult ? "commit" : "abort"
            return result.topics.flatMap { topic in
                topic.partitions.map { partition in
                    AdministrativeChange(
                        "topic:\(topic.name)",
                        "\(verb) the transaction of producer \(marker.producerId) in partition"
                            + " \(partition.partitionIndex)",
                        code: partition.errorCode
                    )
                }
            }
        }
    }
}

/// Describe on each transactional id; its topics without Describe are left out.
extension DescribeTransactionsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(
            \.transactionalIds,
            DescribeTransactionsResponse(),
            results: \.transactionStates,
            oncePer: \.self
        ) { id in
            guard let denial = access.denial(of: .describe, on: .transactionalID(id)) else {
                return nil
            }
            var refused = DescribeTransactionsResponse.TransactionState()
            (refused.transactionalId, refused.errorCode) = (id, denial.code)
            return refused
        }
        .filtering(self) { response in
            for index in response.transactionStates.indices {
                response.transactionStates[index].topics.removeAll {
                    !access.allows(.describe, on: .topic($0.topic))
                }
            }
        }
    }
}

/// Lists the transactional ids with Describe.
extension ListTransactionsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .restricted(self) { response in
            response.transactionStates.removeAll {
                !access.allows(.describe, on: .transactionalID($0.transactionalId))
            }
        }
    }
}

/// Read on each topic.
extension DescribeProducersRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.topics, DescribeProducersResponse(), results: \.topics) { topic in
            guard let denial = access.denial(of: .read, on: .topic(topic.name)) else { return nil }
            var refused = DescribeProducersResponse.TopicResponse()
            refused.name = topic.name
            refused.partitions = topic.partitionIndexes.map { index in
                var partition = DescribeProducersResponse.PartitionResponse()
                (partition.partitionIndex, partition.errorCode) = (index, denial.code)
                return partition
            }
            return refused
        }
    }
}
