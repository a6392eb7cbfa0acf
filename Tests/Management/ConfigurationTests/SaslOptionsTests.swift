import Platform
import Security
import TestSupport
import Testing

@testable import Configuration

struct SaslOptionsTests {
    private let secured = "listeners=SASL_PLAINTEXT://127.0.0.1:9092\n"

    @Test func `the SCRAM mechanisms are on by default`() throws {
        let parsed = try Parsed(properties: secured)
        expectEqual(parsed.server.listeners.map(\.sasl.mechanisms), [[.scramSHA256, .scramSHA512]])
    }

    @Test func `a listener overrides the node's settings`() throws {
        let parsed = try Parsed(
            properties: """
                listeners=A://127.0.0.1:1,B://127.0.0.1:2
                listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT
                sasl.enabled.mechanisms=SCRAM-SHA-512, plain,PLAIN
                connections.max.reauth.ms=60000
                sasl.server.max.receive.size=524288
                connection.failed.authentication.delay.ms=0
                listener.name.b.sasl.enabled.mechanisms=SCRAM-SHA-256
                listener.name.b.sasl.authentication.timeout.ms=2s
                """
        )
        var a = SaslSettings()
        a.mechanisms = [.scramSHA512, .plain]
        (a.maxSessionMilliseconds, a.maxReceiveBytes) = (60_000, 524_288)
        a.maxTicketBytes = 524_288
        a.failureDelayMilliseconds = 0
        var b = a
        (b.mechanisms, b.timeoutMilliseconds) = ([.scramSHA256], 2_000)
        expectEqual(parsed.server.listeners.map(\.sasl), [a, b])
    }

    @Test(arguments: [
        ("sasl.enabled.mechanisms=DIGEST-MD5,PLAIN", "expected some of SCRAM-SHA-256"),
        ("sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url"),
        ("sasl.authentication.timeout.ms=100", "less than sasl.authentication"),
        ("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=hunter2", "login modules"),
        ("sasl.server.callback.handler.class=hunter2", "remove it"),
        ("principal.builder.class=hunter2", "remove it"),
        (
            "listener.name.sasl_plaintext.plain.connections.max.reauth.ms=5",
            "set [listener.name.NAME.]connections.max.reauth.ms"
        ),
    ])
    func `what cannot be honoured is refused only where a listener is secured`(
        _ line: String,
        _ remedy: String
    ) {
        let message = Parsed.refusal { try Parsed(properties: secured + line) }
        expectTrue(message.contains(remedy), "\(message)")
        expectTrue(!message.contains("hunter2"), "\(message)")
        expectEqual(Parsed.refusal { try Parsed(properties: line) }, "")
    }

    @Test func `settings that reach no SASL listener get a warning`() throws {
        let warning = "only clients of SASL_PLAINTEXT and SASL_SSL listeners log in; ignored: "
        let plain = try Parsed(properties: "sasl.enabled.mechanisms=PLAIN")
        expectEqual(plain.warnings, [warning + "sasl.enabled.mechanisms"])
        let key = "listener.name.plaintext.sasl.enabled.mechanisms"
        let mixed = try Parsed(
            properties: """
                listeners=SASL_PLAINTEXT://127.0.0.1:1,PLAINTEXT://127.0.0.1:2
                connections.max.reauth.ms=60000
                \(key)=PLAIN
                """
        )
        expectEqual(mixed.warnings, [warning + key])
    }

    @Test func `a misspelled authorization key does not leave the ACLs off`() {
        let message = Parsed.refusal {
            try Parsed(properties: secured + "authorization.enabled=true")
        }
        expectTrue(message.hasSuffix("did you mean authorization.enable?"), "\(message)")
    }

    @Test func `an empty value in Kafka's file leaves the default`() throws {
        let parsed = try Parsed(properties: secured + "sasl.enabled.mechanisms=")
        expectEqual(parsed.server.listeners.map(\.sasl), [SaslSettings()])
    }

    @Test(arguments: [("127.0.0.1", 0), ("10.0.0.1", 1)])
    func `passwords that leave the machine unencrypted get a warning`(
        _ host: String,
        _ count: Int
    )
        throws
    {
        let parsed = try Parsed(
            properties: "listeners=SASL_PLAINTEXT://\(host):9092\nsasl.enabled.mechanisms=PLAIN"
        )
        expectEqual(parsed.warnings.count { $0.contains("unencrypted with PLAIN") }, count)
    }
}
