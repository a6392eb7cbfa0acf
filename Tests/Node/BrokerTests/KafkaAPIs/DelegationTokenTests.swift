import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// The expected errors and times are those of Kafka 4.3.1, except where a test says otherwise.
struct DelegationTokenTests {
    private typealias Token = CreateDelegationTokenResponse

    /// A cluster with ACLs and the users alice, bob and root, whose tokens last 60 s and at most 100.
    private struct Site {
        let secured: AuthorizedCluster
        var cluster: NodeCluster { secured.cluster }

        init(_ count: Int = 1, change: (inout BrokerSettings) -> Void = { _ in }) throws {
            secured = try AuthorizedCluster(count, seed: 77) {
                $0.broker.delegationTokens.secretKey = KeyPassword("key")
                $0.broker.delegationTokens.renewPeriod = 60_000
                $0.broker.delegationTokens.maxLifetime = 100_000
                $0.broker.authorization.superUsers.append(Principal(user: "root"))
                $0.broker.metadataSnapshotRecords = 5
                change(&$0.broker)
            }
            for user in ["bob", "root"] { try secured.cluster.setUser(user, password: user) }
        }

        /// `nil` if the login is refused.
        func session(
            _ user: String,
            _ secret: String,
            isToken: Bool,
            at node: NodeID = 1
        ) throws -> TestClient? {
            let client = try secured.connect(to: node, logsIn: false)
            return try cluster.perform { _ in
                let mechanism: SaslMechanism = isToken && node == 2 ? .scramSHA512 : .scramSHA256
                let last = try await client.logIn(mechanism, user, secret, isToken: isToken)
                return last.errorCode == 0 ? client : nil
            }
        }

        func session(_ token: Token, at node: NodeID = 1) throws -> TestClient? {
            try session(
                token.tokenId,
                Base64.standard.encode(token.hmac.array),
                isToken: true,
                at: node
            )
        }

        func isServed(_ client: TestClient) throws -> Bool {
            try cluster.perform { _ in await client.isServed() }
        }

        func ask<R: KafkaRequest>(
            _ request: R,
            as user: String,
            at node: NodeID = 1
        ) throws -> R.Response {
            let client = try unwrap(session(user, user, isToken: false, at: node))
            return try secured.ask(request, version: R.validVersions.upperBound, over: client)
        }

        func create(
            as user: String = "alice",
            for owner: String = "",
            renewers: [String] = [],
            at node: NodeID = 1
        ) throws -> Token {
            var request = CreateDelegationTokenRequest()
            (request.ownerPrincipalType, request.ownerPrincipalName) = ("User", owner)
            request.renewers = renewers.map { name in
                var renewer = CreateDelegationTokenRequest.CreatableRenewers()
                (renewer.principalType, renewer.principalName) = ("User", name)
                return renewer
            }
            defer { wait(seconds: 1) }
            return try ask(request, as: user, at: node)
        }

        func renew(_ token: Token, as user: String = "alice") throws -> RenewDelegationTokenResponse
        {
            var request = RenewDelegationTokenRequest()
            (request.hmac, request.renewPeriodMs) = (token.hmac, .max)
            return try ask(request, as: user)
        }

        func expire(
            _ token: Token,
            in period: Int64 = -1,
            as user: String = "alice"
        ) throws -> Set<ErrorCode> {
            var request = ExpireDelegationTokenRequest()
            (request.hmac, request.expiryTimePeriodMs) = (token.hmac, period)
            defer { wait(seconds: 1) }
            return try ask(request, as: user).errors
        }

        func visible(to user: String) throws -> [String] {
            var request = DescribeDelegationTokenRequest()
            request.owners = nil
            return try ask(request, as: user).tokens.map(\.tokenId)
        }

        func wait(seconds: Int64) { _ = cluster.simulation.run(for: .seconds(seconds)) }

        func restart() throws {
            for machine in cluster.machines { machine.kill() }
            for machine in cluster.machines { machine.start() }
            for machine in cluster.machines { try machine.waitReady() }
        }

        var lastRefusal: String { "\(secured.audit.events.last.map(\.details) as Any)" }
    }

    @Test func `a node that lags takes a new token at once`() throws {
        let site = try Site(3)
        let (leader, slow) = try site.cluster.delayMetadata()
        let driver = try site.secured.connect(to: leader.id)
        let token = try site.secured.ask(CreateDelegationTokenRequest(), version: 2, over: driver)
        expectTrue(slow.image.delegationTokens.all().isEmpty)
        expectTrue(try site.isServed(unwrap(site.session(token, at: slow.id))))
    }

    @Test func `a token works on every node and after a restart, until it expires`() throws {
        let site = try Site(3)
        let tokens = try [1, 2, 3].map { try site.create(at: $0) }
        expectEqual(tokens[0].expiryTimestampMs - tokens[0].issueTimestampMs, 60_000)
        expectEqual(tokens[0].maxTimestampMs - tokens[0].issueTimestampMs, 100_000)
        try expectEqual(site.expire(tokens[2]), [])
        try site.restart()
        for node: NodeID in [1, 2, 3] {
            expectTrue(try site.isServed(unwrap(site.session(tokens[1], at: node))))
            expectEqual(site.secured.audit.events.last?.client.principal, AuthorizedCluster.alice)
            expectTrue(try site.session(tokens[2], at: node) == nil)
        }
        site.wait(seconds: 40)
        try expectEqual(site.renew(tokens[0]).expiryTimestampMs, tokens[0].maxTimestampMs)
        site.wait(seconds: 20)
        for node: NodeID in [1, 2, 3] {
            expectTrue(try site.session(tokens[0], at: node) != nil)
            expectTrue(try site.session(tokens[1], at: node) == nil)
            expectContains(site.lastRefusal, "expired at")
        }
        try expectEqual(site.renew(tokens[1]).errors, [.delegationTokenExpired])
        try expectEqual(site.expire(tokens[1], in: 5_000), [.delegationTokenExpired])
        try expectEqual(site.visible(to: "alice"), [tokens[0].tokenId])
        // The next token takes the place of the expired one.
        _ = try site.create()
        expectEqual(site.cluster.machine(2).image.delegationTokens.count, 2)
    }

    @Test(arguments: [-3_600_000, 3_600_000] as [Int64])
    func `a node's wrong clock neither revives a token nor extends one`(_ offset: Int64) throws {
        let site = try Site(3)
        let old = try site.create()
        site.wait(seconds: 61)
        try unwrap(site.cluster.machine(2).platform).wallOffsetMilliseconds = offset
        site.wait(seconds: 10)
        expectTrue(try site.session(old, at: 2) == nil)
        let (now, new) = (site.cluster.clients.clock.wallMilliseconds, try site.create(at: 2))
        guard offset < 0 else { return expectEqual(new.errors, [.unknownServerError]) }
        #expect(abs(new.issueTimestampMs - now) < 2_000)
        expectTrue(try site.session(new, at: 1) != nil)
    }

    // Kafka lets these sessions go on until the expiry that they began with.
    @Test func `a session ends when its token is cut short or removed, or its user is deleted`()
        throws
    {
        let site = try Site()
        let tokens = try [site.create(), site.create(), site.create(as: "bob")]
        let sessions = try tokens.map { try unwrap(site.session($0)) }
        try expectEqual(site.expire(tokens[0]), [])
        for period: Int64 in [4_000, .max] {
            try expectEqual(site.expire(tokens[1], in: period), [])
        }
        try site.cluster.alterSecurity([.removeCredential(user: "bob", .sha512)])
        try expectEqual(sessions.map(site.isServed), [false, true, true])
        site.wait(seconds: 3)
        try site.cluster.alterSecurity([.removeCredential(user: "bob", .sha256)])
        try expectEqual(sessions.dropFirst().map(site.isServed), [false, false])
        expectTrue(try site.session(tokens[2]) == nil)
    }

    @Test func `a token needs its own secret, is no password, and gets no other token`() throws {
        let site = try Site()
        var (token, other) = (try site.create(), try site.create(as: "bob"))
        let secret = Base64.standard.encode(token.hmac.array)
        expectTrue(try site.session(token.tokenId, secret, isToken: false) == nil)
        expectTrue(try site.session(other.tokenId, secret, isToken: true) == nil)
        expectTrue(try site.session(secret, token.tokenId, isToken: true) == nil)
        #expect(!"\(site.secured.audit.events)".contains(secret))

        let (session, refused) = (
            try site.session(token), Set([ErrorCode.delegationTokenRequestNotAllowed])
        )
        var renewal = RenewDelegationTokenRequest()
        renewal.hmac = token.hmac
        try expectEqual(site.secured.ask(renewal, version: 2, over: session).errors, refused)
        try expectEqual(
            site.secured.ask(CreateDelegationTokenRequest(), version: 3, over: session).errors,
            refused
        )
        try expectEqual(
            site.secured.ask(DescribeDelegationTokenRequest(), version: 3, over: session).errors,
            refused
        )
        // The plain listener's client is a super user, but anonymous.
        try expectEqual(
            site.cluster.ask(CreateDelegationTokenRequest(), version: 3).errors,
            refused
        )

        for forged in [
            [], token.hmac.array.prefix(16), token.hmac.array.dropLast() + [~token.hmac.array[63]],
        ] as [ArraySlice<UInt8>] {
            other.hmac = ByteSlice(Array(forged))
            try expectEqual(site.renew(other).errors, [.delegationTokenNotFound])
        }
        token.hmac = ByteSlice()
        try expectEqual(site.expire(token), [.delegationTokenNotFound])
    }

    // In Kafka, allow.everyone.if.no.acl.found opens these too, and a super user cannot expire a token.
    @Test func `another's token needs an ACL, and only its renewers or a super user change it`()
        throws
    {
        let site = try Site(3) { $0.authorization.allowsEveryoneWithoutAcls = true }
        let (bob, ofRoot) = (Principal(user: "bob"), try site.create(as: "root"))
        try expectEqual(site.create(for: "root").errors, [.delegationTokenAuthorizationFailed])
        try expectEqual(site.visible(to: "alice"), [])
        try site.secured.setAcls([.alice(may: .createTokens, .user, "User:carol")])
        // One of the nodes forwards the command, which the leader authorizes again.
        let tokens = try [1, 2].map {
            try site.create(for: "carol", renewers: $0 == 1 ? ["bob"] : [], at: $0)
        }
        expectEqual(
            tokens.map(\.principalName) + tokens.map(\.tokenRequesterPrincipalName),
            ["carol", "carol", "alice", "alice"]
        )
        expectTrue(try site.session(tokens[1]) != nil)
        expectEqual(site.secured.audit.events.last?.client.principal, Principal(user: "carol"))

        try expectEqual(site.visible(to: "alice"), tokens.map(\.tokenId))
        try expectEqual(site.visible(to: "bob"), [tokens[0].tokenId])
        try site.secured.setAcls([
            AclBinding(.allow, bob, .describeTokens, on: .user, "User:carol"),
            .alice(may: .describe, .delegationToken, ofRoot.tokenId),
        ])
        try expectEqual(site.visible(to: "bob"), tokens.map(\.tokenId))
        try expectEqual(site.visible(to: "alice"), ([ofRoot] + tokens).map(\.tokenId))

        let mismatch: Set = [ErrorCode.delegationTokenOwnerMismatch]
        try expectEqual(
            ["alice", "root", "bob"].map { try site.renew(tokens[0], as: $0).errors },
            [mismatch, mismatch, []]
        )
        try expectEqual(
            ["bob", "root"].map { try site.expire(tokens[1], as: $0) },
            [mismatch, []]
        )

        var request = CreateDelegationTokenRequest()
        (request.ownerPrincipalType, request.ownerPrincipalName) = ("Group", "root")
        try expectEqual(site.ask(request, as: "alice").errors, [.invalidPrincipalType])
        let tooMany = Array(repeating: String(repeating: "x", count: 100), count: 21)
        try expectEqual(site.create(renewers: tooMany).errors, [.policyViolation])
    }

    @Test(arguments: [nil, "another"])
    func `a node without the tokens' key refuses them, and says so`(_ key: String?) throws {
        let site = try Site()
        let (token, machine) = (try site.create(), site.cluster.machine(1))
        func warnings() -> [String]? { machine.node?.conditions.all.map(\.kind) }
        expectEqual(warnings(), [])
        machine.changeBroker { $0.delegationTokens.secretKey = key.map(KeyPassword.init) }
        try site.restart()
        expectTrue(try site.session(token) == nil)
        expectContains(site.lastRefusal, "delegation.token.secret.key")
        expectEqual(warnings(), ["token_key_differs"])
        try expectEqual(site.create().errors, key == nil ? [.delegationTokenAuthDisabled] : [])
    }

    @Test func `tokens wait for their feature level`() throws {
        let site = try Site { $0.maxFeatureLevel = .level4 }
        try expectEqual(site.create().errors, [.unsupportedVersion])
    }
}
