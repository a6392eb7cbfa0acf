import ClusterMetadata
import KafkaMessages
import Security
import TestSupport
import Testing

struct AclFilterTests {
    private static let (any, match, literal, prefixed): (Int8, Int8, Int8, Int8) = (1, 2, 3, 4)
    private static let alice = Principal(user: "alice")
    private static let acls = [
        AclBinding(.allow, alice, .read, on: .topic, "orders"),
        AclBinding(.allow, alice, .all, on: .topic, "orders", pattern: .prefixed),
        AclBinding(.deny, alice, host: "10.0.0.1", .read, on: .topic, "o", pattern: .prefixed),
        AclBinding(.allow, Principal(user: "*"), .read, on: .topic, "*"),
        AclBinding(.allow, alice, .read, on: .topic, "*", pattern: .prefixed),
        AclBinding(.allow, alice, .read, on: .group, "orders"),
    ]

    /// The places of the ACLs that match.
    private func found(
        type: Int8 = any,
        _ name: String? = nil,
        _ pattern: Int8 = any,
        principal: String? = nil,
        host: String? = nil,
        operation: Int8 = any,
        permission: Int8 = any,
        in acls: [AclBinding] = acls
    ) throws -> [Int] {
        let filter = try AclFilter(
            resourceType: type,
            resourceName: name,
            pattern: pattern,
            principal: principal,
            host: host,
            operation: operation,
            permission: permission
        )
        return acls.indices.filter { filter.matches(acls[$0]) }
    }

    @Test func `only MATCH follows wildcards and prefixes`() throws {
        try expectEqual(found(), [0, 1, 2, 3, 4, 5])
        try expectEqual(found(nil, Self.match), [0, 1, 2, 3, 4, 5])
        try expectEqual(found(nil, Self.prefixed), [1, 2, 4])
        try expectEqual(found("orders"), [0, 1, 5])
        try expectEqual(found("orders", Self.literal), [0, 5])
        try expectEqual(found("orders-eu", Self.prefixed), [])
        try expectEqual(found(type: 2, "orders", Self.match), [0, 1, 2, 3])
        try expectEqual(found("order", Self.match), [2, 3])
        try expectEqual(found(""), [])
    }

    @Test func `principals, hosts and operations match only themselves`() throws {
        try expectEqual(found(principal: "User:*"), [3])
        try expectEqual(found(principal: "User:bob"), [])
        try expectEqual(found(principal: "alice"), [])
        try expectEqual(found(host: "10.0.0.1"), [2])
        try expectEqual(found(operation: AclOperation.all.rawValue), [1])
        try expectEqual(found(permission: AclBinding.Permission.deny.rawValue), [2])
    }

    @Test func `a prefix matches by bytes`() throws {
        let acls = ["e", "\u{e9}"].map {
            AclBinding(.allow, Self.alice, .read, on: .group, $0, pattern: .prefixed)
        }
        try expectEqual(found(String(wireBytes: "e\u{301}x".utf8), Self.match, in: acls), [0])
    }

    @Test(arguments: [0, -1, 99] as [Int8])
    func `an unknown code is an error, not a wildcard`(code: Int8) {
        #expect(throws: MetadataError.self) { try found(type: code) }
        #expect(throws: MetadataError.self) { try found(nil, code) }
        #expect(throws: MetadataError.self) { try found(operation: code) }
        #expect(throws: MetadataError.self) { try found(permission: code) }
    }
}
