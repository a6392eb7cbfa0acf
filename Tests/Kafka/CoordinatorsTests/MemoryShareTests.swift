import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

struct MemoryShareTests {
    private let share = MemoryShare(limit: 16_000)
    private let success: ErrorCode? = ErrorCode.none

    private func commit(
        _ coordinator: Coordinator,
        _ group: String,
        partition: Int32 = 0,
        metadata: Int = 0
    ) throws -> ErrorCode? {
        let text = String(repeating: "m", count: metadata)
        let token = coordinator.askToCommit([("t", partition, 1)], group: group, metadata: text)
        return try coordinator.commitCodes(token)[0]
    }

    @Test func `new groups are refused first, then new offsets, and never a known offset`() throws {
        let (one, other) = (
            Coordinator { $0.groupShare = share }, Coordinator { $0.groupShare = share }
        )
        let groups = try (0..<40).filter { try commit(one, "g\($0)") == success }
        expectEqual(groups.count, 27)
        try expectEqual(commit(other, "h"), .coordinatorNotAvailable)
        let added = try (1..<20).map { try commit(one, "g0", partition: Int32($0)) }
        expectTrue(added[0] == success && added[18] == .invalidCommitOffsetSize)
        try expectEqual(commit(one, "g1", metadata: 60), success)
        try expectEqual(commit(one, "g1", metadata: 4_000), .invalidCommitOffsetSize)
        #expect(share.bytes <= share.limit)
        for group in groups { one.delete("g\(group)") }
        expectEqual(share.bytes, 0)
        expectEqual(one.shard.recordCount, 0)
        try expectEqual(commit(other, "h"), success)
    }

    @Test func `a log beyond the share loads whole, and its groups go on`() throws {
        let (large, small) = (Coordinator(), Coordinator { $0.groupShare = share })
        for group in 0..<50 { _ = try commit(large, "g\(group)") }
        small.follow(large.log)
        let loaded = share.bytes
        small.restart()
        small.lead()
        expectTrue(share.isFull)
        expectTrue(share.bytes == loaded)
        expectTrue(small.shard.list().count == 50)
        try expectEqual(commit(small, "g49"), success)
        try expectEqual(small.formGroup([JoiningMember(group: "g49")]).count, 1)
    }

    @Test func `members of both protocols fill one share, in which a group still rebalances`()
        throws
    {
        let coordinator = Coordinator.withTopic { $0.memberShare = share }
        let member = try coordinator.formGroup([JoiningMember(group: "c")])[0]
        let codes = try (0..<30).map { try coordinator.ask(.join("m\($0)")).code }
        expectTrue(codes[10] == success && codes[29] == .coordinatorNotAvailable)
        let again = try coordinator.joined(
            coordinator.join(JoiningMember(group: "c", id: member.id))
        )
        try coordinator.syncAll([Member(id: member.id, generation: again.generationId)], group: "c")
        coordinator.wait(60_000)
        expectEqual(share.bytes, 0)
    }

    @Test func `new transactional ids wait for old ones to expire, and transactions go on`() throws
    {
        let harness = TransactionHarness { $0.idShare = share }
        let producer = try harness.begin(.original)
        let request = TransactionRequest.initialize(timeoutMilliseconds: 1_000, current: nil)
        let codes = try (0..<70).map { try harness.call(request, for: "id\($0)").code }
        expectTrue(codes[40] == success && codes[69] == .policyViolation && !share.isFull)
        try expectEqual(harness.call(.end(.commit, producer, .original)).code, success)
        _ = try harness.begin(.epochPerTransaction)
        harness.pass(harness.settings.options.idExpiration)
        harness.removeExpired()
        harness.settle()
        try expectEqual(harness.call(request, for: "id69").code, success)
    }
}
