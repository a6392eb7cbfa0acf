import ClusterMetadata
import KafkaAPIs
import Links
import NodeCore
import ShareDelivery

extension LinkService {
    /// Creates the control plane of links; call ``start(calls:gate:)`` next.
    init(
        _ boot: NodeBoot,
        _ partitions: PartitionLayer,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer,
        _ clients: ClientLayer
    ) {
        self.init(
            settings: boot.settings.links,
            staticConfigs: boot.settings.broker.brokerConfigs,
            cluster: control.cluster,
            cache: control.cache,
            mirrors: partitions.mirrors,
            positions: PositionImporter(
                cluster: control.cluster,
                groups: coordination.groups,
                shares: coordination.shares.state,
                topics: clients.apis.creator
            ),
            mirroredPositions: MirroredPositionServer(
                cluster: control.cluster,
                groups: coordination.groups,
                topics: clients.apis.creator
            ),
            metrics: boot.metrics
        )
    }
}

extension TopicCreator: OnDemandTopics {
    package func create(_ topic: InternalTopic) async throws(MetadataError) {
        try await createOnDemand(topic.rawValue)
    }
}
