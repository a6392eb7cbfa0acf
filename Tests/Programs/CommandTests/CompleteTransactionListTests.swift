import Security
import TestSupport
import Testing

@testable import chronik

struct CompleteTransactionListTests {
    private func acl(_ name: String, _ pattern: AclBinding.Pattern) -> AclBinding {
        AclBinding(.deny, .anonymous, .describe, on: .transactionalID, name, pattern: pattern)
    }

    @Test func `every id matches the same ACLs as one of the representatives`() throws {
        let acls = [
            acl("a", .prefixed), acl("a", .literal), acl("a!", .prefixed), acl("ab", .literal),
            acl("!", .prefixed), acl("*", .prefixed),
        ]
        func matches(_ id: String) -> [Bool] {
            acls.map {
                $0.pattern == .literal ? id == $0.resourceName : id.hasPrefix($0.resourceName)
            }
        }
        let represented = try unwrap(CompleteTransactionList.representativeIDs(of: acls)).map(
            matches
        )
        for id in ["z", "a", "az", "a!", "a!z", "ab", "abc", "!", "!z", "*z"] {
            #expect(represented.contains(matches(id)), "\(id)")
        }
    }

    @Test func `there are none if the ACLs name every short id`() {
        let acls = (UInt8(0x21)...0x7e).map { acl(String(Unicode.Scalar($0)), .prefixed) }
        expectNil(CompleteTransactionList.representativeIDs(of: acls))
    }
}
