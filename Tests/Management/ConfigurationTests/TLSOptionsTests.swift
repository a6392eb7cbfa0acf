import Security
import TestSupport
import Testing

@testable import Configuration

struct `The settings of TLS for clients` {
    private static let listener = "listeners=SSL://127.0.0.1:9093\nssl.cert.file=/c.pem\n"

    @Test func `Kafka's keys are read, and a listener may override them`() throws {
        let parsed = try Parsed(
            properties: #"""
                listeners=SSL://127.0.0.1:1,OUT://127.0.0.1:2,PLAINTEXT://127.0.0.1:3
                listener.security.protocol.map=OUT:SSL
                ssl.keystore.type=PEM
                ssl.keystore.location=/store.pem
                ssl.truststore.location=/trust.pem
                ssl.key.password=hunter2
                ssl.client.auth=Required
                ssl.principal.mapping.rules=RULE:^CN=(\\w+)$/$1/L,DEFAULT
                listener.name.out.ssl.keystore.location=/out.pem
                listener.name.out.ssl.key.file=/out.key
                listener.name.out.ssl.client.auth=none
                listener.name.out.ssl.enabled.protocols=TLSv1.3
                """#
        )
        var inner = ListenerTLSSettings(
            KeyStoreOptions(certificate: "/store.pem", authority: "/trust.pem")
        )
        inner.stores.keyStoreType = "PEM"
        inner.stores.keyPassword = KeyPassword("hunter2")
        inner.principalMappingRules = #"RULE:^CN=(\w+)$/$1/L,DEFAULT"#
        var outer = inner
        inner.clientAuthentication = .required
        (outer.stores.certificateFile, outer.stores.keyFile) = ("/out.pem", "/out.key")
        outer.cipherSuites = [.aes128, .aes256, .chacha]
        expectEqual(parsed.server.listeners.map(\.tls), [inner, outer, nil])
        #expect(parsed.warnings.isEmpty)
    }

    @Test(arguments: [("none", false, true), ("requested", true, true), ("required", true, false)])
    func `certificates of clients are authentication`(
        value: String,
        isOn: Bool,
        admits: Bool
    ) throws {
        let text = Self.listener + "ssl.ca.file=/a.pem\nssl.client.auth=\(value)"
        let server = try Parsed(properties: text).server
        expectEqual(server.authenticationIsOn, isOn)
        expectEqual(server.admitsAnonymousClients, admits)
    }

    @Test func `SASL_SSL asks for certificates only by its own key`() throws {
        let text = "listeners=SASL_SSL://127.0.0.1:1\nssl.cert.file=/c\nssl.ca.file=/a\n"
        let general = try Parsed(properties: text + "ssl.client.auth=required")
        expectEqual(general.server.listeners[0].tls?.clientAuthentication, .some(.none))
        expectTrue(
            general.warnings.contains { $0.contains("listener.name.sasl_ssl.ssl.client.auth") }
        )
        let own = try Parsed(properties: text + "listener.name.sasl_ssl.ssl.client.auth=required")
        expectEqual(own.server.listeners[0].tls?.clientAuthentication, .required)
    }

    @Test(arguments: [
        ("ssl.client.auth=true", "expected one of none"),
        ("ssl.client.auth=requested", "needs ssl.ca.file"),
        ("ssl.keystore.type=JCEKS", "keytool -importkeystore -srckeystore /c.pem"),
        ("ssl.ca.file=/t\nssl.truststore.type=PKCS11", "only PKCS12, JKS and PEM"),
        ("ssl.enabled.protocols=TLSv1.1,TLSv1", "expected TLSv1.2"),
        ("ssl.principal.mapping.rules=DEFAULT,RULE:(/x/", "rule 2: the pattern"),
        ("ssl.cipher.suites=TLS_RSA_WITH_RC4_128_SHA", "leave no cipher suite"),
        ("listener.name.ssl.ssl.keystore.key=hunter2", "needs ssl.keystore.certificate.chain"),
    ])
    func `what cannot be honoured is refused, but only where TLS is used`(
        text: String,
        reason: String
    ) throws {
        let message = Parsed.refusal { try Parsed(properties: Self.listener + text) }
        expectTrue(message.contains(reason), "\(message)")
        expectTrue(!message.contains("hunter2"), "\(message)")
        let plain = try Parsed(properties: text)
        expectTrue(plain.warnings.contains { $0.contains("ignored") })
    }

    @Test func `a listener needs a certificate`() {
        let message = Parsed.refusal { try Parsed(properties: "listeners=SSL://127.0.0.1:1") }
        expectContains(message, "listener SSL uses SSL; that needs ssl.cert.file")
    }

    @Test func `the check names the files that a start could not read`() {
        let text = Self.listener + "ssl.key.file=/k\nssl.ca.file=/a\nssl.client.auth="
        func check(_ clientAuthentication: String, _ files: [String: String]) -> String {
            Parsed.refusal {
                try Parsed(
                    "standalone --config-check",
                    properties: text + clientAuthentication,
                    files: files
                )
            }
        }
        expectEqual(
            check("required", ["/k": ""]),
            """
            ssl.cert.file of listener SSL: /c.pem: missing
            ssl.ca.file of listener SSL: /a: missing
            """
        )
        expectEqual(check("none", ["/c.pem": ""]), "ssl.key.file of listener SSL: /k: missing")
        expectTrue(check("none", ["/c.pem": "", "/k": ""]).hasPrefix("printed"))
    }

    @Test func `the defaults that the check prints are not called ignored`() throws {
        let printed = CheckedConfiguration.effective(try Parsed().server, [], scopes: [.server])
        let warnings = try Parsed(toml: printed).warnings
        expectTrue(
            !warnings.contains { $0.contains("ssl.") || $0.contains("sasl.") },
            "\(warnings)"
        )
    }

    @Test func `old versions are dropped with a warning`() throws {
        let parsed = try Parsed(properties: Self.listener + "ssl.enabled.protocols=TLSv1.2,TLSv1.1")
        expectEqual(
            Set(parsed.server.listeners[0].tls?.cipherSuites.map(\.version) ?? []),
            [.tls12]
        )
        expectTrue(parsed.warnings.contains { $0.hasSuffix("only TLSv1.2 can be used") })
    }

    @Test(arguments: ["ssl.key.password", "listener.name.ssl.ssl.key.password"])
    func `the key's password is never shown`(key: String) throws {
        let text = Self.listener + "\(key)=hunter2\n\(key)=hunter2 ü"
        let parsed = try Parsed(properties: text)
        expectEqual(parsed.server.listeners[0].tls?.stores.keyPassword?.text, "hunter2 ü")
        expectEqual(ServerSettings.named(key)?.isSecret, true)
        let printed = Parsed.refusal {
            try Parsed("standalone --config-check", properties: text, files: ["/c.pem": ""])
        }
        expectTrue(printed.hasPrefix("printed"))
        let shown =
            "\(printed) \(parsed.warnings) \(parsed.server.given) \(parsed.server.listeners)"
        expectTrue(!shown.contains("hunter2"))
    }
}
