import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

struct `Kafka's keys that ask for a protection` {
    private let node =
        "cluster --node-id=1 --peers=2@b:1,3@c:1 --raft-addr=a:1 --listen-addr=a:2 --data-dir=/d"

    @Test(arguments: [
        "inter.broker.listener.name=SSL", "inter.broker.listener.name=SASL_PLAINTEXT",
        "inter.broker.listener.name=inner\nlistener.security.protocol.map=INNER:SASL_SSL",
        "control.plane.listener.name=SSL", "offsets.topic.replication.factor=4",
        "transaction.state.log.replication.factor=5", "transaction.state.log.min.isr=3",
        "log.cleaner.enable=False", "advertised.protocol.name=SSL",
        "inter.broker.listener.name=SLL", "inter.broker.listener.name=${env:X}",
        "node.id.command=id",
    ])
    func `one that is not met stops a new node, and is reported by one with data`(
        _ text: String
    ) throws {
        let key = String(text.prefix { $0 != "=" })
        #expect(Parsed.refusal { try Parsed(node, properties: text) }.contains(key))
        let existing = try Parsed(node, properties: text, files: ["/d/meta.properties": ""])
        let unmet = try unwrap(existing.server.protection.unmet.first)
        expectTrue(unmet.contains(key))
        expectTrue(existing.warnings.contains(unmet))
    }

    @Test(arguments: [
        "max.connection.creation.rate=10", "listener.name.plaintext.max.connections=5",
        "cordoned.log.dirs=*", "queued.max.request.bytes=1000",
        "log.cleaner.io.max.bytes.per.second=1000", "client.quota.callback.class=Tenants",
    ])
    func `a limit that is not met is reported, by a new node too`(_ text: String) throws {
        let parsed = try Parsed(node, properties: text)
        let unmet = try unwrap(parsed.server.protection.unmet.first)
        expectTrue(unmet.contains(text.prefix { $0 != "=" }))
        expectTrue(parsed.warnings.contains(unmet))
    }

    @Test(arguments: [
        "unclean.leader.election.enable=true", "remote.log.storage.system.enable=true",
        "log.message.timestamp.difference.max.ms=1000",
        "inter.broker.listener.name=PLAINTEXT",
        "inter.broker.listener.name=SSL\nraft.tls.cert.file=f\nraft.tls.key.file=f\nraft.tls.ca.file=f",
        "inter.broker.listener.name=SASL_PLAINTEXT\nraft.secret.file=f",
        "transaction.state.log.replication.factor=3\ntransaction.state.log.min.isr=2",
        "log.cleaner.enable=true", "max.connection.creation.rate=2147483647",
        "client.quota.callback.class=", "queued.max.request.bytes=-1",
        "log.cleaner.io.max.bytes.per.second=1.7976931348623157E308",
        "queued.max.request.bytes=1000\nmemory.bytes=64MiB",
    ])
    func `one that is met is accepted`(_ text: String) throws {
        let parsed = try Parsed(
            node,
            properties: text,
            files: ["f": String(repeating: "s", count: 32)]
        )
        expectEqual(parsed.server.protection.unmet, [])
    }

    @Test func `a standalone node has one replica, and no replication to encrypt`() throws {
        let text = "inter.broker.listener.name=SSL\noffsets.topic.replication.factor="
        try expectEqual(Parsed(properties: text + "1").server.protection.unmet, [])
        expectTrue(Parsed.refusal { try Parsed(properties: text + "3") }.contains("lower it to 1"))
    }
}
