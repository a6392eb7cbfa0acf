import Admin
import Authentication
import ClusterMetadata
import ControlPlane
import Cryptography
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security

/// The user that a change names; looking it up needs Alter on the cluster.
private struct StoredUser {
    typealias Request = AlterUserScramCredentialsRequest

    let name: String
    let mechanisms: [ScramMechanism]
    let isCaller: Bool

    init(_ parameters: ConsoleParameters, client: ConsoleContext) throws(ConsoleError) {
        try client.require(.alter, on: .cluster, for: .alterUserScramCredentials)
        let name = try parameters.text("user", maxBytes: 1_024).asWireString
        guard !name.isEmpty else { throw ConsoleError(400, "user is empty; expected a name") }
        let users = StoredUsers(client.sources.metadata.published)
        self.name = name
        mechanisms = ScramMechanism.allCases.filter { users.credential(of: name, $0) != nil }
        isCaller = client.caller.identity.principal == Principal(user: name)
    }

    /// Sends the requests in turn, because one request can change only one mechanism of a user.
    static func send(_ requests: [Request], as client: ConsoleContext) async throws(ConsoleError) {
        for (done, request) in requests.enumerated() {
            do throws(ConsoleError) {
                try await client.send(request, version: 0).results.onlySuccess()
            } catch  where done > 0 {
                throw ConsoleError(503, "only one SCRAM mechanism was changed: \(error.message)")
            }
        }
    }
}

/// Creates a user, or replaces its password, for both SCRAM mechanisms.
struct PasswordChange: ConsoleChange {
    private let user: StoredUser
    private let password: [UInt8]
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        user = try StoredUser(parameters, client: client)
        password = Array(try parameters.text("password", maxBytes: 1_024).utf8)
        guard !password.isEmpty else { throw ConsoleError(400, "password is empty; choose one") }
        let (resource, name) = ("user:\(user.name)", user.name.wireText)
        plan =
            user.mechanisms.isEmpty
            ? ChangePlan(resource: resource, summary: "Create the user \(name).")
            : ChangePlan(
                resource: resource,
                summary: "Replace the password of the user \(name).",
                warnings: ["Clients with the old password can no longer log in."]
                    + (user.isCaller ? ["This is you: your session ends."] : []),
                basis: ""
            )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let requests = await client.worker.run {
            ScramMechanism.allCases.map { mechanism in
                let salt = client.options.random.bytes(Scram.saltBytes)
                return StoredUser.Request(
                    user: user.name,
                    mechanism,
                    password: password,
                    salt: salt
                )
            }
        }
        try await StoredUser.send(requests, as: client)
        let verb = user.mechanisms.isEmpty ? "Created" : "Replaced the password of"
        return "\(verb) the user \(user.name.wireText)."
    }
}

struct UserDeletion: ConsoleChange {
    private let user: StoredUser
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        user = try StoredUser(parameters, client: client)
        let name = user.name.wireText
        guard !user.mechanisms.isEmpty else {
            throw ConsoleError(404, "there is no user '\(name)'")
        }
        var warnings = ["Its ACLs and quotas stay, and apply to a new user of the same name."]
        let authorizer = client.sources.accessControl.authorizer
        let identity = ClientIdentity(
            principal: Principal(user: user.name),
            host: client.caller.identity.host,
            listener: client.caller.identity.listener
        )
        if authorizer.enforcesAcls, case .everything = authorizer.permissions(of: identity) {
            warnings.append(
                "It is a super user. Without another, nobody may be able to change ACLs."
            )
        }
        if user.isCaller { warnings.append("This is you: your session ends.") }
        plan = ChangePlan(
            resource: "user:\(user.name)",
            summary: "Delete the user \(name), who can then no longer log in.",
            warnings: warnings,
            basis: ""
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let requests = user.mechanisms.map { StoredUser.Request(deleting: $0, of: [user.name]) }
        try await StoredUser.send(requests, as: client)
        return "Deleted the user \(user.name.wireText)."
    }
}

/// One ACL, named as in the console's list.
private struct NamedAcl {
    /// The principal stays as it was typed, since the broker reports a malformed one.
    var entry = CreateAclsRequest.AclCreation()
    let isDenial: Bool
    let resource: String
    let description: String

    init(_ parameters: ConsoleParameters) throws(ConsoleError) {
        let permission: AclBinding.Permission = try parameters.word(
            "permission",
            of: [.allow, .deny]
        )
        let pattern: AclBinding.Pattern = try parameters.word(
            "pattern_type",
            of: [.literal, .prefixed]
        )
        let operation = try parameters.word("operation", of: AclOperation.allCases)
        let type = try parameters.word("resource_type", of: ResourceType.allCases)
        let (principal, host) = (try parameters.text("principal"), try parameters.text("host"))
        let name = try parameters.text("resource_name")
        (entry.permissionType, entry.operation) = (permission.rawValue, operation.rawValue)
        (entry.resourceType, entry.resourcePatternType) = (type.rawValue, pattern.rawValue)
        (entry.principal, entry.host) = (principal.asWireString, host.asWireString)
        entry.resourceName = name.asWireString
        isDenial = permission == .deny
        resource = "\(type):\(entry.resourceName)"
        description =
            "\(permission) \(principal) to \(operation) on \(type) "
            + "\(pattern == .prefixed ? "prefix " : "")\(name), from \(host == "*" ? "any host" : host)"
    }

    var creation: CreateAclsRequest {
        var request = CreateAclsRequest()
        request.creations = [entry]
        return request
    }
}

struct AclCreation: ConsoleChange {
    private let acl: NamedAcl
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        try client.require(.alter, on: .cluster, for: .createAcls)
        acl = try NamedAcl(parameters)
        guard let principal = Principal(acl.entry.principal),
            principal.type == "User" || principal.isGroup,
            !principal.name.isEmpty
        else {
            throw ConsoleError(
                400,
                "principal matches no client; expected User:NAME, User:* or Group:NAME"
            )
        }
        var warnings = acl.isDenial ? ["A denial outweighs every permission, yours too."] : []
        if principal.isGroup {
            guard client.sources.accessControl.authorizer.own.wanted.has(.groups) else {
                throw ConsoleError(
                    400,
                    "no client has groups; set sasl.oauthbearer.groups.claim.name"
                )
            }
            guard !acl.isDenial || client.image.featureLevel >= .level6 else {
                throw ConsoleError(
                    409,
                    "other nodes may ignore a group's denial; finish the upgrade first"
                )
            }
            if acl.isDenial { warnings.append("It \(AclBinding.limitOfGroupDenials).") }
        }
        plan = ChangePlan(
            resource: acl.resource,
            summary: "Add the ACL: \(acl.description).",
            warnings: warnings,
            basis: acl.isDenial ? "" : nil
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        try await client.send(acl.creation, version: 3).results.onlySuccess()
        return "Added the ACL: \(acl.description)."
    }
}

struct AclDeletion: ConsoleChange {
    private let acl: NamedAcl
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        try client.require(.alter, on: .cluster, for: .deleteAcls)
        acl = try NamedAcl(parameters)
        plan = ChangePlan(
            resource: acl.resource,
            summary: "Delete the ACL: \(acl.description).",
            warnings: [
                acl.isDenial
                    ? "What other ACLs allow takes effect at once."
                    : "Clients that depend on it are refused at once."
            ],
            basis: ""
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let request = DeleteAclsRequest(reverting: acl.creation)
        let result = try await client.send(request, version: 3).filterResults.onlySuccess()
        guard let deleted = result.matchingAcls.first else {
            throw ConsoleError(404, "there is no such ACL")
        }
        try ConsoleError.check(deleted.errorCode, deleted.errorMessage)
        return "Deleted the ACL: \(acl.description)."
    }
}

/// Sets one quota, or without a value removes it.
struct QuotaChange: ConsoleChange {
    private let request: AlterClientQuotasRequest
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        try client.require(.alterConfigs, on: .cluster, for: .alterClientQuotas)
        let (entity, key) = (
            try parameters.pairs("entity"), try parameters.choice("key") as QuotaKey
        )
        let isRemoval = !parameters.has("value")
        let text = try parameters.text("value", default: "", maxBytes: 64)
        let value = isRemoval ? nil : key.value(of: text)
        guard isRemoval || value != nil else {
            let expected = key.countsBytes ? "a size such as 10MiB" : "a number"
            throw ConsoleError(400, "value is not valid; expected \(expected)")
        }
        request = AlterClientQuotasRequest(
            entity: entity.map { ($0.name, $0.value?.asWireString) },
            [(key.rawValue, value)]
        )
        var trial = request
        trial.validateOnly = true
        try await Self.send(trial, as: client)
        let whom = entity.map { "\($0.name)=\($0.value ?? "(default)")" }.joined(separator: ",")
        plan = ChangePlan(
            resource: "quota:\(whom)",
            summary: isRemoval
                ? "Remove \(key.rawValue) of \(whom)."
                : "Set \(key.rawValue) of \(whom) to \(text).",
            basis: isRemoval ? "" : nil
        )
    }

    private static func send(
        _ request: AlterClientQuotasRequest,
        as client: ConsoleContext
    ) async throws(ConsoleError) {
        try await client.send(request, version: 1).entries.onlySuccess()
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        try await Self.send(request, as: client)
        return "Changed the quota."
    }
}
