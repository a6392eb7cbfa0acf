import ClusterMetadata
import KafkaMessages
import NodeCore
import RecordAPIs
import Security

// The permissions that requests about logins, users, ACLs and quotas need.

/// Nothing: it is part of a login.
extension SaslHandshakeRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> { .allowed }
}

/// Nothing: it is part of a login.
extension SaslAuthenticateRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> { .allowed }
}

// MARK: ACLs

/// Describe on the cluster.
extension DescribeAclsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .describe, on: .cluster), DescribeAclsResponse()) {
            ($0.errorCode, $0.errorMessage) = ($1.code, $1.message)
        }
    }
}

/// Alter on the cluster.
extension CreateAclsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), CreateAclsResponse()) { response, denial in
            var refused = CreateAclsResponse.AclCreationResult()
            (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
            response.results = creations.map { _ in refused }
        }
    }

    package func changes(_ response: CreateAclsResponse) -> [AdministrativeChange] {
        zip(creations, response.results).map { acl, result in
            AdministrativeChange(
                "create",
                acl: (acl.permissionType, acl.principal, acl.host, acl.operation),
                on: (acl.resourceType, acl.resourcePatternType, acl.resourceName),
                code: result.errorCode
            )
        }
    }
}

/// Alter on the cluster.
extension DeleteAclsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), DeleteAclsResponse()) { response, denial in
            var refused = DeleteAclsResponse.DeleteAclsFilterResult()
            (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
            response.filterResults = filters.map { _ in refused }
        }
    }

    package func changes(_ response: DeleteAclsResponse) -> [AdministrativeChange] {
        zip(filters, response.filterResults).flatMap { filter, result in
            guard result.errorCode == 0 else {
                // After a timeout only the filter shows which ACLs may be gone.
                let (principal, host) = (
                    filter.principalFilter ?? "any", filter.hostFilter ?? "any"
                )
                let name = filter.resourceNameFilter ?? "any"
                let change = AdministrativeChange(
                    "delete by the filter",
                    acl: (filter.permissionType, principal, host, filter.operation),
                    on: (filter.resourceTypeFilter, filter.patternTypeFilter, name),
                    code: result.errorCode
                )
                return [change]
            }
            return result.matchingAcls.map { acl in
                AdministrativeChange(
                    "delete",
                    acl: (acl.permissionType, acl.principal, acl.host, acl.operation),
                    on: (acl.resourceType, acl.patternType, acl.resourceName),
                    code: acl.errorCode
                )
            }
        }
    }
}

extension AdministrativeChange {
    /// The principal comes last, so that a long one cannot push the rest off the line.
    fileprivate init(
        _ verb: String,
        acl: (permission: Int8, principal: String, host: String, operation: Int8),
        on resource: (type: Int8, pattern: Int8, name: String),
        code: Int16
    ) {
        func word(_ value: (some Any)?) -> String { value.map { "\($0)" } ?? "any" }
        self.init(
            "acl:\(word(ResourceType(rawValue: resource.type)))"
                + ":\(word(AclBinding.Pattern(rawValue: resource.pattern))):\(resource.name)",
            "\(verb): \(word(AclBinding.Permission(rawValue: acl.permission)))"
                + " \(word(AclOperation(rawValue: acl.operation))) from \(acl.host)"
                + " for \(acl.principal)",
            code: code
        )
    }
}

// MARK: Users

/// Describe on the cluster.
extension DescribeUserScramCredentialsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .describe, on: .cluster), Response()) { response, denial in
            (response.errorCode, response.errorMessage) = (denial.code, denial.message)
            response.results = (users ?? []).map { user in
                var refused = Response.DescribeUserScramCredentialsResult()
                (refused.user, refused.errorCode) = (user.name, denial.code)
                refused.errorMessage = nil
                return refused
            }
        }
    }
}

/// Alter on the cluster.
extension AlterUserScramCredentialsRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alter, on: .cluster), Response()) { response, denial in
            let users = (deletions.map(\.name) + upsertions.map(\.name)).distinct(by: \.self)
            response.results = users.map { user in
                var refused = Response.AlterUserScramCredentialsResult()
                refused.user = user
                (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
                return refused
            }
        }
    }

    package func changes(_ response: Response) -> [AdministrativeChange] {
        let codes = Dictionary(response.results.map { ($0.user, $0.errorCode) }) { first, _ in first
        }
        func change(_ verb: String, _ user: String, _ mechanism: Int8) -> AdministrativeChange? {
            guard let code = codes[user], let mechanism = ScramMechanism(rawValue: mechanism) else {
                return nil
            }
            return .init("user:\(user)", "\(verb) the \(mechanism) credential", code: code)
        }
        return deletions.compactMap { change("delete", $0.name, $0.mechanism) }
            + upsertions.compactMap { change("set", $0.name, $0.mechanism) }
    }
}

// MARK: Delegation tokens

/// ``DelegationTokenService`` checks and audits these, as they depend on the client and the token.
package protocol DelegationTokenRequest: AuthorizedRequest {}

extension DelegationTokenRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}

extension CreateDelegationTokenRequest: DelegationTokenRequest {}
extension RenewDelegationTokenRequest: DelegationTokenRequest {}
extension ExpireDelegationTokenRequest: DelegationTokenRequest {}
extension DescribeDelegationTokenRequest: DelegationTokenRequest {}

// MARK: Quotas

/// DescribeConfigs on the cluster.
extension DescribeClientQuotasRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .describeConfigs, on: .cluster), DescribeClientQuotasResponse()) {
            ($0.errorCode, $0.errorMessage, $0.entries) = ($1.code, $1.message, nil)
        }
    }
}

/// AlterConfigs on the cluster.
extension AlterClientQuotasRequest: AdministrativeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .alterConfigs, on: .cluster), Response()) { response, denial in
            response.entries = entries.map { entry in
                var refused = Response.EntryData()
                (refused.errorCode, refused.errorMessage) = (denial.code, denial.message)
                refused.entity = entry.entity.map { asked in
                    var part = Response.EntityData()
                    (part.entityType, part.entityName) = (asked.entityType, asked.entityName)
                    return part
                }
                return refused
            }
        }
    }

    package func changes(_ response: Response) -> [AdministrativeChange] {
        guard !validateOnly else { return [] }
        return zip(entries, response.entries).map { entry, result in
            let parts = entry.entity.map { "\($0.entityType)=\($0.entityName ?? "<default>")" }
            // Removing an unknown quota does nothing, and could push the others off the line.
            let steps = entry.ops.filter { QuotaKey(rawValue: $0.key) != nil }.map {
                $0.remove ? "delete \($0.key)" : "set \($0.key)=\($0.value)"
            }
            return AdministrativeChange(
                "quota:" + parts.joined(separator: ","),
                steps.joined(separator: ", "),
                code: result.errorCode
            )
        }
    }
}
