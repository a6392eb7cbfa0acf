import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// Describes the cluster, its topics and their partitions, as Confluent's proxy does.
struct MetadataRoutes {
    private typealias Partition = MetadataResponse.MetadataResponsePartition

    let call: ProxyCall

    func respond() async throws -> AdminResponse {
        switch call.path.route {
        case .root: return .v2(.object([:]))
        case .brokers:
            let brokers = try await call.client.metadata().brokers.map(\.nodeId).sorted()
            return .v2(.object(["brokers": .array(brokers.map { .integer($0) })]))
        case .topics:
            let (image, access) = (call.node.cluster.image, call.access(.metadata))
            return try await call.work {
                let visible = image.sortedTopics.filter {
                    !$0.isInternal && access.isVisible($0.name)
                }
                return .v2(.array(visible.map { .string($0.name) }))
            }
        case .clusters:
            let list: JSONValue = .object([
                "kind": .string("KafkaClusterList"),
                "metadata": .object(["self": .string("\(call.baseURL)/v3/clusters"), "next": .null]
                ),
                "data": .array([cluster]),
            ])
            return .json(list)
        case .cluster:
            try call.requireClusterID()
            return .json(cluster)
        default: return .v2(try await describe(call.topic(call.path.topic, for: .describe)))
        }
    }

    private var cluster: JSONValue {
        let id = call.node.cache.clusterID
        return .object([
            "kind": .string("KafkaCluster"),
            "metadata": .object([
                "self": .string("\(call.baseURL)/v3/clusters/\(id)"),
                "resource_name": .string("crn:///kafka=\(id)"),
            ]),
            "cluster_id": .string(id),
        ])
    }

    private func describe(_ topic: MetadataImage.Topic) async throws -> JSONValue {
        if call.path.route == .offsets {
            let partition = try call.partition(of: topic)
            let start = try await call.offsets(.earliest, of: [partition])[partition]
            let end = try await OffsetLookup(.latest, in: call.client).offsets(of: [partition])[
                partition
            ]
            return .object(["beginning_offset": .optional(start), "end_offset": .optional(end)])
        }
        let partitions = try await call.client.metadata(of: [topic.name]).topic(topic.name)
            .partitions
        switch call.path.route {
        case .partition:
            let index = try call.partition(of: topic).partition
            return partitions.first { $0.partitionIndex == index }.map(Self.json) ?? .null
        case .partitions: return .array(partitions.map(Self.json))
        default:
            return .object([
                "name": .string(topic.name), "configs": try await configs(of: topic),
                "partitions": .array(partitions.map(Self.json)),
            ])
        }
    }

    /// Null for a caller who may not see them.
    private func configs(of topic: MetadataImage.Topic) async throws -> JSONValue {
        guard call.access(.describeConfigs).allows(.describeConfigs, on: .topic(topic.name)),
            let result = try await call.client.send(DescribeConfigsRequest(.topic, [topic.name]))
                .results.first
        else { return .null }
        try ClientError.check(result.errorCode, "topic \(topic.name)", message: result.errorMessage)
        return .object(result.configs.map { ($0.name, .optional($0.value?.wireText)) })
    }

    private static func json(of partition: Partition) -> JSONValue {
        let replicas = partition.replicaNodes.map { id -> JSONValue in
            .object([
                "broker": .integer(id), "leader": .bool(id == partition.leaderId),
                "in_sync": .bool(partition.isrNodes.contains(id)),
            ])
        }
        return .object([
            "partition": .integer(partition.partitionIndex), "leader": .integer(partition.leaderId),
            "replicas": .array(replicas),
        ])
    }
}

extension ProxyCall {
    func requireClusterID() throws(ProxyError) {
        guard path.cluster != node.cache.clusterID else { return }
        throw ProxyError(
            .noRoute,
            "this cluster's id is \(node.cache.clusterID), not \(path.cluster.quotedInput)"
        )
    }
}
