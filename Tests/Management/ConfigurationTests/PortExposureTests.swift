import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

private let secret = "0123456789abcdef0123456789abcdef"
private let files = ["s": secret + "\n", "c": "", "k": "", "a": "", "t": secret]
private let node = "cluster --node-id=1 --peers=2@b:5001,3@c:5001 --raft-addr=a:5001"
private let sasl = "--listeners=SASL_PLAINTEXT://a:9092"
private let nodeTLS = "--raft-tls-cert-file=c --raft-tls-key-file=k --raft-tls-ca-file=a"

private func parse(_ parts: String...) throws -> Parsed {
    try Parsed(parts.joined(separator: " "), files: files)
}

struct `Ports that other machines can reach` {
    @Test func `with authentication an open Raft port is refused, with the remedy`() {
        let open = Parsed.refusal { try parse(node, sasl) }
        expectTrue(open.hasPrefix("raft.addr is a:5001"))
        expectContains(open, "set raft.secret.file")
        let optional = Parsed.refusal {
            try parse(node, sasl, "--raft-secret-file=s --raft-secret-required=false")
        }
        expectContains(optional, "remove raft.secret.required=false")
    }

    @Test func `the address that is bound counts, not the one that the nodes use`() throws {
        let local = "cluster --node-id=1 --peers=2@127.0.0.1:2,3@127.0.0.1:3"
        let refusal = Parsed.refusal { try parse(local, sasl, "--raft-addr=0.0.0.0:1") }
        expectTrue(refusal.hasPrefix("raft.addr is 0.0.0.0:1"))
        let loopback = try parse(local, sasl, "--raft-addr=127.0.0.1:1")
        expectTrue(
            loopback.warnings.count == 1 && loopback.warnings[0].contains("raft.secret.file")
        )
        expectEqual(loopback.server.protection.unmet, loopback.warnings)
        try expectEqual(
            parse(local, sasl, "--raft-addr=127.0.0.1:1 --raft-secret-file=s").warnings,
            []
        )
    }

    @Test(arguments: ["--raft-secret-file=s", nodeTLS])
    func `a required secret or node TLS closes the Raft port`(_ options: String) throws {
        expectTrue(try parse(node, sasl, options).warnings.isEmpty)
    }

    @Test func `a configuration of the first release starts, with one warning for all ports`()
        throws
    {
        try expectEqual(
            parse(node, "--listen-addr=a:9092").warnings,
            [
                "open to other machines without authentication: the listener PLAINTEXT on a:9092, "
                    + "raft.addr a:5001; unless the network is private, use SASL or required client "
                    + "certificates in listeners, and set raft.secret.file or the raft.tls files"
            ]
        )
        expectTrue(try parse("standalone").warnings.isEmpty)
    }

    @Test(arguments: [
        "--listen-addr=a:1 --authorization-enable",
        "--listeners=SSL://a:1 --ssl-cert-file=c --ssl-key-file=k --ssl-ca-file=a --ssl-client-auth=requested",
    ])
    func `ACLs and client certificates count as authentication`(_ options: String) {
        expectTrue(Parsed.refusal { try parse(node, options) }.hasPrefix("raft.addr is a:5001"))
    }

    @Test func `ACLs that exempt every client do not count`() throws {
        let acls = "--authorization-enable --super-users=User:ANONYMOUS"
        let open = try parse(node, acls, "--listen-addr=a:1")
        expectContains(open.warnings.joined(), "raft.addr a:5001")
        for listeners in ["PLAINTEXT://127.0.0.1:1", "PLAINTEXT://a:1,SASL_PLAINTEXT://a:2"] {
            let message = Parsed.refusal { try parse(node, acls, "--listeners=\(listeners)") }
            expectContains(message, "raft.addr is a:5001, where other machines")
        }
    }

    // CVE-2026-82266
    @Test func `an admin port for other machines serves nobody without credentials`() throws {
        let reachable = "standalone --admin-addr=0.0.0.0:9644"
        expectTrue(Parsed.refusal { try parse(reachable) }.contains("needs admin.token.file"))
        let both = "--listeners=PLAINTEXT://127.0.0.1:1,SASL_PLAINTEXT://127.0.0.1:2"
        let parsed = try parse(reachable, both)
        expectTrue(!parsed.server.adminAdmitsAnonymous)
        expectTrue(parsed.warnings.count == 1 && parsed.warnings[0].contains("admin.tls.cert.file"))
        expectTrue(try parse("standalone", both).server.adminAdmitsAnonymous)
        expectTrue(try !parse("standalone", sasl).server.adminAdmitsAnonymous)
        let tls = "--admin-tls-cert-file=c --admin-tls-key-file=k"
        expectTrue(try parse(reachable, both, tls).warnings.isEmpty)
    }

    @Test func `TLS on the admin port needs both files`() {
        let half = Parsed.refusal { try parse("standalone --admin-tls-cert-file=c") }
        expectTrue(half.hasSuffix("admin.tls.key.file is not set"))
        let absent = Parsed.refusal {
            try parse("standalone --admin-tls-cert-file=c --admin-tls-key-file=x")
        }
        expectEqual(absent, "admin.tls.key.file: x: missing")
    }

    @Test func `the warning names only what is open`() throws {
        let listeners = "--listeners=PLAINTEXT://a:1,SASL_PLAINTEXT://a:2"
        let warning = try unwrap(try parse(node, listeners, nodeTLS).warnings.first)
        expectContains(warning, ": the listener PLAINTEXT on a:1; ")
        expectTrue(!warning.contains("raft"))
    }
}

struct `The file of Raft secrets` {
    private func read(_ text: String) throws(ConfigurationError) -> [String] {
        try RaftSecretOptions(file: "s").read { _ in text }
    }

    @Test func `its lines are secrets, however they end`() throws {
        let other = String(secret.reversed())
        try expectEqual(read(secret), [secret])
        try expectEqual(read("\r\n\(secret) \r\n\r\n\t\(other)\n"), [secret, other])
    }

    @Test(arguments: [
        "", "\n", "hunter2", "\(secret)\nhunter2", "hunter2 \(secret)", "hunter2é\(secret)",
        String(repeating: "hunter2", count: 200),
        String(repeating: "hunter2\(secret)\n", count: 5),
    ])
    func `anything else stops the start, and is not shown`(_ text: String) {
        let refusal = Parsed.refusal {
            try Parsed("\(node) --listen-addr=a:1 --raft-secret-file=s", files: ["s": text])
        }
        expectTrue(refusal.hasPrefix("raft.secret.file: "))
        expectContains(refusal, "openssl rand")
        expectTrue(!refusal.contains("hunter2"))
        expectTrue(!refusal.contains(secret))
    }

    @Test func `a secret cannot be required without a file`() {
        let refusal = Parsed.refusal {
            try parse(node, "--listen-addr=a:1 --raft-secret-required=true")
        }
        expectContains(refusal, "raft.secret.file is not set")
    }
}
