import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Partitions
import Platform
import Simulator
import TestSupport
import Testing

@testable import Mirroring

struct PromotionTests {
    /// Producer 4 has committed, and 5 and 6 have open transactions.
    private static var history: [RecordBatch] {
        [
            .records(at: 0, producer: 3), .records(at: 1, producer: 4, kind: .transactional),
            .records(at: 2, producer: 6, kind: .transactional), .marker(.commit, of: 4, at: 3),
            .records(at: 4, producer: 5, kind: .transactional),
        ]
    }

    private static let promotion = MirrorPromotion(
        offset: 5,
        highestProducerID: 6,
        aborted: [.init(producerID: 6, firstOffset: 2), .init(producerID: 5, firstOffset: 4)]
    )

    private func mirrored() throws -> MirrorCluster {
        let cluster = try MirrorCluster { $0.source["a"].batches = Self.history }
        try cluster.waitFor(0..<5)
        return cluster
    }

    @Test(arguments: [
        (MirrorConfiguration.State.mirroring, false), (.stopped, false), (.draining, true),
        (.committing, true),
    ])
    func `a mirror refuses produces, markers and DeleteRecords`(
        state: MirrorConfiguration.State,
        isRetriable: Bool
    ) throws {
        let cluster = try mirrored()
        cluster.state = state
        let errors = [
            try cluster.produce(.records()).error,
            try cluster.produce(.marker(.commit, of: 5, at: 0)).error,
            try cluster.leader().on { shard, _ in
                await shard.deleteRecords(of: .named("a"), group: 7, before: 2).error
            },
        ]
        expectTrue(errors.allSatisfy { $0 != .none && $0.isRetriable == isRetriable }, "\(errors)")
        try expectEqual(cluster.leader().offsets(), 0..<5)
    }

    @Test func `a leader whose metadata does not know of the link yet refuses too`() throws {
        let cluster = try mirrored()
        cluster.state = nil
        try expectEqual(cluster.produce(.records()).error, .notEnoughReplicas)
    }

    @Test func `a promotion aborts what is open, once, and every leader reports the same`() throws {
        let cluster = try mirrored()
        #expect(throws: MirrorRefusal.self) { try cluster.promote() }
        cluster.state = .committing
        try expectEqual(cluster.promote(), Self.promotion)
        try expectEqual(cluster.promote(), Self.promotion)
        for node in cluster.nodes { try node.flush() }
        try cluster.changeLeader()
        try expectEqual(cluster.promote(), Self.promotion)
        try cluster.waitFor(0..<7)
        expectEqual(cluster.status()?.lastStable, 7)
        expectEqual(cluster.status()?.phase, .promoted)
        let markers = try cluster.leader().batches().suffix(2).compactMap(TransactionMarker.init)
        expectTrue(markers.map(\.producer.id) == [6, 5])
        expectTrue(markers.allSatisfy { $0.outcome == .abort })
        // Producer IDs are raised before the metadata says promoted.
        try expectEqual(cluster.produce(.records()).error, .notEnoughReplicas)
    }

    @Test func `a second writer of the term promotes after the first one's uncommitted entries`()
        throws
    {
        let cluster = try mirrored()
        cluster.state = nil
        let (leader, link) = (try cluster.leader(), cluster.linkID)
        let promotion = try leader.on { shard, _ in
            let partition = try unwrap(leader.partitions["a"])
            let (epoch, clock) = (try unwrap(partition.leaderEpoch), shard.loop.clock)
            let first = MirrorWriter(partition, linkID: link, epoch: epoch, clock: clock)
            var checkpoint = try unwrap(first.checkpoint)
            checkpoint.sourceEpoch = 77
            try first.save(checkpoint)
            try first.propose(.marker(.commit, of: 6, at: 5))
            let second = MirrorWriter(partition, linkID: link, epoch: epoch, clock: clock)
            return try await second.promote()
        }
        expectEqual(promotion.offset, 6)
        expectEqual(promotion.aborted.map(\.producerID), [5])
        try cluster.waitFor(0..<7)
        expectEqual(leader.partitions["a"]?.log.mirror?.sourceEpoch, 77)
    }

    @Test(arguments: [0, 100, 400, 1_500, 5_000] as [Int64])
    func `a promotion whose leader is killed is finished by the next`(microseconds: Int64) throws {
        let cluster = try mirrored()
        cluster.state = .committing
        try cluster.leader().begin { _, mirrors in _ = await mirrors.promote(.named("a")) }
        _ = cluster.simulation.run(for: .microseconds(microseconds))
        try cluster.changeLeader()
        try expectEqual(cluster.promote(), Self.promotion)
        try cluster.waitFor(0..<7)
    }

    @Test func `nothing is mirrored after a promotion, whatever the metadata says`() throws {
        let cluster = try mirrored()
        cluster.state = .committing
        _ = try cluster.promote()
        cluster.source["a"].batches += (5..<10).map { .records(at: $0) }
        cluster.source["b"].batches = [.records()]
        cluster.state = .mirroring
        try cluster.changeLeader()
        try cluster.waitFor(0..<1, of: "b")
        cluster.run(seconds: 2)
        expectTrue(cluster.nodes.allSatisfy { $0.offsets() == 0..<7 })
    }

    @Test func `a log that the metadata calls promoted promotes itself`() throws {
        let cluster = try mirrored()
        cluster.state = .promoted
        try cluster.waitFor(0..<7)
        try expectEqual(cluster.produce(.records()).baseOffset, 7)
    }

    @Test(arguments: [false, true])
    func `scenario 66: a new producer with a mirrored ID is stored, not taken for a repeat`(
        changesLeader: Bool
    ) throws {
        let cluster = try mirrored()
        cluster.state = .committing
        _ = try cluster.promote()
        cluster.state = .promoted
        if changesLeader { try cluster.changeLeader() }
        let sameAsMirrored = RecordBatch.records(producer: 3)
        try expectEqual(cluster.produce(sameAsMirrored).baseOffset, 7)
        try expectEqual(cluster.produce(sameAsMirrored).baseOffset, 7)
        try cluster.waitFor(0..<8)
    }

    @Test func `an epoch of the source ends where the mirror does`() throws {
        let cluster = try mirrored()
        func end() throws -> Offset {
            try cluster.leader().on { shard, _ in
                await shard.endOffset(of: .named("a"), group: 7, epoch: 0, clientEpoch: -1)
                    .endOffset
            }
        }
        try expectEqual(end(), 5)
        cluster.state = .promoted
        try cluster.waitFor(0..<7)
        _ = try cluster.produce(.records())
        try expectEqual(end(), 5)
    }

    // MARK: A standby's reversal

    private func follow(_ cluster: MirrorCluster, from offset: Offset) throws {
        try cluster.leader().on { _, mirrors in
            try await mirrors.follow(.named("a"), from: offset, promotedAt: nil).get()
        }
    }

    @Test func `a written log mirrors on only from where it ends, and keeps its records`() throws {
        let cluster = try MirrorCluster(nil) {
            $0.source["a"].batches = (0..<5).map { .records(at: $0) }
        }
        for offset: Offset in 0..<3 { _ = try cluster.produce(.records(at: offset)) }
        cluster.state = .mirroring
        cluster.run(seconds: 2)
        expectEqual(cluster.status()?.phase, .awaitingFollow)
        expectEqual(cluster.status()?.logEnd, 3)
        #expect(throws: MirrorRefusal.endsElsewhere(3)) { try follow(cluster, from: 2) }
        try follow(cluster, from: 3)
        try cluster.waitFor(0..<5)
        try cluster.changeLeader()
        try follow(cluster, from: 3)
        try expectEqual(cluster.leader().batches().content, cluster.source["a"].batches.content)
    }

    @Test func `a promoted log can mirror another link and be promoted again`() throws {
        let cluster = try mirrored()
        cluster.state = .promoted
        try cluster.waitFor(0..<7)
        cluster.linkID = KafkaUUID(high: 10, low: 10)
        cluster.state = .stopped
        try follow(cluster, from: 7)
        cluster.source["a"].batches += [.records(at: 7, producer: 8, kind: .transactional)]
        cluster.state = .mirroring
        try cluster.waitFor(0..<8)
        cluster.state = .committing
        try expectEqual(cluster.promote().aborted, [.init(producerID: 8, firstOffset: 7)])
    }
}
