import ControlPlane
import NodeCore
import RecordAPIs

extension SupportedAPIs {
    static let clusterAPIs: [API] = [
        API {
            ApiVersionsHandler(published: $0.cache.published, supportedLevel: $0.levels.supported)
        },
        API {
            DescribeClusterHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                isolation: $0.isolation,
                adminURL: $0.settings.adminURL,
                schemaRegistryURL: $0.settings.schemaRegistryURL
            )
        },
        API { AlterReplicaLogDirsHandler(cache: $0.cache) },
        API { DescribeLogDirsHandler(cache: $0.cache) },
        API { DescribeQuorumHandler(cache: $0.cache, metadata: $0.metadata) },
        API {
            ElectLeadersHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                moves: $0.moves,
                survivors: $0.survivors,
                clock: $0.clock
            )
        },
        API { AlterPartitionReassignmentsHandler(cache: $0.cache, metadata: $0.metadata) },
        API { ListPartitionReassignmentsHandler(metadata: $0.metadata) },
        API { UnregisterBrokerHandler(metadata: $0.metadata, removal: $0.removal) },
        API { UpdateFeaturesHandler(cache: $0.cache, metadata: $0.metadata) },
    ]
}
