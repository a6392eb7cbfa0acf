import Security
import TestSupport
import Testing

@testable import Configuration

struct KerberosOptionsTests {
    private let secured = "listeners=SASL_PLAINTEXT://127.0.0.1:9092\n"
    private let offered = "sasl.enabled.mechanisms=GSSAPI\n"
    private static let jaas =
        "listener.name.sasl_plaintext.gssapi.sasl.jaas.config="
        + "com.sun.security.auth.module.Krb5LoginModule required "

    @Test func `the lines of Kafka's manual name the keytab and the principal`() throws {
        let options = #"useKeyTab=true storeKey=true keyTab="file:/k.keytab" principal="b/h@R";"#
        let parsed = try Parsed(
            properties: secured + offered + Self.jaas + options + "\nsasl.kerberos.service.name=b"
        )
        try expectEqual(
            parsed.server.kerberosListeners().map(\.identity),
            [KerberosIdentity(service: "b", principal: "b/h@R", keytab: "/k.keytab")]
        )
    }

    @Test(arguments: [
        (jaas + #"useKeyTab=true keyTab="/k";"#, true), (jaas + "useKeyTab=true;", true),
        (jaas + #"useKeyTab=false keyTab="/k";"#, false), (jaas + "useTicketCache=true;", false),
        (jaas + "useKeyTab=true;\nsasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512", false),
        (
            jaas + "useKeyTab=true;\nlistener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN",
            false
        ),
        ("sasl.kerberos.service.name=kafka", false),
    ])
    func `a keytab implies GSSAPI unless the mechanisms are named`(
        _ lines: String,
        _ isImplied: Bool
    ) throws {
        let parsed = try Parsed(properties: secured + lines)
        expectEqual(parsed.server.listeners.map(parsed.server.mayTakeTickets), [isImplied])
        expectEqual(parsed.warnings.contains { $0.contains("Kerberos needs") }, !isImplied)
    }

    @Test func `a JAAS file takes Java's properties, and an unknown one is named`() throws {
        func parse(_ options: String) throws -> Parsed {
            let module =
                "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true"
                + #" keyTab="${user.home}${/}k.keytab" principal="kafka/${host}@${realm}";"#
            return try Parsed(
                environment: [
                    "HOME": "/home/kafka",
                    "KAFKA_OPTS": "-Djava.security.auth.login.config=/jaas " + options,
                ],
                properties: secured + offered,
                files: ["/jaas": "KafkaServer { \(module) };"]
            )
        }
        try expectEqual(
            parse("-Dhost=one -Drealm=R").server.kerberosListeners().map(\.identity),
            [
                KerberosIdentity(
                    service: nil,
                    principal: "kafka/one@R",
                    keytab: "/home/kafka/k.keytab"
                )
            ]
        )
        let message = Parsed.refusal { try parse("-Dhost=one") }
        expectContains(message, "principal holds ${realm}, which is not expanded")
    }

    @Test func `a property in an option that the node does not use is no error`() throws {
        let module = Self.jaas + #"useKeyTab=true keyTab="/k" ticketCache="/tmp/krb5cc_${uid}";"#
        let parsed = try Parsed(properties: secured + offered + module)
        try expectEqual(parsed.server.kerberosListeners().map(\.identity.keytab), ["/k"])
    }

    @Test func `an error that would stop only a new cluster is a warning`() throws {
        let rules = "sasl.kerberos.principal.to.local.rules=RULE:[1"
        let parsed = try Parsed(properties: secured + Self.jaas + "useKeyTab=true;\n" + rules)
        expectTrue(parsed.warnings.contains { $0.contains("does not start with this") })
    }

    @Test func `the checked configuration keeps what unset keys mean for Kerberos`() throws {
        let parsed = try Parsed(properties: secured + Self.jaas + "useKeyTab=true;")
        let text = CheckedConfiguration.effective(
            parsed.server,
            [],
            scopes: ServerSettings.groups.map(\.scope)
        )
        expectContains(text, "# sasl.enabled.mechanisms is not set")
        expectContains(text, "# sasl.server.max.receive.size is not set")
    }

    @Test(arguments: [("", 96 << 10), ("sasl.server.max.receive.size=32768", 32 << 10)])
    func `a ticket may be larger than a token, unless a limit is set`(
        _ line: String,
        _ limit: Int
    ) throws {
        let sasl = try Parsed(properties: secured + offered + line).server.listeners[0].sasl
        expectEqual([sasl.maxReceiveBytes, sasl.maxTicketBytes], [32 << 10, limit])
    }

    @Test(arguments: [
        ("sasl.kerberos.principal.to.local.rules=DEFAULT,RULE:[1", "rule 2: expected"),
        (jaas + "serviceName=a;\nsasl.kerberos.service.name=b", "differ; remove one"),
        (jaas.replacing("sun", with: "ibm") + ";", "GSSAPI needs com.sun"),
    ])
    func `a mistake is refused only where GSSAPI is offered`(
        _ lines: String,
        _ remedy: String
    ) throws {
        let message = Parsed.refusal { try Parsed(properties: secured + offered + lines) }
        #expect(message.contains(remedy), "\(message)")
        let warnings = try Parsed(properties: secured + lines).warnings
        expectTrue(warnings.contains { $0.contains("GSSAPI in sasl.enabled.mechanisms") })
    }
}
