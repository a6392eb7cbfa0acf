import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform
import Security

/// What the cluster has of the resources that are named or match a pattern.
///
/// A resource that the caller may not see is an error, so it is never taken for an absent one.
struct ClusterState {
    /// `chronik cluster reassign` sets these while replicas move.
    static let throttleKeys = ["leader", "follower"].map { $0 + ".replication.throttled.replicas" }
    private static let absent = ErrorCode.unknownTopicOrPartition.rawValue

    private(set) var resources: [ResourceName: ResourceState] = [:]
    private(set) var topics: [String: MetadataResponse.MetadataResponseTopic] = [:]
    /// Those of all principals; `nil` if they were not read, or the cluster enforces none.
    private(set) var acls: [AclBinding]?
    /// What no document can describe, and `apply` therefore leaves alone.
    private(set) var omissions: [String] = []
    private(set) var usersWithoutSHA512: Set<ResourceName> = []

    private let names: Set<ResourceName>
    private let patterns: [ResourcePattern]
    private let client: BatchClient

    init(
        of names: Set<ResourceName>,
        and patterns: [ResourcePattern],
        _ client: BatchClient
    ) async throws {
        (self.names, self.patterns, self.client) = (names, patterns, client)
        let kinds = Set(names.map(\.kind) + patterns.map(\.kind))
        try await readTopics(selected(.topic, listedAs: .topic))
        try await readConfigs(of: topics.keys.sorted(), .topic, as: .topic)
        try await readConfigs(of: selected(.queue, listedAs: .group), .queue, as: .group)
        if kinds.contains(.user) || kinds.contains(.group) { try await readAcls() }
        if kinds.contains(.user) {
            try await readPasswords()
            try await readQuotas()
        }
        try client.failures.check()
    }

    private func includes(_ name: ResourceName) -> Bool {
        names.contains(name) || patterns.contains { $0.matches(name) }
    }

    /// Whether what belongs to no resource is worth naming.
    private var includesAllUsers: Bool {
        patterns.contains { $0.kind == .user && $0.pattern == nil }
    }

    /// Unlike Metadata, ListConfigResources does not hide the names that the caller may not describe.
    private func selected(
        _ kind: ResourceName.Kind,
        listedAs type: ConfigResourceType
    ) async throws -> [String] {
        let named = names.filter { $0.kind == kind }.map(\.name).sorted()
        guard patterns.contains(where: { $0.kind == kind }) else { return named }
        var request = ListConfigResourcesRequest()
        request.resourceTypes = [type.rawValue]
        let response = try await client.cluster.send(request, to: .controller, versions: 1...1) {
            [$0.errorCode]
        }
        try ClientError.check(response.errorCode, "the list of all \(kind)s")
        let listed = response.configResources.map(\.resourceName)
        return (named + listed.filter { includes(ResourceName(kind: kind, name: $0)) }).distinct
    }

    private mutating func readTopics(_ names: [String]) async throws {
        let results = try await client.ask(about: names, .to(.controller), versions: 4...Int16.max)
        {
            var request = MetadataRequest(topics: $0)
            request.includeTopicAuthorizedOperations = !patterns.isEmpty
            return request
        } entries: { response, _ in
            response.topics.map { topic in
                let (name, isAbsent) = (topic.name ?? "", topic.errorCode == Self.absent)
                return .init(name, topic, code: isAbsent ? 0 : topic.errorCode, "topic \(name)")
            }
        }
        let found = client.failures.values(of: names, in: results).filter { $1.errorCode == 0 }
        for (name, topic) in found {
            let resource = ResourceName(kind: .topic, name: name)
            let isOwned = topic.isInternal || name == SchemasTopic.name
            guard !isOwned || self.names.contains(resource) else {
                if !topic.isInternal { omissions.append("the schema registry's \(resource)") }
                continue
            }
            topics[name] = topic
            resources[resource] = ResourceState(
                partitions: Int32(clamping: topic.partitions.count),
                replicas: topic.partitions.map { Int16(clamping: $0.replicaNodes.count) }.min()
            )
        }
    }

    /// A partition that is being moved lists its old and its new replicas.
    mutating func discountMoves() async {
        let moves = (try? await Reassignments(client: client.cluster).running()) ?? [:]
        for (partition, target) in moves {
            let resource = ResourceName(kind: .topic, name: partition.topic)
            guard let listed = resources[resource]?.replicas else { continue }
            resources[resource]?.replicas = min(listed, Int16(clamping: target.count))
        }
    }

    private mutating func readConfigs(
        of names: [String],
        _ kind: ResourceName.Kind,
        as type: ConfigResourceType
    ) async throws {
        // The source of a topic's or a group's own values.
        let source: Int8 = type == .topic ? 1 : 8
        let results = try await client.ask(
            about: names,
            .to(.controller),
            versions: 1...4,
            limit: 500,
            inFlight: 4
        ) {
            DescribeConfigsRequest(type, $0)
        } entries: { response, _ in
            response.results.map { result in
                let own = result.configs.filter { $0.configSource == source }
                let subject = "the configuration of \(kind) \(result.resourceName)"
                // A killed run's last request may have deleted the topic just now.
                return result.errorCode == Self.absent
                    ? .init(result.resourceName, nil, code: 0, subject)
                    : .init(result.resourceName, Optional(own), result, subject)
            }
        }
        for (name, entries) in client.failures.values(of: names, in: results) {
            let resource = ResourceName(kind: kind, name: name)
            if entries == nil { resources[resource] = nil }
            for entry in entries ?? [] {
                if let value = entry.value, (name + value).isValidUTF8OnWire {
                    resources[resource, default: .init()].config[entry.name] = value
                } else {
                    omissions.append("\(entry.name) of \(resource)")
                }
            }
        }
    }

    private mutating func readAcls() async throws {
        do {
            acls = try await AclList.all(in: client.cluster)
        } catch {
            guard error.code == .securityDisabled else { throw error }
        }
        let fences = FenceAcls.among(acls ?? [])
        for acl in acls ?? [] {
            let resource = ResourceName(acl.principal)
            guard resource.map(includes) ?? includesAllUsers else { continue }
            if let resource, AclRules.canExpress(acl), !fences.contains(acl) {
                resources[resource, default: .init()].acls.insert(acl)
            } else {
                omissions.append(
                    "the ACL of \(acl.principal.description.wireText) to \(acl.sentence)"
                )
            }
        }
    }

    private mutating func readPasswords() async throws {
        for (user, mechanisms) in try await Credentials(client: client).all() {
            if let resource = ResourceName(Principal(user: user)) {
                if includes(resource) { resources[resource, default: .init()].hasPassword = true }
                if !mechanisms.contains(.sha512) { usersWithoutSHA512.insert(resource) }
            } else if includesAllUsers {
                omissions.append("user \(user.wireText)")
            }
        }
    }

    private mutating func readQuotas() async throws {
        let response = try await client.cluster.send(DescribeClientQuotasRequest(), to: .controller)
        {
            [$0.errorCode]
        }
        try ClientError.check(response.errorCode, "quotas", message: response.errorMessage)
        for entry in response.entries ?? [] {
            let user = entry.entity.first { $0.entityType == "user" }?.entityName
            let resource = user.flatMap { ResourceName(Principal(user: $0)) }
            guard resource.map(includes) ?? includesAllUsers else { continue }
            guard let resource, entry.entity.count == 1 else {
                let parts = entry.entity.map { "\($0.entityType) \($0.entityName ?? "(default)")" }
                omissions.append("the quota of " + parts.joined(separator: " and ").wireText)
                continue
            }
            for value in entry.values {
                guard let key = QuotaKey(rawValue: value.key) else { continue }
                resources[resource, default: .init()].quotas[key] = value.value
            }
        }
    }

    func noteOmissions(_ consequence: String) {
        for omission in omissions.sorted() {
            client.context.output.note("note: files cannot describe \(omission); \(consequence)")
        }
    }
}
