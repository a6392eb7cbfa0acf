import Authentication
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import KafkaAPIs
@testable import KafkaServer

struct SaslLoginTests {
    private static let failed = ErrorCode.saslAuthenticationFailed.rawValue

    @Test func `every mechanism logs in with every framing, as its user`() throws {
        let cluster = try SaslCluster()
        for mechanism in SaslCluster.mechanisms {
            for version in [nil, 0, 1, 2] as [Int16?] {
                try cluster.connect { client, _ in
                    let offered = try await client.call(ApiVersionsRequest(), version: 2).apiKeys
                    expectTrue(offered.contains { $0.apiKey == APIKey.saslAuthenticate.rawValue })
                    let secret = cluster.secret(for: mechanism)
                    let last = try await client.logIn(mechanism, "alice", secret, version: version)
                    expectEqual(last.errorCode, 0, "\(mechanism) \(last)")
                    expectTrue(await client.isServed(), "\(mechanism)")
                }
                let event = try unwrap(cluster.audit.events.last)
                expectEqual(event.details, .login(mechanism: mechanism.rawValue))
                expectEqual(event.client.principal, Principal(user: "alice"))
            }
            expectEqual(cluster.logins(mechanism.rawValue, "authenticated"), 4)
        }
        expectEqual(cluster.metric("logins_in_progress"), 0)
    }

    @Test(arguments: [
        (
            SaslMechanism.scramSHA512,
            "Authentication failed during authentication due to invalid credentials with SASL"
                + " mechanism SCRAM-SHA-512"
        ),
        (.plain, "Authentication failed: Invalid username or password"),
        (.oauthBearer, #"{"status":"invalid_token"}"#),
    ])
    func `wrong credentials get Kafka's error late, and then nothing`(
        _ mechanism: SaslMechanism,
        _ message: String
    ) throws {
        let cluster = try SaslCluster { $0.failureDelayMilliseconds = 2_000 }
        for user in ["alice", "nobody"] {
            try cluster.connect { client, loop in
                let began = loop.clock.monotonicNanoseconds
                let last = try await client.logIn(mechanism, user, "hunter2")
                expectEqual(last.errorCode, Self.failed)
                expectEqual(last.errorMessage, message)
                #expect(loop.clock.monotonicNanoseconds - began >= .seconds(2))
                expectTrue(await client.isClosed())
            }
        }
        try cluster.connect { client, loop in
            let began = loop.clock.monotonicNanoseconds
            await #expect(throws: NetworkError.self) {
                try await client.logIn(mechanism, "alice", "hunter2", version: nil)
            }
            #expect(loop.clock.monotonicNanoseconds - began >= .seconds(2))
        }
        expectEqual(cluster.logins(mechanism.rawValue, "failed"), 3)
        let events = cluster.audit.events
        expectTrue(events.count == 3)
        expectTrue(events.allSatisfy { $0.client.principal == .anonymous })
        expectTrue(!"\(events)".contains("hunter2"))
    }

    @Test func `the response to a mechanism that the listener lacks lists those it has`() throws {
        let cluster = try SaslCluster { $0.mechanisms = [.scramSHA512] }
        for name in ["PLAIN", "GSSAPI", "scram-sha-512", ""] {
            try cluster.connect { client, _ in
                let response = try await client.handshake(name)
                expectEqual(response.errorCode, ErrorCode.unsupportedSaslMechanism.rawValue)
                expectEqual(response.mechanisms, ["SCRAM-SHA-512"])
                expectTrue(await client.isClosed())
            }
        }
        expectEqual(cluster.logins("other", "failed"), 4)
    }

    @Test func `no other API is served at any step of a login`() throws {
        let cluster = try SaslCluster()
        let first = ScramClient(.sha256, user: "alice", password: [1], nonce: [65]).firstMessage
        for (api, versions) in SupportedAPIs.versions {
            for steps in 0...2 {
                let allowed: [APIKey] =
                    steps == 0 ? [.apiVersions, .saslHandshake] : [.saslAuthenticate]
                guard !allowed.contains(api) else { continue }
                try cluster.connect { client, loop in
                    if steps >= 1 { _ = try await client.handshake("SCRAM-SHA-256") }
                    if steps >= 2 { _ = try await client.authenticate(first) }
                    // Zeros are a valid body of many requests.
                    var writer = ByteWriter(capacity: 8)
                    writer.write(api.rawValue)
                    writer.write(versions.lowerBound)
                    let header = writer.finishContiguous().array
                    let began = loop.clock.monotonicNanoseconds
                    try await client.send(ByteSlice(header + [UInt8](repeating: 0, count: 64)))
                    expectTrue(await client.isClosed(), "\(api) after \(steps) steps")
                    #expect(loop.clock.monotonicNanoseconds - began < .seconds(1))
                }
            }
        }
    }

    @Test(arguments: [true, false])
    func `a request sent behind a login waits for its outcome`(_ isRight: Bool) throws {
        let cluster = try SaslCluster()
        cluster.nodes.machine(1).platform?.holdUp(workers: "passwords", for: .seconds(3))
        try cluster.connect { client, _ in
            var handshake = SaslHandshakeRequest()
            handshake.mechanism = "PLAIN"
            var login = SaslAuthenticateRequest()
            let password = Array((isRight ? SaslCluster.password : "wrong").utf8)
            login.authBytes = ByteSlice(PlainMessage(user: "alice", password: password).bytes)
            var topic = CreateTopicsRequest.CreatableTopic()
            (topic.name, topic.numPartitions, topic.replicationFactor) = ("t", 1, 1)
            var create = CreateTopicsRequest()
            create.topics = [topic]
            try await client.post(handshake, version: 1)
            try await client.post(login, version: 2)
            try await client.post(create, version: 5)
            var responses = 0
            while responses < 3, await !client.isClosed() { responses += 1 }
            expectEqual((responses == 3), isRight)
        }
        expectEqual((cluster.nodes.machine(1).topic("t") != nil), isRight)
    }

    @Test func `ApiVersions may be repeated in an older version, but not without end`() throws {
        try SaslCluster().connect { client, _ in
            try await client.send(ByteSlice([0, 18, 0, 99, 0, 0, 0, 1, 0xff, 0xff]))
            let refusal = try await client.receive()
            expectEqual(refusal?.loadBigEndian(at: 4), ErrorCode.unsupportedVersion.rawValue)
            var responded = 1
            while responded < 9, (try? await client.call(ApiVersionsRequest(), version: 0)) != nil {
                responded += 1
            }
            expectEqual(responded, 4)
        }
    }

    @Test func `SASL requests outside a login are in an illegal state`() throws {
        let check: @Sendable (TestClient) async throws -> Void = { client throws in
            let illegal = ErrorCode.illegalSaslState.rawValue
            try await expectEqual(client.handshake("PLAIN").errorCode, illegal)
            try await expectEqual(client.authenticate([1]).errorCode, illegal)
            expectTrue(await client.isServed())
        }
        try SaslCluster().connect { client, _ in
            try await client.logIn(.plain, "alice", SaslCluster.password)
            try await check(client)
        }
        let open = try NodeCluster(1, seed: 55)
        let address = open.machine(1).address
        try open.perform { loop in try await check(TestClient.open(address, on: loop)) }
    }

    @Test func `a token that cannot be checked yet ends the connection without an error`() throws {
        let cluster = try SaslCluster()
        try cluster.connect { client, _ in
            _ = await #expect(throws: NetworkError.self) {
                try await client.logIn(.oauthBearer, "", "early")
            }
        }
        expectTrue(cluster.logins("OAUTHBEARER", "unavailable") == 1)
        expectTrue(cluster.audit.events.isEmpty)
    }

    @Test func `every node knows a new password, and gives an unknown user the same salt`() throws {
        let cluster = try SaslCluster(3)
        try cluster.nodes.setUser("alice", password: "new")
        func salt(on node: NodeID) throws -> [UInt8] {
            try cluster.connect(to: node) { client, _ in
                _ = try await client.handshake("SCRAM-SHA-256")
                let challenge = try await client.authenticate(Array("n,,n=nobody,r=x".utf8))
                return try ScramServerFirst(challenge.authBytes.array).salt
            }
        }
        let first = try salt(on: 1)
        expectEqual(first.count, "salt of alice".utf8.count)
        try cluster.nodes.machine(1).stop()
        cluster.nodes.machine(1).start()
        try cluster.nodes.machine(1).waitReady()
        for node: NodeID in [1, 2, 3] {
            try expectEqual(salt(on: node), first)
            let codes = try ["new", SaslCluster.password].map { password in
                try cluster.connect(to: node) { client, _ in
                    try await client.logIn(.scramSHA256, "alice", password).errorCode
                }
            }
            expectEqual(codes, [0, Self.failed])
        }
    }
}
