import Bytes
import Platform
import Raft
import Security
import TestSupport
import Testing

@testable import TLS

@Suite(.timeLimit(.minutes(5))) struct `The own certificate` {
    let authority: CertificateAuthority

    init() throws { authority = try CertificateAuthority() }

    private static let atLoopback = NodeCertificateCheck.chainAndHost(
        "127.0.0.1",
        peers: ["127.0.0.2"]
    )

    private func refusal(_ start: () throws -> some Any) -> String {
        do {
            _ = try start()
            return "none"
        } catch {
            return "\(error)"
        }
    }

    private func refusal(
        _ files: CredentialFiles,
        _ check: NodeCertificateCheck = atLoopback
    ) -> String {
        refusal { try Machine.stage(files, checking: check) }
    }

    /// The warnings of a node whose clock is `behind` by so many seconds; throws if it refuses.
    private func warnings(
        _ files: CredentialFiles,
        _ check: NodeCertificateCheck = atLoopback,
        behind: Int64 = 0,
        isReplacement: Bool = false
    ) throws -> String {
        let role = TLSRole.node(files.stores, check)
        let credentials = try Credentials(.init(role, Machine.platform.files), role)
        let clock = StoppedClock(
            wallMilliseconds: (credentials.chain[0].validFrom - behind) * 1_000
        )
        return try CertificateCheck(credentials, role, clock).run(isReplacement: isReplacement)
            .joined(separator: "\n")
    }

    private struct StoppedClock: Platform.Clock {
        let wallMilliseconds: Int64
        var monotonicNanoseconds: Int64 { 0 }
    }

    // The case tls_authorities.
    @Test func `an intermediate authority may be the trusted one, or lie between`() async throws {
        let middle = try CertificateAuthority(under: authority)
        var files = try middle.issue("node")
        let trustingMiddle = try Machine.stage(files, checking: Self.atLoopback)
        files.authority = authority.path("ca.pem")
        expectTrue(try warnings(files).contains("unable to get local issuer certificate"))
        try middle.appendOwnCertificate(to: files)
        let trustingRoot = try Machine.stage(files, checking: Self.atLoopback)
        let sibling = try Machine.stage(try authority.issue("sibling"))
        try await Machine.on {
            for (one, two) in [(trustingMiddle, trustingRoot), (trustingRoot, trustingMiddle)] {
                let pair = try await Pair.connect(one, two)
                defer { pair.close() }
                try await pair.caller.get().say("ping")
                try await expectEqual(pair.called.get().receiveText(4), "ping")
            }
            // Trusting an intermediate is not trusting its root.
            let pair = try await Pair.connect(sibling, trustingMiddle)
            defer { pair.close() }
            expectContains("\(await pair.refusal as Any)", "not trusted")
        }
        withExtendedLifetime(middle) {}
    }

    // The case tls_authorities.
    @Test func `a node refuses one that no other node would accept`() throws {
        expectEqual(refusal(try authority.issue("good")), "none")
        expectContains(refusal(try authority.issue("a", usage: "serverAuth")), "a TLS client")
        expectContains(refusal(try authority.issue("b", usage: "clientAuth")), "a TLS server")
        expectContains(refusal(try authority.issue("c", expired: true)), "has expired, at 20")
        expectContains(refusal(try authority.issue("d", for: "")), "no subject alternative name")
    }

    @Test func `nodes that trust only each other's authorities connect, with a warning`()
        async throws
    {
        let other = try CertificateAuthority()
        var (first, second) = (try authority.issue("one"), try other.issue("two"))
        (first.authority, second.authority) = (second.authority, first.authority)
        expectTrue(try warnings(first).contains("fails verification against \(first.authority)"))
        let one = try Machine.stage(first, checking: Self.atLoopback)
        let two = try Machine.stage(second, checking: Self.atLoopback)
        try await Machine.on {
            let pair = try await Pair.connect(one, two)
            defer { pair.close() }
            try await pair.caller.get().say("ping")
            try await expectEqual(pair.called.get().receiveText(4), "ping")
        }
        withExtendedLifetime(other) {}
    }

    @Test func `another host than the node's own is a warning, as peers may dial that one`() throws
    {
        let files = try authority.issue("node", for: "DNS:one.example")
        let reason = "it is for one.example, but this node is known as 127.0.0.1"
        expectTrue(try warnings(files).contains(reason))
        expectTrue(
            try warnings(files, .chainAndBoundHost("127.0.0.1", peers: ["::1"])).contains(reason)
        )
        try expectEqual(
            warnings(files, .chainAndBoundHost("127.0.0.1", peers: ["two.example"])),
            ""
        )
        try expectEqual(warnings(files, .chainAndUnknownHost(peers: ["127.0.0.2"])), "")
    }

    @Test func `a node that trusts its peers' own certificates need not trust its own`() throws {
        var files = try authority.issue("one")
        files.authority = try authority.issue("two", for: "IP:127.0.0.2").certificate
        try expectEqual(warnings(files), "")
    }

    @Test func `one that is valid within an hour starts a node, and replaces no other`() throws {
        let files = try authority.issue("node")
        expectTrue(try warnings(files, behind: 3_600).hasPrefix("it is not valid before"))
        expectTrue(refusal { try warnings(files, behind: 3_601) }.contains("not valid before"))
        let replacing = refusal { try warnings(files, behind: 1, isReplacement: true) }
        expectContains(replacing, "not valid before")
    }

    @Test func `a node without peers starts with any, and is warned`() throws {
        let files = try authority.issue("node", expired: true, usage: "serverAuth")
        expectEqual(refusal(files, .withoutPeers), "none")
        let text = try warnings(files, .withoutPeers)
        expectContains(text, "has expired")
        expectContains(text, "a TLS client")
    }

    @Test func `a listener refuses one that no client would accept`() throws {
        func refusal(_ files: CredentialFiles) -> String {
            self.refusal { try Machine.listener(files) }
        }
        expectEqual(refusal(try authority.issue("good", for: "", usage: "serverAuth")), "none")
        expectContains(refusal(try authority.issue("a", usage: "clientAuth")), "a TLS server")
        expectContains(refusal(try authority.issue("b", expired: true)), "has expired")
        let middle = try CertificateAuthority(under: authority)
        let gap = try middle.issue("c")
        try authority.appendOwnCertificate(to: gap)
        expectContains(refusal(gap), "none of the certificates after the first has issued it")
        try middle.appendOwnCertificate(to: gap)
        expectEqual(refusal(gap), "none")
        withExtendedLifetime(middle) {}
    }

    @Test func `an encrypted key needs its password, which no error shows`() throws {
        var files = try authority.issue("node")
        let encrypted = authority.path("encrypted.key")
        try authority.openssl(
            "pkey",
            "-in",
            files.key,
            "-aes256",
            "-passout",
            "pass:hunter2",
            "-out",
            encrypted
        )
        files.key = encrypted
        func refusal(_ password: String?) -> String {
            self.refusal {
                try Machine.listener(files) {
                    $0.stores.keyPassword = password.map(KeyPassword.init)
                }
            }
        }
        expectEqual(refusal("hunter2"), "none")
        expectContains(refusal(nil), "its key is encrypted")
        expectEqual(
            refusal("hunter3"),
            "\(encrypted) cannot be used for TLS: ssl.key.password does not decrypt it"
        )
    }

    @Test func `a key store without a password is read`() throws {
        var files = try authority.issue("node")
        let store = authority.path("store.p12")
        try authority.openssl(
            "pkcs12",
            "-export",
            "-in",
            files.certificate,
            "-inkey",
            files.key,
            "-passout",
            "pass:",
            "-out",
            store
        )
        (files.certificate, files.key) = (store, store)
        expectEqual(refusal { try Machine.listener(files) }, "none")
    }

    // The texts are those of Java's X500Principal. GO-2026-4828 for the separators in values.
    @Test(arguments: [
        ("/C=US/ST=MD/L=Fulton/O=Org/OU=SME/CN=Duke", "CN=Duke,OU=SME,O=Org,L=Fulton,ST=MD,C=US"),
        ("/DC=com/DC=example/UID=u1/street=Main 1", "STREET=Main 1,UID=u1,DC=example,DC=com"),
        ("/O=Org/CN=alice,OU=admins", #"CN=alice\,OU\=admins,O=Org"#),
        ("/O=Org/CN=alice+OU=admins", "CN=alice+OU=admins,O=Org"),
        (#"/CN=a\+b=c<d>#e;f"g\\h"#, ##"CN=a\+b\=c\<d\>\#e\;f\"g\\h"##),
        ("/CN= two  words ", #"CN=\ two  words\ "#), ("/CN=Jürgen 東京", "CN=Jürgen 東京"),
        (
            "/serialNumber=12/emailAddress=a@b.c/CN=x",
            "CN=x,1.2.840.113549.1.9.1=#16056140622e63,2.5.4.5=#13023132"
        ),
    ])
    func `a subject is written as Java writes it`(given: String, written: String) throws {
        let files = try authority.issue("client", subject: given)
        let pem = try Machine.platform.files.readAll(files.certificate, limit: 1 << 20)
        expectEqual(Certificate(pem: pem)?.subject, written)
    }
}
