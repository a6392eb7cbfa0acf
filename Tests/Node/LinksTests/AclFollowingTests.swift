import ClusterMetadata
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

@testable import Links

struct AclFollowingTests {
    private var mirrors = Mirrors()
    private let clerk = Principal(user: "clerk")
    private let promoted = TopicMirror.State.promoted(
        PromotionResult(time: 0, isForced: false, partitions: [])
    )

    private var quotaRules: QuotaRules { QuotaRules(link: mirrors.link, image: mirrors.image) }

    private func isContinued(by source: [SourceTopic]) -> Bool {
        AclRules.isContinued(mirrors.topics, by: source)
    }

    private func found(_ source: SourceAcls, topics: Set<String> = ["a", "b"]) -> AclDifferences {
        AclDifferences(rules: access, source: source, topics: topics)
    }

    private func effects(_ differences: [Difference]) -> [String] {
        differences.map { "\($0.id) \($0.effect)" }
    }

    private var access: AclRules { AclRules(link: mirrors.link, image: mirrors.image) }

    private mutating func copy(_ acls: [AclBinding]) {
        for acl in acls {
            mirrors.image.replay(.security(.acl(acl)))
            mirrors.image.replay(.link(.copied(linkID: mirrors.link.id, .removeAcl(acl))))
        }
    }

    @Test mutating func `only the link's own copies are revoked`() {
        let acls = ["a", "b", "c"].map { AclBinding(.allow, clerk, .read, on: .topic, $0) }
        copy([acls[0], acls[1]])
        mirrors.image.replay(.security(.acl(acls[2])))
        // A narrower filter revokes nothing.
        mirrors.link.topics.include = ["a"]
        expectEqual(access.revoked(from: [acls[1]]).acls, [acls[0]])
    }

    @Test mutating func `the source has no say over the ACLs of a promoted topic`() {
        let (onA, onB) = (
            AclBinding(.allow, clerk, .read, on: .topic, "a"),
            AclBinding(.allow, clerk, .read, on: .topic, "b")
        )
        let onGroup = AclBinding(.allow, clerk, .read, on: .group, "g")
        copy([onA, onB, onGroup])
        mirrors.set(1, to: .promoted(PromotionResult(time: 0, isForced: false, partitions: [])))
        let (revoked, kept) = access.revoked(from: [])
        expectEqual(revoked, [onB])
        expectEqual(Set(kept), [onA, onGroup])
        #expect(access.missing(of: [AclBinding(.allow, clerk, .all, on: .topic, "a")]).acls.isEmpty)
    }

    @Test func `a source that has lost its topics revokes nothing`() {
        expectTrue(isContinued(by: [Mirrors.source[1]]))
        expectTrue(!isContinued(by: []))
        expectTrue(
            !isContinued(by: [SourceTopic(name: "a", id: Mirrors.id(99), partitionCount: 2)])
        )
    }

    @Test
    mutating func `a copied wildcard that opens a later topic is reported until it is granted`() {
        let wide = AclBinding(.allow, clerk, .read, on: .topic, "*")
        copy([wide])
        expectEqual(access.overreaching.map { [$0.acl.resourceName, $0.topic] }, [["*", "own"]])
        mirrors.image.replay(.security(.acl(wide)))
        #expect(access.overreaching.isEmpty)
    }

    @Test mutating func `only a copied quota that the source lacks is removed`() {
        let entity = QuotaEntity(user: .named("clerk"))
        for key in [QuotaKey.producerByteRate, .consumerByteRate, .requestPercentage] {
            mirrors.image.replay(.security(.quota(entity, key, 5)))
            guard key != .requestPercentage else { continue }
            mirrors.image.replay(.link(.copied(linkID: mirrors.link.id, .quota(entity, key, nil))))
        }
        let removals = quotaRules.removals(of: [.quota(entity, .producerByteRate, 6)])
        expectEqual(removals, [.quota(entity, .consumerByteRate, nil)])
    }

    @Test func `no ACL of the source opens this cluster or its own topics`() {
        let copied = [
            AclBinding(.deny, clerk, .delete, on: .topic, "*"),
            AclBinding(.allow, clerk, .read, on: .topic, "a"),
            AclBinding(.allow, clerk, .idempotentWrite, on: .cluster, ResourceType.clusterName),
        ]
        let others = [
            AclBinding(.allow, clerk, .all, on: .cluster, ResourceType.clusterName),
            AclBinding(.allow, clerk, .read, on: .topic, "*"),
            AclBinding(.allow, clerk, .read, on: .topic, "__consumer_offsets"),
            AclBinding(.allow, clerk, .read, on: .topic, "ow", pattern: .prefixed),
            AclBinding(.allow, clerk, .read, on: .topic, "__", pattern: .prefixed),
        ]
        let found = AclRules(link: mirrors.link, image: mirrors.image).missing(
            of: others + copied
        )
        expectEqual(found.acls, copied)
        expectEqual(found.withheld.map(\.resourceName), ["*", "ow", "__"])
    }

    @Test mutating func `ACLs follow by the filters, and once`() {
        mirrors.link.groups.include = ["shop-*"]
        let acls = [
            ("shop-1", AclBinding.Pattern.literal), ("sh", .prefixed), ("shop-eu", .prefixed),
            ("hr", .prefixed), ("shop", .literal),
        ]
        .map { AclBinding(.allow, clerk, .read, on: .group, $0.0, pattern: $0.1) }
        mirrors.image.replay(.security(.acl(acls[0])))
        let found = AclRules(link: mirrors.link, image: mirrors.image).missing(of: acls)
        expectEqual(found.acls.map(\.resourceName), ["sh", "shop-eu"])
    }

    @Test mutating func `only quotas that differ are set`() {
        let entity = QuotaEntity(user: .named("clerk"))
        let quotas: [SecurityRecord] = [
            .quota(entity, .producerByteRate, 5), .quota(entity, .consumerByteRate, 6),
        ]
        mirrors.image.replay(.security(quotas[0]))
        expectEqual(
            quotaRules.missing(of: quotas),
            [
                quotas[1]
            ]
        )
    }

    @Test func `an operator's denial follows, and a marked fence does not`() {
        let (frozen, fence) = (FenceAcls(topic: "a").denial, FenceAcls(topic: "b"))
        let missing = access.missing(of: SourceAcls([frozen, fence.denial, fence.mark]).known).acls
        expectEqual(missing, [frozen])
        expectEqual(
            effects(AclDifferences.pending(missing: missing, revoked: [])),
            ["acl:User:* opens"]
        )
    }

    @Test func `the ACLs of an application's topic with two underscores follow`() {
        let acls = ["__connect", "__consumer_offsets", "__share_group_state"].map {
            AclBinding(.allow, clerk, .read, on: .topic, $0)
        }
        let prefix = AclBinding(.allow, clerk, .read, on: .topic, "__conn", pattern: .prefixed)
        expectEqual(access.missing(of: acls + [prefix]).acls, [acls[0], prefix])
    }

    @Test func `the link's own wildcards are copied only if its login is an application's too`() {
        let rules = AclRules(link: mirrors.link, image: mirrors.image, login: clerk)
        let own = [
            AclBinding(.allow, clerk, .read, on: .topic, "*"),
            AclBinding(.allow, clerk, .describe, on: .group, "*"),
        ]
        expectTrue(rules.selected(from: own).isEmpty)
        expectTrue(access.selected(from: own) == own)
        let writing = own + [AclBinding(.allow, clerk, .write, on: .topic, "a")]
        expectEqual(rules.selected(from: writing), writing)
    }

    private mutating func declare(_ node: NodeID, readsGroups: Bool) {
        var policy = NodePolicy()
        policy.wanted.protections = readsGroups ? [.groups] : []
        mirrors.image.replay(.broker(id: node, host: "node", port: 9092, rack: nil))
        mirrors.image.replay(.policy(.node(node, policy)))
    }

    @Test mutating func `a group's denial opens until every node reads groups`() {
        let source = SourceAcls([
            AclBinding(.deny, Principal(group: "temps"), .read, on: .topic, "a")
        ])
        declare(1, readsGroups: true)
        declare(2, readsGroups: false)
        let differences = found(source).inexpressible
        expectEqual(effects(differences), ["acl:Group:temps opens"])
        expectContains("\(differences.map(\.remedy))", "sasl.oauthbearer.groups.claim.name")
        declare(2, readsGroups: true)
        expectEqual(effects(found(source).inexpressible), [])
    }

    @Test mutating func `a denial that has no effect here opens, and such a grant is listed`()
        throws
    {
        declare(1, readsGroups: false)
        var source = SourceAcls([
            AclBinding(.deny, clerk, host: "10.0.0.0/8", .read, on: .topic, "a"),
            AclBinding(.allow, try unwrap(Principal("Group:sales")), .read, on: .topic, "a"),
            AclBinding(.deny, Principal(user: "other"), host: "10.0.0.1", .read, on: .topic, "a"),
            AclBinding(.deny, Principal(user: "glob"), .read, on: .topic, "a-*"),
        ])
        source.unknown = [("User:new", false)]
        expectEqual(
            effects(found(source).inexpressible),
            [
                "acl:User:new opens", "acl:User:clerk opens", "acl:User:glob opens",
                "acl:Group:sales differs",
            ]
        )
    }

    @Test mutating func `a revoked grant that stays stops only a cut-over of topics that it opens`()
    {
        let moved = Principal(user: "moved")
        copy([
            AclBinding(.allow, moved, .read, on: .topic, "a"),
            AclBinding(.allow, moved, .read, on: .group, "g"),
            AclBinding(.allow, clerk, .read, on: .topic, "*"),
        ])
        mirrors.set(1, to: promoted)
        let staying = found(SourceAcls([]), topics: ["b"]).staying(
            access.revoked(from: []).kept,
            because: ""
        )
        expectEqual(effects(staying), ["acl:User:clerk opens", "acl:User:moved differs"])
    }

    @Test func `a topic that loses its last ACL is open to everybody`() {
        let source = SourceAcls([AclBinding(.allow, clerk, .read, on: .topic, "a")])
        expectEqual(
            effects(found(source).unprotected(adding: [])),
            [
                "acl:unprotected opens", "acl:everyone differs",
            ]
        )
        #expect(found(source, topics: ["a"]).unprotected(adding: source.known).isEmpty)
    }

    @Test mutating func `an old primary adopts equal ACLs, but none that covers its own topics`() {
        let acls = ["a", "b", "*"].map { AclBinding(.deny, clerk, .read, on: .topic, $0) }
        for acl in acls { mirrors.image.replay(.security(.acl(acl))) }
        expectEqual(access.adoptable(from: [acls[0], acls[2]]), [acls[0]])
    }

    @Test mutating func `going back names a new denial and a revoked grant`() {
        let (kept, revoked) = (
            AclBinding(.allow, Principal(user: "kept"), .read, on: .topic, "a"),
            AclBinding(.allow, Principal(user: "revoked"), .read, on: .topic, "a")
        )
        copy([kept])
        mirrors.set(1, to: promoted)
        mirrors.image.replay(.security(.acl(AclBinding(.deny, clerk, .read, on: .topic, "a"))))
        let fence = FenceAcls(topic: "a")
        let source = SourceAcls([kept, revoked, fence.denial, fence.mark])
        expectEqual(
            effects(found(source).goingBack),
            ["acl:User:clerk opens", "acl:User:revoked opens"]
        )
    }
}
