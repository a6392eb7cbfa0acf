import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security
import ServerDefaults

/// CreateTopics: responds once the topics' partitions have leaders.
struct CreateTopicsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...7

    let cache: MetadataCache
    let creator: TopicCreator
    let settings: BrokerSettings
    let quotas: ClientQuotas

    func handle(
        _ request: CreateTopicsRequest,
        _ context: RequestContext
    ) async -> CreateTopicsResponse? {
        let topics = request.topics.distinct(by: \.name)
        var outcomes: [MetadataResult.TopicOutcome] = []
        var quota = MutationQuota(quotas, for: context, strictVersion: 6)
        if let excess = excess(of: topics) {
            outcomes = MetadataChanges.refusal(excess, count: topics.count).map { .init($0) }
        } else {
            let repeated = request.topics.map(\.name).repeated
            for topic in topics {
                do throws(MetadataError) {
                    guard !repeated.contains(topic.name) else {
                        throw .init(.invalidRequest, "the topic is named twice")
                    }
                    let isNew = !request.validateOnly && cache.image.topic(topic.name) == nil
                    let count = isNew ? min(partitionCount(of: topic), settings.maxPartitions) : 0
                    let made = try await quota.spend(count) { () async throws(MetadataError) in
                        try await create(
                            topic,
                            validateOnly: request.validateOnly,
                            for: context.identity
                        )
                    }
                    outcomes.append(made)
                } catch {
                    outcomes.append(.init(error.outcome))
                }
            }
        }
        // Built after the last suspension: the configurations are the bulk of the response.
        var response = CreateTopicsResponse()
        response.throttleTimeMs = quota.reportThrottleTime()
        response.topics = zip(topics, outcomes).map { topic, made in
            var result = CreateTopicsResponse.CreatableTopicResult()
            result.name = topic.name
            result.errorCode = made.outcome.code.rawValue
            result.errorMessage = made.outcome.message
            result.topicId = made.id
            result.numPartitions = made.partitions
            result.replicationFactor = made.replicationFactor
            if made.outcome.code == .none && context.apiVersion >= 5 {
                result.configs = configs(of: topic)
            }
            return result
        }
        return response
    }

    private func partitionCount(of topic: CreateTopicsRequest.CreatableTopic) -> Int {
        guard topic.assignments.isEmpty else { return topic.assignments.count }
        return Int(
            topic.numPartitions == -1 ? settings.options.defaultPartitions : topic.numPartitions
        )
    }

    private func excess(of topics: [CreateTopicsRequest.CreatableTopic]) -> MetadataError? {
        let counts = topics.map(partitionCount)
        return MetadataChanges.excess(topics.count, of: "topics")
            ?? MetadataChanges.excess(partitions: counts, limit: settings.maxPartitions)
    }

    private func create(
        _ asked: CreateTopicsRequest.CreatableTopic,
        validateOnly: Bool,
        for client: ClientIdentity
    ) async throws(MetadataError) -> MetadataResult.TopicOutcome {
        let assignments = asked.assignments.sorted { $0.partitionIndex < $1.partitionIndex }
        guard assignments.enumerated().allSatisfy({ Int32($0.offset) == $0.element.partitionIndex })
        else {
            throw .init(.invalidReplicaAssignment, "assignments must name partitions 0, 1, 2, …")
        }
        let topic = NewTopic(
            name: asked.name,
            partitions: asked.numPartitions,
            replicationFactor: asked.replicationFactor,
            assignments: assignments.map { $0.brokerIds.map(NodeID.init(_:)) },
            configs: asked.configs.map { ($0.name, $0.value) }
        )
        return try await creator.create(
            topic,
            validateOnly: validateOnly,
            for: client
        )
    }

    /// Like Kafka, gives the topic's own values as the request spelled them.
    private func configs(
        of topic: CreateTopicsRequest.CreatableTopic
    ) -> [CreateTopicsResponse.CreatableTopicConfigs] {
        let overrides: [String: String] = topic.configs.reduce(into: [:]) { $0[$1.name] = $1.value }
        let lookup = ConfigurationLookup(
            topic: overrides,
            on: cache.nodeID,
            in: cache.image,
            staticBroker: settings.brokerConfigs
        )
        let path = ReplicationPath(of: topic.name, lookup, at: cache.image.featureLevel)
        return TopicConfigurationKey.listed(for: overrides, path: path).map { key in
            let layer = lookup.layers(of: key)[0]
            var entry = CreateTopicsResponse.CreatableTopicConfigs()
            entry.name = key.name
            entry.value = layer.value
            entry.configSource = layer.source.rawValue
            return entry
        }
    }
}
