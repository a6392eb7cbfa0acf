import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// The ACLs of a source.
struct SourceAcls: Sendable {
    /// Without the fences of cut-overs.
    var known: [AclBinding]
    /// The ACLs with a resource, a pattern, an operation or a principal that does not exist here.
    var unknown: [(principal: String, isGrant: Bool)] = []

    init(_ listed: [AclBinding]) {
        let fences = FenceAcls.among(listed)
        known = listed.filter { !fences.contains($0) }
    }
}

/// Reads a source's ACLs, quotas, users and client metrics subscriptions.
///
/// A source that lacks the API of one of them has none.
struct SourceRules: Sendable {
    let client: ClusterClient

    init(_ source: SourceCluster) { client = source.client }

    /// The link's own login, unless a certificate or a token decides it.
    var principal: Principal? { client.settings.sasl?.user.map { Principal(user: $0) } }

    /// `nil` if the source has no authorizer.
    func acls(at broker: Destination = .any) async throws(ClientError) -> SourceAcls? {
        let request = DescribeAclsRequest.all
        guard let response = try await send(request, to: broker, \.errorCode, "ACLs") else {
            return nil
        }
        var (known, unknown): ([AclBinding], [(principal: String, isGrant: Bool)]) = ([], [])
        for resource in response.resources {
            for acl in resource.acls {
                let binding = try? AclBinding(
                    resourceType: resource.resourceType,
                    resourceName: resource.resourceName,
                    pattern: resource.patternType,
                    principal: acl.principal,
                    host: acl.host,
                    operation: acl.operation,
                    permission: acl.permissionType
                )
                if let binding, (try? SecurityRecord.acl(binding).validate()) != nil {
                    known.append(binding)
                } else {
                    let isGrant = acl.permissionType == AclBinding.Permission.allow.rawValue
                    unknown.append((acl.principal, isGrant))
                }
            }
        }
        var acls = SourceAcls(known)
        acls.unknown = unknown
        return acls
    }

    /// `unknown` are the quota keys that do not exist here; returns `nil` if the source has no
    /// quotas.
    func quotas(
        at broker: Destination = .any
    ) async throws(ClientError) -> (known: [SecurityRecord], unknown: Set<String>)? {
        let request = DescribeClientQuotasRequest()
        guard let response = try await send(request, to: broker, \.errorCode, "quotas") else {
            return nil
        }
        guard let entries = response.entries else {
            throw .malformedResponse("DescribeClientQuotas without a list")
        }
        var (known, unknown): ([SecurityRecord], Set<String>) = ([], [])
        for entry in entries {
            let components = entry.entity.map { (type: $0.entityType, name: $0.entityName) }
            let entity = try? QuotaEntity(validating: components)
            for value in entry.values {
                if let entity, let key = QuotaKey(rawValue: value.key) {
                    known.append(.quota(entity, key, value.value))
                } else {
                    unknown.insert(value.key)
                }
            }
        }
        return (known, unknown)
    }

    /// The names of the stored users.
    func users() async throws(ClientError) -> [String] {
        try await users(tagged: [])?.results.filter { $0.errorCode == 0 }.map(\.user) ?? []
    }

    /// Asks for the keys unless they are the `known` ones; `nil` if the source cannot give any.
    func keys(known: UserKeys?) async throws(ClientError) -> UserKeys.Response? {
        let usesTLS = client.settings.tls != nil
        guard client.addresses.allSatisfy({ UserKeys.mayTravel(to: $0.host, usesTLS: usesTLS) })
        else { return .withheld("the link does not use TLS") }
        let field = TaggedField(tag: PrivateTag.userKeys, data: known?.digest ?? ByteSlice())
        let response = try await users(tagged: [field])
        guard let found = response?.unknownTaggedFields.first(where: { $0.tag == field.tag }) else {
            return nil
        }
        do {
            return try UserKeys.Response(found.data)
        } catch {
            throw .malformedResponse("the keys of users: \(error)")
        }
    }

    private func users(
        tagged fields: [TaggedField]
    ) async throws(ClientError) -> DescribeUserScramCredentialsResponse? {
        var request = DescribeUserScramCredentialsRequest()
        (request.users, request.unknownTaggedFields) = (nil, fields)
        return try await send(request, to: .any, \.errorCode, "users")
    }

    /// The values that are set, by the subscription's name.
    func subscriptions() async throws(ClientError) -> [String: [String: String]] {
        // Version 0 lists only subscriptions.
        let listed = try await send(
            ListConfigResourcesRequest(),
            to: .any,
            versions: 0...0,
            \.errorCode,
            "client metrics subscriptions"
        )
        let names = (listed?.configResources ?? []).map(\.resourceName)
        guard !names.isEmpty else { return [:] }
        let request = DescribeConfigsRequest(.clientMetrics, names)
        var all: [String: [String: String]] = [:]
        for result in try await client.send(request, versions: 1...Int16.max).results {
            try ClientError.check(
                result.errorCode,
                "subscription \(result.resourceName.quotedInput)"
            )
            for config in result.configs
            where config.configSource == ConfigurationSource.clientMetrics.rawValue {
                all[result.resourceName, default: [:]][config.name] = config.value
            }
        }
        return all
    }

    /// `nil` if the source does not have the API, or has turned it off.
    private func send<Request: KafkaRequest>(
        _ request: Request,
        to destination: Destination,
        versions: ClosedRange<Int16> = Request.validVersions,
        _ code: (Request.Response) -> Int16,
        _ subject: String
    ) async throws(ClientError) -> Request.Response? {
        let response: Request.Response
        do {
            response = try await client.send(request, to: destination, versions: versions)
        } catch {
            if case .unsupported = error { return nil }
            throw error
        }
        let absent = [ErrorCode.securityDisabled, .unsupportedVersion].map(\.rawValue)
        guard !absent.contains(code(response)) else { return nil }
        try ClientError.check(code(response), "the source's \(subject)")
        return response
    }
}

extension ComparisonScope {
    /// Whether the source still has a mirrored topic.
    ///
    /// A source that was set up anew has the same cluster id, and a rule that it lacks was not
    /// revoked.
    var isSourceContinued: Bool {
        AclRules.isContinued(MirroredTopics(context.image).all(of: link), by: sourceTopics)
    }

    /// Returns the brokers that must all lack a rule before it is removed, since any one may have
    /// old metadata.
    func witnesses() throws(LinkError) -> [Destination] {
        let brokers = source.client.routes.brokers.keys.sorted()
        guard !brokers.isEmpty else { throw LinkError("the source lists no broker") }
        return brokers.map { .broker($0) }
    }

    /// Sets or removes these as the link's.
    func commit(_ rules: [SecurityRecord]) async throws(MetadataError) {
        for batch in rules.batches(of: RuleAdoption.batch) {
            try await context.write(.link(.followRules(linkID: link.id, batch)))
        }
    }
}
