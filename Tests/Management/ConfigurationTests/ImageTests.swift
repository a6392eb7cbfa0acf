import Glibc
import Platform
import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

extension Parsed {
    /// A start in the container image, with `NAME=VALUE` lines as its variables.
    fileprivate init(
        container lines: String,
        command: String = "start",
        files: [String: String] = [:]
    ) throws {
        var environment = ["CHRONIK_DEFAULTS_FILE": "/defaults"]
        for line in lines.split(separator: "\n") {
            let name = line.prefix { $0 != "=" }
            environment[String(name)] = String(line.dropFirst(name.count + 1))
        }
        let defaults = "listen.addr=0.0.0.0:9092\ndata.dir=/own\nkafka.env.enable=true"
        try self.init(
            command,
            environment: environment,
            files: files.merging(["/defaults": defaults]) { given, _ in given }
        )
    }

    fileprivate var bound: [String] { server.listeners.map { "\($0.name) \($0.address)" } }

    fileprivate func value(_ key: String) -> String? { ServerSettings.named(key)?.text(server) }
}

struct `The image's defaults` {
    @Test(arguments: [
        "/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties",
        "/etc/kafka/server.properties", "/opt/kafka/config/kraft/server.properties",
    ])
    func `a mounted file is found, and wins under Kafka's names`(_ path: String) throws {
        let parsed = try Parsed(
            container: "",
            files: [path: "listeners=A://:1,B://:2\nlog.dirs=/d"]
        )
        expectEqual(parsed.bound, ["A 0.0.0.0:1", "B 0.0.0.0:2"])
        expectEqual(parsed.server.dataDirectory, "/d")
        try expectEqual(Parsed(files: [path: "log.dirs=/d"]).server.dataDirectory, "./data")
    }

    @Test func `a mounted file that this user cannot read is an error`() {
        let path = "/mnt/shared/config/server.properties"
        #expect(throws: TextFile.failure(EACCES, path)) {
            _ = try CommandLineParser.parse(
                arguments: ["start"],
                environment: ["CHRONIK_DEFAULTS_FILE": "/defaults"],
                version: "1",
                readFile: { (asked) throws(ConfigurationError) in
                    if asked == "/defaults" { return "" }
                    throw TextFile.failure(asked == path ? EACCES : ENOENT, asked)
                }
            )
        }
    }

    @Test func `a leftover setting does not start an empty node beside the data`() throws {
        var files = ["/own/meta.properties": "", "/c.properties": "log.dirs=/d"]
        for line in ["KAFKA_LOG_DIRS=/d", "CHRONIK_CONFIG=/c.properties"] {
            let message = Parsed.refusal { try Parsed(container: line, files: files) }
            expectContains(message, "CHRONIK_DATA_DIR")
        }
        expectEqual(
            Parsed.refusal { try Parsed(container: "CHRONIK_DATA_DIR=/d", files: files) },
            ""
        )
        files["/d/meta.properties"] = ""
        expectEqual(Parsed.refusal { try Parsed(container: "KAFKA_LOG_DIRS=/d", files: files) }, "")
    }

    @Test func `an upgrade does not apply Kafka's variables unasked`() {
        func refusal(_ lines: String, level: Int) -> String {
            let files = ["/own/meta.properties": "registered=true\nfeature.level=\(level)\n"]
            return Parsed.refusal { try Parsed(container: lines, files: files) }
        }
        let (line, name) = ("KAFKA_LOG_RETENTION_HOURS=1\n", "CHRONIK_KAFKA_ENV_ENABLE")
        #expect(refusal(line, level: 2).contains(name))
        expectEqual(refusal(line, level: 3), "")
        for lines in ["", "\(line)\(name)=true", "\(line)\(name)=false"] {
            expectEqual(refusal(lines, level: 2), "")
        }
    }

    @Test func `a synonym and the table of nodes win too`() throws {
        let hours = try Parsed(
            container: "KAFKA_LOG_RETENTION_HOURS=1",
            files: ["/defaults": "kafka.env.enable=true\nlog.retention.ms=5"]
        )
        expectEqual(hours.server.retentionMilliseconds, 3_600_000)
        let table = "node.id = 1\n[[nodes]]\nid = 1\nkafka_addr = 'a:1'\nraft_addr = 'a:2'"
        let node = try Parsed(container: "CHRONIK_CONFIG=/c.toml", files: ["/c.toml": table])
        expectEqual(node.bound, ["PLAINTEXT a:1"])
    }

    @Test(arguments: [
        ("/bitnami", "/bitnami/kafka/data"), ("/var/lib/kafka/data", "/var/lib/kafka/data"),
        ("/bitnami/kafka/config", "/own"), ("/tmp", "/own"),
    ])
    func `data goes to Kafka's volume, unless it is elsewhere`(
        _ mount: String,
        _ path: String
    ) throws {
        var files = ["/proc/self/mounts": "overlay / overlay rw 0 0\n/dev/a \(mount) ext4 rw 0 0\n"]
        try expectEqual(Parsed(container: "", files: files).server.dataDirectory, path)
        try expectEqual(
            Parsed(container: "KAFKA_LOG_DIRS=/d", files: files).server.dataDirectory,
            "/d"
        )
        files["/own/meta.properties"] = ""
        try expectEqual(Parsed(container: "", files: files).server.dataDirectory, "/own")
    }
}

struct `The variables of Kafka's images` {
    @Test(arguments: [
        ("KAFKA_ADVERTISED_LISTENERS=A://a:1,B://[::1]:2", ["A 0.0.0.0:1", "B 0.0.0.0:2"]),
        ("KAFKA_ADVERTISED_LISTENERS=A://a:1\nKAFKA_LISTENERS=A://b:2", ["A b:2"]),
        ("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1", ["PLAINTEXT 0.0.0.0:1"]),
        ("KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1", ["PLAINTEXT 0.0.0.0:9092"]),
        ("CHRONIK_ADVERTISED_ADDR=a:1", ["PLAINTEXT 0.0.0.0:9092"]),
        ("KAFKA_HOST_NAME=10.0.0.1\nKAFKA_PORT=7", ["PLAINTEXT 10.0.0.1:7"]),
    ])
    func `listeners are derived as each image does`(_ lines: String, _ bound: [String]) throws {
        try expectEqual(Parsed(container: lines).bound, bound)
    }

    @Test func `a broker from the time of ZooKeeper is standalone, and says so`() throws {
        let lines =
            "KAFKA_ADVERTISED_HOST_NAME=old\nKAFKA_ZOOKEEPER_CONNECT=z:1\nKAFKA_BROKER_ID=-1"
        let parsed = try Parsed(container: lines)
        expectEqual(parsed.server.advertisedAddress, SocketAddress(host: "old", port: 9092))
        let said = parsed.warnings.joined()
        expectContains(said, "this node is standalone")
        expectTrue(!said.contains("HOST_NAME"))
        let message = Parsed.refusal {
            try Parsed(container: lines + "\nKAFKA_MIN_INSYNC_REPLICAS=2")
        }
        expectContains(message, "set peers")
    }

    @Test func `a quorum of brokers is a cluster, unless the node has run alone`() throws {
        let lines = """
            KAFKA_NODE_ID=2
            KAFKA_PROCESS_ROLES=controller,broker
            KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:7,2@b:7,3@c:7
            KAFKA_LISTENERS=PLAINTEXT://:1,CONTROLLER://:7
            """
        for files in [[:], ["/own/meta.properties": "cluster.id=chronik\n"]] {
            let cluster = try unwrap(try Parsed(container: lines, files: files).cluster)
            expectEqual(cluster.nodes.map { "\($0.raftAddress)" }, ["a:7", "b:7", "c:7"])
            expectEqual("\(cluster.raftListenAddress)", "0.0.0.0:7")
        }
        let alone = try Parsed(container: lines, files: ["/own/meta.properties": "cluster.id=x\n"])
        expectNil(alone.cluster)
        expectEqual(alone.server.protection.unmet.count, 1)
        try expectNil(Parsed(container: lines, command: "standalone").cluster)
        let secured = lines + "\nKAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT"
        expectTrue(Parsed.refusal { try Parsed(container: secured) }.contains("raft.secret.file"))
    }

    @Test func `a password in place of its file's name is not quoted`() {
        let lines = "KAFKA_ADVERTISED_LISTENERS=SSL://a:1\nKAFKA_SSL_KEY_CREDENTIALS=hunter2"
        let message = Parsed.refusal { try Parsed(container: lines) }
        expectContains(message, "KAFKA_SSL_KEY_CREDENTIALS")
        expectTrue(!message.contains("hunter2"))
    }

    @Test(arguments: [
        ("", true), ("KAFKA_TLS_CLIENT_AUTH=none", false),
        ("KAFKA_TLS_SSL_CLIENT_AUTH=none", false),
        ("KAFKA_TLS_CLIENT_AUTH=none\nKAFKA_CFG_SSL_CLIENT_AUTH=required", true),
    ])
    func `with Bitnami's stores, clients need certificates by default`(
        _ line: String,
        _ asks: Bool
    ) throws {
        let certs = "/opt/bitnami/kafka/config/certs/kafka."
        let parsed = try Parsed(
            container: "KAFKA_CFG_LISTENERS=SSL://:1\n" + line,
            files: [certs + "keystore.jks": "", certs + "truststore.jks": ""]
        )
        expectEqual(parsed.value("ssl.keystore.location"), certs + "keystore.jks")
        expectEqual(parsed.server.authenticationIsOn, asks)
        let isDefault = !line.contains("KAFKA_TLS_CLIENT_AUTH")
        expectEqual(parsed.warnings.joined().contains("need a certificate by default"), isDefault)
    }

    private func users(_ parsed: Parsed) -> [[String]] {
        parsed.server.listeners.map { listener in
            (listener.sasl.plainUsers?.passwords ?? [:]).map {
                "\(String(decoding: $0.key, as: UTF8.self)) \($0.value.text)"
            }.sorted()
        }
    }

    @Test func `the brokers' user of Bitnami's image is only on their listener`() throws {
        let parsed = try Parsed(
            container: """
                KAFKA_CFG_LISTENERS=CLIENT://:1,INTERNAL://:2
                KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT
                KAFKA_CLIENT_USERS=ann;bo@b
                KAFKA_CLIENT_PASSWORDS_FILE=/passwords
                KAFKA_INTER_BROKER_USER=node
                KAFKA_INTER_BROKER_PASSWORD=a,b
                """,
            files: ["/passwords": "x\"y,z\\\n"]
        )
        let clients = ["ann x\"y", "bo@b z\\"]
        expectEqual(users(parsed), [clients, clients + ["node a,b"]])
        try expectEqual(parsed.server.firstUsers().map(\.name).sorted(), ["ann", "bo@b"])
    }

    @Test func `a variable is read as a line of a properties file`() throws {
        let parsed = try Parsed(
            "start --kafka-env-enable",
            environment: [
                "KAFKA_ADVERTISED_LISTENERS": "SASL_PLAINTEXT://a:1",
                "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN",
                "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG":
                    "\(LoginModule.Kind.plain.rawValue) required \\\n user_ann=\"x\";\n",
                "KAFKA_MORE":
                    "a=b\nauthorizer.class.name=kafka.security.authorizer.AclAuthorizer\n",
            ]
        )
        expectTrue(users(parsed) == [["ann x"]])
        expectTrue(parsed.server.authorization.isEnabled)
    }

    @Test func `further lines of a variable are named if they look like keys`() throws {
        let environment = ["KAFKA_MORE": "a=b\nsome.other.key=1\nMIIB="]
        let said = try Parsed("start --kafka-env-enable", environment: environment).warnings
            .joined()
        expectContains(said, "some.other.key")
        expectTrue(!said.contains("MIIB"))
    }

    @Test func `stores and their passwords are files in the directory of secrets`() throws {
        let parsed = try Parsed(
            container: """
                KAFKA_ADVERTISED_LISTENERS=SSL://a:1
                KAFKA_SSL_KEYSTORE_FILENAME=node.p12
                KAFKA_SSL_KEYSTORE_LOCATION=/stale
                KAFKA_SSL_KEY_CREDENTIALS=word
                KAFKA_SSL_TRUSTSTORE_CREDENTIALS=unused
                """,
            files: ["/etc/kafka/secrets/word": "sesame\n"]
        )
        expectEqual(parsed.value("ssl.keystore.location"), "/etc/kafka/secrets/node.p12")
        expectEqual(parsed.server.stores(of: "SSL").keyPassword?.text, "sesame")
    }

    private static let stores = [
        "/opt/bitnami/kafka/config/certs/kafka.keystore.jks": "",
        "/opt/bitnami/kafka/config/certs/kafka.truststore.jks": "",
    ]

    @Test func `a demand for certificates is not dropped in silence`() throws {
        let misspelled = "KAFKA_CFG_LISTENERS=SASL_SSL://:1\nKAFKA_TLS_SASL_SL_CLIENT_AUTH=required"
        let refusal = Parsed.refusal { try Parsed(container: misspelled, files: Self.stores) }
        expectContains(refusal, "is for the listener SASL_SL")
        let file = [
            "/mnt/shared/config/server.properties": "listeners=SSL://:1\nssl.client.auth=none"
        ]
        let overruled = try Parsed(
            container: "KAFKA_TLS_CLIENT_AUTH=required",
            files: Self.stores.merging(file) { $1 }
        )
        expectTrue(overruled.warnings.contains { $0.hasPrefix("KAFKA_TLS_CLIENT_AUTH is ignored") })
    }

    @Test func `passwords that no listener asks for are named`() throws {
        let lines = "KAFKA_CLIENT_PASSWORDS=word\nKAFKA_CFG_LISTENERS="
        expectTrue(
            Parsed.refusal { try Parsed(container: lines + "CLIENT://:1") }.contains("CLIENT")
        )
        let open = try Parsed(container: lines + "PLAINTEXT://:1")
        expectTrue(open.warnings.contains { $0.hasPrefix("KAFKA_CLIENT_PASSWORDS has no effect") })
    }

    @Test func `a listener named tcp is not taken for a link of Kubernetes`() throws {
        let parsed = try Parsed(
            container: """
                KAFKA_LISTENERS=tcp://:1
                KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=tcp:SASL_PLAINTEXT
                KAFKA_PORT=tcp://10.0.0.1:9092
                """
        )
        expectTrue(parsed.bound == ["TCP 0.0.0.0:1"])
        expectTrue(parsed.server.authenticationIsOn)
    }

    @Test(arguments: [
        ("", true), ("CHRONIK_ADMIN_ADDR=0.0.0.0:2", false),
        ("CHRONIK_ADMIN_ADDR=0.0.0.0:2\nCHRONIK_ADMIN_PASSWORD_LOGIN_ENABLE=true", true),
        ("CHRONIK_ADMIN_PASSWORD_LOGIN_ENABLE=false", false),
    ])
    func `a password alone does not open the admin port where listeners want a certificate too`(
        _ lines: String,
        _ opens: Bool
    ) throws {
        let parsed = try Parsed(
            container:
                "KAFKA_CFG_LISTENERS=SASL_SSL://:1\nKAFKA_TLS_SASL_SSL_CLIENT_AUTH=required\n"
                + lines,
            files: Self.stores
        )
        expectEqual(parsed.server.adminTakesPasswords, opens)
        expectEqual(parsed.server.consoleWriters, "unset")
    }

    @Test(arguments: [
        ("SASL_PLAINTEXT://:1", "users"), ("SASL_PLAINTEXT://127.0.0.1:1", "unset"),
    ])
    func `a password changes nothing in the console that it could not on a listener`(
        _ listener: String,
        _ writers: String
    ) throws {
        let parsed = try Parsed(
            container: "KAFKA_CFG_LISTENERS=\(listener)\nCHRONIK_ADMIN_ADDR=0.0.0.0:2",
            files: Self.stores
        )
        expectEqual(parsed.server.consoleWriters, writers)
    }

    @Test func `no user gets Bitnami's default password`() {
        let lines = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1\nKAFKA_CLIENT_USERS=ann"
        expectTrue(Parsed.refusal { try Parsed(container: lines) }.contains("no default password"))
    }

    @Test func `no variable opens what Bitnami's mounted file secures`() throws {
        let parsed = try Parsed(
            container: "KAFKA_CFG_LISTENERS=PLAINTEXT://:1",
            files: [BitnamiImage.exclusiveFile: "listeners=SASL_PLAINTEXT://:1"]
        )
        expectEqual(parsed.bound, ["SASL_PLAINTEXT 0.0.0.0:1"])
    }
}

struct `Shapes of deployed configurations` {
    private static let plain = LoginModule.Kind.plain.rawValue + " required"
    private static let scram = LoginModule.Kind.scram.rawValue + " required"

    private func served(_ parsed: Parsed) -> [String] {
        parsed.server.listeners.map { listener in
            let mechanisms: [SaslMechanism] =
                listener.securityProtocol.usesSASL ? listener.sasl.mechanisms : []
            let words: [String] = [listener.name, listener.securityProtocol.rawValue]
            return (words + mechanisms.map(\.rawValue)).joined(separator: " ")
        }
    }

    @Test func `a broker from the time of ZooKeeper has ACLs, and mechanisms per listener`() throws
    {
        let lines = """
            KAFKA_ZOOKEEPER_CONNECT=z:1
            KAFKA_ZOOKEEPER_SET_ACL=true
            KAFKA_ADVERTISED_LISTENERS=MY_NET://a:1, DESK://localhost:2, OPEN://a:3
            KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=MY_NET:SASL_PLAINTEXT,DESK:SASL_PLAINTEXT,OPEN:PLAINTEXT
            KAFKA_INTER_BROKER_LISTENER_NAME=MY_NET
            KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256
            KAFKA_LISTENER_NAME_MY_NET_SASL_ENABLED_MECHANISMS=PLAIN
            KAFKA_LISTENER_NAME_DESK_SCRAM___SHA___256_SASL_JAAS_CONFIG=\(Self.scram);
            KAFKA_CONFLUENT_METRICS_REPORTER_SECURITY_PROTOCOL=SASL_PLAINTEXT
            KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.auth.SimpleAclAuthorizer
            KAFKA_OPTS=-Djava.security.auth.login.config=/j
            """
        let files = ["/j": "KafkaServer { \(Self.scram); \(Self.plain) user_ann=x; };"]
        let parsed = try Parsed(container: lines, files: files)
        let expected = [
            "MY_NET SASL_PLAINTEXT PLAIN", "DESK SASL_PLAINTEXT SCRAM-SHA-256", "OPEN PLAINTEXT",
        ]
        expectEqual(served(parsed), expected)
        expectTrue(parsed.server.authorization.isEnabled)
        expectEqual(parsed.server.listeners[0].sasl.plainUsers?.passwords.count, 1)
        let replicated = Parsed.refusal {
            try Parsed(
                container: lines + "\nKAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=2",
                files: files
            )
        }
        expectContains(replicated, "name more nodes in peers")
    }

    @Test func `voters use the mutual TLS of their brokers, and a mere broker is standalone`()
        throws
    {
        let lines = """
            KAFKA_NODE_ID=1
            KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:7,2@b:7,3@c:7
            KAFKA_LISTENERS=OWN-SSL://:1,CONTROLLER://a:7
            KAFKA_ADVERTISED_LISTENERS=OWN-SSL://a:1
            KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=OWN-SSL:SSL,CONTROLLER:PLAINTEXT
            KAFKA_INTER_BROKER_LISTENER_NAME=OWN-SSL
            KAFKA_SECURITY_PROTOCOL=SSL
            KAFKA_SSL_KEYSTORE_FILENAME=k
            KAFKA_SSL_TRUSTSTORE_FILENAME=t
            KAFKA_SSL_CLIENT_AUTH=required
            KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=
            KAFKA_PROCESS_ROLES=broker
            """
        let voter = try Parsed(container: lines + ",controller")
        expectTrue(voter.cluster?.tls != nil)
        expectTrue(!voter.server.admitsAnonymousClients)
        let broker = try Parsed(container: lines)
        expectTrue(broker.cluster == nil)
        expectTrue(!broker.server.admitsAnonymousClients)
        expectContains(broker.warnings.joined(), "does not register with Kafka's controllers")
    }

    @Test func `a single voter has bearer tokens outside, and SASL on its controller`() throws {
        let security = "org.apache.kafka.common.security.oauthbearer"
        let parsed = try Parsed(
            container: """
                KAFKA_NODE_ID=1
                KAFKA_PROCESS_ROLES=broker,controller
                KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:7
                KAFKA_LISTENERS=PLAINTEXT://a:1,CONTROLLER://a:7,OUT://a:2
                KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT
                KAFKA_SASL_ENABLED_MECHANISMS=OAUTHBEARER
                KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL=http://127.0.0.1:8/keys
                KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER=i
                KAFKA_SASL_OAUTHBEARER_EXPECTED_AUDIENCE=a
                KAFKA_SASL_OAUTHBEARER_SCOPE_CLAIM_NAME=s
                KAFKA_LISTENER_NAME_OUT_OAUTHBEARER_SASL_SERVER_CALLBACK_HANDLER_CLASS=\(security).OAuthBearerValidatorCallbackHandler
                KAFKA_LISTENER_NAME_OUT_OAUTHBEARER_SASL_JAAS_CONFIG=\(security).OAuthBearerLoginModule required;
                """
        )
        expectEqual(served(parsed), ["PLAINTEXT PLAINTEXT", "OUT SASL_PLAINTEXT OAUTHBEARER"])
        expectNil(parsed.cluster)
        expectEqual(parsed.server.oidcInUse?.issuer, "i")
    }

    @Test func `a Bitnami broker has all four protocols, and a mounted JAAS file`() throws {
        let folder = "/opt/bitnami/kafka/config/"
        let parsed = try Parsed(
            container: """
                KAFKA_CFG_LISTENERS=PLAINTEXT://:1,SSL://:2,SASL_PLAINTEXT://:3,SASL_SSL://:4
                KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN
                KAFKA_CFG_SSL_KEYSTORE_LOCATION=\(folder)certs/kafka.keystore.jks
                KAFKA_CFG_SSL_CLIENT_AUTH=none
                """,
            files: [
                folder + "certs/kafka.keystore.jks": "",
                folder + "kafka_jaas.conf": "KafkaServer { \(Self.plain) user_ann=x; };",
            ]
        )
        let expected = [
            "PLAINTEXT PLAINTEXT", "SSL SSL", "SASL_PLAINTEXT SASL_PLAINTEXT PLAIN",
            "SASL_SSL SASL_SSL PLAIN",
        ]
        expectEqual(served(parsed), expected)
        expectEqual(parsed.server.listeners[3].sasl.plainUsers?.passwords.count, 1)
    }
}
