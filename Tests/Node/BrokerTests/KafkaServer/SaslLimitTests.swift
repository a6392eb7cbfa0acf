import Authentication
import Bytes
import KafkaMessages
import NodeCore
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import KafkaServer

struct SaslLimitTests {
    private static func prefix(_ length: UInt32) -> ByteRope {
        ByteRope(ByteSlice(withUnsafeBytes(of: length.bigEndian) { Array($0) }))
    }

    // CVE-2022-34917. The last two lengths are "GET " and the start of a TLS handshake.
    @Test func `a length over the limit ends the connection before its bytes arrive`() throws {
        let cluster = try SaslCluster()
        let steps: [(mechanism: String?, version: Int16, limit: UInt32)] = [
            (nil, 0, 8 << 10), ("SCRAM-SHA-256", 0, 8 << 10), ("PLAIN", 1, 8 << 10),
            ("OAUTHBEARER", 0, 32 << 10), ("OAUTHBEARER", 1, 32 << 10),
        ]
        for (mechanism, version, limit) in steps {
            for length in [0, limit + 1, 104_857_601, 0x7fff_ffff, .max, 0x4745_5420, 0x1603_0100] {
                try cluster.connect { client, loop in
                    if let mechanism { _ = try await client.handshake(mechanism, version: version) }
                    let began = loop.clock.monotonicNanoseconds
                    try await client.socket.write(Self.prefix(length))
                    expectTrue(await client.isClosed())
                    #expect(loop.clock.monotonicNanoseconds - began < .seconds(1), "\(length)")
                }
            }
        }
    }

    // CVE-2022-34917.
    @Test func `lengths and counts inside a request are not trusted`() throws {
        let cluster = try SaslCluster()
        let huge: [UInt8] = [0xff, 0xff, 0xff, 0xff, 0x07]
        let header: [UInt8] = [0, 36, 0, 2, 0, 0, 0, 1, 0, 0]
        // The header's tagged fields, the token, and the body's tagged fields.
        for rest in [huge, [0] + huge, [0, 1] + huge] {
            try cluster.connect { client, _ in
                _ = try await client.handshake("PLAIN")
                try await client.send(ByteSlice(header + rest))
                expectTrue(await client.isClosed())
            }
        }
        expectEqual(cluster.metric("login_timeouts_total"), 0)
    }

    @Test func `a failed login is closed after a delay, or at the client's next byte`() throws {
        let cluster = try SaslCluster()
        for sendsMore in [false, true] {
            try cluster.connect { client, loop in
                try await expectEqual(client.logIn(.plain, "alice", "wrong").errorCode, 58)
                let began = loop.clock.monotonicNanoseconds
                if sendsMore { try await client.socket.write(Self.prefix(100)) }
                expectTrue(await client.isClosed())
                let waited = loop.clock.monotonicNanoseconds - began
                expectTrue(waited < .seconds(3))
                expectTrue((waited < .seconds(1)) == sendsMore)
            }
        }
        expectEqual(cluster.metric("login_timeouts_total"), 0)
    }

    @Test func `a large token is taken, and large requests after the login`() throws {
        let cluster = try SaslCluster()
        try cluster.connect { client, _ in
            let token =
                cluster.secret(for: .oauthBearer) + "." + String(repeating: "x", count: 30_000)
            try await expectEqual(client.logIn(.oauthBearer, "", token).errorCode, 0)
            try await client.createTopic("t")
            let value = ByteSlice([UInt8](repeating: 7, count: 100_000))
            try await expectEqual(client.produce(value, to: "t"), 0)
        }
    }

    @Test func `slow clients are closed at the deadline, and keep nobody from logging in`() throws {
        let cluster = try SaslCluster { $0.timeoutMilliseconds = 5_000 }
        let address = cluster.nodes.machine(1).address
        try cluster.connect { client, loop in
            try await client.logIn(.scramSHA256, "alice", SaslCluster.password)
            var slow: [TestClient] = []
            for _ in 0..<200 { slow.append(try await TestClient.open(address, on: loop)) }
            // The first sends nothing at all, the others a byte per second.
            for one in slow.dropFirst() { try await one.socket.write(Self.prefix(8_000)) }
            for second in 1...6 {
                await loop.sleep(nanoseconds: .seconds(1))
                for one in slow.dropFirst() {
                    try? await one.socket.write(ByteRope(ByteSlice([0])))
                }
                guard second == 1 else { continue }
                expectEqual(cluster.metric("logins_in_progress"), 200)
                let other = try await TestClient.open(address, on: loop)
                try await expectEqual(
                    other.logIn(.plain, "alice", SaslCluster.password).errorCode,
                    0
                )
            }
            expectEqual(cluster.metric("login_timeouts_total"), 200)
            expectEqual(cluster.metric("logins_in_progress"), 0)
            for one in slow { expectTrue(await one.isClosed()) }
            expectTrue(await client.isServed(), "the deadline ends with the login")
        }
    }

    @Test func `the wait for the node's own check does not count towards the deadline`() throws {
        let cluster = try SaslCluster { $0.timeoutMilliseconds = 5_000 }
        try cluster.connect { client, loop in
            _ = loop.schedule(after: .seconds(60)) { cluster.slowCheck.fire() }
            try await expectEqual(client.logIn(.oauthBearer, "", "slow.\(Int64.max)").errorCode, 0)
        }
    }

    @Test func `large frames of strangers share a bounded pool, which small logins do not need`()
        throws
    {
        let size = LoginMemory.limit / 4
        let cluster = try SaslCluster {
            ($0.maxReceiveBytes, $0.timeoutMilliseconds) = (size, 100_000)
        }
        let address = cluster.nodes.machine(1).address
        let token = cluster.secret(for: .oauthBearer) + "." + String(repeating: "x", count: 20_000)
        try cluster.connect { client, loop in
            func stranger(sending count: Int) async throws -> TestClient {
                let client = try await TestClient.open(address, on: loop)
                _ = try await client.handshake("OAUTHBEARER", version: 0)
                var rope = Self.prefix(UInt32(size))
                rope.append(ByteSlice([UInt8](repeating: 0, count: count)))
                try await client.socket.write(rope)
                return client
            }
            func takesLargeToken() async throws -> Bool {
                await loop.sleep(nanoseconds: .seconds(5))
                let client = try await TestClient.open(address, on: loop)
                return (try? await client.logIn(.oauthBearer, "", token))?.errorCode == 0
            }
            var strangers: [TestClient] = []
            for _ in 0..<8 { strangers.append(try await stranger(sending: 1)) }
            expectTrue(try await takesLargeToken(), "a length alone takes no memory")
            for _ in 0..<4 { strangers.append(try await stranger(sending: size / 2 + 1)) }
            expectTrue(try await !takesLargeToken())
            try await expectEqual(client.logIn(.plain, "alice", SaslCluster.password).errorCode, 0)
            for one in strangers { one.socket.close() }
            expectTrue(try await takesLargeToken())
        }
    }

    @Test func `passwords are hashed on a worker, while the loops serve others`() throws {
        let cluster = try SaslCluster()
        let address = cluster.nodes.machine(1).address
        cluster.nodes.machine(1).platform?.holdUp(workers: "passwords", for: .seconds(5))
        try cluster.connect { client, loop in
            let plain = Task.immediate(executorPreference: loop) {
                let client = try await TestClient.open(address, on: loop)
                return try await client.logIn(.plain, "alice", SaslCluster.password).errorCode
            }
            await loop.sleep(nanoseconds: .seconds(1))
            try await client.logIn(.scramSHA512, "alice", SaslCluster.password)
            expectTrue(await client.isServed())
            expectEqual(cluster.logins("PLAIN", "authenticated"), 0)
            try await expectEqual(plain.value, 0)
        }
    }
}
