import ClusterMetadata
import NodeCore
import Platform
import Security
import TestSupport
import Testing

@testable import Links

struct UserFollowingTests {
    private var mirrors = Mirrors()
    private let chosen = UserAdministrators(anonymous: .nowhere, includesEveryUser: false)

    private var rules: UserRules {
        UserRules(link: mirrors.link, image: mirrors.image, login: Principal(user: "link"))
    }

    private func user(
        _ name: String,
        _ password: UInt8 = 1,
        _ mechanism: ScramMechanism = .sha256
    ) -> SecurityRecord {
        let key = [UInt8](repeating: password, count: mechanism.keyBytes)
        return .credential(
            user: name,
            ScramCredential(
                mechanism: mechanism,
                iterations: 4_096,
                salt: [1],
                storedKey: key,
                serverKey: key
            )
        )
    }

    private mutating func store(_ records: SecurityRecord..., isCopy: Bool = false) {
        for record in records {
            mirrors.image.replay(.security(record))
            if isCopy { mirrors.image.replay(.link(.copied(linkID: mirrors.link.id, record))) }
        }
    }

    private func keys(_ users: [SecurityRecord], isRestored: Bool = false) -> UserKeys {
        UserKeys(administrators: chosen, isRestored: isRestored, credentials: users)
    }

    private func plan(
        _ users: [SecurityRecord],
        isRestored: Bool = false,
        obstacle: String? = nil
    ) -> (changes: [SecurityRecord], found: [String]) {
        let plan = rules.plan(
            for: keys(users, isRestored: isRestored),
            obstacle: obstacle,
            isSourceContinued: true
        )
        return (plan.changes, plan.differences.map { "\($0.name) \($0.effect) \($0.resolution)" })
    }

    @Test mutating func `new users, passwords and deletions follow`() {
        store(
            user("changed"),
            user("changed", 1, .sha512),
            user("gone"),
            user("same"),
            isCopy: true
        )
        store(user("own"))
        let (changes, found) = plan([user("changed", 2), user("new"), user("same"), user("link")])
        expectEqual(
            changes,
            [
                user("changed", 2), .removeCredential(user: "changed", .sha512), user("new"),
                .removeCredential(user: "gone", .sha256),
            ]
        )
        expectEqual(found, ["changed opens waiting", "new differs waiting", "gone opens waiting"])
    }

    @Test mutating func `no name gets a password from the source if its rights are this cluster's`()
    {
        store(user("own"), .bootstrapMark(user: "root", isSuperUser: false))
        store(user("granted"), isCopy: true)
        for name in ["auditor", "granted"] {
            store(.acl(AclBinding(.allow, Principal(user: name), .read, on: .topic, "own")))
        }
        let (changes, found) = plan(
            ["ANONYMOUS", "auditor", "granted", "own", "root"].map { user($0, 2) }
        )
        #expect(changes.isEmpty)
        expectEqual(
            found,
            [
                "ANONYMOUS differs decision", "auditor differs decision", "granted opens decision",
                "own differs decision", "root differs decision",
            ]
        )
    }

    @Test mutating func `a source that is less protected can only delete users`() {
        store(user("gone"), isCopy: true)
        expectEqual(
            plan([user("new")], obstacle: "open").changes,
            [
                .removeCredential(user: "gone", .sha256)
            ]
        )
        let open = UserAdministrators(anonymous: .everywhere, includesEveryUser: true)
        let logins = UserAdministrators(anonymous: .nowhere, includesEveryUser: true)
        let allowed = [chosen, logins, open].map { here in
            [chosen, logins, open].map { here.obstacle(toUsersOf: $0) == nil }
        }
        expectEqual(allowed, [[true, false, false], [false, true, false], [true, true, true]])
    }

    @Test mutating func `users stay when their source is restored, and after a promotion`() {
        store(user("app"), isCopy: true)
        let restored = plan([], isRestored: true)
        mirrors.set(1, to: .promoted(PromotionResult(time: 0, isForced: false, partitions: [])))
        for (changes, found) in [restored, plan([])] {
            expectTrue(changes.isEmpty)
            expectTrue(found == ["app opens decision"])
        }
    }

    @Test mutating func `an old primary adopts equal users, but no administrator`() {
        store(user("app"), user("other"), user("admin"))
        store(
            .acl(
                AclBinding(
                    .allow,
                    Principal(user: "admin"),
                    .alter,
                    on: .cluster,
                    ResourceType.clusterName
                )
            )
        )
        expectEqual(
            rules.adoptable(from: keys([user("admin"), user("app"), user("other", 2)])),
            [
                user("app")
            ]
        )
    }

    @Test func `keys travel only under TLS or on loopback, and hold only credentials`() throws {
        let hosts = ["127.0.0.1", "::1", "localhost", "10.0.0.1", "127.example.com"]
        expectEqual(
            hosts.map { UserKeys.mayTravel(to: $0, usesTLS: false) },
            [
                true, true, true, false, false,
            ]
        )
        expectTrue(hosts.allSatisfy { UserKeys.mayTravel(to: $0, usesTLS: true) })
        let sent = keys([user("app"), .bootstrapMark(user: "app", isSuperUser: true)])
        try expectEqual(
            UserKeys.Response(UserKeys.Response.keys(sent).bytes),
            .keys(keys([user("app")]))
        )
    }
}
