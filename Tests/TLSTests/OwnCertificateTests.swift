import Bytes
import Platform
import Raft
import Security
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

    // The case tls_authorities.
    @Test func `an intermediate authority may be the trusted one, or lie between`() async throws {
        let middle = try CertificateAuthority(under: authority)
        var files = try middle.issue("node")
        let trustingMiddle = try Machine.stage(files, checking: Self.atLoopback)
        files.authority = authority.path("ca.pem")
        #expect(refusal(files).contains("unable to get local issuer certificate"))
        try middle.appendOwnCertificate(to: files)
        let trustingRoot = try Machine.stage(files, checking: Self.atLoopback)
        let sibling = try Machine.stage(try authority.issue("sibling"))
        try await Machine.on {
            for (one, two) in [(trustingMiddle, trustingRoot), (trustingRoot, trustingMiddle)] {
                let pair = try await Pair.connect(one, two)
                defer { pair.close() }
                try await pair.caller.get().say("ping")
                #expect(try await pair.called.get().hear(4) == "ping")
            }
            // Trusting an intermediate is not trusting its root.
            let pair = try await Pair.connect(sibling, trustingMiddle)
            defer { pair.close() }
            #expect("\(await pair.refusal as Any)".contains("not trusted"))
        }
        withExtendedLifetime(middle) {}
    }

    // The case tls_authorities.
    @Test func `a node refuses one that no other node would accept`() throws {
        #expect(refusal(try authority.issue("good")) == "none")
        #expect(refusal(try authority.issue("a", usage: "serverAuth")).contains("a TLS client"))
        #expect(refusal(try authority.issue("b", usage: "clientAuth")).contains("a TLS server"))
        #expect(refusal(try authority.issue("c", expired: true)).contains("has expired, at 20"))
        #expect(refusal(try authority.issue("d", for: "")).contains("no subject alternative name"))
        let other = try CertificateAuthority()
        var foreign = try other.issue("e")
        foreign.authority = authority.path("ca.pem")
        #expect(refusal(foreign).contains("fails verification against \(foreign.authority)"))
        withExtendedLifetime(other) {}
    }

    @Test func `the host counts where the node knows how it is reached`() throws {
        let files = try authority.issue("node", for: "DNS:one.example")
        let reason = "it is for one.example, but this node is reached at 127.0.0.1"
        #expect(refusal(files).contains(reason))
        #expect(refusal(files, .chainAndBoundHost("127.0.0.1", peers: ["::1"])).contains(reason))
        #expect(refusal(files, .chainAndBoundHost("127.0.0.1", peers: ["two.example"])) == "none")
        #expect(refusal(files, .chainAndUnknownHost(peers: ["127.0.0.2"])) == "none")
    }

    @Test func `a node that trusts its peers' own certificates need not trust its own`() throws {
        var files = try authority.issue("one")
        files.authority = try authority.issue("two", for: "IP:127.0.0.2").certificate
        #expect(refusal(files) == "none")
    }

    @Test func `a listener refuses one that no client would accept`() throws {
        func refusal(_ files: CredentialFiles) -> String {
            self.refusal { try Machine.listener(files) }
        }
        #expect(refusal(try authority.issue("good", for: "", usage: "serverAuth")) == "none")
        #expect(refusal(try authority.issue("a", usage: "clientAuth")).contains("a TLS server"))
        #expect(refusal(try authority.issue("b", expired: true)).contains("has expired"))
        let middle = try CertificateAuthority(under: authority)
        let gap = try middle.issue("c")
        try authority.appendOwnCertificate(to: gap)
        #expect(refusal(gap).contains("none of the certificates after the first has issued it"))
        try middle.appendOwnCertificate(to: gap)
        #expect(refusal(gap) == "none")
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
                try Machine.listener(files) { $0.keyPassword = password.map(KeyPassword.init) }
            }
        }
        #expect(refusal("hunter2") == "none")
        #expect(refusal(nil).contains("its key is encrypted"))
        #expect(
            refusal("hunter3")
                == "\(encrypted) cannot be used for TLS: ssl.key.password does not decrypt it"
        )
    }

    @Test func `a key store is refused with the command that converts it`() throws {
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
        files.certificate = store
        #expect(refusal { try Machine.listener(files) }.contains("openssl pkcs12 -in \(store)"))
        #expect(KeyStoreFormat(of: ByteSlice([0xfe, 0xed, 0xfe, 0xed, 0])) == .javaKeyStore)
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
        #expect(Certificate(pem: pem)?.subject == written)
    }
}
