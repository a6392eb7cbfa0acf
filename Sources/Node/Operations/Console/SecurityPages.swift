import Admin
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// The console's lists of users and of ACLs.
struct SecurityPages {
    let client: ConsoleContext

    func users(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        var request = DescribeUserScramCredentialsRequest()
        request.users = nil
        let response = try await client.send(request, version: 0)
        try ConsoleError.check(response.errorCode, response.errorMessage)
        return await client.worker.run {
            let users = response.results.filter { page.matches($0.user) }
            let rows = page.select(users, sortedBy: \.user).map { user in
                let credentials = user.credentialInfos.map { info in
                    let name: SaslMechanism =
                        info.mechanism == ScramMechanism.sha256.rawValue
                        ? .scramSHA256 : .scramSHA512
                    return JSONValue.object([
                        "mechanism": .string(name.rawValue),
                        "iterations": .integer(info.iterations),
                    ])
                }
                return JSONValue.object([
                    "name": .wire(user.user), "credentials": .array(credentials),
                ])
            }
            return .object(["total": .integer(users.count), "users": .array(rows)])
        }
    }

    func acls(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        let response = try await client.send(DescribeAclsRequest.all, version: 3)
        let isEnabled = response.errorCode != ErrorCode.securityDisabled.rawValue
        if isEnabled { try ConsoleError.check(response.errorCode, response.errorMessage) }
        return await client.worker.run {
            let all = response.resources.flatMap { resource in resource.acls.map { (resource, $0) }
            }
            .filter { page.matches($0.resourceName) || page.matches($1.principal) }
            .sorted {
                ($0.0.resourceType, $0.0.resourceName, $0.1.operation, $0.1.host)
                    < ($1.0.resourceType, $1.0.resourceName, $1.1.operation, $1.1.host)
            }
            let rows = page.select(all, sortedBy: \.1.principal).map { resource, acl in
                JSONValue.object([
                    "principal": .wire(acl.principal), "host": .wire(acl.host),
                    "permission": Self.name(AclBinding.Permission(rawValue: acl.permissionType)),
                    "operation": Self.name(AclOperation(rawValue: acl.operation)),
                    "resource_type": Self.name(ResourceType(rawValue: resource.resourceType)),
                    "pattern_type": Self.name(AclBinding.Pattern(rawValue: resource.patternType)),
                    "resource_name": .wire(resource.resourceName),
                ])
            }
            return .object([
                "enabled": .bool(isEnabled), "total": .integer(all.count), "acls": .array(rows),
            ])
        }
    }

    /// A value's name, as the audit log spells it.
    private static func name(_ value: (some Any)?) -> JSONValue {
        .string(value.map { "\($0)" } ?? "unknown")
    }
}
