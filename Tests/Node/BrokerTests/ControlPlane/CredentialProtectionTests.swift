import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore

struct CredentialProtectionTests {
    private final class Recorder: CredentialProtection {
        let wasCalled = Atomic(false)

        func protect() { wasCalled.store(true, ordering: .relaxed) }
    }

    @Test
    func `a leader protects its files before it writes a credential, a follower on its commit`()
        throws
    {
        let recorders = (0..<3).map { _ in Recorder() }
        let cluster = try NodeCluster(seed: 56) {
            $0.credentialProtection = recorders[Int($0.broker.nodeID.rawValue) - 1]
        }
        var protected: [NodeID] {
            [1, 2, 3].filter { recorders[Int($0.rawValue) - 1].wasCalled.load(ordering: .relaxed) }
        }
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try cluster.alterSecurity([.quota(QuotaEntity(user: .default), .producerByteRate, 1e6)])
        expectEqual(protected, [])

        let metadata = try unwrap(cluster.machine(1).node).admin.metadata
        let leader = try unwrap(cluster.perform { _ in await metadata.leader })
        cluster.cutOff(leader)
        let request = AlterUserScramCredentialsRequest(setting: ["alice"])
        expectTrue(try cluster.ask(request, version: 0, of: cluster.machine(leader)).errors != [])
        expectEqual(protected, [leader])

        cluster.reconnect(leader)
        try expectEqual(cluster.ask(request, version: 0).errors, [])
        try cluster.eventually("all know alice") {
            cluster.up.allSatisfy { !$0.image.users.isEmpty }
        }
        expectEqual(protected, [1, 2, 3])
    }
}
