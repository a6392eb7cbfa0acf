import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Security
import ServerDefaults

/// Creates a topic and waits until its partitions can be used.
package final class TopicCreator: Sendable {
    private let cache: MetadataCache
    private let metadata: MetadataService
    private let settings: BrokerSettings

    init(cache: MetadataCache, metadata: MetadataService, settings: BrokerSettings) {
        self.cache = cache
        self.metadata = metadata
        self.settings = settings
    }

    var defaultPartitions: Int { Int(settings.options.defaultPartitions) }

    /// Creates a topic with the defaults; without a client, for the node itself.
    package func createOnDemand(
        _ name: String,
        for client: ClientIdentity? = nil
    ) async throws(MetadataError) {
        var topic = NewTopic(name: name)
        if let partitions = coordinatorPartitions(of: name) {
            topic.partitions = partitions
            topic.configs = [
                ("retention.bytes", "-1"), ("retention.ms", "-1"),
                // The log below a snapshot is deleted in whole segments.
                ("segment.bytes", "16777216"),
            ]
        }
        _ = try await create(topic, for: client)
    }

    /// `nil` for a topic that is no coordinator's log.
    private func coordinatorPartitions(of name: String) -> Int32? {
        switch InternalTopic(rawValue: name) {
        case .consumerOffsets: settings.options.offsetsPartitions
        case .transactionState: settings.options.transactionPartitions
        case .clusterMetadata, nil: nil
        }
    }

    /// A coordinator's log does not follow a low default: the clients of every topic depend on it.
    private func replicationFactor(of topic: NewTopic) -> Int16 {
        guard let own = InternalTopic(rawValue: topic.name), topic.replicationFactor == -1,
            topic.assignments.isEmpty
        else { return topic.replicationFactor }
        let image = cache.image
        let nodes = max(image.brokers.count, settings.configuredNodes)
        let least = min(nodes, settings.protection.replicas(of: own, in: image))
        return least > settings.defaultReplicationFactor ? Int16(clamping: least) : -1
    }

    /// Returns the created topic; with `validateOnly`, the topic that would have been created.
    func create(
        _ topic: NewTopic,
        validateOnly: Bool = false,
        for client: ClientIdentity?
    ) async throws(MetadataError) -> MetadataResult.TopicOutcome {
        await metadata.waitForFellowNodes()
        let asked = MetadataCommand.TopicCreation(
            id: await metadata.newTopicID(),
            name: topic.name,
            partitions: topic.partitions,
            replicationFactor: replicationFactor(of: topic),
            assignments: topic.assignments,
            configs: topic.configs.map { .init($0.key, $0.value) }
        )
        let response = try await metadata.write(
            MetadataCommand(.createTopics([asked], validateOnly: validateOnly)),
            for: client
        )
        guard case .topics(let made) = response, made.count == 1 else { throw response.failure }
        guard made[0].outcome.code == .none else { throw MetadataError(made[0].outcome) }
        if !validateOnly, let topic = cache.image.topic(topic.name) {
            await cache.waitForLeaders(of: topic)
        }
        return made[0]
    }
}
