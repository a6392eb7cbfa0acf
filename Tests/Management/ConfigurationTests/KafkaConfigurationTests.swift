import Platform
import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

struct `Java's properties syntax` {
    private func read(_ text: String) throws -> [String] {
        try PropertiesFile.entries(of: text, path: "p").map { "\($0.line) \($0.key)|\($0.value)" }
    }

    @Test func `separators, comments and line ends`() throws {
        let text = "a=1\r\n  b : 2\rc 3\n\n# d=4\\\n\t! e\nf\ng==h:1 # i\n"
        try expectEqual(read(text), ["1 a|1", "2 b|2", "3 c|3", "7 f|", "8 g|=h:1 # i"])
    }

    @Test func `continued lines and escapes`() throws {
        let text = #"""
            a=1,\
               #2,\
               3
            b\ c\=d=\\
            e=h\:1\t\u00e9\ud83d\ude00\q
            f=end\
            """#
        try expectEqual(read(text), ["1 a|1,#2,3", "4 b c=d|\\", "5 e|h:1\té😀q", "6 f|end"])
    }

    @Test(arguments: ["a=C:\\users", "a=\\u12", "a=\\u+123", "[wal]\nprofile=low", "a\u{0}=1"])
    func `what is no properties file is refused with its line`(_ text: String) {
        let error = #expect(throws: ConfigurationError.self) { _ = try read("\n" + text) }
        expectEqual(error?.message.hasPrefix("p:2: "), true)
    }
}

struct `Kafka's configuration` {
    @Test func `a combined node's file is read, and each foreign key is named once`() throws {
        let parsed = try Parsed(
            properties: """
                process.roles=broker,controller
                node.id=7
                broker.id=7
                listeners=CLIENT://:9192,QUORUM://:9193
                advertised.listeners=QUORUM://q:9193,CLIENT://kafka:9192
                controller.listener.names=QUORUM
                listener.security.protocol.map=QUORUM:PLAINTEXT,CLIENT:PLAINTEXT,SSL:SSL
                num.io.threads=8
                log.dirs=/var/lib/a\u{20}
                log.dir=/var/lib/b
                num.io.threads=16
                num.partitions=2
                num.partitions=3
                default.replication.factor=1
                min.insync.replicas=1
                broker.rack=r1
                authorizer.class.name=
                log.retention.ms=
                log.retention.hour=1
                """
        )
        let server = parsed.server
        expectEqual(server.nodeID, 7)
        expectEqual(server.dataDirectory, "/var/lib/a")
        expectEqual(server.broker.defaultPartitions, 3)
        expectEqual("\(server.listenAddress)", "0.0.0.0:9192")
        expectEqual(server.advertisedAddress, SocketAddress(host: "kafka", port: 9192))
        expectEqual(server.retentionMilliseconds, 604_800_000)
        expectEqual(server.rack, "r1")
        let said = parsed.warnings.joined(separator: "\n")
        for text in [
            "process.roles", "num.io.threads", "not opened: QUORUM://:9193",
            "log.retention.hour (did you mean log.retention.hours?)",
        ] {
            expectEqual(said.ranges(of: text).count, 1, "\(text) in \(said)")
        }
    }

    @Test func `TOML under that name means what it did`() throws {
        let parsed = try Parsed(properties: "data.dir = '/a\\b' # here\n[wal]\nprofile = 'low'")
        expectEqual(parsed.server.dataDirectory, "/a\\b")
        expectEqual(parsed.server.walProfile, "low")
    }

    @Test(arguments: [
        "authorizer.class.name=Authorizer", "security.inter.broker.protocol=SSL",
        "create.topic.policy.class.name=Policy",
    ])
    func `protection that is not there is refused, also under a stronger option`(_ text: String) {
        let message = Parsed.refusal {
            try Parsed("standalone --listen-addr 127.0.0.1:1", properties: text)
        }
        expectTrue(message.hasPrefix("server.properties:1: "))
        expectContains(message, "not supported")
    }

    @Test func `other security keys have their own warning, without their values`() throws {
        let parsed = try Parsed(
            properties: "ssl.provider=hunter2\nlistener.name.a.custom.sasl.jaas.config=hunter2"
        )
        expectEqual(
            parsed.warnings,
            [
                "these security settings of Kafka have no effect, and are ignored: "
                    + "ssl.provider, listener.name.a.custom.sasl.jaas.config"
            ]
        )
    }

    @Test(arguments: [
        ("log.dirs=/a,/b", "one directory"), ("node.id=1\nbroker.id=2", "already set"),
        ("log.cleanup.policy=compact,shred", "or both"),
        ("log.cleaner.min.cleanable.ratio=nan", "from 0 to 1"),
        ("log.cleaner.min.compaction.lag.ms=9\nlog.cleaner.max.compaction.lag.ms=8", "at most"),
        ("min.insync.replicas=2\nnum.io.threads=1", "for nodes of a cluster"),
    ])
    func `what cannot be done as asked is refused`(_ text: String, _ reason: String) {
        #expect(Parsed.refusal { try Parsed(properties: text) }.contains(reason))
    }

    @Test func `a quorum of several is not taken for a cluster in silence`() throws {
        let parsed = try Parsed("start", properties: "controller.quorum.voters=1@a:1,2@b:1,3@c:1")
        expectNil(parsed.cluster)
        expectEqual(parsed.warnings.first?.contains("only through peers"), true)
    }

    private let container = [
        "KAFKA_LISTENERS": "CONTROLLER://:29093,OUTSIDE://:9092,PLAINTEXT://:19092",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://broker:19092,OUTSIDE://localhost:9092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "OUTSIDE:PLAINTEXT",
        "KAFKA_CFG_LOG_RETENTION_HOURS": "-1", "KAFKA_NODE_ID": "4", "KAFKA_NUM_PARTITIONS": "4",
        "KAFKA_HEAP_OPTS": "-Xmx1G", "KAFKA_PORT": "tcp://10.0.0.1:9092",
    ]

    @Test func `variables are named with our spelling, and change nothing`() throws {
        let more = ["KAFKA_AUTHORIZER_CLASS_NAME": "Authorizer", "KAFKA_MAX_CONNECTIONS": "many"]
        let parsed = try Parsed(environment: container.merging(more) { $1 })
        #expect(parsed.server.origins.isEmpty)
        let said = parsed.warnings.joined(separator: "\n")
        expectContains(said, "KAFKA_CFG_LOG_RETENTION_HOURS to CHRONIK_LOG_RETENTION_HOURS")
        expectContains(said, "KAFKA_ADVERTISED_LISTENERS to CHRONIK_ADVERTISED_LISTENERS")
        expectContains(said, "KAFKA_AUTHORIZER_CLASS_NAME")
        expectTrue(!said.contains("KAFKA_HEAP_OPTS"))
        expectTrue(!said.contains("KAFKA_PORT"))
    }

    @Test func `variables count on request, above the file and below ours`() throws {
        let parsed = try Parsed(
            environment: container.merging(["CHRONIK_NODE_ID": "5"]) { $1 },
            toml: "kafka.env.enable = true\nnum.partitions = 3"
        )
        let server = parsed.server
        expectEqual(server.nodeID, 5)
        expectEqual(server.broker.defaultPartitions, 4)
        expectEqual(server.retentionMilliseconds, -1)
        expectEqual(server.listeners.map { "\($0.address)" }, ["0.0.0.0:9092", "0.0.0.0:19092"])
        expectEqual(server.advertisedAddress, SocketAddress(host: "localhost", port: 9092))
        expectTrue(!parsed.warnings.joined().contains("CHRONIK_"))
        let secure = ["KAFKA_AUTHORIZER_CLASS_NAME": "Authorizer"]
        #expect(
            Parsed.refusal { try Parsed("standalone --kafka-env-enable", environment: secure) }
                != ""
        )
    }
}
