import TestSupport
import Testing

@testable import Configuration

struct `Values that Kafka takes` {
    @Test(arguments: [
        ("message.max.bytes", "2000000000", "2000000000"), ("log.retention.hours", "-5", "-1"),
        ("connections.max.idle.ms", "9223372036854775807", "2147483647"),
        ("group.min.session.timeout.ms", "0", "1"), ("log.cleanup.policy", "", ""),
        ("log.cleanup.policy", "delete, compact,delete", "delete,compact"),
        ("listener.security.protocol.map", "A:PLAINTEXT,B:SSL,a:SSL", "B:SSL,A:SSL"),
        ("broker.rack", "/zürich/row 4", "/zürich/row 4"), ("log.dirs", "/a,", "/a"),
        ("connection.failed.authentication.delay.ms", "30000", "30000"),
    ])
    func `are taken`(_ key: String, _ value: String, _ effective: String) throws {
        let parsed = try Parsed(properties: "listeners=SASL_PLAINTEXT://:1\n\(key)=\(value)")
        expectEqual(ServerSettings.named(key)?.plainText(parsed.server), effective)
    }

    @Test func `each end of Kafka's range has an equivalent that the setting takes`() throws {
        for (key, range) in KafkaValues.ranges {
            let setting = try unwrap(ServerSettings.named(key))
            var configuration = ServerConfiguration()
            expectTrue(setting.set(&configuration, "\(range.ours.lowerBound)"), "\(key)")
            expectTrue(setting.set(&configuration, "\(range.ours.upperBound)"), "\(key)")
        }
    }

    @Test func `a host name stands for its addresses`() {
        let machine = Machine(
            environment: [:],
            memoryLimit: nil,
            readFile: { _ in "" },
            addresses: { $0 == "app" ? ["10.0.0.1", "::1"] : [] }
        )
        let key = "max.connections.per.ip.overrides"
        expectEqual(KafkaValues.equivalent(of: "app:5", for: key, on: machine), "10.0.0.1:5,::1:5")
    }

    @Test func `references of Kafka's providers are resolved, or refused`() throws {
        let providers = """
            config.providers=f,e,d,vault
            config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider
            config.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
            config.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
            config.providers.vault.class=com.example.Vault
            broker.rack=
            """
        let parsed = try Parsed(
            environment: ["ROW": "b"],
            properties: providers + "${f:/p:zone}-${e:ROW}-${d:/s:unit}${other:x}${",
            files: ["/p": "zone=a", "/s/unit": "c"]
        )
        expectEqual(parsed.server.rack, "a-b-c${other:x}${")
        expectEqual(parsed.warnings, [])
        for reference in ["${e:ROW}", "${f:/p:zone}", "${vault:a:b}"] {
            let message = Parsed.refusal { try Parsed(properties: providers + reference) }
            expectTrue(message.hasPrefix("server.properties:6: broker.rack"))
        }
    }

    @Test func `a check names every error at once, and no consequence of one`() {
        let text = """
            num.partitions=many
            listeners=A://:port
            advertised.listeners=A://a:1
            create.topic.policy.class.name=Policy
            log.cleaner.enable=false
            wal.total.bytes=64MiB
            raft.heartbeat.interval.ms=200
            admin.token.file=/absent
            peers=2@b:1
            """
        let message = Parsed.refusal { try Parsed("start --config-check", properties: text) }
        let named = [
            "num.partitions", "A://:port", "policy.class", "log.cleaner.enable", "wal.total.bytes",
            "raft.heartbeat", "/absent", "node.id",
        ]
        for part in named { #expect(message.contains(part), "\(message)") }
        expectEqual(message.split(separator: "\n").count, named.count, "\(message)")
    }
}
