import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security

/// DescribeCluster: the cluster's id and its brokers.
struct DescribeClusterHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    private static let brokerEndpoints: Int8 = 1
    private static let controllerEndpoints: Int8 = 2

    let cache: MetadataCache
    let metadata: MetadataService
    let isolation: NodeIsolation?
    let barrier: WriteBarrier
    let transactions: TransactionService
    let adminURL: String?
    let schemaRegistryURL: String?

    func handle(
        _ request: DescribeClusterRequest,
        _ context: RequestContext
    ) async -> DescribeClusterResponse? {
        var response = DescribeClusterResponse()
        guard request.endpointType == Self.brokerEndpoints else {
            let isKnown = request.endpointType == Self.controllerEndpoints
            let code: ErrorCode = isKnown ? .mismatchedEndpointType : .unsupportedEndpointType
            response.errorCode = code.rawValue
            response.errorMessage =
                "this listener serves brokers' endpoints only; connect with bootstrap.servers"
            return response
        }
        let metadataLeader = await metadata.leader
        let addresses = ClientAddresses(for: context.client, in: cache)
        let brokers =
            request.includeFencedBrokers ? cache.image.brokers : cache.brokersForClients(isolation)
        response.clusterId = cache.clusterID
        response.brokers = brokers.compactMap { known in
            guard let address = addresses.address(of: known.id) else { return nil }
            var node = DescribeClusterResponse.DescribeClusterBroker()
            node.brokerId = known.id.rawValue
            node.host = address.host
            node.port = Int32(address.port)
            node.rack = known.rack
            node.isFenced = known.isFenced && request.includeFencedBrokers
            return node
        }
        response.controllerId =
            cache.controller(
                among: response.brokers.map { NodeID($0.brokerId) },
                leader: metadataLeader,
                isolation
            ).rawValue
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = context.access.authorizedOperationsOnCluster
        }
        if request.unknownTaggedFields.contains(where: { $0.tag == PrivateTag.nodeDetails }) {
            let details = ByteSlice(nodeDetails(addresses.image).text)
            response.unknownTaggedFields = [TaggedField(tag: PrivateTag.nodeDetails, data: details)]
        }
        if let asked = request.unknownTaggedFields.first(where: { $0.tag == PrivateTag.cutOver }) {
            let details = ByteSlice(await cutOverDetails(asked.data, context.access).text)
            response.unknownTaggedFields.append(TaggedField(tag: PrivateTag.cutOver, data: details))
        }
        return response
    }

    /// Covers only the resources that the client may describe.
    private func cutOverDetails(_ asked: ByteSlice, _ access: Access) async -> JSONValue {
        let image = cache.image
        let topics = Set(
            String(decoding: asked.array, as: UTF8.self).split(separator: ",").map(String.init)
        )
        var isStopped = false
        if !topics.isEmpty, topics.allSatisfy({ image.topic($0) != nil && access.isVisible($0) }) {
            let enforcesAcls = metadata.authorizer.enforcesAcls
            isStopped = await barrier.hasStoppedWriters(of: topics, enforcesAcls: enforcesAcls)
            if isStopped { isStopped = await !owesMarkers(to: topics) }
        }
        let links = access.allows(.describe, on: .cluster) ? image.links.all : []
        return .object([
            "writers_stopped": .bool(isStopped),
            "links": .array(links.filter { $0.state != .promoted }.map { .string($0.name) }),
        ])
    }

    /// A transaction that has added a partition writes a marker there, even if its records were denied.
    private func owesMarkers(to topics: Set<String>) async -> Bool {
        let found = await transactions.readAll { shard in
            shard.transactions.contains { $1.partitions.contains { topics.contains($0.topic) } }
        }
        return found?.contains(true) ?? true
    }

    private func nodeDetails(_ image: MetadataImage) -> JSONValue {
        .object([
            "cluster_uuid": .optional(image.clusterUUID?.description),
            "raft_addresses": .array(image.brokers.map { .string("\($0.registration.raft)") }),
            "admin_url": .optional(adminURL),
            "schema_registry_url": .optional(schemaRegistryURL),
        ])
    }
}
