import KafkaMessages
import Platform
import Security
import TestSupport
import Testing

@testable import ClusterMetadata

struct AclSetTests {
    private let alice = Principal(user: "alice")
    private let everyone = Principal(user: "*")

    private func client(
        _ name: String = "alice",
        in groups: [String] = [],
        from host: String = "10.0.0.1"
    ) -> ClientIdentity {
        ClientIdentity(
            principal: Principal(user: name),
            groups: groups.map(Principal.init(group:)),
            host: host,
            listener: "test"
        )
    }

    private func allowed(
        _ acls: AclSet,
        _ topic: String,
        to who: ClientIdentity? = nil
    ) -> [AclOperation] {
        let effective = acls.grants(to: who ?? client(), on: .topic, topic)?.effective
        return AclOperation.allCases.filter { effective?.contains($0) == true }
    }

    // Scenario 48: KAFKA-14265, KAFKA-7702.
    @Test func `nested and one-letter prefixes all apply`() {
        let acls = AclSet([
            .init(.allow, alice, .create, on: .topic, "f", pattern: .prefixed),
            .init(.allow, alice, .delete, on: .topic, "fa", pattern: .prefixed),
            .init(.allow, alice, .read, on: .topic, "foo", pattern: .prefixed),
            .init(.allow, alice, .alter, on: .topic, "foob"),
            .init(.allow, alice, .write, on: .topic, "foobar", pattern: .prefixed),
            .init(.deny, alice, .create, on: .topic, "foobarb", pattern: .prefixed),
        ])
        expectEqual(allowed(acls, "f"), [.create])
        expectEqual(allowed(acls, "foob"), [.read, .create, .alter, .describe])
        expectEqual(allowed(acls, "foobar"), [.read, .write, .create, .describe])
        expectEqual(allowed(acls, "foobarbaz"), [.read, .write, .describe])
        expectNil(acls.grants(to: client(), on: .topic, "g"))
        expectNil(acls.grants(to: client(), on: .group, "foo"))
    }

    @Test func `an allow implies describing, and a deny implies nothing`() {
        var acls = AclSet([.init(.allow, alice, .alterConfigs, on: .topic, "t")])
        expectEqual(allowed(acls, "t"), [.describeConfigs, .alterConfigs])
        acls = AclSet([
            .init(.allow, alice, .read, on: .topic, "t"),
            .init(.deny, alice, .read, on: .topic, "*"),
        ])
        expectEqual(allowed(acls, "t"), [.describe])
        acls.insert(.init(.deny, everyone, .all, on: .topic, "t", pattern: .prefixed))
        expectEqual(allowed(acls, "t"), [])
    }

    @Test func `a star is a wildcard only as a whole literal name`() {
        let acls = AclSet([
            .init(.allow, alice, .read, on: .topic, "*", pattern: .prefixed),
            .init(.allow, alice, .read, on: .topic, "t*"),
            .init(.allow, Principal(user: "a*"), .read, on: .topic, "t"),
        ])
        expectEqual(allowed(acls, "t"), [])
    }

    @Test(arguments: [
        ("10.0.0.1", "::ffff:10.0.0.1", true), ("::ffff:a00:1", "10.0.0.1", true),
        ("0:0:0:0:0:0:0:1", "::1", true), ("[2001:DB8::1]", "2001:db8:0::1", true),
        ("fe80::1", "fe80::1%eth0", true), ("10.0.0.1", "10.0.0.10", false),
        ("10.0.0.1", "::10.0.0.1", false), ("localhost", "127.0.0.1", false), ("", "::", false),
    ])
    func `hosts are compared as addresses`(written: String, peer: String, matches: Bool) {
        let acls = AclSet([.init(.allow, alice, host: written, .create, on: .topic, "t")])
        expectEqual(allowed(acls, "t", to: client(from: peer)), (matches ? [.create] : []))
    }

    @Test func `equivalent Unicode spellings are different names`() {
        let (composed, decomposed) = ("caf\u{e9}", "cafe\u{301}")
        let acls = AclSet([.init(.allow, Principal(user: composed), .create, on: .topic, composed)])
        expectEqual(allowed(acls, composed, to: client(composed)), [.create])
        expectEqual(allowed(acls, decomposed, to: client(composed)), [])
        expectEqual(allowed(acls, composed, to: client(decomposed)), [])
    }

    // CVE-2024-27309.
    @Test func `removing a binding keeps the others, and earlier copies`() {
        let read = AclBinding(.allow, alice, host: "::1", .read, on: .topic, "t")
        var respelled = read
        respelled.host = "0::1"
        let before = AclSet([read, respelled, .init(.allow, alice, .write, on: .topic, "t")])
        var acls = before
        let local = client(from: "::1")
        acls.remove(read)
        expectEqual(allowed(acls, "t", to: local), [.read, .write, .describe])
        acls.remove(respelled)
        expectEqual(allowed(acls, "t", to: local), [.write, .describe])
        expectTrue(before.count == 3)
        expectTrue(before.contains(read))
        expectTrue(acls.count == 1)
    }

    // KIP-679.
    @Test func `an allow counts for some resource unless a deny covers it`() {
        func mayWrite(_ bindings: AclBinding...) -> Bool {
            AclSet(bindings).allows(client(), .write, onAny: .topic)
        }
        let prefix = AclBinding(.allow, everyone, .all, on: .topic, "ab", pattern: .prefixed)
        expectTrue(mayWrite(prefix, .init(.deny, alice, .write, on: .topic, "ab")))
        expectTrue(
            mayWrite(prefix, .init(.deny, alice, .write, on: .topic, "abc", pattern: .prefixed))
        )
        expectTrue(
            !mayWrite(prefix, .init(.deny, alice, .write, on: .topic, "a", pattern: .prefixed))
        )
        expectTrue(!mayWrite(prefix, .init(.deny, alice, .all, on: .topic, "*")))
        expectTrue(!mayWrite(.init(.allow, alice, host: "10.0.0.2", .write, on: .topic, "t")))
        expectTrue(!mayWrite(.init(.allow, alice, .write, on: .transactionalID, "t")))
        expectTrue(!mayWrite(.init(.allow, alice, .read, on: .topic, "t")))
    }

    @Test func `a group's grant serves its members, and its denial outweighs every grant`() {
        let acls = AclSet([
            .init(.allow, alice, .create, on: .topic, "t"),
            .init(.allow, Principal(group: "staff"), .write, on: .topic, "t"),
            .init(.allow, Principal(group: "*"), .describeConfigs, on: .topic, "t"),
            .init(.deny, Principal(group: "temps"), host: "10.0.0.1", .all, on: .topic, "*"),
        ])
        expectEqual(allowed(acls, "t"), [.create])
        expectEqual(allowed(acls, "t", to: client("staff")), [])
        expectEqual(allowed(acls, "t", to: client("bob", in: ["alice"])), [.describeConfigs])
        expectEqual(
            allowed(acls, "t", to: client("bob", in: ["staff"])),
            [.write, .describe, .describeConfigs]
        )
        let (temp, remote) = (
            client(in: ["staff", "temps"]), client(in: ["staff", "temps"], from: "10.0.0.2")
        )
        expectEqual(allowed(acls, "t", to: temp), [])
        expectEqual(allowed(acls, "t", to: remote), [.write, .create, .describe, .describeConfigs])
        expectEqual(
            [client(), temp, remote].map { acls.allows($0, .write, onAny: .topic) },
            [false, false, true]
        )
        // A delegation token could be used from the address that the denial names.
        expectEqual(
            [client(in: ["staff"]), temp, remote].map(acls.deniesGroups),
            [false, true, true]
        )
    }

    @Test func `the index agrees with a scan of all bindings through random changes`() {
        var generator = SeededGenerator(seed: 48)
        func pick<T>(_ values: [T]) -> T { values[Int(generator.next() % UInt64(values.count))] }
        let names = ["*", "a", "b", "aa", "ab", "aab", "abb", "aabb"]
        var (acls, list) = (AclSet(), [AclBinding]())
        let principals = ["alice", "bob", "*"].flatMap {
            [Principal(user: $0), Principal(group: $0)]
        }
        for _ in 0..<3_000 {
            var binding = AclBinding(
                pick([.allow, .allow, .deny]),
                pick(principals),
                host: pick(["*", "10.0.0.1", "10.0.0.2"]),
                pick([.all, .read, .write, .describe, .alterConfigs]),
                on: pick([.topic, .group]),
                pick(names),
                pattern: pick([.literal, .prefixed])
            )
            if list.count > pick([2, 10, 40]) { binding = pick(list) }
            if list.contains(binding) {
                list.removeAll { $0 == binding }
                acls.remove(binding)
            } else {
                list.append(binding)
                acls.insert(binding)
            }
            let groups = pick([[], ["alice"], ["bob"], ["alice", "bob"], ["other"]])
            let (name, who) = (pick(names), client(pick(["alice", "bob"]), in: groups))
            let ofGroups = groups.isEmpty ? [] : who.groups + [Principal(group: "*")]
            let matching = list.filter {
                $0.resourceType == .topic
                    && ($0.pattern == .prefixed
                        ? name.hasPrefix($0.resourceName) : [name, "*"].contains($0.resourceName))
            }
            let expected = matching.filter {
                ([who.principal, everyone] + ofGroups).contains($0.principal)
                    && [who.host, "*"].contains($0.host)
            }.reduce(AclGrants()) { $0.union(AclGrants($1)) }
            expectEqual(acls.grants(to: who, on: .topic, name), (matching.isEmpty ? nil : expected))
            let denials = list.filter { $0.permission == .deny }.map(\.principal)
            expectEqual(acls.deniesGroups(of: who), denials.contains(where: ofGroups.contains))
            expectEqual(acls.countForGroups.all, list.count { $0.principal.type == "Group" })
            expectEqual(acls.countForGroups.denials, denials.count { $0.type == "Group" })
        }
        expectEqual(acls.all, AclSet(list.reversed()).all)
        expectEqual(acls.count, list.count)
    }
}
