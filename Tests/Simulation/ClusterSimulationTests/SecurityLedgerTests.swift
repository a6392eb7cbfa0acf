import ClusterMetadata
import Security
import TestSupport
import Testing

@testable import ClusterSimulation

/// What the simulation accepts of a node's ACLs, and what it does not.
struct SecurityLedgerTests {
    private let allow = AclBinding(.allow, Principal(user: "alice"), .all, on: .topic, "*")
    private let deny = AclBinding(.deny, Principal(user: "alice"), .write, on: .topic, "t0")
    private var ledger = SecurityLedger()

    private mutating func commit(_ records: SecurityRecord...) {
        for record in records {
            ledger.propose(record)
            ledger.acknowledge(at: .init(time: Int64(ledger.end), event: 0))
        }
    }

    private func write(
        by user: String = "alice",
        in groups: [String] = [],
        from floor: Int
    ) -> [Bool] {
        let legal = ledger.outcomes(of: .write, by: user, in: groups, onTopic: "t0", from: floor)
        return [legal.mayAllow, legal.mayRefuse]
    }

    @Test mutating func `a node may lag, but neither go back nor skip a change`() {
        commit(.acl(allow), .acl(deny), .removeAcl(allow))
        expectEqual(ledger.position(of: [.acl(allow)], from: 0), 1)
        expectNil(ledger.position(of: [.acl(allow)], from: 2))
        expectEqual(ledger.position(of: [.acl(deny)], from: 0), 3)
        expectNil(ledger.position(of: [], from: 1))
        expectEqual(ledger.position { $0.time < 3 }, 2)
    }

    @Test mutating func `a change without a response may take effect at any later time`() {
        ledger.propose(.acl(allow))
        commit(.removeAcl(allow))
        expectEqual(ledger.position(of: [.acl(allow)], from: 2), 2)
        expectEqual(ledger.position(of: [], from: 2), 2)
        expectEqual(write(from: 2), [true, true])
    }

    @Test mutating func `an ACL that nobody proposed fits no position`() {
        commit(.acl(allow))
        expectNil(ledger.position(of: [.acl(allow), .acl(deny)], from: 0))
    }

    @Test mutating func `a response is judged by the positions that its node can have`() {
        commit(.acl(allow))
        expectEqual(write(from: 0), [true, true])
        expectEqual(write(from: 1), [true, false])
        expectEqual(write(by: "mallory", from: 0), [false, true])
        commit(.acl(deny))
        expectEqual(write(from: 1), [true, true])
        expectEqual(write(from: 2), [false, true])
    }

    @Test mutating func `a group's ACL applies to the logins that name the group`() {
        commit(
            .acl(AclBinding(.allow, Principal(group: "*"), .write, on: .topic, "t0")),
            .acl(AclBinding(.deny, Principal(group: "alice"), .write, on: .topic, "t0"))
        )
        expectEqual(write(from: 2), [false, true])
        expectEqual(write(in: ["staff"], from: 2), [true, false])
        expectEqual(write(in: ["staff", "alice"], from: 2), [false, true])
    }
}
