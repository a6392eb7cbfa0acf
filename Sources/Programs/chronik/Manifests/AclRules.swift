import ClusterMetadata
import KafkaWire
import Platform
import Security

/// ACLs in the form of Strimzi's `spec.authorization`.
enum AclRules {
    private static let types: [(word: String, value: ResourceType)] = [
        ("topic", .topic), ("group", .group), ("cluster", .cluster),
        ("transactionalId", .transactionalID),
    ]
    private static let operations: [(word: String, value: AclOperation)] = [
        ("All", .all), ("Read", .read), ("Write", .write), ("Create", .create), ("Delete", .delete),
        ("Alter", .alter), ("Describe", .describe), ("ClusterAction", .clusterAction),
        ("DescribeConfigs", .describeConfigs), ("AlterConfigs", .alterConfigs),
        ("IdempotentWrite", .idempotentWrite),
    ]

    static func read(
        _ authorization: ManifestField,
        of principal: Principal,
        _ notes: inout ManifestNotes
    ) throws(CommandError) -> Set<AclBinding> {
        guard authorization.exists else { return [] }
        try authorization.allow(["type", "acls"])
        try authorization["type"].choice([("simple", ())])
        var acls: Set<AclBinding> = []
        for rule in try authorization["acls"].items() {
            acls.formUnion(try bindings(of: rule, principal, &notes))
        }
        return acls
    }

    private static func bindings(
        of rule: ManifestField,
        _ principal: Principal,
        _ notes: inout ManifestNotes
    ) throws(CommandError) -> [AclBinding] {
        try rule.allow(["type", "resource", "host", "operation", "operations"])
        let (resource, one) = (rule["resource"], rule["operation"])
        try resource.allow(["type", "name", "patternType"])
        let type = try resource["type"].choice(types)
        var acl = AclBinding(.allow, principal, .all, on: type, ResourceType.clusterName)
        if type == .cluster {
            for key in ["name", "patternType"] { notes.ignore(resource[key], "for the cluster") }
        } else {
            acl.resourceName = try resource["name"].name()
            if case let field = resource["patternType"], field.exists {
                acl.pattern = try field.choice([("literal", .literal), ("prefix", .prefixed)])
            }
        }
        if rule["host"].exists { acl.host = try rule["host"].name() }
        if rule["type"].exists {
            acl.permission = try rule["type"].choice([("allow", .allow), ("deny", .deny)])
        }
        let listed = try rule["operations"].items()
        guard one.exists == listed.isEmpty else {
            throw rule.error("needs either operations or operation", "write operations: [Read]")
        }
        do {
            try SecurityRecord.acl(acl).validate()
        } catch {
            throw rule.error("is not valid: \(error.message)", "correct the rule")
        }
        for flaw in flaws(of: acl) {
            guard !flaw.matchesNothing || acl.permission == .allow else {
                let remedy = "give one name or IP address, or * alone; or use patternType: prefix"
                throw rule.error("would deny nothing: \(flaw.message.wireText)", remedy)
            }
            notes.add("an ACL may have no effect: \(flaw.message.wireText)", at: rule.place)
        }
        return try (one.exists ? [one] : listed).map { field throws(CommandError) in
            acl.operation = try field.choice(operations)
            if !type.operations.contains(acl.operation) {
                notes.add("\(acl.operation.word) has no effect on a \(type.word)", at: field.place)
            }
            return acl
        }
    }

    /// Of the resource and the host; the kind of the document has settled the principal.
    private static func flaws(of acl: AclBinding) -> [AclFlaw] {
        var acl = acl
        acl.principal = .anonymous
        return AclFlaw.all(in: [acl])
    }

    /// Whether a rule can stand for the ACL, and would be read back as it.
    static func canExpress(_ acl: AclBinding) -> Bool {
        types.contains { $0.value == acl.resourceType }
            && operations.contains { $0.value == acl.operation }
            && (acl.resourceType != .cluster || acl.pattern == .literal)
            && [acl.resourceName, acl.host].allSatisfy { !$0.isEmpty && $0.isValidUTF8OnWire }
            && (acl.permission == .allow || !flaws(of: acl).contains(where: \.matchesNothing))
    }

    /// One rule for the ACLs that differ only in their operation.
    static func json(_ acls: Set<AclBinding>) -> JSONValue {
        let groups = Dictionary(grouping: acls) { acl in
            var rule = acl
            rule.operation = .all
            return rule
        }
        let rules = groups.sorted { $0.key.sentence < $1.key.sentence }.map { rule, acls in
            let type = types.first { $0.value == rule.resourceType }?.word
            var resource: [(name: String, value: JSONValue)] = [("type", .optional(type))]
            if rule.resourceType != .cluster {
                resource.append(("name", .string(rule.resourceName.wireText)))
            }
            if rule.pattern == .prefixed { resource.append(("patternType", .string("prefix"))) }
            let words = operations.filter { acls.map(\.operation).contains($0.value) }
            return JSONValue.object([
                "type": .string("\(rule.permission)"), "resource": .object(resource),
                "operations": .array(words.map { .string($0.word) }),
                "host": .string(rule.host.wireText),
            ])
        }
        return .object(["type": .string("simple"), "acls": .array(rules)])
    }
}

extension AclBinding {
    /// As in `allow read on topic prefix shop- from 10.0.0.1`.
    var sentence: String {
        let name = (pattern == .prefixed ? " prefix " : " ") + resourceName.wireText
        return "\(permission) \(operation.word) on \(resourceType.word)"
            + (resourceType == .cluster ? "" : name)
            + (host == Self.wildcard ? "" : " from \(host.wireText)")
    }
}
