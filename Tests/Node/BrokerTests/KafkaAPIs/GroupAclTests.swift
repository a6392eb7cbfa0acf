import Authentication
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions
@testable import ShareDelivery

/// ACLs for the groups of tokens, on whole nodes.
struct GroupAclTests {
    /// A token is the user and the groups, with dots between.
    private struct Tokens: TokenValidator {
        let readsGroups: Bool

        func validate(_ token: [UInt8]) -> TokenVerdict {
            let names = String(decoding: token, as: UTF8.self).split(separator: ".").map(
                String.init
            )
            let groups = readsGroups ? Array(names.dropFirst()) : nil
            return .valid(TokenClaims(subject: names[0], groups: groups, expiresAt: .max))
        }
    }

    /// Nodes that take tokens; node 1 leads the topics `a` and `b`, and `Group:admins` is a super user.
    private struct Site {
        let secured: AuthorizedCluster
        var cluster: NodeCluster { secured.cluster }

        init(_ count: Int = 3, level: FeatureLevel = .level6, withoutClaim: Set<NodeID> = []) throws
        {
            secured = try AuthorizedCluster(count, seed: 99) {
                let readsGroups = !withoutClaim.contains($0.broker.nodeID)
                $0.tokenValidator = Tokens(readsGroups: readsGroups)
                $0.broker.authorization.readsGroups = readsGroups
                $0.broker.authorization.superUsers.append(Principal(group: "admins"))
                $0.broker.listeners[1].sasl.mechanisms.append(.oauthBearer)
                $0.broker.delegationTokens.secretKey = KeyPassword("key")
                $0.broker.maxFeatureLevel = level
                $0.cluster?.proxiesProduces = true
            }
            try awaitLevel(level)
            for topic in ["a", "b"] { try cluster.createTopic(topic, on: [[1]]) }
        }

        /// Also waits for what the nodes declare at that level.
        func awaitLevel(_ level: FeatureLevel) throws {
            try cluster.eventually("level \(level)") {
                cluster.up.allSatisfy { machine in
                    machine.image.featureLevel == level
                        && cluster.up.allSatisfy {
                            machine.image.policies[node: $0.id]
                                == $0.node?.authorizer.own.limited(to: level)
                        }
                }
            }
        }

        /// Logs in on a new connection, or renews the session of `open`.
        @discardableResult
        func logIn(
            _ token: String,
            at node: NodeID = 1,
            over open: TestClient? = nil
        ) throws -> TestClient {
            let client = try open ?? secured.connect(to: node, logsIn: false)
            let last = try cluster.perform { loop in
                // Renewals must be a second apart.
                if open != nil { await loop.sleep(nanoseconds: .seconds(2)) }
                return try await client.logIn(.oauthBearer, "", token)
            }
            expectEqual(last.errorCode, 0)
            return client
        }

        func errors(
            _ request: some KafkaRequest,
            version: Int16,
            as token: String,
            at node: NodeID = 1
        ) throws -> Set<ErrorCode> {
            try secured.ask(request, version: version, over: logIn(token, at: node)).errors
        }

        /// The errors of a metadata command and a produce through each node, of which two forward them.
        func outcomes(
            as token: String
        ) throws -> (command: [Set<ErrorCode>], produce: [Set<ErrorCode>]) {
            let acl = AclBinding(.allow, Principal(user: "other"), .read, on: .topic, "b")
            let produce = ProduceRequest(ByteSlice("v"), to: "a", 0)
            return (
                try cluster.up.map {
                    try errors(CreateAclsRequest(of: [acl]), version: 3, as: token, at: $0.id)
                },
                try cluster.up.map { try errors(produce, version: 9, as: token, at: $0.id) }
            )
        }

        func expect(_ token: String, isAllowed: Bool) throws {
            let (command, produce) = try outcomes(as: token)
            expectEqual(
                Set(command),
                isAllowed ? [[]] : [[.clusterAuthorizationFailed]],
                "\(token)"
            )
            expectEqual(Set(produce), isAllowed ? [[]] : [[.topicAuthorizationFailed]], "\(token)")
        }

        func warnings(of node: NodeID) throws -> String {
            _ = cluster.simulation.run(for: .seconds(1))
            let all = try unwrap(cluster.machine(node).node).admin.shards[0].localNode.conditions
                .all
            expectTrue(all.allSatisfy { $0.severity == .warning })
            return all.map(\.message).joined(separator: "\n")
        }
    }

    private static let staff = Principal(group: "staff")
    private static let temps = Principal(group: "temps")
    /// `staff` and the user `bob` may do everything, and `temps` nothing.
    private static let acls = [
        (ResourceType.cluster, ResourceType.clusterName), (.topic, "*"), (.group, "*"),
    ]
    .flatMap { type, name in
        [
            AclBinding(.allow, staff, .all, on: type, name),
            AclBinding(.allow, Principal(user: "bob"), .all, on: type, name),
            AclBinding(.deny, temps, .all, on: type, name),
        ]
    }
    private static let tokens = [
        ("ada", false), ("ada.staff", true), ("ada.staff.temps", false), ("bob.others", true),
        ("bob.temps", false), ("ada.admins.temps", true), ("admins.others", false),
    ]

    @Test func `a renewal replaces the groups, also for an open fetch session`() throws {
        let site = try Site(1)
        try site.secured.setAcls([
            AclBinding(.allow, Self.staff, .read, on: .topic, "a"),
            AclBinding(.allow, Self.temps, .read, on: .topic, "b"),
        ])
        var request = FetchRequest("a", 0, from: 0)
        request.topics += FetchRequest("b", 0, from: 0).topics
        request.sessionEpoch = 0
        for topic in ["a", "b"] {
            try expectEqual(
                site.cluster.ask(ProduceRequest(ByteSlice("v"), to: topic, 0), version: 9).errors,
                []
            )
        }
        var client: TestClient?
        for (token, expected) in [("ada.staff", ["a"]), ("ada.temps", ["b"]), ("ada", [])] {
            client = try site.logIn(token, over: client)
            let response = try site.secured.ask(request, version: 12, over: client)
            let served = response.responses.filter { $0.partitions[0].records?.isEmpty == false }
            expectEqual(served.map(\.topic), expected)
            expectEqual(response.errors, [.topicAuthorizationFailed])
            expectTrue(response.sessionId != 0)
            (request.sessionId, request.topics) = (response.sessionId, [])
            request.sessionEpoch += 1
        }
    }

    @Test func `groups decide alike whichever node gets a command or a produce`() throws {
        let site = try Site()
        try site.secured.setAcls(Self.acls)
        for (token, isAllowed) in Self.tokens { try site.expect(token, isAllowed: isAllowed) }
        let stored = try site.cluster.content(of: "a", on: site.cluster.machine(1))
        expectEqual(stored.count, 3 * Self.tokens.count { $0.1 })
    }

    /// The node that forwards may not have the denial yet.
    @Test func `the metadata's leader applies a group's denial itself`() throws {
        let site = try Site()
        try site.secured.setAcls(Self.acls)
        let services = site.cluster.up.compactMap { $0.node?.admin.metadata }
        let command = MetadataCommand(.deleteTopics([try unwrap(site.cluster.up[0].topic("a")).id]))
        func delete(in groups: [Principal]) throws {
            let client = ClientIdentity(
                principal: Principal(user: "bob"),
                groups: groups,
                host: "::1",
                listener: "SASL"
            )
            try site.cluster.perform { _ in
                let follower = await services[0].isLeading ? services[1] : services[0]
                try await follower.write(command, for: client).requireDone()
            }
        }
        let refusal = #expect(throws: MetadataError.self) { try delete(in: [Self.temps]) }
        expectEqual(refusal?.code, .topicAuthorizationFailed)
        try delete(in: [Self.staff])
    }

    @Test func `groups decide alike for a group request that goes on to the coordinator`() throws {
        let site = try Site()
        try site.secured.setAcls(Self.acls)
        _ = try site.cluster.ask(CoordinatedCluster.lookup, version: 2)
        try site.cluster.eventually("a coordinator") {
            site.cluster.up.allSatisfy {
                $0.partition("__consumer_offsets")?.leadership.leader ?? -1 > 0
            }
        }
        var software = ApiVersionsRequest()
        (software.clientSoftwareName, software.clientSoftwareVersion) = ("librdkafka", "1")
        let commit = OffsetCommitRequest(offset: 1, of: ["a"], in: "g")
        for (token, isAllowed) in Self.tokens {
            for machine in site.cluster.up {
                let client = try site.logIn(token, at: machine.id)
                _ = try site.secured.ask(software, version: 3, over: client)
                let errors = try site.secured.ask(commit, version: 8, over: client).errors
                expectEqual(errors, isAllowed ? [] : [.groupAuthorizationFailed], "\(token)")
            }
        }
        let forwarded = site.cluster.up.compactMap { $0.count(ofWorkaround: "request_forwarded") }
        expectEqual(Int(forwarded.reduce(0, +)), 2 * Self.tokens.count { $0.1 })
    }

    @Test func `below level 6 no groups leave a node, and their denials still hold`() throws {
        let site = try Site(level: .level5)
        try site.secured.setAcls(Self.acls)
        let first = site.cluster.machine(1)
        let member = ClientIdentity(
            principal: Principal(user: "ada"),
            groups: [Self.staff],
            host: "::1",
            listener: "SASL"
        )
        expectEqual(first.node?.admin.published.forwarded(member, by: 1)?.identity.groups, [])
        expectTrue(!first.image.policies[node: 1].wanted.has(.groups))
        try expectContains(site.warnings(of: 1), "finish the upgrade")
        try site.expect("bob.temps", isAllowed: false)
        try site.expect("bob.others", isAllowed: true)
        // Only a node that need not forward the request can honor a group's grant.
        try expectEqual(
            site.outcomes(as: "ada.staff").produce,
            [[], [.topicAuthorizationFailed], [.topicAuthorizationFailed]]
        )

        for machine in site.cluster.machines {
            try machine.stop()
            machine.support(.level6)
            machine.start()
            try machine.waitReady()
        }
        try site.awaitLevel(.level6)
        try expectEqual(site.warnings(of: 1), "")
        try site.expect("ada.staff", isAllowed: true)
    }

    @Test func `no delegation token is made or renewed for a login whose group has a denial`()
        throws
    {
        let site = try Site()
        let token = try site.secured.ask(
            CreateDelegationTokenRequest(),
            version: 3,
            over: site.logIn("ada.temps")
        )
        expectEqual(token.errors, [])
        var renewal = RenewDelegationTokenRequest()
        (renewal.hmac, renewal.renewPeriodMs) = (token.hmac, .max)
        try site.secured.setAcls([
            AclBinding(.deny, Self.temps, host: "192.0.2.1", .read, on: .topic, "b")
        ])
        for node: NodeID in [1, 2, 3] {
            for (login, isAllowed) in [
                ("ada.temps", false), ("ada.staff", true), ("ada.admins.temps", true),
            ] {
                let expected: Set<ErrorCode> =
                    isAllowed ? [] : [.delegationTokenAuthorizationFailed]
                try expectEqual(
                    site.errors(CreateDelegationTokenRequest(), version: 3, as: login, at: node),
                    expected
                )
                try expectEqual(site.errors(renewal, version: 2, as: login, at: node), expected)
            }
        }
    }

    @Test func `a node without the claim takes no tokens while others apply denials of groups`()
        throws
    {
        let site = try Site(withoutClaim: [3])
        try site.secured.setAcls(Self.acls.filter { $0.permission == .allow })
        let earlier = try site.logIn("bob.temps", at: 3)
        try expectTrue(site.cluster.perform { _ in await earlier.isServed() })
        try site.secured.setAcls(Self.acls)
        try expectTrue(!site.cluster.perform { _ in await earlier.isServed() })
        // The connection ends without an authentication error, which clients would take as final.
        #expect(throws: NetworkError.self) { try site.logIn("bob.temps", at: 3) }
        try site.logIn("bob.temps", at: 1)
        let withPassword = try site.secured.connect(to: 3)
        try expectTrue(site.cluster.perform { _ in await withPassword.isServed() })
        try expectEqual(site.warnings(of: 1), "")
        try expectContains(
            site.warnings(of: 3),
            "reads the groups of tokens, and this node does not"
        )
        try expectContains(site.warnings(of: 3), "6 ACLs name a Group, 3 of them to deny")
    }

    @Test func `while no node has the claim, ACLs of groups match nobody and the health warns`()
        throws
    {
        let site = try Site(withoutClaim: [1, 2, 3])
        try expectEqual(site.warnings(of: 1), "")
        try site.secured.setAcls(Self.acls)
        try expectContains(site.warnings(of: 1), "match nobody on this node")
        try site.expect("bob.temps", isAllowed: true)
        try site.expect("ada.staff", isAllowed: false)
    }

    @Test(arguments: [FeatureLevel.level5, .level6])
    func `the author of dead letters is judged with its groups, or else is unknown`(
        level: FeatureLevel
    ) throws {
        let site = try Site(level: level)
        let ada = Principal(user: "ada")
        let acls = [
            AclBinding(.allow, ada, .alterConfigs, on: .group, "*"),
            AclBinding(.allow, ada, .write, on: .topic, "dlq.g"),
            AclBinding(.allow, ada, .read, on: .topic, "b"),
            AclBinding(.allow, Self.staff, .read, on: .topic, "a"),
            AclBinding(.deny, Self.temps, .read, on: .topic, "b"),
        ]
        try site.secured.setAcls(acls)
        for machine in site.cluster.up {
            let group = "g\(machine.id)"
            var request = IncrementalAlterConfigsRequest()
            request.resources = [.init()]
            (request.resources[0].resourceType, request.resources[0].resourceName) = (32, group)
            request.resources[0].configs = [.init()]
            request.resources[0].configs[0].name = "errors.deadletterqueue.topic.name"
            request.resources[0].configs[0].value = "dlq.g"
            try expectEqual(
                site.errors(request, version: 1, as: "ada.staff.temps", at: machine.id),
                []
            )
            let access = DeadLetterAccess(try unwrap(machine.node).authorizer)
            let (ofGrant, ofDenial) = (
                access.warning(of: group, reading: "a", in: machine.image)?.message,
                access.warning(of: group, reading: "b", in: machine.image)?.message
            )
            expectEqual(ofGrant?.contains("is unknown"), level == .level6 ? nil : true)
            try expectContains(
                unwrap(ofDenial),
                level == .level6 ? "may not read the topic b" : "is unknown"
            )
        }
    }
}
