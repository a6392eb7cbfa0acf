import TestSupport
import Testing

@testable import Configuration

struct `The listeners whose logins the registry takes` {
    private static let tls = "admin.tls.cert.file=/c\nadmin.tls.key.file=/k"

    /// `TOKENS` and `CLEAR` take tokens with and without TLS, and `CERTS` certificates.
    private func parse(
        listeners host: String,
        registry: String,
        _ more: String = ""
    ) throws
        -> Parsed
    {
        try Parsed(
            properties: """
                listeners=TOKENS://\(host):1,CLEAR://\(host):2,CERTS://\(host):3
                listener.security.protocol.map=TOKENS:SASL_SSL,CLEAR:SASL_PLAINTEXT,CERTS:SSL
                ssl.cert.file=/c
                ssl.key.file=/k
                ssl.ca.file=/a
                listener.name.certs.ssl.client.auth=required
                sasl.enabled.mechanisms=OAUTHBEARER
                sasl.oauthbearer.jwks.endpoint.url=file:///keys
                sasl.oauthbearer.expected.issuer=issuer
                sasl.oauthbearer.expected.audience=kafka
                schema.registry.addr=\(registry):8081
                \(more)
                """,
            files: ["/c": "", "/k": "", "/a": "", "/keys": ""]
        )
    }

    @Test(arguments: [
        ("0.0.0.0", "0.0.0.0", true), ("0.0.0.0", "10.0.0.5", true), ("10.0.0.5", "10.0.0.5", true),
        ("10.0.0.5", "127.0.0.1", true), ("127.0.0.1", "127.0.0.1", true),
        ("127.0.0.1", "0.0.0.0", false), ("10.0.0.5", "0.0.0.0", false),
        ("10.0.0.5", "192.0.2.1", false),
    ])
    func `are reached from wherever it is`(_ host: String, _ registry: String, _ lends: Bool) throws
    {
        let parsed = try parse(listeners: host, registry: registry, Self.tls)
        expectEqual(
            parsed.server.registryLogins.listeners,
            (lends ? ["TOKENS", "CLEAR", "CERTS"] : [])
        )
        expectEqual(parsed.warnings.count { $0.contains("from more networks") }, (lends ? 0 : 3))
    }

    @Test(arguments: [
        ("PLAINTEXT", "admits anonymous callers"), ("SASL_PLAINTEXT", "takes passwords"),
    ])
    func `are named if it may be reached where they are not`(
        _ name: String,
        _ effect: String
    ) throws {
        func warns(_ host: String, _ registry: String, _ more: String = "") throws -> Bool {
            let lines = "listeners=\(name)://\(host):1\nschema.registry.addr=\(registry):2\n\(more)"
            return try Parsed(properties: lines).warnings.contains {
                $0.contains("the schema registry \(effect), as listener \(name) does")
            }
        }
        try expectEqual(warns("10.0.0.5", "0.0.0.0"), true)
        try expectEqual(warns("10.0.0.5", "192.0.2.1"), true)
        try expectEqual(warns("10.0.0.5", "10.0.0.5"), false)
        try expectEqual(warns("10.0.0.5", "127.0.0.1"), false)
        try expectEqual(warns("0.0.0.0", "0.0.0.0"), false)
        let accepted = "admin.password.login.enable=true"
        try expectEqual(warns("10.0.0.5", "0.0.0.0", accepted), name == "PLAINTEXT")
    }

    @Test func `have no TLS that it lacks, unless it borrows that for their certificates`() throws {
        let open = try parse(listeners: "0.0.0.0", registry: "0.0.0.0")
        expectEqual(open.server.registryLogins.listeners, ["CLEAR", "CERTS"])
        expectEqual(open.warnings.count { $0.contains("do not log in to the schema registry") }, 1)
        let local = try parse(listeners: "0.0.0.0", registry: "127.0.0.1")
        expectEqual(local.server.registryLogins.listeners, ["TOKENS", "CLEAR", "CERTS"])
    }

    @Test func `can be named, if they can have an effect`() throws {
        func naming(_ names: String, _ more: String = "") throws -> Parsed {
            let setting = "schema.registry.login.listeners=\(names)\n\(more)"
            return try parse(listeners: "127.0.0.1", registry: "0.0.0.0", setting)
        }
        let named = try naming("certs,TOKENS", Self.tls)
        expectEqual(named.server.registryLogins.listeners, ["CERTS", "TOKENS"])
        expectTrue(try naming("none").server.registryLogins.listeners.isEmpty)
        expectTrue(try naming("NONE").server.registryLogins.listeners.isEmpty)
        try expectEqual(naming("CERTS").server.registryLogins.listeners, ["CERTS"])
        expectTrue(
            Parsed.refusal { try naming("OTHER") }.contains("names OTHER, which is no listener")
        )
    }

    @Test func `are chosen apart from those of the admin port, by the same rules`() throws {
        func exposingAdmin(_ more: String = "") throws -> Parsed {
            try parse(
                listeners: "0.0.0.0",
                registry: "127.0.0.1",
                "admin.addr=0.0.0.0:9644\n\(more)"
            )
        }
        func withheld(_ parsed: Parsed) -> Int {
            parsed.warnings.count { $0.contains("do not log in to the admin port") }
        }
        let open = try exposingAdmin()
        expectEqual(open.server.adminLogins.listeners, ["CLEAR", "CERTS"])
        expectEqual(withheld(open), 1)
        let named = try exposingAdmin("admin.login.listeners=tokens")
        expectEqual(named.server.adminLogins.listeners, ["TOKENS"])
        expectEqual(named.server.registryLogins.listeners, ["TOKENS", "CLEAR", "CERTS"])
        expectEqual(withheld(named), 0)
        expectContains(
            Parsed.refusal { try exposingAdmin("admin.login.listeners=OTHER") },
            "admin.login.listeners names OTHER"
        )
    }
}
