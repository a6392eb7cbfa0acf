import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs
import Security

/// Handles AlterConfigs and IncrementalAlterConfigs.
struct ConfigChangeHandler<Request: ConfigChangeRequest>: RequestHandler {
    static var versions: ClosedRange<Int16> { Request.handledVersions }
    let cache: MetadataCache
    let metadata: MetadataService
    let stores: (any DynamicStores)?
    let queues: QueueChecks

    func handle(_ request: Request, _ context: RequestContext) async -> Request.Response? {
        let changes = request.resources.map(Request.change)
        let outcomes = await ConfigChanges(
            cache: cache,
            metadata: metadata,
            stores: stores,
            queues: queues,
            validateOnly: request.validateOnly,
            context: context
        )
        .apply(changes)
        var response = Request.Response()
        response.responses = zip(changes, outcomes).map {
            .init($0.resource, code: $1.code.rawValue, message: $1.message)
        }
        return response
    }
}

/// A request that changes configurations; the two APIs differ only in what an entry means.
protocol ConfigChangeRequest: AdministrativeRequest where Response: ConfigChangeResponse {
    associatedtype Resource
    static var handledVersions: ClosedRange<Int16> { get }
    var resources: [Resource] { get set }
    var validateOnly: Bool { get }
    static func change(_ resource: Resource) -> ConfigChanges.Change
}

protocol ConfigChangeResponse {
    associatedtype ResourceResult: ConfigResult
    var responses: [ResourceResult] { get set }
    init()
}

extension IncrementalAlterConfigsResponse: ConfigChangeResponse {}
extension AlterConfigsResponse: ConfigChangeResponse {}

/// IncrementalAlterConfigs changes single keys (KIP-339).
extension IncrementalAlterConfigsRequest: ConfigChangeRequest {
    static let handledVersions: ClosedRange<Int16> = 0...1

    static func change(_ resource: AlterConfigsResource) -> ConfigChanges.Change {
        .init(
            resource: .init(type: resource.resourceType, name: resource.resourceName),
            keys: resource.configs.map {
                .init(name: $0.name, operation: $0.configOperation, value: $0.value)
            },
            otherKeys: .kept
        )
    }
}

/// AlterConfigs sets the given keys, and deletes all others.
extension AlterConfigsRequest: ConfigChangeRequest {
    static let handledVersions: ClosedRange<Int16> = 0...2

    static func change(_ resource: AlterConfigsResource) -> ConfigChanges.Change {
        let set = ConfigChanges.Operation.set.rawValue
        return .init(
            resource: .init(type: resource.resourceType, name: resource.resourceName),
            keys: resource.configs.map { .init(name: $0.name, operation: set, value: $0.value) },
            otherKeys: .deleted
        )
    }
}
