import Bytes
import Cryptography
import KafkaMessages
import Platform
import Security
import TestSupport
import Testing

@testable import Authentication

struct ScramTests {
    private static let clientNonce = "rOprNGfwEbeRWgbNEkqO"
    private static let serverNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    private static let nonce = clientNonce + serverNonce
    private static let bare = "n=user,r=\(clientNonce)"
    private static let salted = ScramMechanism.sha256.saltedPassword(
        bytes("pencil"),
        salt: FixedUsers.salt,
        iterations: 4_096
    )

    private func server(
        _ mechanism: ScramMechanism = .sha256,
        users: FixedUsers = .example
    ) -> ScramServer {
        ScramServer(mechanism, users: users, tokens: NoTokens(), nonce: bytes(Self.serverNonce))
    }

    /// The end of an exchange whose client knows the password and signs whatever it sends.
    private func outcome(
        header: String = "n,,",
        bare: String = bare,
        final: String = "c=biws,r=\(nonce)"
    ) -> SaslStep {
        var server = server()
        let first = server.respond(to: bytes(header + bare))
        guard let challenge = first.challenge else { return first }
        let key = Scram.clientKey(Self.salted, .sha256)
        let signature = ScramMechanism.sha256.hmac(
            bytes("\(bare),\(text(challenge)),\(final)"),
            key: ScramMechanism.sha256.hash(key)
        )
        return server.respond(
            to: bytes(final + ",p=") + Array(Base64.standard.encode(Scram.xor(key, signature)).utf8)
        )
    }

    private func logIn(_ user: String, _ password: String, users: FixedUsers) throws -> SaslStep {
        var server = server(users: users)
        let client = ScramClient(.sha256, user: user, password: bytes(password), nonce: bytes("n"))
        let challenge = server.respond(to: client.firstMessage).challenge
        return server.respond(to: try client.proof(for: try unwrap(challenge)).message)
    }

    private func challenge(for user: String, _ users: FixedUsers) throws -> ScramServerFirst {
        var server = server(users: users)
        let challenge = server.respond(to: bytes("n,,n=\(user),r=n")).challenge
        return try ScramServerFirst(try unwrap(challenge))
    }

    // RFC 7677, section 3; for SHA-512 the same inputs through Python's hashlib.
    @Test(arguments: [
        (
            ScramMechanism.sha256, "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
        ),
        (
            .sha512,
            "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==",
            "ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw=="
        ),
    ])
    func `both sides send the messages of the RFC's example`(
        _ mechanism: ScramMechanism,
        _ proof: String,
        _ signature: String
    ) throws {
        var server = server(mechanism)
        let client = ScramClient(
            mechanism,
            user: "user",
            password: bytes("pencil"),
            nonce: bytes(Self.clientNonce)
        )
        expectEqual(text(client.firstMessage), "n,," + Self.bare)
        let challenge = bytes("r=\(Self.nonce),s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
        expectEqual(server.respond(to: client.firstMessage), .challenge(challenge))
        let final = try client.proof(for: challenge)
        expectEqual(text(final.message), "c=biws,r=\(Self.nonce),p=\(proof)")
        let last = bytes("v=\(signature)")
        expectEqual(
            server.respond(to: final.message),
            .authenticated(user: "user", message: last, expiresAt: nil)
        )
        expectTrue(final.accepts(serverFinal: last))
        expectTrue(!final.accepts(serverFinal: bytes("v=\(proof)")))
        #expect(server.respond(to: final.message).failure != nil, "an exchange ends once")
    }

    // Scenario 46: librdkafka #4895, kcat #462.
    @Test func `the repeated nonce of old librdkafka is accepted`() {
        expectEqual(outcome(final: "c=biws,r=\(Self.clientNonce)\(Self.nonce)").user, "user")
    }

    // Scenario 47: Redpanda #3015, CVE-2024-56128.
    @Test(arguments: [
        clientNonce, serverNonce, nonce + "x", "x" + nonce, String(nonce.dropLast()), nonce + nonce,
        clientNonce + clientNonce + nonce, serverNonce + clientNonce,
    ])
    func `any other nonce fails, though the proof is right`(_ nonce: String) {
        expectEqual(outcome(final: "c=biws,r=\(nonce)").failure?.reason, "wrong nonce")
    }

    // Scenario 47.
    @Test func `the channel binding must repeat the first message's header`() {
        for binding in ["y,,", "n,a=user,", "p=tls-unique,,", "n,,x"] {
            let final = "c=\(Base64.standard.encode(bytes(binding))),r=\(Self.nonce)"
            expectEqual(outcome(final: final).failure?.reason, "wrong channel binding")
        }
        expectEqual(outcome(header: "n,a=user,").failure?.reason, "wrong channel binding")
        #expect(outcome(final: "r=\(Self.nonce)").failure != nil)
        for header in ["y,,", "p=tls-server-end-point,,"] {
            expectEqual(outcome(header: header).failure?.reason.contains("channel binding"), true)
        }
    }

    // CVE-2024-56128.
    @Test func `a recorded exchange cannot be replayed`() throws {
        let client = ScramClient(
            .sha256,
            user: "user",
            password: bytes("pencil"),
            nonce: bytes("n")
        )
        let random = SecureRandom(key: [1])
        var (first, second) = (
            ScramServer(
                .sha256,
                users: FixedUsers.example,
                tokens: NoTokens(),
                nonce: Scram.nonce(from: random)
            ),
            ScramServer(
                .sha256,
                users: FixedUsers.example,
                tokens: NoTokens(),
                nonce: Scram.nonce(from: random)
            )
        )
        let challenge = first.respond(to: client.firstMessage).challenge
        let final = try client.proof(for: try unwrap(challenge)).message
        expectEqual(first.respond(to: final).user, "user")
        #expect(second.respond(to: client.firstMessage).challenge != nil)
        expectEqual(second.respond(to: final).failure?.reason, "wrong nonce")
    }

    // CVE-2017-12610.
    @Test func `the authorization id must be the user`() {
        func outcome(as name: String) -> SaslStep {
            let header = "n,a=\(name),"
            let binding = Base64.standard.encode(bytes(header))
            return self.outcome(header: header, final: "c=\(binding),r=\(Self.nonce)")
        }
        expectEqual(outcome(as: "user").user, "user")
        expectEqual(outcome(as: "admin"), .failed(.otherAuthorizationID(user: "user")))
    }

    @Test func `extensions are signed and ignored, except those that change the meaning`() {
        expectEqual(
            outcome(bare: Self.bare + ",a=b", final: "c=biws,r=\(Self.nonce),x=y").user,
            "user"
        )
        expectEqual(outcome(bare: Self.bare + ",tokenauth=false").user, "user")
        expectEqual(
            outcome(bare: Self.bare + ",tokenauth=TRUE").failure?.reason.contains("token"),
            true
        )
        #expect(outcome(bare: "m=must," + Self.bare).failure != nil)
    }

    @Test(arguments: [
        "", "n", "n,,", "n,,n=user", "n,,n=,r=a", "n,,n=user,r=", "n,,r=a,n=user", "n,,n=a=b,r=a",
        "n,,n=a=2c,r=a", "n,,n=a\0,r=a", "n,,n=user,r=a b", "n,,n=user,r=a,", "n,user,n=user,r=a",
        "n,a=,n=user,r=a", "n,,n=user,r=a" + String(repeating: ",a=b", count: 63),
    ])
    func `a malformed first message fails`(_ message: String) {
        var server = server()
        expectEqual(server.respond(to: bytes(message)).failure?.reason.hasPrefix("malformed"), true)
    }

    @Test func `no damaged final message authenticates`() throws {
        let client = ScramClient(
            .sha256,
            user: "user",
            password: bytes("pencil"),
            nonce: bytes("n")
        )
        var server = server()
        let challenge = server.respond(to: client.firstMessage).challenge
        let final = try client.proof(for: try unwrap(challenge)).message
        for index in final.indices {
            var damaged = [Array(final[..<index])]
            for bit in 0..<8 {
                damaged.append(final)
                damaged[bit + 1][index] ^= 1 << bit
            }
            for message in damaged {
                var copy = server
                #expect(copy.respond(to: message).failure != nil, "\(text(message))")
            }
        }
        expectEqual(server.respond(to: final).user, "user")
    }

    @Test func `names are unescaped, and match by their bytes`() throws {
        let composed = String(wireBytes: bytes("jos\u{e9}"))
        let decomposed = String(wireBytes: bytes("jose\u{301}"))
        let users = FixedUsers([("a,b=2C", "p", .sha256), (composed, "p", .sha256)])
        try expectEqual(logIn("a,b=2C", "p", users: users).user, "a,b=2C")
        try expectEqual(logIn(composed, "p", users: users).user, composed)
        expectTrue(try logIn(decomposed, "p", users: users).failure != nil)
    }

    @Test func `an unknown user fails at the same step, with the same message`() throws {
        let wrong = try unwrap(try logIn("user", "pen", users: .example).failure)
        let unknown = try unwrap(try logIn("nobody", "pencil", users: .example).failure)
        expectNil(wrong.message)
        expectNil(unknown.message)
        expectEqual(wrong.reason, "wrong password")
        expectEqual(unknown.user, "nobody")
    }

    @Test func `a decoy's salt is stable, secret, and shaped like the stored ones`() throws {
        let javaSalt = bytes("1b9x0q7k3m5v2z8c4n6a1s3d5f")
        var users = FixedUsers([("user", "p", .sha256)], salt: javaSalt, iterations: 8_192)
        let decoy = try challenge(for: "nobody", users)
        expectEqual(decoy.iterations, 8_192)
        expectEqual(decoy.salt.count, javaSalt.count)
        expectTrue(decoy.salt.allSatisfy { $0.isASCIILetter || $0.isASCIIDigit })
        try expectEqual(challenge(for: "nobody", users).salt, decoy.salt)
        expectTrue(try challenge(for: "somebody", users).salt != decoy.salt)
        users.decoyKey = bytes("another cluster")
        expectTrue(try challenge(for: "nobody", users).salt != decoy.salt)
        try expectEqual(challenge(for: "nobody", FixedUsers([])).salt.count, Scram.saltBytes)
    }

    @Test(arguments: ["r=other,s=YQ==,i=4096", "r=n,s=YQ==,i=4096", "r=nx,s=YQ==,i=1"])
    func `the client refuses a challenge that weakens the exchange`(_ challenge: String) {
        let client = ScramClient(
            .sha256,
            user: "user",
            password: bytes("pencil"),
            nonce: bytes("n")
        )
        #expect(throws: MalformedSaslMessage.self) { try client.proof(for: bytes(challenge)) }
    }
}
