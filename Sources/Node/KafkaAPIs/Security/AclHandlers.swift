import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security

/// DescribeAcls: the ACLs that match a filter, by resource.
struct DescribeAclsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    private struct ResourceKey: Hashable {
        let type: ResourceType
        let name: String
        let pattern: AclBinding.Pattern
    }

    let store: SecurityStore

    func handle(
        _ request: DescribeAclsRequest,
        _ context: RequestContext
    ) async -> DescribeAclsResponse? {
        var response = DescribeAclsResponse()
        do throws(MetadataError) {
            if let disabled = store.aclRefusal { throw disabled }
            let filter = try AclFilter(
                resourceType: request.resourceTypeFilter,
                resourceName: request.resourceNameFilter,
                pattern: request.patternTypeFilter,
                principal: request.principalFilter,
                host: request.hostFilter,
                operation: request.operation,
                permission: request.permissionType
            )
            response.errorMessage = nil
            response.resources = await store.read {
                Self.resources(of: $0.acls.filter(filter.matches))
            }
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
        }
        return response
    }

    private static func resources(
        of bindings: [AclBinding]
    ) -> [DescribeAclsResponse.DescribeAclsResource] {
        var resources: [DescribeAclsResponse.DescribeAclsResource] = []
        var indices: [ResourceKey: Int] = [:]
        for binding in bindings {
            let key = ResourceKey(
                type: binding.resourceType,
                name: binding.resourceName,
                pattern: binding.pattern
            )
            let index = indices[key] ?? resources.count
            if index == resources.count {
                var resource = DescribeAclsResponse.DescribeAclsResource()
                resource.resourceType = key.type.rawValue
                resource.resourceName = key.name
                resource.patternType = key.pattern.rawValue
                resources.append(resource)
                indices[key] = index
            }
            var acl = DescribeAclsResponse.AclDescription()
            acl.principal = binding.principal.description
            acl.host = binding.host
            acl.operation = binding.operation.rawValue
            acl.permissionType = binding.permission.rawValue
            resources[index].acls.append(acl)
        }
        return resources
    }
}

/// CreateAcls: adds ACLs; one that exists already counts as created.
struct CreateAclsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    let store: SecurityStore

    func handle(
        _ request: CreateAclsRequest,
        _ context: RequestContext
    ) async -> CreateAclsResponse? {
        let count = request.creations.count
        let outcomes =
            if let refusal = store.aclRefusal ?? MetadataChanges.excess(count, of: "ACLs") {
                MetadataChanges.refusal(refusal, count: count)
            } else {
                await store.commit(
                    request.creations.map(Self.change),
                    for: context.identity
                )
            }
        var response = CreateAclsResponse()
        response.results = outcomes.map { outcome in
            var result = CreateAclsResponse.AclCreationResult()
            (result.errorCode, result.errorMessage) = (outcome.code.rawValue, outcome.message)
            return result
        }
        return response
    }

    private static func change(_ creation: CreateAclsRequest.AclCreation) -> SecurityStore.Change {
        SecurityStore.Change { () throws(MetadataError) in
            let binding = try AclBinding(
                resourceType: creation.resourceType,
                resourceName: creation.resourceName,
                pattern: creation.resourcePatternType,
                principal: creation.principal,
                host: creation.host,
                operation: creation.operation,
                permission: creation.permissionType
            )
            // Kafka 4.4 can match ranges of addresses (KIP-1276). Here such a denial would not hold.
            guard binding.permission == .allow || !binding.host.contains("/") else {
                throw MetadataError(
                    .invalidRequest,
                    "a range of addresses matches no client; deny each address, or allow only"
                        + " the others"
                )
            }
            return [.acl(binding)]
        }
    }
}

/// DeleteAcls: removes the ACLs that match each filter, and returns them.
///
/// The command names the ACLs, not the filters. So a retry after a leader change removes no ACL that
/// was created since, and the response still lists what the first attempt removed.
struct DeleteAclsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    private typealias Matches = Result<[AclBinding], MetadataError>

    let store: SecurityStore

    func handle(
        _ request: DeleteAclsRequest,
        _ context: RequestContext
    ) async -> DeleteAclsResponse? {
        let count = request.filters.count
        var response = DeleteAclsResponse()
        do throws(MetadataError) {
            if let refusal = store.aclRefusal ?? MetadataChanges.excess(count, of: "filters") {
                throw refusal
            }
            let acls = try await store.currentImage().acls
            let matches = try await store.worker.run {
                Self.match(request.filters, in: acls.all)
            }.get()
            let outcomes = await store.commit(
                matches.map { $0.map { $0.map { .removeAcl($0) } } },
                for: context.identity
            )
            response.filterResults = zip(outcomes, matches).map { outcome, matches in
                Self.result(outcome, removed: outcome == .done ? (try? matches.get()) ?? [] : [])
            }
        } catch {
            response.filterResults = MetadataChanges.refusal(error, count: count).map {
                Self.result($0, removed: [])
            }
        }
        return response
    }

    /// Too many matches fail the whole request, as in Kafka: a partial removal is easily missed.
    private static func match(
        _ filters: [DeleteAclsRequest.DeleteAclsFilter],
        in acls: [AclBinding]
    ) -> Result<[Matches], MetadataError> {
        var (all, total): ([Matches], Int) = ([], 0)
        for asked in filters {
            let matches = Matches { () throws(MetadataError) in
                let filter = try AclFilter(
                    resourceType: asked.resourceTypeFilter,
                    resourceName: asked.resourceNameFilter,
                    pattern: asked.patternTypeFilter,
                    principal: asked.principalFilter,
                    host: asked.hostFilter,
                    operation: asked.operation,
                    permission: asked.permissionType
                )
                return acls.filter(filter.matches)
            }
            all.append(matches)
            total += (try? matches.get().count) ?? 0
            guard total <= MetadataChanges.maxItems else {
                return .failure(
                    .init(
                        .invalidRequest,
                        "the filters match more than \(MetadataChanges.maxItems) ACLs, and none was"
                            + " removed; use narrower filters in several requests"
                    )
                )
            }
        }
        return .success(all)
    }

    private static func result(
        _ outcome: MetadataResult.Outcome,
        removed: [AclBinding]
    ) -> DeleteAclsResponse.DeleteAclsFilterResult {
        var result = DeleteAclsResponse.DeleteAclsFilterResult()
        (result.errorCode, result.errorMessage) = (outcome.code.rawValue, outcome.message)
        result.matchingAcls = removed.map { binding in
            var acl = DeleteAclsResponse.DeleteAclsMatchingAcl()
            acl.errorMessage = nil
            acl.resourceType = binding.resourceType.rawValue
            acl.resourceName = binding.resourceName
            acl.patternType = binding.pattern.rawValue
            acl.principal = binding.principal.description
            acl.host = binding.host
            acl.operation = binding.operation.rawValue
            acl.permissionType = binding.permission.rawValue
            return acl
        }
        return result
    }
}

extension SecurityStore {
    /// As in Kafka, a node that does not enforce ACLs does not serve their APIs.
    fileprivate var aclRefusal: MetadataError? {
        guard !metadata.authorizer.enforcesAcls else { return nil }
        return .init(.securityDisabled, "this node has no access control; set authorization.enable")
    }
}
