import Arguments
import KafkaMessages
import Security

/// The ACLs that a command line stands for.
struct AclSelection {
    struct Resource: Equatable {
        let type: ResourceType
        let name: String
    }

    /// The shorthands of Kafka's own tool.
    enum Role {
        case producer, consumer

        func operations(on type: ResourceType) -> [AclOperation] {
            switch (self, type) {
            case (.producer, .topic): [.write, .describe, .create]
            case (.producer, .transactionalID): [.write, .describe]
            case (.consumer, .topic): [.read, .describe]
            case (.consumer, .group): [.read]
            default: []
            }
        }
    }

    var principals: [Principal] = []
    var resources: [Resource] = []
    var operations: [AclOperation] = []
    var roles: [Role] = []
    var hosts: [String] = []
    var isPrefixed = false
    var permission = AclBinding.Permission.allow

    /// The ACLs that `grant` creates; an operation that its resource does not have is refused.
    func bindings() throws(CommandError) -> [AclBinding] {
        guard !resources.isEmpty else {
            throw .usage(
                "no resource is named",
                remedy: "add --topic, --group, --transactional-id or --cluster"
            )
        }
        let types = Set(resources.map(\.type))
        if !roles.isEmpty && !types.contains(.topic) {
            throw .usage("--producer and --consumer need --topic")
        }
        if roles.contains(.consumer) && !types.contains(.group) {
            throw .usage(
                "--consumer needs --group",
                remedy: "without a group, use --operation read"
            )
        }
        var bindings: [AclBinding] = []
        for resource in resources {
            let (wanted, possible) = (operations(on: resource.type), resource.type.operations)
            guard !wanted.isEmpty, wanted.allSatisfy(possible.contains) else {
                throw .usage(
                    wanted.isEmpty
                        ? "no operation is given for the \(resource.type.word)"
                        : "not every given operation applies to a \(resource.type.word)",
                    remedy: "use --operation with " + possible.map(\.word).joined(separator: ", ")
                )
            }
            for principal in principals {
                for host in hosts.isEmpty ? [AclBinding.wildcard] : hosts {
                    bindings += wanted.map {
                        AclBinding(
                            permission,
                            principal,
                            host: host,
                            $0,
                            on: resource.type,
                            resource.name,
                            pattern: pattern(of: resource)
                        )
                    }
                }
            }
        }
        return bindings.distinct
    }

    /// Whether `revoke` removes the ACL: given parts must be equal, and omitted parts match
    /// anything.
    func names(_ acl: AclBinding) -> Bool {
        let isNamed = resources.contains {
            $0 == Resource(type: acl.resourceType, name: acl.resourceName)
                && pattern(of: $0) == acl.pattern
        }
        let isAnyResource = resources.isEmpty && (!isPrefixed || acl.pattern == .prefixed)
        let isAnyOperation = operations.isEmpty && roles.isEmpty
        return principals.contains(acl.principal) && acl.permission == permission
            && (hosts.isEmpty || hosts.contains(acl.host)) && (isAnyResource || isNamed)
            && (isAnyOperation || operations(on: acl.resourceType).contains(acl.operation))
    }

    /// Whether `list` shows the ACL: it affects a given principal and resource, if only by a
    /// pattern.
    func isAffected(by acl: AclBinding) -> Bool {
        let bindsPrincipal = principals.contains {
            $0 == acl.principal || acl.principal == Principal(user: AclBinding.wildcard)
                || $0.isGroup && acl.principal == Principal(group: AclBinding.wildcard)
        }
        let coversResource = resources.contains {
            guard $0.type == acl.resourceType else { return false }
            if acl.pattern == .prefixed {
                return $0.name.wireBytes.starts(with: acl.resourceName.wireBytes)
            }
            return acl.resourceName == $0.name || acl.resourceName == AclBinding.wildcard
        }
        return (principals.isEmpty || bindsPrincipal) && (resources.isEmpty || coversResource)
    }

    private func operations(on type: ResourceType) -> [AclOperation] {
        operations + roles.flatMap { $0.operations(on: type) }
    }

    private func pattern(of resource: Resource) -> AclBinding.Pattern {
        isPrefixed && resource.type != .cluster ? .prefixed : .literal
    }
}

/// The options of the `acl` commands.
enum AclOptions {
    private static let principal = Option(
        "--principal",
        .user,
        "A user, as in alice or User:alice, * for all, or Group:NAME; repeatable."
    )
    private static let named: [(option: Option<String>, type: ResourceType)] = [
        (Option("--topic", short: "-t", .wireName("TOPIC"), "A topic, or *; repeatable."), .topic),
        (Option("--group", short: "-g", .wireName("GROUP"), "A group, or *; repeatable."), .group),
        (
            Option("--transactional-id", .wireName("ID"), "A transactional id, or *; repeatable."),
            .transactionalID
        ),
        (
            Option("--delegation-token", .wireName("ID"), "A delegation token, or *; repeatable."),
            .delegationToken
        ),
        (Option("--tokens-of", owner, "The tokens of a user, or of *; repeatable."), .user),
    ]
    /// Kafka names the resource like the principal.
    private static let owner = ValueKind<String>("USER", expected: "a user's name") {
        $0 == AclBinding.wildcard ? $0 : ValueKind.user.parse($0)?.description
    }
    private static let cluster = Flag("--cluster", "The cluster.")
    private static let operation = Option(
        "--operation",
        ValueKind<AclOperation>(
            "OPERATION",
            expected: "one of " + AclOperation.allCases.map(\.word).joined(separator: ", ")
        ) { text in AclOperation.allCases.first { $0.word == text.lowercased() } }
        .list.completing(.words(AclOperation.allCases.map(\.word))),
        "Operations, such as read, write, describe, alter-configs or all."
    )
    private static let producer = Flag(
        "--producer",
        "Write, describe and create the topics; write and describe the transactional ids."
    )
    private static let consumer = Flag(
        "--consumer",
        "Read and describe the topics; read the groups."
    )
    private static let host = Option("--host", .name("IP"), "A client's address; repeatable.")
    private static let prefix = Flag("--prefix", "The names are prefixes.")
    private static let deny = Flag("--deny", "ACLs that deny, not ACLs that allow.")

    static let filters: [any Parameter] =
        [principal] + named.map { $0.option as any Parameter } + [cluster]
    static let all: [any Parameter] = filters + [operation, producer, consumer, host, prefix, deny]

    static func selection(_ arguments: ParsedArguments) -> AclSelection {
        var selection = AclSelection()
        selection.principals = arguments.all(principal)
        selection.resources = named.flatMap { option, type in
            arguments.all(option).map { .init(type: type, name: $0) }
        }
        if arguments[cluster] {
            selection.resources.append(.init(type: .cluster, name: ResourceType.clusterName))
        }
        selection.operations = arguments.all(operation).flatMap(\.self)
        if arguments[producer] { selection.roles.append(.producer) }
        if arguments[consumer] { selection.roles.append(.consumer) }
        selection.hosts = arguments.all(host)
        selection.isPrefixed = arguments[prefix]
        selection.permission = arguments[deny] ? .deny : .allow
        return selection
    }

    /// A change needs a principal.
    static func change(_ arguments: ParsedArguments) throws(CommandError) -> AclSelection {
        guard arguments.contains(principal) else {
            throw .usage("no principal is named", remedy: "add --principal")
        }
        return selection(arguments)
    }
}

extension ValueKind<Principal> {
    static let user = Self("NAME", expected: "a user's name, or Type:name") { text in
        let name = String(wireBytes: text.utf8)
        return name.isEmpty ? nil : Principal(name) ?? Principal(user: name)
    }
}

extension AclOperation {
    /// As in `describe-configs`.
    var word: String { "\(self)".map { $0.isUppercase ? "-" + $0.lowercased() : "\($0)" }.joined() }
}

extension ResourceType {
    var word: String {
        switch self {
        case .transactionalID: "transactional-id"
        case .delegationToken: "delegation-token"
        default: "\(self)"
        }
    }

    /// The operations on this resource type that some request needs.
    var operations: [AclOperation] {
        switch self {
        case .topic:
            [
                .all, .read, .write, .create, .delete, .alter, .describe, .describeConfigs,
                .alterConfigs,
            ]
        case .group: [.all, .read, .delete, .describe, .describeConfigs, .alterConfigs]
        case .cluster:
            [
                .all, .create, .delete, .alter, .describe, .clusterAction, .describeConfigs,
                .alterConfigs, .idempotentWrite,
            ]
        case .transactionalID: [.all, .write, .describe]
        case .delegationToken: [.all, .describe]
        case .user: [.all, .createTokens, .describeTokens]
        }
    }
}
