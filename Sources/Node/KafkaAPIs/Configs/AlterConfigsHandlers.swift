import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs
import Security

/// IncrementalAlterConfigs: changes single keys (KIP-339).
struct IncrementalAlterConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    let cache: MetadataCache
    let metadata: MetadataService
    let stores: (any DynamicStores)?
    let queues: QueueChecks

    func handle(
        _ request: IncrementalAlterConfigsRequest,
        _ context: RequestContext
    ) async -> IncrementalAlterConfigsResponse? {
        let outcomes = await ConfigChanges(
            cache: cache,
            metadata: metadata,
            stores: stores,
            queues: queues,
            validateOnly: request.validateOnly,
            context: context
        )
        .apply(request.resources.map(Self.change))
        var response = IncrementalAlterConfigsResponse()
        response.responses = zip(request.resources, outcomes).map { resource, outcome in
            var result = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            result.errorCode = outcome.code.rawValue
            result.errorMessage = outcome.message
            return result
        }
        return response
    }

    static func change(
        _ resource: IncrementalAlterConfigsRequest.AlterConfigsResource
    ) -> ConfigChanges.Change {
        .init(
            resource: .init(type: resource.resourceType, name: resource.resourceName),
            keys: resource.configs.map {
                .init(name: $0.name, operation: $0.configOperation, value: $0.value)
            },
            otherKeys: .kept
        )
    }
}

/// AlterConfigs: what is given takes the place of all that was set.
struct AlterConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    let cache: MetadataCache
    let metadata: MetadataService
    let stores: (any DynamicStores)?
    let queues: QueueChecks

    func handle(
        _ request: AlterConfigsRequest,
        _ context: RequestContext
    ) async -> AlterConfigsResponse? {
        let outcomes = await ConfigChanges(
            cache: cache,
            metadata: metadata,
            stores: stores,
            queues: queues,
            validateOnly: request.validateOnly,
            context: context
        )
        .apply(request.resources.map(Self.change))
        var response = AlterConfigsResponse()
        response.responses = zip(request.resources, outcomes).map { resource, outcome in
            var result = AlterConfigsResponse.AlterConfigsResourceResponse()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            result.errorCode = outcome.code.rawValue
            result.errorMessage = outcome.message
            return result
        }
        return response
    }

    static func change(
        _ resource: AlterConfigsRequest.AlterConfigsResource
    ) -> ConfigChanges.Change {
        .init(
            resource: .init(type: resource.resourceType, name: resource.resourceName),
            keys: resource.configs.map {
                .init(
                    name: $0.name,
                    operation: ConfigChanges.Operation.set.rawValue,
                    value: $0.value
                )
            },
            otherKeys: .deleted
        )
    }
}
