import Admin
import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Operations
@testable import Partitions

/// A cluster knows its own prefix from any other.
struct BucketClaimTests {
    private func storeErrors(_ cluster: TieredCluster) throws -> [String] {
        let admin = try unwrap(cluster[1].node).admin
        return try cluster.nodes.perform { _ in await admin.health() }.issues.compactMap {
            if case .objectStore(_, let text) = $0 { text } else { nil }
        }
    }

    private func restart(_ cluster: TieredCluster, meanwhile change: () -> Void) throws {
        for machine in cluster.nodes.up { machine.kill() }
        cluster.run(seconds: 1)
        change()
        try cluster.start(cluster.nodes.machines)
    }

    @Test(arguments: [1, 3], [true, false])
    func `a cluster that starts with an empty prefix writes nothing there, and keeps its records`(
        nodes: Int,
        findsFormerPrefix: Bool
    ) throws {
        let cluster = try TieredCluster(nodes)
        try cluster.createTopic(TieredCluster.topic, ["local.retention.bytes": "4096"])
        try cluster.produce(20, bytes: 1_000)
        try cluster.waitUploaded()
        let former = cluster.store.objects
        try restart(cluster) { cluster.store.objects = [:] }
        let line = "\(try unwrap(cluster[1].image.bucketClaim).token)"
        try cluster.wait("health names the remedy before anything is to be uploaded") {
            try storeErrors(cluster).contains { $0.contains("owners/1") && $0.hasSuffix(line) }
        }
        try cluster.produce(20, bytes: 1_000)
        try cluster.flush()
        cluster.run(seconds: 10)
        #expect(cluster.store.objects.isEmpty)
        expectTrue(try cluster.on(1) { $0.log.localStartOffset } <= Offset(20))

        cluster.store.objects = findsFormerPrefix ? former : ["owners/1": ByteSlice(line + "\n")]
        try cluster.waitUploaded()
        guard findsFormerPrefix else { return }
        try expectEqual(cluster.served(by: cluster.leader()), cluster.produced())
        try cluster.wait("health is good again") { try storeErrors(cluster).isEmpty }
    }

    @Test func `one node writes the claim, and health reports refused credentials at a start`()
        throws
    {
        let cluster = try TieredCluster()
        try cluster.nodes.eventually("the claim is written") {
            cluster.nodes.up.allSatisfy { $0.image.bucketClaim?.isWritten == true }
        }
        // The first generation follows the claim at once.
        // Checked after every event: the first recovery point comes right behind it.
        _ = cluster.nodes.simulation.run(for: .seconds(60)) { cluster.store.objects.count >= 2 }
        expectEqual(cluster.store.objects.count, 2, "\(cluster.store.objects.keys)")
        expectEqual(cluster.store.requests.puts, 2, "\(cluster.store.objects.keys)")
        try restart(cluster) { cluster.store.condition = .refusingCredentials }
        try cluster.wait("health reports it", seconds: 5) { try !storeErrors(cluster).isEmpty }
        cluster.store.condition = .healthy
        try cluster.wait("health is good again") { try storeErrors(cluster).isEmpty }
    }
}
