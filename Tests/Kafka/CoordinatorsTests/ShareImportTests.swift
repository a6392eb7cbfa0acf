import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// A link's imports of delivery state.
struct ShareImportTests {
    private let coordinator = Coordinator.forShares()
    private var epoch: GroupEpoch { coordinator.shard.shares.epoch(of: "g") }

    private func importStart(_ start: Offset, inEpoch epoch: GroupEpoch) throws -> ReplyToken {
        let delivery = ImportedDelivery(
            topicID: try unwrap(coordinator.image.topic("t")).id,
            partition: 0,
            state: SavedDelivery(start: start, progress: ByteSlice([1, 2]))
        )
        return coordinator.perform {
            $0.shares.importDeliveries(
                [delivery],
                of: "g",
                inEpoch: epoch,
                token: $1,
                now: coordinator.now
            )
        }
    }

    @Test func `an import creates the group, and a later one may go back`() throws {
        for start: Offset in [9, 4] {
            let token = try importStart(start, inEpoch: epoch)
            expectEqual(coordinator.shard.shares.use(of: "g")?.isChanging, true)
            let intents = coordinator.respondToShareCalls()
            expectEqual(intents.map(\.start), [.offset(start)])
            expectEqual(intents.map(\.progress), [ByteSlice([1, 2])])
            expectTrue(try coordinator.shareCodes(token).allSatisfy { $0 == ErrorCode.none })
        }
        expectEqual(coordinator.shard.shares.use(of: "g"), ShareGroupUse())
    }

    @Test func `an import does not land after a worker has come and gone`() throws {
        let seen = epoch
        try coordinator.shareHeartbeat("worker")
        coordinator.respondToShareCalls()
        try expectEqual(coordinator.shareCodes(importStart(9, inEpoch: epoch)), [.nonEmptyGroup])
        try coordinator.shareHeartbeat("worker", epoch: -1)
        try expectEqual(coordinator.shareCodes(importStart(9, inEpoch: seen)), [.fencedStateEpoch])
        #expect(coordinator.respondToShareCalls().isEmpty)
    }

    @Test func `workers of another topic do not hold an import back`() throws {
        try coordinator.shareHeartbeat("worker", topics: ["promoted"])
        _ = try importStart(9, inEpoch: epoch)
        expectEqual(coordinator.respondToShareCalls().map(\.start), [.offset(9)])
    }
}
