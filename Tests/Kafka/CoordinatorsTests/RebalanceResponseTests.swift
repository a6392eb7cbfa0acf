import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

/// The responses that clients get while a group rebalances.
struct RebalanceResponseTests {
    @Test func `members are described with their assignment until a generation is abandoned`()
        throws
    {
        let coordinator = Coordinator()
        let first = try coordinator.formGroup([JoiningMember()])[0]
        func assignments() -> [ByteSlice] {
            coordinator.shard.describe("g").members.map(\.memberAssignment)
        }
        coordinator.join(JoiningMember())
        expectEqual(coordinator.state(), "PreparingRebalance")
        expectEqual(assignments(), [ByteSlice("of " + first.id), ByteSlice()])
        coordinator.join(JoiningMember(id: first.id))
        expectEqual(coordinator.state(), "CompletingRebalance")
        coordinator.join(JoiningMember())
        expectEqual(assignments().map(\.count), [0, 0, 0])
    }

    @Test func `no protocol name is inconsistent before one is chosen`() throws {
        let coordinator = Coordinator(delay: 3_000)
        coordinator.join(JoiningMember())
        let token = coordinator.sync(coordinator.memberIDs()[0], generation: 0, protocol: "range")
        try expectEqual(coordinator.synced(token).code, .rebalanceInProgress)
    }

    @Test func `a full group takes back the member id it gave out`() throws {
        let coordinator = Coordinator { $0.options.maxGroupSize = 1 }
        let ids = try (0..<2).map { _ in
            try coordinator.joined(coordinator.join(JoiningMember(version: 5))).memberId
        }
        coordinator.join(JoiningMember(id: ids[0], version: 5))
        let refused = try coordinator.joined(
            coordinator.join(JoiningMember(id: ids[1], version: 5))
        )
        expectTrue(refused.code == .groupMaxSizeReached)
        expectTrue(refused.memberId.isEmpty)
    }
}
