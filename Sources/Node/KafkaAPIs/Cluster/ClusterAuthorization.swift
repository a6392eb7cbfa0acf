import KafkaMessages
import NodeCore
import RecordAPIs
import Security

// The permissions that requests about the cluster as a whole need.

/// Nothing: a client asks before it logs in.
extension ApiVersionsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> { .allowed }
}

/// Nothing: Metadata names the same brokers to every client.
extension DescribeClusterRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> { .allowed }
}

/// Describe on the cluster.
extension DescribeLogDirsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        // Before version 3 a refusal is a response without directories.
        require(access.denial(of: .describe, on: .cluster), DescribeLogDirsResponse()) {
            if version >= 3 { $0.errorCode = $1.code }
        }
    }
}

/// Describe on the cluster.
extension DescribeQuorumRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .describe, on: .cluster), DescribeQuorumResponse()) {
            $0.errorCode = $1.code
            if version >= 2 { $0.errorMessage = $1.message }
        }
    }
}

/// Alter on the cluster.
extension ElectLeadersRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), ElectLeadersResponse()) {
            response,
            denial in
            if version >= 1 { response.errorCode = denial.code }
            response.replicaElectionResults = (topicPartitions ?? []).map { topic in
                var refused = ElectLeadersResponse.ReplicaElectionResult()
                refused.topic = topic.topic
                refused.partitionResult = topic.partitions.map { index in
                    var partition = ElectLeadersResponse.PartitionResult()
                    (partition.partitionId, partition.errorCode) = (index, denial.code)
                    partition.errorMessage = nil
                    return partition
                }
                return refused
            }
        }
    }

    package func changes(_ response: ElectLeadersResponse) -> [AdministrativeChange] {
        response.replicaElectionResults.flatMap { topic in
            topic.partitionResult.map { partition in
                AdministrativeChange(
                    "topic:\(topic.topic)",
                    "elect the preferred leader of partition \(partition.partitionId)",
                    code: partition.errorCode
                )
            }
        }
    }
}

/// Alter on the cluster.
extension AlterPartitionReassignmentsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), Response()) { response, denial in
            (response.errorCode, response.errorMessage) = (denial.code, denial.message)
            response.responses = topics.map { topic in
                var refused = Response.ReassignableTopicResponse()
                refused.name = topic.name
                refused.partitions = topic.partitions.map { asked in
                    var partition = Response.ReassignablePartitionResponse()
                    partition.partitionIndex = asked.partitionIndex
                    (partition.errorCode, partition.errorMessage) = (denial.code, nil)
                    return partition
                }
                return refused
            }
        }
    }

    package func changes(_ response: Response) -> [AdministrativeChange] {
        zip(topics, response.responses).flatMap { topic, results in
            zip(topic.partitions, results.partitions).map { asked, result in
                AdministrativeChange(
                    "topic:\(topic.name)",
                    asked.replicas.map { "reassign partition \(asked.partitionIndex) to \($0)" }
                        ?? "cancel the reassignment of partition \(asked.partitionIndex)",
                    code: result.errorCode
                )
            }
        }
    }
}

/// Describe on the cluster.
extension ListPartitionReassignmentsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .describe, on: .cluster), Response()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}

/// Alter on the cluster.
extension UpdateFeaturesRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), UpdateFeaturesResponse()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }

    package func changes(_ response: UpdateFeaturesResponse) -> [AdministrativeChange] {
        guard !validateOnly else { return [] }
        return featureUpdates.reversed().distinct(by: \.feature).map {
            .init("feature:\($0.feature)", "level \($0.maxVersionLevel)", code: response.errorCode)
        }
    }
}

/// Alter on the cluster; it changes nothing, so there is nothing to audit.
extension AlterReplicaLogDirsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        guard let denial = access.denial(of: .alter, on: .cluster) else { return .allowed }
        return .refused(response { _, _, _ in denial.error })
    }
}

/// Alter on the cluster.
extension UnregisterBrokerRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), UnregisterBrokerResponse()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }

    package func changes(_ response: UnregisterBrokerResponse) -> [AdministrativeChange] {
        [AdministrativeChange("broker:\(brokerId)", "unregister", code: response.errorCode)]
    }
}
