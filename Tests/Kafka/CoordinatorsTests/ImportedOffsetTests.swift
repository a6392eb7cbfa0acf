import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Coordinators

struct ImportedOffsetTests {
    private let coordinator = Coordinator()

    @discardableResult
    private func offer(_ offset: Offset, wasPrimary: Bool = false) -> ReplyToken {
        let position = ImportedOffset(
            TopicPartition(topic: "t", partition: 0),
            topicID: KafkaUUID(high: 1, low: 2),
            offset: offset,
            wasPrimary: wasPrimary
        )
        return coordinator.perform {
            $0.importOffsets(
                [position],
                of: "g",
                clusterTime: coordinator.wall,
                token: $1,
                now: coordinator.now
            )
        }
    }

    @Test func `a position has no leader epoch, and only moves forward`() {
        for (offered, stored): (Offset, Offset) in [(5, 5), (9, 9), (7, 9)] {
            offer(offered)
            expectEqual(coordinator.offset("t"), stored)
        }
        let found = coordinator.shard.committedOffset(group: "g", topic: "t", partition: 0)
        expectEqual(found?.leaderEpoch, -1)
    }

    @Test func `scenario 70: a group that has moved is left alone, also after a restart`() throws {
        offer(5)
        let member = try unwrap(coordinator.formGroup([JoiningMember()]).first)
        coordinator.askToCommit([("t", 0, 8)], member: member.id, generation: member.generation)
        offer(20, wasPrimary: true)
        expectEqual(coordinator.leave(member.id), ErrorCode.none)
        coordinator.restart()
        expectTrue(try coordinator.commitCodes(offer(5)).isEmpty)
        try expectEqual(coordinator.commitCodes(offer(20)), [.nonEmptyGroup])
        expectEqual(coordinator.offset("t"), 8)
    }

    @Test func `the groups of an old primary follow once they have no members`() throws {
        let member = try unwrap(coordinator.formGroup([JoiningMember()]).first)
        coordinator.askToCommit([("t", 0, 8)], member: member.id, generation: member.generation)
        expectEqual(coordinator.leave(member.id), ErrorCode.none)
        offer(20, wasPrimary: true)
        expectEqual(coordinator.offset("t"), 20)
    }

    @Test func `an unchanged position is written again only so that it does not expire`() {
        offer(5)
        let written = coordinator.log.count
        offer(5)
        expectEqual(coordinator.log.count, written)
        coordinator.pass(2 * 3_600_000)
        offer(5)
        expectEqual(coordinator.log.count, written + 1)
    }
}
