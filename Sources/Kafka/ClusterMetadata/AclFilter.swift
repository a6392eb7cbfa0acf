import KafkaProtocol
import KafkaWire
import Security

/// The ACLs that a DescribeAcls or DeleteAcls request asks for; a `nil` part matches every ACL.
package struct AclFilter: Sendable {
    private enum NameRule {
        /// The ACL has exactly this name, with this pattern if one is given.
        case exact(String?, AclBinding.Pattern?)
        /// Kafka's MATCH: the ACL applies to the resource of this name.
        case applies(to: String, bytes: [UInt8])
    }

    private enum PrincipalRule {
        case any
        case exact(Principal)
        /// No ACL has a principal without a type.
        case malformed
    }

    private static let anyCode: Int8 = 1
    private static let matchCode: Int8 = 2

    private let resourceType: ResourceType?
    private let name: NameRule
    private let principal: PrincipalRule
    private let host: String?
    private let operation: AclOperation?
    private let permission: AclBinding.Permission?

    /// The numbers are Kafka's codes.
    package init(
        resourceType: Int8,
        resourceName: String?,
        pattern: Int8,
        principal: String?,
        host: String?,
        operation: Int8,
        permission: Int8
    ) throws(MetadataError) {
        self.resourceType = try Self.optional(resourceType, "resource type")
        if pattern == Self.matchCode {
            name = resourceName.map { .applies(to: $0, bytes: $0.wireBytes) } ?? .exact(nil, nil)
        } else {
            name = .exact(resourceName, try Self.optional(pattern, "pattern type"))
        }
        self.principal = principal.map { Principal($0).map { .exact($0) } ?? .malformed } ?? .any
        self.host = host
        self.operation = try Self.optional(operation, "operation")
        self.permission = try Self.optional(permission, "permission type")
    }

    /// Only the name can match more than itself: `User:*`, the host `*` and `All` are plain values.
    package func matches(_ binding: AclBinding) -> Bool {
        (resourceType == nil || resourceType == binding.resourceType)
            && (operation == nil || operation == binding.operation)
            && (permission == nil || permission == binding.permission)
            && matchesName(of: binding) && matches(binding.principal)
            && (host == nil || host == binding.host)
    }

    private func matchesName(of binding: AclBinding) -> Bool {
        switch (name, binding.pattern) {
        case (.exact(let name, let pattern), _):
            (pattern == nil || pattern == binding.pattern)
                && (name == nil || name == binding.resourceName)
        case (.applies(let name, _), .literal):
            binding.resourceName == name || binding.resourceName == AclBinding.wildcard
        case (.applies(_, let bytes), .prefixed): bytes.starts(with: binding.resourceName.wireBytes)
        }
    }

    private func matches(_ other: Principal) -> Bool {
        switch principal {
        case .any: true
        case .exact(let principal): principal == other
        case .malformed: false
        }
    }

    private static func optional<Value: RawRepresentable<Int8>>(
        _ code: Int8,
        _ field: String
    ) throws(MetadataError) -> Value? {
        if code == anyCode { return nil }
        return try AclBinding.value(code, field) as Value
    }
}

extension AclBinding {
    /// Reads an ACL of a CreateAcls request; the numbers are Kafka's codes.
    package init(
        resourceType: Int8,
        resourceName: String,
        pattern: Int8,
        principal: String,
        host: String,
        operation: Int8,
        permission: Int8
    ) throws(MetadataError) {
        guard let parsed = Principal(principal) else {
            throw .init(
                .invalidRequest,
                "the principal \(principal.quotedInput) has no type; write it as User:name"
            )
        }
        self.init(
            try Self.value(permission, "permission type"),
            parsed,
            host: host,
            try Self.value(operation, "operation"),
            on: try Self.value(resourceType, "resource type"),
            resourceName,
            pattern: try Self.value(pattern, "pattern type")
        )
    }

    fileprivate static func value<Value: RawRepresentable<Int8>>(
        _ code: Int8,
        _ field: String
    ) throws(MetadataError) -> Value {
        guard let value = Value(rawValue: code) else {
            throw .init(.invalidRequest, "no ACL can have the \(field) \(code)")
        }
        return value
    }
}
