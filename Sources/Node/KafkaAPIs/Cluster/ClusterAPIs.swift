import ControlPlane
import NodeCore
import RecordAPIs

extension SupportedAPIs {
    static let clusterAPIs: [API] = [
        API {
            // With the produce proxy, all nodes may advertise one address.
            let (cache, servesAnyNode) = ($0.cache, $0.proxy != nil)
            return ApiVersionsHandler(
                published: cache.published,
                supportedLevel: $0.levels.supported
            ) { cluster, node in
                cluster == cache.clusterID && (node == cache.nodeID || servesAnyNode)
            }
        },
        API {
            DescribeClusterHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                isolation: $0.isolation,
                barrier: $0.barrier,
                transactions: $0.transactions,
                adminURL: $0.settings.adminURL,
                schemaRegistryURL: $0.settings.schemaRegistryURL
            )
        },
        API { AlterReplicaLogDirsHandler(cache: $0.cache, dataDisk: $0.dataDisk) },
        API { DescribeLogDirsHandler(cache: $0.cache, dataDisk: $0.dataDisk) },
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
        API {
            AlterPartitionReassignmentsHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                balancer: $0.balancer
            )
        },
        API { ListPartitionReassignmentsHandler(metadata: $0.metadata) },
        API { UnregisterBrokerHandler(metadata: $0.metadata, removal: $0.removal) },
        API { UpdateFeaturesHandler(cache: $0.cache, metadata: $0.metadata) },
    ]
}
