import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane

/// Clients' changes through a node that cannot apply them.
@Suite struct StaleMetadataTests {
    private let cluster: NodeCluster
    private let leader: Machine
    private let follower: Machine

    init() throws {
        let cluster = try AuthorizedCluster(3, seed: 1).cluster
        let controller = try cluster.metadata(of: [], by: cluster.machine(1)).controllerId
        self.cluster = cluster
        leader = cluster.machine(controller)
        follower = try unwrap(cluster.machines.first { $0.id != controller })
    }

    private func grant(_ topic: String) throws -> Set<ErrorCode> {
        let request = CreateAclsRequest(of: [.alice(may: .read, .topic, topic)])
        return try cluster.ask(request, version: 3, of: follower).errors
    }

    @Test func `a node that fails before it applies a change does not report success`() throws {
        follower.disk.failure = { operation, path in
            operation == .sync && path.hasPrefix("/data/wal/") ? .inputOutput : nil
        }
        try expectEqual(grant("first"), [.requestTimedOut])
        #expect(leader.image.acls.all.count == 1 && follower.image.acls.isEmpty)

        try expectEqual(grant("second"), [.kafkaStorageError])
        expectEqual(leader.image.acls.all.count, 1)
    }
}
