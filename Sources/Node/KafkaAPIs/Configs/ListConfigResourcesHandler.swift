import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import Platform
import RecordAPIs

/// ListConfigResources: the resources that DescribeConfigs can describe (KIP-1142).
///
/// Version 0 asks for client metrics subscriptions.
struct ListConfigResourcesHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    let cache: MetadataCache
    let isolation: NodeIsolation?

    func handle(
        _ request: ListConfigResourcesRequest,
        _ context: RequestContext
    ) async -> ListConfigResourcesResponse? {
        var response = ListConfigResourcesResponse()
        let asked: Set<Int8> =
            context.apiVersion > 0
            ? Set(request.resourceTypes) : [ConfigResourceType.clientMetrics.rawValue]
        guard asked.allSatisfy({ ConfigResourceType(rawValue: $0) != nil }) else {
            response.errorCode = ErrorCode.unsupportedVersion.rawValue
            return response
        }
        for kind in ConfigResourceType.allCases
        where asked.isEmpty || asked.contains(kind.rawValue) {
            response.configResources += names(of: kind).map { name in
                var resource = ListConfigResourcesResponse.ConfigResource()
                resource.resourceName = name
                resource.resourceType = kind.rawValue
                return resource
            }
        }
        return response
    }

    private func names(of kind: ConfigResourceType) -> [String] {
        switch kind {
        case .topic: cache.image.sortedTopics.map(\.name)
        case .broker, .brokerLogger: cache.brokersForClients(isolation).map { $0.id.description }
        case .clientMetrics: cache.image.entityConfigs.clientMetrics.keys.sorted()
        case .group: cache.image.entityConfigs.configuredGroups
        }
    }
}
