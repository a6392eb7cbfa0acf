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
