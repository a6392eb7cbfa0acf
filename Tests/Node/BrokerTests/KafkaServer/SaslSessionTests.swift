import Authentication
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

/// Session lifetimes and re-authentication (KIP-368).
struct SaslSessionTests {
    private static let password = SaslCluster.password

    // Scenario 51: KAFKA-9241.
    @Test func `a session expires under every framing`() throws {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = 5_000 }
        for version in [nil, 0, 1, 2] as [Int16?] {
            try cluster.connect { client, loop in
                let last = try await client.logIn(.plain, "alice", Self.password, version: version)
                expectEqual(last.sessionLifetimeMs, (version ?? 0 >= 1 ? 5_000 : 0))
                await loop.sleep(nanoseconds: .seconds(4))
                expectTrue(await client.isServed())
                await loop.sleep(nanoseconds: .seconds(2))
                expectTrue(await !client.isServed())
            }
        }
        expectEqual(cluster.metric("expired_sessions_total"), 4)
    }

    @Test(arguments: [0, 60_000])
    func `a session ends with its token, or earlier at the listener's limit`(_ limit: Int) throws {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = Milliseconds(limit) }
        func lifetime(_ token: String) throws -> Int64 {
            try cluster.connect { client, _ in
                try await client.logIn(.oauthBearer, "", token).sessionLifetimeMs
            }
        }
        try expectEqual(lifetime("alice.\(Int64.max)"), (limit > 0 ? 60_000 : 315_360_000_000))
        try expectEqual(lifetime("alice.\(Int64.min)"), 1)
        try cluster.connect { client, loop in
            let token = cluster.secret(for: .oauthBearer, lifetime: 3_000)
            let last = try await client.logIn(.oauthBearer, "", token)
            #expect((2_000...3_000).contains(last.sessionLifetimeMs))
            expectTrue(await client.isServed())
            await loop.sleep(nanoseconds: .seconds(3))
            expectTrue(await !client.isServed())
        }
    }

    @Test func `a renewed session goes on, even one that had expired`() throws {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = 5_000 }
        for (mechanism, version) in zip(SaslCluster.mechanisms, [2, nil, 1, 2] as [Int16?]) {
            try cluster.connect { client, loop in
                let secret = cluster.secret(for: mechanism)
                for seconds: Int64 in [0, 4, 4, 9] {
                    await loop.sleep(nanoseconds: .seconds(seconds))
                    let last = try await client.logIn(mechanism, "alice", secret, version: version)
                    expectEqual(last.errorCode, 0)
                    expectTrue(await client.isServed())
                }
            }
            expectEqual(cluster.logins(mechanism.rawValue, "reauthenticated"), 3)
        }
    }

    @Test
    func `a renewal waits for the responses before it, and requests behind it for the renewal`()
        throws
    {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = 60_000 }
        try cluster.connect { client, _ in
            try await client.logIn(.plain, "alice", Self.password)
            try await client.createTopic("t")
            let value = ByteSlice([UInt8](repeating: 7, count: 400_000))
            _ = try await client.produce(value, to: "t")
            // It waits for more than there is, and its response takes several writes.
            var fetch = FetchRequest("t", 0, from: 0)
            (fetch.minBytes, fetch.maxWaitMs) = (1 << 20, 2_000)
            var handshake = SaslHandshakeRequest()
            handshake.mechanism = "PLAIN"
            var login = SaslAuthenticateRequest()
            login.authBytes = ByteSlice("\0alice\0\(Self.password)")
            // In one write, so that the broker's read buffer holds the frames of the login.
            let frames = [
                try TestClient.frame(fetch, version: 11, correlationID: 1),
                try TestClient.frame(handshake, version: 1, correlationID: 2),
                try TestClient.frame(login, version: 2, correlationID: 3),
                try TestClient.frame(MetadataRequest(), version: 12, correlationID: 4),
            ]
            let stream = frames.flatMap { frame in
                withUnsafeBytes(of: Int32(frame.count).bigEndian) { Array($0) } + frame.array
            }
            try await client.socket.write(ByteRope(ByteSlice(stream)))
            let fetched = try await client.response(to: FetchRequest.self, version: 11)
            #expect(fetched.sizes.reduce(0, +) > value.count)
            for id: Int32 in 2...4 {
                try await expectEqual(client.receive()?.loadBigEndian(at: 0), id)
            }
        }
        expectEqual(cluster.logins("PLAIN", "reauthenticated"), 1)
    }

    @Test(arguments: [
        (SaslMechanism.scramSHA256, "bob", "bob's", "the principal cannot change"),
        (.scramSHA512, "alice", password, "the mechanism cannot change"),
        (.scramSHA256, "alice", "wrong", "during re-authentication due to invalid credentials"),
    ])
    func `a renewal that fails ends the connection`(
        _ mechanism: SaslMechanism,
        _ user: String,
        _ password: String,
        _ message: String
    ) throws {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = 60_000 }
        try cluster.nodes.setUser("bob", password: "bob's")
        try cluster.connect { client, _ in
            try await client.logIn(.scramSHA256, "alice", Self.password)
            let last = try await client.logIn(mechanism, user, password)
            expectEqual(last.errorCode, ErrorCode.saslAuthenticationFailed.rawValue)
            expectEqual(last.errorMessage?.contains(message), true, "\(last)")
            expectTrue(await client.isClosed())
        }
    }

    @Test(arguments: [false, true])
    func `a session outlasts a new password, and ends with its user`(isCreatedAgain: Bool) throws {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = 0 }
        let address = cluster.nodes.machine(1).address
        let client = try cluster.nodes.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            try await client.logIn(.plain, "alice", Self.password)
            return client
        }
        func setPassword(_ byte: UInt8) throws {
            let new = Scram.credential(
                password: [byte],
                salt: [1],
                iterations: 4096,
                mechanism: .sha256
            )
            try cluster.nodes.alterSecurity([.credential(user: "alice", new)])
        }
        try setPassword(1)
        try cluster.nodes.perform { _ in expectTrue(await client.isServed()) }
        try cluster.nodes.alterSecurity(
            ScramMechanism.allCases.map { .removeCredential(user: "alice", $0) }
        )
        if isCreatedAgain { try setPassword(2) }
        try cluster.nodes.perform { _ in expectTrue(await !client.isServed()) }
    }

    @Test func `renewals are a second apart, and nothing is served in the middle of one`() throws {
        let cluster = try SaslCluster { $0.maxSessionMilliseconds = 60_000 }
        try cluster.connect { client, loop in
            for _ in 0..<2 { try await client.logIn(.plain, "alice", Self.password) }
            let early = try await client.handshake("PLAIN")
            expectEqual(early.errorCode, ErrorCode.illegalSaslState.rawValue)
            await loop.sleep(nanoseconds: .seconds(1))
            try await expectEqual(client.handshake("PLAIN").errorCode, 0)
            expectTrue(await !client.isServed())
        }
    }
}
