import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import SchemaRegistry

/// Finds, adopts and creates `_schemas`.
struct SchemasTopicOwner: Sendable {
    let metadata: MetadataService
    /// Only a node with `schema.registry.addr` takes the topic over.
    let adopts: Bool
    let configuredNodes: Int

    /// The topic if it is the registry's by now; `nil` if the registry has no log yet.
    ///
    /// With `confirms`, `nil` is not due to metadata that is behind.
    func find(confirms: Bool) async throws(RegistryError) -> MetadataImage.Topic? {
        var topic = metadata.image.topic(SchemasTopic.name)
        if topic?.holdsSchemas != true, confirms {
            do {
                topic = try await metadata.linearizableImage().topic(SchemasTopic.name)
            } catch {
                throw RegistryError(.noLeader, "The metadata cannot be read: \(error.message)")
            }
        }
        guard topic != nil || metadata.image.restore?.stage != .metadata else {
            throw RegistryError(.noLeader, "The cluster is being restored; retry.")
        }
        guard let topic, topic.holdsSchemas || adopts else { return nil }
        guard topic.partitions.count == 1 else {
            throw RegistryError(
                .store,
                "\(SchemasTopic.name) has \(topic.partitions.count) partitions and must have one; "
                    + "delete it if it holds no schemas."
            )
        }
        guard !topic.holdsSchemas else { return topic }
        let claim = MetadataCommand.ConfigAlteration(SchemasTopic.key, .set("true"))
        do {
            try await metadata.write(
                MetadataCommand(.alterTopicConfigs(topic: topic.name, [claim], validateOnly: false))
            ).requireDone()
        } catch {
            throw RegistryError(.store, "\(topic.name) cannot be adopted: \(error.message)")
        }
        return topic
    }

    /// Creates the topic at the first write, so that until then a link can mirror it.
    func create() async throws(RegistryError) {
        guard adopts else {
            throw RegistryError(.notPermitted, "The registry is off; set schema.registry.addr.")
        }
        await metadata.waitForFellowNodes()
        let nodes = max(configuredNodes, metadata.image.brokers.count { !$0.isDraining })
        let topic = MetadataCommand.TopicCreation(
            id: await metadata.newTopicID(),
            name: SchemasTopic.name,
            partitions: 1,
            replicationFactor: nodes >= 3 ? 3 : -1,
            configs: [
                .init("cleanup.policy", "compact"), .init("max.message.bytes", "8388608"),
                .init(SchemasTopic.key, "true"),
            ]
        )
        do throws(MetadataError) {
            let response = try await metadata.write(
                MetadataCommand(.createTopics([topic], validateOnly: false))
            )
            guard case .topics(let made) = response, let outcome = made.first?.outcome else {
                throw response.failure
            }
            guard [.none, .topicAlreadyExists].contains(outcome.code) else {
                throw MetadataError(outcome)
            }
        } catch {
            throw RegistryError(.store, "\(topic.name) cannot be created: \(error.message)")
        }
    }
}
