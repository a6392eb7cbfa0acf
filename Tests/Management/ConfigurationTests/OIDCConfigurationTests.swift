import Platform
import Security
import TestSupport
import Testing

@testable import Configuration

struct `Settings of OpenID Connect` {
    private static let listener =
        "listeners=SASL_PLAINTEXT://localhost:1\nsasl.enabled.mechanisms=OAUTHBEARER\n"
    private static let url = "sasl.oauthbearer.jwks.endpoint.url="
    private static let issuer = "\nsasl.oauthbearer.expected.issuer=https://a"
    private static let audience = "\nsasl.oauthbearer.expected.audience=one, two"

    @Test(arguments: ["file:///keys%201.json", "file:/keys 1.json"])
    func `Kafka's keys are read`(_ url: String) throws {
        let skew = "\nsasl.oauthbearer.clock.skew.seconds=5"
        let parsed = try Parsed(
            properties: Self.listener + Self.url + url + Self.issuer + Self.audience + skew,
            files: ["/keys 1.json": "{}"]
        )
        let options = try unwrap(parsed.server.oidcInUse)
        expectEqual(options.keySet, .file("/keys 1.json"))
        expectEqual(options.skewMilliseconds, 5_000)
        expectEqual(options.issuer, "https://a")
        expectEqual(options.audiences, ["one", "two"])
    }

    @Test(arguments: [
        ("https://a/keys" + issuer, "needs sasl.oauthbearer.expected.audience"),
        ("https://a/keys" + audience, "needs sasl.oauthbearer.expected.issuer"),
        ("file:///gone" + issuer + audience, "jwks.endpoint.url: /gone: missing"),
        ("file://relative", "file:///PATH"), ("https://me:hunter2@a/keys", "expected https://"),
    ])
    func `what would not validate tokens safely is refused`(_ text: String, _ reason: String) {
        let message = Parsed.refusal { try Parsed(properties: Self.listener + Self.url + text) }
        expectTrue(message.contains(reason), "\(message)")
        expectTrue(!message.contains("hunter2"), "\(message)")
    }

    @Test func `the query of the keys' URL is kept, and never shown`() throws {
        func parse(_ url: String) throws -> ServerConfiguration {
            try Parsed(properties: Self.listener + Self.url + url + Self.issuer + Self.audience)
                .server
        }
        let server = try parse("https://a/keys?k=hunter2")
        expectTrue(try server.oidcInUse?.keySet != parse("https://a/keys").oidcInUse?.keySet)
        #expect(throws: ConfigurationError.self) { try parse("https://a/keys?[hidden]") }
        let shown =
            CheckedConfiguration.effective(server, [], scopes: [.server]) + "\(server.given)"
        expectContains(shown, "https://a/keys?[hidden]")
        expectTrue(!shown.contains("hunter2"))
    }

    @Test func `keys over http, and settings that no listener uses, are warned of`() throws {
        let provider = Self.url + "http://a/keys" + Self.issuer + Self.audience
        expectTrue(
            try Parsed(properties: Self.listener + provider).warnings.joined().contains("use https")
        )
        expectTrue(try Parsed(properties: provider).warnings.joined().contains("have no effect"))
    }
}

struct `Settings of one listener` {
    private static let command =
        "standalone --listeners SASL_PLAINTEXT://localhost:1,OUT_SIDE://localhost:2 "
        + "--listener-security-protocol-map OUT_SIDE:SASL_PLAINTEXT --kafka-env-enable"
    private static let key = "listener.name.out_side.sasl.enabled.mechanisms"

    @Test func `every source overrides a key for that listener alone`() throws {
        let all = try [
            Parsed(Self.command + " --set \(Self.key)=PLAIN"),
            Parsed(Self.command, toml: "\(Self.key) = ['PLAIN']"),
            Parsed(
                Self.command + " --set \(Self.key)=PLAIN",
                properties: "\(Self.key)=SCRAM-SHA-512"
            ),
            Parsed(
                Self.command,
                environment: ["CHRONIK_LISTENER_NAME_OUT_SIDE_SASL_ENABLED_MECHANISMS": "PLAIN"]
            ),
            Parsed(
                Self.command,
                environment: ["KAFKA_LISTENER_NAME_OUT__SIDE_SASL_ENABLED_MECHANISMS": "PLAIN"]
            ),
        ]
        let printed = CheckedConfiguration.effective(all[0].server, [], scopes: [.server])
        for parsed in try all + [Parsed(toml: printed)] {
            let mechanisms = parsed.server.listeners.map(\.sasl.mechanisms)
            expectEqual(mechanisms, [SaslSettings().mechanisms, [.plain]])
        }
    }

    @Test(arguments: [
        ("listener.name.outside.sasl.enabled.mechanisms=PLAIN", "is for the listener OUTSIDE"),
        ("listener.name.out_side.data.dir=a", "unknown setting"), ("\(key)=?", "expected some of"),
    ])
    func `an override that would have no effect is refused`(_ pair: String, _ reason: String) {
        let message = Parsed.refusal { try Parsed(Self.command + " --set \(pair)") }
        #expect(message.contains(reason), "\(message)")
    }
}
