import Authentication
import Bytes
import ClusterMetadata
import KafkaMessages
import Platform
import Security
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// Listeners that have a keytab, and name no mechanisms.
struct DefaultMechanismTests {
    private struct Keytab: TicketAcceptor, SaslExchange {
        var javaRealm: String? { nil }

        func makeExchange(usesJavaRealm: Bool) -> any SaslExchange { self }

        func respond(to message: [UInt8]) -> SaslStep {
            .authenticated(user: "alice", message: [], expiresAt: nil)
        }
    }

    private func cluster(beginningAt level: FeatureLevel) throws -> NodeCluster {
        try NodeCluster(3, seed: 96) { settings in
            let listener = ListenerSettings(.saslPlaintext, address: settings.broker.listen)
            settings.broker.listeners = [listener]
            settings.broker.maxFeatureLevel = level
            settings.broker.metadataSnapshotRecords = 5
            settings.ticketAcceptors = [listener.name: .success(Keytab())]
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
}
