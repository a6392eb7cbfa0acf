import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

enum AclList: Command {
    static let spec = CommandSpec(
        "list",
        "Lists ACLs.",
        details: "The options keep the ACLs that affect them, also through * or a prefix.",
        parameters: AclOptions.filters
    )

    static func run(_ context: CommandContext) async throws {
        let selection = AclOptions.selection(context.arguments)
        let cluster = try await context.connect()
        let acls = try await all(in: cluster)
        let shown = acls.filter(selection.isAffected)
        context.output.print(table(shown))
        let flaws = AclFlaw.all(in: shown) + (await AclFlaw.ofGroups(in: shown, at: cluster))
        for flaw in flaws where flaw.matchesNothing {
            context.output.warn("an ACL has no effect: " + flaw.message)
        }
    }

    static func all(
        in cluster: ClusterClient,
        at destination: Destination = .controller
    ) async throws(ClientError) -> [AclBinding] {
        let request = DescribeAclsRequest.all
        let response = try await cluster.send(request, to: destination) { [$0.errorCode] }
        try ClientError.check(response.errorCode, "ACLs", message: response.errorMessage)
        var acls: [AclBinding] = []
        for resource in response.resources {
            for acl in resource.acls {
                guard let type = ResourceType(rawValue: resource.resourceType),
                    let pattern = AclBinding.Pattern(rawValue: resource.patternType),
                    let principal = Principal(acl.principal),
                    let operation = AclOperation(rawValue: acl.operation),
                    let permission = AclBinding.Permission(rawValue: acl.permissionType)
                else { throw .malformedResponse("an ACL of an unknown kind") }
                acls.append(
                    AclBinding(
                        permission,
                        principal,
                        host: acl.host,
                        operation,
                        on: type,
                        resource.resourceName,
                        pattern: pattern
                    )
                )
            }
        }
        return acls
    }

    static func table(_ acls: [AclBinding]) -> Table {
        let rows = acls.map { acl -> [String] in
            [
                "\(acl.principal)", acl.resourceType.word, acl.resourceName, "\(acl.pattern)",
                acl.operation.word, "\(acl.permission)", acl.host,
            ]
        }
        return Table(
            ["principal", "resource", "name", "pattern", "operation", "permission", "host"],
            rows: rows.sorted { $0.lexicographicallyPrecedes($1) }.map { $0.map(Cell.name) }
        )
    }
}

enum AclGrant: Command {
    static let spec = CommandSpec(
        "grant",
        "Creates ACLs.",
        details: "An ACL that exists already stays as it is.",
        parameters: AclOptions.all + [Plan.dryRun]
    )

    static func run(_ context: CommandContext) async throws {
        let selection = try AclOptions.change(context.arguments)
        let acls = try selection.bindings()
        func report(_ flaw: AclFlaw) throws(CommandError) {
            // An ineffective permission is noticed at its first use, but an ineffective denial
            // never is.
            if flaw.matchesNothing && selection.permission == .deny {
                throw CommandError.usage(
                    "this would deny nothing: \(flaw.message)",
                    remedy: flaw.remedy
                )
            }
            context.output.warn(flaw.warning)
        }
        for flaw in AclFlaw.all(in: acls) { try report(flaw) }
        try await BatchClient.run(context) { client in
            for flaw in await AclFlaw.ofGroups(in: acls, at: client.cluster) {
                try report(flaw)
            }
            if selection.permission == .deny {
                for user in await superUsers(of: client.cluster)
                where selection.principals.contains(user) {
                    context.output.warn("\(user) is in super.users, to whom no denial applies")
                }
            }
            guard !context.arguments[Plan.dryRun] else {
                let present = Set(try await AclList.all(in: client.cluster))
                let new = acls.filter { !present.contains($0) }
                let summary =
                    "Create \(counted(new.count, "ACL"))."
                    + (new.count < acls.count ? " Present already: \(acls.count - new.count)." : "")
                return context.output.print(Plan(summary, steps: AclList.table(new)))
            }
            let created = try await create(acls, with: client)
            context.output.print(
                changes: AclList.table(created),
                below: "The cluster has these ACLs now:"
            )
        }
    }

    /// Returns the ACLs that were created; the others are reported.
    static func create(_ acls: [AclBinding], with client: BatchClient) async throws -> [AclBinding]
    {
        let results = try await client.ask(about: acls, .to(.controller)) {
            CreateAclsRequest($0)
        } entries: { response, batch in
            zip(batch, response.results).map { .init($0, (), $1, $0.subject) }
        }
        return client.failures.values(of: acls, in: results).map(\.key)
    }

    /// Empty if the caller may not read the brokers' configuration.
    static func superUsers(of cluster: ClusterClient) async -> [Principal] {
        guard let node = cluster.routes.brokers.keys.min() else { return [] }
        let request = DescribeConfigsRequest(.broker, ["\(node)"], keys: ["super.users"])
        let response = try? await cluster.sendOnce(request, to: .broker(node))
        let text = response?.results.first?.configs.first?.value ?? ""
        return text.split(separator: ";").compactMap { Principal(String($0)) }
    }
}

enum AclRevoke: Command {
    static let spec = CommandSpec(
        "revoke",
        "Deletes ACLs.",
        details: "Without a resource, an operation or a host it deletes those with any.",
        parameters: AclOptions.all + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let selection = try AclOptions.change(context.arguments)
        try await BatchClient.run(context) { client in
            let acls = try await AclList.all(in: client.cluster).filter(selection.names)
            guard !acls.isEmpty else {
                throw CommandError(
                    "no ACL matches",
                    remedy:
                        "see `chronik acl list`; prefixed ones need --prefix, and denials --deny"
                )
            }
            let plan = Plan("Delete \(counted(acls.count, "ACL")).", steps: AclList.table(acls))
            guard try await plan.confirm(context) else { return }
            let deleted = try await delete(acls, with: client)
            context.output.print(
                changes: AclList.table(deleted),
                below: "Deleted \(counted(deleted.count, "ACL")):"
            )
        }
    }

    /// Returns the ACLs that are gone; the others are reported.
    static func delete(_ acls: [AclBinding], with client: BatchClient) async throws -> [AclBinding]
    {
        let results = try await client.ask(about: acls, .to(.controller)) {
            DeleteAclsRequest(reverting: CreateAclsRequest($0))
        } entries: { response, batch in
            zip(batch, response.filterResults).map { acl, result in
                let failed = result.matchingAcls.first { $0.errorCode != 0 }
                let code = failed?.errorCode ?? result.errorCode
                let message = failed?.errorMessage ?? result.errorMessage
                return .init(acl, (), code: code, acl.subject, message: message)
            }
        }
        return client.failures.values(of: acls, in: results).map(\.key)
    }
}

extension AclBinding {
    fileprivate var subject: String {
        "\(operation.word) of \(resourceType.word) \(resourceName) for \(principal)"
    }
}
