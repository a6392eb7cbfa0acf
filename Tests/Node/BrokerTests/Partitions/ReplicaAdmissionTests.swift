import Admin
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Node 3 is to receive a replica, on a disk of 20 MiB that other programs have nearly filled.
struct ReplicaAdmissionTests {
    private static let kind = "replica_does_not_fit"

    /// Node 1 leads 600 KB, which only a snapshot can send if they are flushed.
    private func makeCluster(
        on replicas: [NodeID],
        isFlushed: Bool = true
    ) throws -> DirectWriteCluster {
        let cluster = try DirectWriteCluster(3)
        try move(cluster, to: replicas)
        try cluster.nodes.waitPlaced("t", on: replicas)
        try cluster.produce(12, bytes: 50_000)
        if isFlushed { for machine in cluster.nodes.up { try cluster.nodes.flush(machine) } }
        return cluster
    }

    /// Skips the check of the plan, as if the disk had filled after it.
    private func move(_ cluster: DirectWriteCluster, to replicas: [NodeID]) throws {
        let metadata = try unwrap(cluster[1].node).admin.metadata
        let command = MetadataCommand(
            .reassign([.init(topic: "t", partition: 0, replicas: replicas)])
        )
        _ = try cluster.nodes.perform { _ in try await metadata.write(command) }
    }

    private func leave(kibibytes: Int, on machine: Machine) {
        machine.disk.volume = (total: 20 << 20, usable: machine.disk.usedBytes + kibibytes << 10)
    }

    private func awaitWarning(_ text: String, in cluster: DirectWriteCluster) throws {
        try cluster.nodes.eventually("the health says: \(text)") {
            cluster[3].condition(Self.kind)?.contains(text) == true
        }
    }

    @Test func `a node without space for the metadata's snapshot advises no deletion`() throws {
        let cluster = try DirectWriteCluster(3)
        let shard = try unwrap(cluster[3].node).admin.shards[0]
        _ = try cluster.nodes.perform { _ in
            await shard.readEach {
                guard $0.groupID == MetadataPartition.groupID else { return }
                shard.localNode.incoming.waits($0, because: "the disk is full", canCancel: false)
            }
        }
        let remedy = "or remove other programs' files, since this node learns of no"
        try awaitWarning(remedy, in: cluster)
    }

    @Test(arguments: [true, false])
    func `a move that does not fit writes nothing, and resumes with free space`(
        bySnapshot: Bool
    ) throws {
        let cluster = try makeCluster(on: [1, 2], isFlushed: bySnapshot)
        leave(kibibytes: bySnapshot ? 2_400 : 1_900, on: cluster[3])
        let written = cluster[3].disk.writtenBytes
        try move(cluster, to: [1, 3])
        try awaitWarning(bySnapshot ? "it needs 59" : "2.0 MiB must stay free", in: cluster)
        cluster.run(seconds: 10)
        try cluster.produce()
        #expect(cluster[3].disk.writtenBytes - written < 300_000)
        let received = #"raft_transport_bytes_received_total{stream="snapshots"}"#
        expectTrue(try unwrap(cluster[3].gauge(received)) < 200_000, "the sender does not back off")
        expectEqual(cluster[3].gauge("chronik_replicas_awaiting_space"), 1)
        cluster[3].disk.volume = nil
        try cluster.nodes.waitPlaced("t", on: [1, 3])
        expectNil(cluster[3].condition(Self.kind))
        try expectEqual(cluster.stored(on: cluster[3]).count, 13)
    }

    @Test(arguments: [2_400, 1_900])
    func `cancelling a waiting move ends its warning and removes its files`(free: Int) throws {
        let cluster = try makeCluster(on: [1, 2])
        leave(kibibytes: free, on: cluster[3])
        try move(cluster, to: [1, 3])
        try awaitWarning("reassign --cancel", in: cluster)
        try expectEqual(cluster.nodes.reassign("t", to: nil), ErrorCode.none)
        try cluster.nodes.waitPlaced("t", on: [1, 2])
        try cluster.nodes.eventually("the warning ends") { cluster[3].condition(Self.kind) == nil }
    }

    @Test func `an additional replica needs less headroom than a moved one`() throws {
        let cluster = try makeCluster(on: [1, 2])
        leave(kibibytes: 2_400, on: cluster[3])
        try move(cluster, to: [1, 3])
        try awaitWarning("it needs", in: cluster)
        try move(cluster, to: [1, 2, 3])
        try cluster.nodes.waitPlaced("t", on: [1, 2, 3])
    }

    @Test func `a refill waits for a larger disk, and needs less headroom than a move`() throws {
        let cluster = try makeCluster(on: [1, 2, 3])
        cluster[3].kill()
        cluster[3].disk.replace()
        leave(kibibytes: 1_600, on: cluster[3])
        let admin = try unwrap(cluster[1].node).admin
        try cluster.nodes.eventually("its disk is given up") {
            (try? cluster.nodes.perform { _ in await admin.replaceNode(3) }) == .done
        }
        try cluster.restart(cluster[3])
        try awaitWarning("1.0 MiB must stay free", in: cluster)
        leave(kibibytes: 2_000, on: cluster[3])
        try cluster.nodes.waitPlaced("t", on: [1, 2, 3])
        try cluster.expectAllStored()
    }

    @Test func `a quota that the free space does not show is reported too`() throws {
        let cluster = try makeCluster(on: [1, 2])
        cluster[3].disk.failure = { _, path in
            path.hasPrefix("/data/topics/t-0/") && path.hasSuffix(".log") ? .noSpace : nil
        }
        try move(cluster, to: [1, 3])
        try awaitWarning("/data/topics/t-0/", in: cluster)
        cluster[3].disk.failure = nil
        try cluster.nodes.waitPlaced("t", on: [1, 3])
        try cluster.nodes.eventually("the warning ends") { cluster[3].condition(Self.kind) == nil }
    }

    @Test func `transfers share the free space, and moves yield to refills`() throws {
        let space = DiskSpace(total: 1_000, free: 500)
        var claims = SpaceClaims()
        let first = SpaceClaims.Claim(groupID: 1, priority: .move, bytes: 300)
        let second = SpaceClaims.Claim(groupID: 2, priority: .move, bytes: 101)
        try claims.grant(first, in: space)
        expectEqual(claims.shortage(for: second, in: space)?.claimedByOthers, 300)
        try claims.grant(.init(groupID: 3, priority: .refill, bytes: 450), in: space)
        expectEqual(claims.shortage(for: first, in: space)?.claimedByOthers, 450)
        expectNil(claims.shortage(for: .init(groupID: 5, priority: .voter, bytes: 500), in: space))
        claims.release(3)
        try claims.grant(first, in: DiskSpace(total: 1_000, free: 350))
        // The log that it replaces gives the headroom back.
        try claims.grant(
            .init(groupID: 4, priority: .refill, bytes: 500, freedBytes: 50),
            in: space
        )
    }
}
