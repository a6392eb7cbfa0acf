import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Security

/// Refuses a plan for which the caller lacks a right, or that takes one which the caller needs.
struct CallerRights {
    static let option = Option(
        "--caller",
        .user,
        "The user of this token, ticket or certificate, and each Group:NAME of it; repeatable."
    )

    private static let everyUser = Principal(user: AclBinding.wildcard)

    private struct Right: Hashable {
        let operation: AclOperation
        var type = ResourceType.cluster
        var name = ResourceType.clusterName
    }

    let comparison: Comparison
    let client: BatchClient

    func check() async throws {
        try await requireRights()
        guard let acls = comparison.cluster.acls,
            comparison.steps.contains(where: { $0.acl != nil })
        else { return }
        let caller = named
        guard await Set(AclGrant.superUsers(of: client.cluster)).isDisjoint(with: caller) else {
            return
        }
        let states = states(from: acls)
        // The cluster does not say whose a token, a ticket or a certificate is. So everybody who may
        // change ACLs keeps that right, with which the caller could regain any other.
        let rights = caller.isEmpty ? [Right(operation: .alter)] : needed
        let everyAcl = acls + comparison.steps.compactMap(\.acl)
        let openings = await openings()
        for principals in caller.isEmpty ? candidates(in: everyAcl) : [caller] {
            // Nor is the caller's address known, so each one that its ACLs name is tried.
            let subjects = principals + [Self.everyUser]
            let hosts = everyAcl.filter { subjects.contains($0.principal) }.map(\.host)
            for host in ([AclBinding.wildcard] + hosts).distinct {
                let identities = principals.map {
                    ClientIdentity(
                        principal: $0,
                        groups: $0.isGroup ? [$0] : [],
                        host: host,
                        listener: ""
                    )
                }
                for isOpen in openings {
                    let lost = rights.first { right in
                        let holds = states.map {
                            Self.holds(right, identities, in: $0, isOpen: isOpen)
                        }
                        return holds[0] && holds.contains(false)
                    }
                    if let lost { throw refusal(lost, of: principals, isCertain: !caller.isEmpty) }
                }
            }
        }
    }

    /// For the steps that the cluster cannot try.
    private func requireRights() async throws {
        let deleted = comparison.steps.filter { $0.phase == .deleteTopics }.map(\.resource.name)
        let altersCluster = comparison.steps.contains { $0.acl != nil || $0.phase == .setPasswords }
        guard altersCluster || !deleted.isEmpty else { return }
        var request = DescribeClusterRequest()
        request.includeClusterAuthorizedOperations = true
        let response = try await client.cluster.send(request, to: .controller) { [$0.errorCode] }
        let onCluster = AclOperations(bits: response.clusterAuthorizedOperations)
        if altersCluster, !onCluster.contains(.alter) {
            throw ClientError.refused(.clusterAuthorizationFailed, "changing users and ACLs")
        }
        for name in deleted where !onCluster.contains(.delete) {
            let bits = comparison.cluster.topics[name]?.topicAuthorizedOperations ?? 0
            guard !AclOperations(bits: bits).contains(.delete) else { continue }
            throw ClientError.refused(.topicAuthorizationFailed, "deleting topic \(name)")
        }
    }

    /// The caller's principals; empty if they are not known.
    private var named: [Principal] {
        let (given, settings) = (client.context.arguments.all(Self.option), client.cluster.settings)
        if let user = settings.sasl?.user { return [Principal(user: String(wireBytes: user.utf8))] }
        return settings.sasl == nil && settings.tls == nil ? [.anonymous] : given
    }

    /// Each principal with an ACL on the cluster; for a token, also together with each denied group.
    private func candidates(in acls: [AclBinding]) -> [[Principal]] {
        let ofCluster = acls.filter { $0.resourceType == .cluster }
        let singles = (ofCluster.map(\.principal) + [Self.everyUser]).distinct
        guard case .oauthBearer? = client.cluster.settings.sasl else { return singles.map { [$0] } }
        let groups = ofCluster.filter { $0.permission == .deny && $0.principal.isGroup }
        return singles.flatMap { one in [[one]] + groups.map { [one, $0.principal] } }
    }

    /// The ACLs now, after the new denials, and at the end; no other state has fewer rights.
    private func states(from acls: [AclBinding]) -> [AclSet] {
        let before = AclSet(acls)
        var (denied, after) = (before, before)
        for step in comparison.steps {
            if case .removeAcl(let acl) = step.change { after.remove(acl) }
            guard case .addAcl(let acl) = step.change else { continue }
            after.insert(acl)
            if acl.permission == .deny { denied.insert(acl) }
        }
        return [before, denied, after]
    }

    /// The rights for these steps, and for comparing the same files again.
    private var needed: [Right] {
        let onCluster: [AclOperation] = [.alter, .describe, .describeConfigs]
        var rights = onCluster.map { Right(operation: $0) }
        func add(_ operation: AclOperation, on resource: ResourceName) {
            let type: ResourceType = resource.kind == .topic ? .topic : .group
            rights.append(Right(operation: operation, type: type, name: resource.name))
        }
        for resource in comparison.files.managed.map(\.name) where resource.principal == nil {
            if resource.kind == .topic { add(.describe, on: resource) }
            add(.describeConfigs, on: resource)
        }
        for step in comparison.steps {
            if step.exportsRecords { add(.read, on: step.resource) }
            switch step.change {
            case .createTopic: add(.create, on: step.resource)
            case .addPartitions: add(.alter, on: step.resource)
            case .configure: add(.alterConfigs, on: step.resource)
            case .deleteTopic: add(.delete, on: step.resource)
            case .setQuotas: rights.append(Right(operation: .alterConfigs))
            case .addAcl, .removeAcl, .setPassword: continue
            }
        }
        return rights.distinct
    }

    /// The possible values of `allow.everyone.if.no.acl.found`.
    private func openings() async -> [Bool] {
        let node = client.cluster.routes.brokers.keys.min() ?? 0
        let entries = try? await ConfigResource.broker(node).read(from: client.cluster)
        let value = entries?.first { $0.key == "allow.everyone.if.no.acl.found" }?.value
        return value.flatMap { Bool($0) }.map { [$0] } ?? [false, true]
    }

    private static func holds(
        _ right: Right,
        _ identities: [ClientIdentity],
        in acls: AclSet,
        isOpen: Bool
    ) -> Bool {
        let operation = right.operation
        if right.type == .topic, operation == .create || operation == .delete,
            holds(Right(operation: operation), identities, in: acls, isOpen: isOpen)
        {
            return true
        }
        let grants = identities.compactMap { acls.grants(to: $0, on: right.type, right.name) }
        guard !grants.isEmpty else { return isOpen }
        return grants.contains { $0.allowed.contains(operation) }
            && !grants.contains { $0.denied.contains(operation) }
    }

    private func refusal(
        _ right: Right,
        of principals: [Principal],
        isCertain: Bool
    ) -> CommandError {
        let who = principals.map(\.description.wireText).joined(separator: " in ")
        let what =
            right.type == .cluster ? "the cluster" : "\(right.type.word) \(right.name.wireText)"
        return CommandError(
            "the plan would take \(right.operation.word) on \(what) from \(who), "
                + (isCertain ? "which you need to continue" : "who may be you"),
            remedy: isCertain
                ? "keep that right, or apply as another user; if no ACL gives it, first grant it"
                : "say who you are with --caller"
        )
    }
}
