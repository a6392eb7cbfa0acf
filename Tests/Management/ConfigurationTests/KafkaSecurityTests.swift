import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

struct `Kafka's settings of security` {
    private static let plain = LoginModule.Kind.plain.rawValue + " required"
    private static let listeners = """
        listeners=A://127.0.0.1:1,B://127.0.0.1:2,C://0.0.0.0:3
        listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT
        sasl.enabled.mechanisms=PLAIN

        """
    private static let node =
        "cluster --node-id=1 --peers=2@b:1,3@c:1 --raft-addr=a:1 --data-dir=/d"
    private static let stores = """
        listeners=SSL://a:2
        ssl.keystore.location=/k
        ssl.truststore.location=/t

        """

    private func texts(_ users: PlainUsers?) -> [String] {
        (users?.passwords ?? [:]).map { "\(String(decoding: $0, as: UTF8.self))=\($1.text)" }
            .sorted()
    }

    @Test func `the setting wins over a listener's section, and that over the general one`() throws
    {
        let file = #"""
            /* users */ KafkaServer {
                \#(Self.plain) username="own" password="own" // user_gone="x"
                user_all="a;\"\101//" "user_b@c"='ü';
                \#(Self.plain) user_all=second;
            };
            b.KafkaServer { \#(Self.plain) user_b=b; };
            Client { org.example.Other required; };
            """#
        let parsed = try Parsed(
            "standalone --admin-addr=0.0.0.0:4",
            environment: ["KAFKA_OPTS": "-Xmx1g -Djava.security.auth.login.config=/jaas"],
            properties: Self.listeners
                + "listener.name.c.plain.sasl.jaas.config=\(Self.plain) user_c=hunter2;",
            files: ["/jaas": file]
        )
        let users = parsed.server.listeners.map { texts($0.sasl.plainUsers) }
        expectEqual(users, [[#"all=a;"A//"#, "b@c=ü"], ["b=b"], ["c=hunter2"]])
        expectEqual(parsed.server.adminPlainUsers.map { texts($0) }, [["c=hunter2"]])
        expectTrue(!"\(parsed)".contains("hunter2"))
    }

    @Test(arguments: [
        (#"KafkaServer { \#(plain) user_a="hunter2" };"#, "line 1: expected an option, or ;"),
        ("KafkaServer {\n\(plain) user_a=\"hunter2;\n};", "line 2: expected a closing quote"),
        (#"KafkaServer { \#(plain) user_a="${hunter2}"; };"#, "not expanded"),
        ("KafkaServer { org.example.Ldap required a=hunter2; };", "custom login module"),
        ("KafkaClient { \(plain); };", "expected a section KafkaServer"),
    ])
    func `a JAAS file that cannot be honoured is refused, and not quoted`(
        text: String,
        reason: String
    ) {
        let message = Parsed.refusal {
            try Parsed(properties: Self.listeners + "sasl.jaas.file=/j", files: ["/j": text])
        }
        expectTrue(message.contains(reason), "\(message)")
        expectTrue(!message.contains("hunter2"), "\(message)")
    }

    @Test(arguments: [
        "sasl.mechanism.inter.broker.protocol=PLAIN", "ssl.endpoint.identification.algorithm=https",
        "ssl.enabled.mechanisms=PLAIN", "sasl.oauthbearer.wanted.role=x",
        "sasl.oauthbearer.assertion.file=/f", "listener.name.a.ssl.debug=true",
        "ssl.protocol=TLS", "zookeeper.set.acl=true", "sasl.jaas.config=\(plain) user_a=b;",
        "listener.name.a.scram-sha-256.sasl.jaas.config=\(LoginModule.Kind.scram.rawValue) required;",
    ])
    func `a key that protects nothing here is only named`(_ line: String) throws {
        let parsed = try Parsed(properties: Self.listeners + line)
        expectTrue(parsed.warnings.joined().contains(String(line.prefix { $0 != "=" })))
        expectNil(parsed.server.listeners[0].sasl.plainUsers)
    }

    @Test(arguments: [
        "ssl.client.auht", "listener.name.a.ssl.client.auht", "sasl.enable.mechanisms",
        "ssl.provider", "ssl.engine.factory.class", "sasl.oauthbearer.jti.validation.enabled",
        "confluent.ssl.anything", "ssl.client.authentication",
    ])
    func `a key that is misspelled, or may protect something, is refused`(_ key: String) {
        let message = Parsed.refusal { try Parsed(properties: Self.listeners + key + "=x") }
        expectContains(message, "\(key) is not supported", "\(message)")
    }

    @Test(arguments: ["auth.DefaultPrincipalBuilder", "authenticator.DefaultKafkaPrincipalBuilder"])
    func `Kafka's own principal builders are no custom classes`(_ name: String) throws {
        let text = Self.stores + "authorization.enable=true\nprincipal.builder.class="
        let own = try Parsed(properties: text + "org.apache.kafka.common.security." + name)
        #expect(own.server.protection.unmet.isEmpty)
        let custom = Parsed.refusal { try Parsed(properties: text + "org.example." + name) }
        expectContains(custom, "is a Java class")
    }

    @Test func `users for an unknown listener are refused only where PLAIN is offered`() throws {
        let line = "listener.name.gone.plain.sasl.jaas.config=\(Self.plain);"
        let scram = try Parsed(properties: "listeners=SASL_PLAINTEXT://a:1\n" + line)
        expectContains(scram.warnings.joined(), "there is no such listener")
        let message = Parsed.refusal { try Parsed(properties: Self.listeners + line) }
        expectContains(message, "is for the listener GONE")
    }

    @Test func `the standard authorizer enforces ACLs`() throws {
        let line = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        let parsed = try Parsed(properties: line)
        expectTrue(parsed.server.authorization.isEnabled)
        expectTrue(parsed.warnings.isEmpty)
        let both = Parsed.refusal { try Parsed(properties: line + "\nauthorization.enable=false") }
        expectContains(both, "remove one")
    }

    @Test(arguments: [
        "inter.broker.listener.name=SSL", "security.inter.broker.protocol=SSL",
        "listener.security.protocol.map=CONTROLLER:SSL",
    ])
    func `nodes use the stores of the listener between brokers, or do not start`(
        _ line: String
    ) throws {
        let parsed = try Parsed(Self.node, properties: Self.stores + line)
        expectEqual(parsed.cluster?.tls, KeyStoreOptions(certificate: "/k", authority: "/t"))
        let untrusting = "listeners=SSL://a:2\nssl.keystore.location=/k\n" + line
        expectTrue(
            Parsed.refusal { try Parsed(Self.node, properties: untrusting) }.contains("raft.tls")
        )
        expectEqual(Parsed.refusal { try Parsed(properties: untrusting) }, "")
    }

    @Test func `a node that adopts TLS warns of the password and of upgraded nodes`() throws {
        let text =
            Self.stores
            + "inter.broker.listener.name=IN\nlistener.security.protocol.map=IN:SASL_SSL"
        let said = try Parsed(Self.node, properties: text).warnings.joined()
        expectContains(said, "without a password; set raft.secret.file")
        expectContains(said, "raft.tls.listener=IN")
    }

    @Test func `an upgrade does not cut off a node that ran in the clear`() throws {
        let text = Self.stores + "inter.broker.listener.name=SSL"
        var files = ["/d/meta.properties": ""]
        let old = try Parsed(Self.node, properties: text, files: files)
        expectNil(old.cluster?.tls)
        expectContains(old.server.protection.unmet.joined(), "raft.tls.listener=SSL")
        files["/d/node-tls"] = ""
        expectTrue(try Parsed(Self.node, properties: text, files: files).cluster?.tls != nil)
    }
}
