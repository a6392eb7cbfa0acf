import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import RecordAPIs
import Security

// The permissions that requests about topics need.

/// Describe on each topic, and Create on it or on the cluster to have it created.
extension MetadataRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}

/// Describe on each topic.
extension DescribeTopicPartitionsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}

extension Access {
    /// The denial of the first topic on which the operation is not allowed.
    func denial(of operation: AclOperation, onTopics topics: [String]) -> Denial? {
        for topic in topics {
            if let denial = denial(of: operation, on: .topic(topic)) { return denial }
        }
        return nil
    }

    /// Create on the cluster stands for Create on every topic.
    func denial(ofCreating topic: String) -> Denial? {
        allows(.create, on: .cluster) ? nil : denial(of: .create, on: .topic(topic))
    }
}

/// Create on each topic or on the cluster, and DescribeConfigs on a topic to receive its settings.
///
/// A topic with `iceberg.mode` also needs Read.
extension CreateTopicsRequest: AdministrativeRequest {
    private typealias Result = CreateTopicsResponse.CreatableTopicResult

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.topics, CreateTopicsResponse(), results: \.topics, oncePer: \.name) { topic in
            let isTable = topic.configs.contains {
                TableSettings.exports(key: $0.name, value: $0.value)
            }
            guard
                let denial = access.denial(ofCreating: topic.name)
                    ?? (isTable ? access.denial(of: .read, on: .topic(topic.name)) : nil)
            else { return nil }
            var refused = Result()
            refused.name = topic.name
            (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
            return refused
        }
        .filtering(self) { response in
            guard version >= 5 else { return }
            for (index, topic) in response.topics.enumerated()
            where topic.errorCode == 0 && !access.allows(.describeConfigs, on: .topic(topic.name)) {
                var hidden = Result()
                (hidden.name, hidden.topicId) = (topic.name, topic.topicId)
                hidden.errorMessage = topic.errorMessage
                hidden.topicConfigErrorCode = ErrorCode.topicAuthorizationFailed.rawValue
                response.topics[index] = hidden
            }
        }
    }

    package func changes(_ response: CreateTopicsResponse) -> [AdministrativeChange] {
        guard !validateOnly else { return [] }
        return response.topics.map { .init("topic:\($0.name)", "create", code: $0.errorCode) }
    }
}

/// Delete on each topic or on the cluster; which error a refusal has depends on Describe.
extension DeleteTopicsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }

    package func changes(_ response: DeleteTopicsResponse) -> [AdministrativeChange] {
        response.responses.compactMap { result in
            result.name.map { .init("topic:\($0)", "delete", code: result.errorCode) }
        }
    }
}

/// Alter on each topic.
extension CreatePartitionsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.topics, CreatePartitionsResponse(), results: \.results, oncePer: \.name) {
            guard let denial = access.denial(of: .alter, on: .topic($0.name)) else { return nil }
            var refused = CreatePartitionsResponse.CreatePartitionsTopicResult()
            refused.name = $0.name
            (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
            return refused
        }
    }

    package func changes(_ response: CreatePartitionsResponse) -> [AdministrativeChange] {
        guard !validateOnly else { return [] }
        return zip(topics.distinct(by: \.name), response.results).map { topic, result in
            .init(
                "topic:\(topic.name)",
                "grow to \(topic.count) partitions",
                code: result.errorCode
            )
        }
    }
}
