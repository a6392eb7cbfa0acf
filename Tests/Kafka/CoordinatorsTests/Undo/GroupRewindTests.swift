import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata
@testable import Coordinators

struct GroupRewindTests {
    private let log = PositionLog(level: .level5)

    /// Moves the start of the first partition.
    @discardableResult
    private func hide(before start: Offset, under known: UndoAct? = nil) -> UndoAct {
        let act = known ?? log.addAct(.recordDeletion(nodes: [1]), on: "t")
        let move = StartMove(act: act.id, topicID: act.topicID, starts: [0: start])
        expectEqual(log.run { GroupRewind($0).save(before: [move], token: $1) }, .undo(nil))
        return act
    }

    private func scope(_ act: UndoAct, _ returning: Range<Offset>) -> RewindScope {
        RewindScope(.records([returning, 0..<0]), of: act.topicID, acts: [act.id])
    }

    private func rewind(_ act: UndoAct, _ returning: Range<Offset> = 0..<100) {
        let scope = scope(act, returning)
        for group in GroupRewind(log.shard).pendingGroups(in: scope).map(\.group) {
            log.run { GroupRewind($0).rewind(group, in: scope, token: $1, now: 0) }
        }
        log.run { GroupRewind($0).finish(scope, token: $1) }
    }

    /// Returns the epoch of the member "m".
    private func join() -> Int32? {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.rebalanceTimeoutMs) = ("g", "m", 1_000)
        (request.subscribedTopicNames, request.topicPartitions) = (["t"], [])
        let client = GroupClient(clientID: "c", host: "/h", version: 1)
        let reply = log.run { $0.consumerHeartbeat(request, client, token: $1, now: 0) }
        guard case .consumerHeartbeat(let response) = reply else { return nil }
        return response.memberEpoch
    }

    @Test func `only a group that the start has passed goes back, also after a failover`() {
        log.commit(30, 5)
        log.commit(60, group: "ahead")
        let act = hide(before: 50)
        log.commit(70, 8)
        log.commit(110, group: "ahead")
        hide(before: 100, under: act)
        log.failOver()
        expectEqual(GroupRewind(log.shard).plan(scope(act, 0..<100)).map(\.distance), [40])
        rewind(act)
        expectEqual(log.offsets(), [30, 8])
        expectEqual(log.offsets(group: "ahead"), [110])
        log.undo()
        expectEqual(log.offsets(), [70, 8])
    }

    @Test func `deleting what all groups have read writes nothing`() {
        log.commit(100)
        let before = log.recordCount
        hide(before: 100)
        expectEqual(log.recordCount, before)
    }

    @Test func `a group without a position follows each undo to the first record`() {
        let (first, second) = (hide(before: 50), hide(before: 100))
        log.commit(120, 7)
        rewind(second, 50..<100)
        expectEqual(log.offsets(), [50, 7])
        log.image.replay(.undo(.end(act: second.id, .undone)))
        rewind(first, 0..<50)
        expectEqual(log.offsets(), [0, 7])
    }

    @Test func `a jump in an open transaction does not override the rewind`() {
        log.commit(30)
        let act = hide(before: 100)
        log.commit(120, producer: 1)
        rewind(act)
        log.end(1, .commit)
        expectEqual(log.offsets(), [30])
    }

    @Test func `a member's commit neither overtakes its removal nor follows it`() {
        log.commit(30)
        let (epoch, act) = (join(), hide(before: 100))
        log.commitsAtOnce = false
        expectNil(log.commit(120, memberEpoch: epoch))
        log.run { GroupRewind($0).rewind("g", in: scope(act, 0..<100), token: $1, now: 0) }
        expectEqual(log.commit(130, memberEpoch: epoch), .unknownMemberId)
        log.flush()
        rewind(act)
        expectEqual(log.commit(135, memberEpoch: epoch), .unknownMemberId)
        log.flush()
        expectEqual(log.commit(140, memberEpoch: epoch), .unknownMemberId)
        expectEqual(log.offsets(), [30])
    }

    @Test func `a member without a commit is removed once, however often the step repeats`() {
        let act = hide(before: 100)
        for members in [0, 1] {
            _ = join()
            log.failOver()
            rewind(act)
            expectEqual(log.shard.summary(of: "g")?.members, members)
        }
    }

    @Test func `a removed classic member cannot commit as if it were a tool`() {
        log.commit(30)
        var request = JoinGroupRequest()
        (request.groupId, request.protocolType, request.protocols) = ("g", "consumer", [.init()])
        (request.sessionTimeoutMs, request.protocols[0].name) = (10_000, "range")
        let client = GroupClient(clientID: "c", host: "/h", version: 1)
        log.run { $0.join(request, client, token: $1, now: 0) }
        rewind(hide(before: 100))
        log.failOver()
        expectEqual(log.commit(120), .unknownMemberId)
        log.wall += 45_000
        expectEqual(log.commit(120), ErrorCode.none)
    }

    @Test func `a removed classic member of a consumer group cannot commit as a tool`() {
        log.commit(30)
        _ = join()
        var request = JoinGroupRequest()
        (request.groupId, request.protocolType, request.protocols) = ("g", "consumer", [.init()])
        (request.sessionTimeoutMs, request.protocols[0].name) = (10_000, "range")
        // A subscription of version 0, without topics or user data.
        request.protocols[0].metadata = ByteSlice([UInt8](repeating: 0, count: 10))
        let client = GroupClient(clientID: "c", host: "/h", version: 1)
        log.run { $0.join(request, client, token: $1, now: 0) }
        expectEqual(log.shard.summary(of: "g")?.members, 2)
        rewind(hide(before: 100))
        expectEqual(log.commit(120), .unknownMemberId)
        expectEqual(log.offsets(), [30])
        // The refusal ends a second after the classic member's session.
        log.run { shard, _ in shard.expire(now: 10_000) }
        expectEqual(log.commit(120), .unknownMemberId)
        log.run { shard, _ in shard.expire(now: 11_000) }
        expectEqual(log.commit(120), ErrorCode.none)
    }

    @Test func `a short list has every other act, and only the latest rewinds`() {
        for group in ["a", "b", "c"] { log.commit(30, group: group) }
        let act = hide(before: 100)
        for group in ["a", "b", "c"] { log.commit(120, group: group) }
        log.commit(110, group: "a", by: PositionLog.tool)
        rewind(act)
        let listed = log.shard.groupActs.list(rewinds: 2)
        expectEqual(listed.map(\.group), ["a", "b", "c"])
        expectEqual(listed.map(\.kind), [.reset, .undo, .undo])
        expectEqual(log.shard.groupActs.list(of: "a").map(\.kind), [.reset, .undo])
    }

    @Test func `a share group that began at the moved start is reported`() {
        let act = hide(before: 100)
        log.image.replay(
            .entityConfig(.group("g"), key: "share.auto.offset.reset", value: "earliest")
        )
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicName, request.topics[0].partitions) = ("t", [.init()])
        request.topics[0].partitions[0].startOffset = -1
        log.run { $0.shares.alterOffsets(request, token: $1, now: 0) }
        expectEqual(
            GroupRewind(log.shard).plan(scope(act, 0..<100)).map(\.isLateShareGroup),
            [true]
        )
    }

    @Test func `a topic that is deleted during the undo returns with the rewound position`() {
        log.commit(30)
        let act = hide(before: 100)
        log.commit(120)
        let deletion = log.deleteTopic()
        rewind(act)
        log.bringBack(deletion, as: "t")
        expectEqual(log.offsets(), [30])
    }

    @Test func `saved offsets yield their memory with notice, and end with their act`() {
        log.commit(30)
        let (act, saved) = (hide(before: 100), log.shard.history.overtaken)
        let others = MemoryCharge(to: log.shard.context.settings.groupShare)
        others.bytes = others.share.limit - others.share.bytes
        log.expire()
        others.bytes = 0
        expectTrue(GroupRewind(log.shard).hasLostOffsets(in: scope(act, 0..<100)))
        for act in [act, hide(before: 200)] { log.image.replay(.undo(.end(act: act.id, .expired))) }
        log.expire()
        expectEqual([saved.recordCount, saved.byteCount], [0, 0])
    }

    @Test(arguments: [true, false])
    func `assignments and patterns notice a replaced topic`(isKept: Bool) {
        let act = log.deleteTopic()
        let other = log.create("t")
        let before = TopicsVersion(log.image)
        if isKept { log.deleteTopic() } else { log.image.replay(.removeTopic(id: other)) }
        log.bringBack(act, as: "t")
        #expect(TopicsVersion(log.image) != before)
    }

    @Test func `a group's act does not expire while expiry is paused`() {
        log.commit(30)
        log.deleteGroup()
        (log.wall, log.mayExpire) = (log.wall + 400 * PositionLog.day, false)
        expectEqual(log.acts.count, 1)
        log.mayExpire = true
        expectEqual(log.acts.count, 0)
    }
}
