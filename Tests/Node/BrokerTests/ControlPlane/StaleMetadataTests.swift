import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane

/// Clients' changes through a node that cannot apply them.
struct StaleMetadataTests {
    private final class Supervisor: MembershipObserver {
        let reasons = Mutex<[String]>([])

        func nodeWasRefused(_ failure: NodeError) { reasons.withLock { $0.append("\(failure)") } }
        func nodeWasRemoved() {}
        func nodeMustRestart() {}
    }

    private let supervisor = Supervisor()
    private let cluster: NodeCluster
    private let leader: Machine
    private let follower: Machine

    init() throws {
        let cluster = try AuthorizedCluster(3, seed: 1) { [supervisor] in
            $0.cluster?.observer = supervisor
        }.cluster
        let controller = try cluster.metadata(of: [], by: cluster.machine(1)).controllerId
        self.cluster = cluster
        leader = cluster.machine(NodeID(controller))
        follower = try unwrap(cluster.machines.first { $0.id != NodeID(controller) })
    }

    private func grant(_ topic: String) throws -> Set<ErrorCode> {
        let request = CreateAclsRequest(of: [.alice(may: .read, .topic, topic)])
        return try cluster.ask(request, version: 3, of: follower).errors
    }

    private func failSyncs() {
        follower.disk.failure = { operation, path in
            operation == .sync && path.hasPrefix("/data/wal/") ? .inputOutput : nil
        }
    }

    @Test func `a change without a client fails too, and the node ends`() throws {
        failSyncs()
        let metadata = try unwrap(follower.node).admin.metadata
        let acl = SecurityRecord.acl(.alice(may: .read, .topic, "first"))
        let command = MetadataCommand(.security(.alter(changes: [[acl]], validateOnly: false)))
        let isDone = try cluster.perform { _ in (try? await metadata.write(command)) != nil }
        expectTrue(!isDone)
        expectTrue(leader.image.acls.all.count == 1)
        try cluster.eventually("it ends") { supervisor.reasons.withLock { $0.count == 1 } }
        let reason = supervisor.reasons.withLock { $0[0] }
        expectTrue(
            reason.hasPrefix("node \(follower.id) cannot read or write its log of the metadata")
        )
    }

    @Test func `a node that fails before it applies a change does not report success`() throws {
        failSyncs()
        try expectEqual(grant("first"), [.requestTimedOut])
        expectTrue(leader.image.acls.all.count == 1)
        expectTrue(follower.image.acls.isEmpty)

        try expectEqual(grant("second"), [.kafkaStorageError])
        expectEqual(leader.image.acls.all.count, 1)
    }
}
