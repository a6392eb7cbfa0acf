import Authentication
import Bytes
import ClusterMetadata
import KafkaMessages
import ObjectStorage
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// Listeners that have a keytab, and name no mechanisms.
struct DefaultMechanismTests {
    private struct Keytab: TicketAcceptor, SaslExchange {
        var javaRealm: String? { nil }

        func makeExchange(usesJavaRealm: Bool) -> any SaslExchange { self }

        func negotiate(_ token: [UInt8], usesJavaRealm: Bool) -> SaslStep { respond(to: token) }

        func respond(to message: [UInt8]) -> SaslStep {
            .authenticated(user: "alice", message: [], expiresAt: nil)
        }
    }

    private func addKeytab(to settings: inout Node.Settings) {
        let listener = ListenerSettings(.saslPlaintext, address: settings.broker.listen)
        settings.broker.listeners = [listener]
        settings.ticketAcceptors = [listener.name: .success(Keytab())]
    }

    private func cluster(beginningAt level: FeatureLevel) throws -> NodeCluster {
        try NodeCluster(3, seed: 96) { settings in
            addKeytab(to: &settings)
            settings.broker.maxFeatureLevel = level
            settings.broker.metadataSnapshotRecords = 5
        }
    }

    @Test(arguments: [FeatureLevel.level5, .level6])
    func `every node offers GSSAPI exactly if the cluster began at level 6`(
        first: FeatureLevel
    ) throws {
        let cluster = try self.cluster(beginningAt: first)
        try cluster.setUser("alice", password: "a change that leads to a snapshot")
        for machine in cluster.machines {
            try machine.stop()
            machine.support(.level6)
            machine.start()
            try machine.waitReady()
        }
        try cluster.eventually("level 6") {
            cluster.up.allSatisfy { $0.image.featureLevel == .level6 }
        }
        for machine in cluster.machines {
            let address = machine.address
            let (offered, takesBareTicket) = try cluster.perform { loop in
                let client = try await TestClient.open(address, on: loop)
                let offered = try await client.handshake("GSSAPI").mechanisms
                let bare = try await TestClient.open(address, on: loop)
                try await bare.send(ByteSlice([UInt8](repeating: 0x60, count: 20)))
                return (offered, await bare.isServed())
            }
            let isNew = first == .level6
            expectEqual(offered, ["SCRAM-SHA-256", "SCRAM-SHA-512"] + (isNew ? ["GSSAPI"] : []))
            expectEqual(takesBareTicket, isNew)
            let kinds = try unwrap(machine.node).conditions.all.map(\.kind)
            expectEqual(kinds.contains("kerberos_ignored"), !isNew)
        }
    }

    /// Nodes that were not prepared are a new cluster until the prepared one has read the store.
    @Test(arguments: [FeatureLevel.level5, .level6])
    func `a session from before a restore lasts exactly if the saved cluster offered GSSAPI`(
        first: FeatureLevel
    ) throws {
        let old = try TieredCluster(1) {
            $0.objectStorage?.recoveryIntervalMilliseconds = 2_000
            $0.broker.maxFeatureLevel = first
        }
        try old.nextPoint()
        let new = try TieredCluster(3, change: addKeytab)
        try new.destroy()
        new.store.objects = old.store.objects
        try new.prepare(new[1])
        new.store.condition = .down
        new[1].start()
        try new.start([new[2], new[3]])
        let address = new[2].address
        let client = try new.nodes.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            try await client.send(ByteSlice([UInt8](repeating: 0x60, count: 20)))
            return client
        }
        expectTrue(try new.nodes.perform { _ in await client.isServed() })
        new.store.condition = .healthy
        try new.waitRestored()
        expectEqual(try new.nodes.perform { _ in await client.isServed() }, first == .level6)
    }
}
