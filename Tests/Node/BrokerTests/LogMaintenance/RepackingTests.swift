import Bytes
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import ObjectStorage

/// Dead bytes leave objects that other partitions still use.
struct RepackingTests {
    /// Two topics that share objects: one interval's records of two partitions each.
    private func sharing(
        nodes: Int,
        hasUndo: Bool = false
    ) throws -> (cluster: TieredCluster, shared: Set<String>) {
        let cluster = try TieredCluster(nodes) {
            $0.objectStorage?.recoveryIntervalMilliseconds = 2_000
            $0.objectStorage?.keptRecoveryPoints = 2
        }
        try hasUndo ? cluster.nodes.waitForUndoLevel() : cluster.nodes.keepNothingForUndo()
        for topic in ["kept", "deleted"] { try cluster.createTopic(topic, partitions: 2) }
        func objects(_ topic: String) throws -> Set<String> {
            Set(
                try (0..<2).flatMap { try cluster.remote(topic, $0).extents }.compactMap(
                    \.content?.object.key
                )
            )
        }
        var shared: Set<String> = []
        try cluster.wait("the topics share an object") {
            for index in 0..<Int32(2) {
                try cluster.produce(1, bytes: 50, to: "kept", index)
                try cluster.produce(1, bytes: 300, to: "deleted", index)
            }
            cluster.run(seconds: 2)
            shared = try objects("kept").intersection(objects("deleted"))
            return !shared.isEmpty
        }
        return (cluster, shared)
    }

    /// Only the deleted topic's values have so many dots in a row.
    private func holdsDeletedBytes(_ cluster: TieredCluster) -> Bool {
        cluster.store.objects.values.contains { object in
            object.array.split { $0 != UInt8(ascii: ".") }.contains { $0.count > 200 }
        }
    }

    @Test(arguments: [1, 3])
    func `a deleted topic leaves the objects that it shares`(nodes: Int) throws {
        let (cluster, shared) = try sharing(nodes: nodes)
        cluster.run(seconds: 8)
        expectTrue(shared.allSatisfy { cluster.store.objects[$0] != nil })
        expectTrue(holdsDeletedBytes(cluster))
        let times = try cluster.remote("kept").extents.map(\.uploaded)
        try cluster.nodes.deleteTopic("deleted")
        cluster.store.condition = .flaky(percent: 10)
        try cluster.wait("its bytes are gone") { !holdsDeletedBytes(cluster) }
        for index in 0..<Int32(2) {
            try expectEqual(cluster.uploaded("kept", index), cluster.produced("kept", index))
        }
        // Retention dates records by these times, and nothing is repacked twice.
        let repacked = try cluster.remote("kept").extents
        expectEqual(repacked.map(\.uploaded), times)
        cluster.run(seconds: 8)
        try expectEqual(cluster.remote("kept").extents, repacked)
    }

    @Test func `hidden records do not make their neighbours move again and again`() throws {
        let (cluster, shared) = try sharing(nodes: 1, hasUndo: true)
        func extents(_ topic: String) throws -> [RemoteExtent] {
            try (0..<2).flatMap { try cluster.remote(topic, $0).extents }
        }
        _ = try cluster.nodes.truncate("deleted", before: -1, -1)
        try cluster.wait("the other topic has left the objects") {
            try shared.isDisjoint(with: extents("kept").compactMap(\.content?.object.key))
        }
        cluster.run(seconds: 8)
        let settled = try extents("kept") + extents("deleted")
        cluster.run(seconds: 20)
        try expectEqual(extents("kept") + extents("deleted"), settled)

        for act in try cluster.nodes.hidingActs() { try cluster.nodes.undoHiding(act) }
        for index in 0..<Int32(2) {
            try expectEqual(cluster.uploaded("deleted", index), cluster.produced("deleted", index))
        }
    }

    @Test func `a damaged object is replaced from the disk, not copied`() throws {
        let (cluster, shared) = try sharing(nodes: 1)
        let before = try (0..<2).map { try cluster.remote("kept", $0).extents }
        for content in before.joined().compactMap(\.content)
        where shared.contains(content.object.key) {
            var bytes = try unwrap(cluster.store.objects[content.object.key]).array
            bytes[content.indexRange.upperBound] ^= 1
            cluster.store.objects[content.object.key] = ByteSlice(bytes)
        }
        try cluster.nodes.deleteTopic("deleted")
        try cluster.wait("it is collected") {
            shared.allSatisfy { cluster.store.objects[$0] == nil }
        }
        for index in 0..<Int32(2) {
            try expectEqual(cluster.uploaded("kept", index), cluster.produced("kept", index))
        }
    }

    @Test func `old objects with dead bytes are chosen, and all get their turn`() {
        let names = (0..<200).map { ObjectName(incarnation: 1, writer: 1, sequence: $0) }
        func sized(_ part: ArraySlice<ObjectName>, _ bytes: Int) -> [ObjectName: Int] {
            Dictionary(uniqueKeysWithValues: part.map { ($0, bytes) })
        }
        // 0 is not listed, 1 is whole in two parts, 198 is wholly dead, and 199 is young.
        var sparse = SparseObjects(listed: sized(names[1...], 100))
        sparse.addNewest(sized(names[..<198], 60))
        sparse.addNewest([names[1]: 40, names[199]: 1])
        sparse.addOldest(sized(names[..<199], 100))
        let rounds = (7..<11).map { sparse.chosen(in: $0) }
        expectTrue(rounds.allSatisfy { $0.count == SparseObjects.maxPerRound })
        expectEqual(Set(rounds.joined()), Set(names[2..<198]))
    }

    @Test func `a malformed request is refused`() throws {
        let cluster = try TieredCluster(1)
        let layer = try unwrap(cluster[1].node).partitions
        let handler = RepackCall(maintenance: layer.maintenance, in: layer.localNode)
        let requests: [[UInt8]] = [[], [0, 1, 7], [0, 0, 7], [0, 0]]
        let served = try requests.map { request in
            try cluster.nodes.perform { _ in
                await handler.routes[0].serve(ByteSlice(request), from: 2) != nil
            }
        }
        expectEqual(served, [false, false, false, true])
    }
}
