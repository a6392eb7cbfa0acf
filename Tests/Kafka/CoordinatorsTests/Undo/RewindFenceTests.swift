import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata
@testable import Coordinators

/// The group "g" is rewound to offset 30, and its removed members try to commit 120.
struct RewindFenceTests {
    private static let client = GroupClient(clientID: "c", host: "/h", version: 1)
    /// The default session timeout, and the rebalance timeout of these members.
    private static let fenceEnd: Uptime = 345_000

    private var log = PositionLog(level: .level6)

    /// Returns the member's epoch.
    @discardableResult
    private func join(
        _ member: String = "m",
        as type: GroupType = .consumer,
        reading topic: String = "t"
    ) -> Int32? {
        let reply: GroupReply?
        switch type {
        case .streams:
            var request = StreamsGroupHeartbeatRequest()
            (request.groupId, request.memberId, request.processId) = ("g", member, member)
            (request.activeTasks, request.standbyTasks, request.warmupTasks) = ([], [], [])
            request.rebalanceTimeoutMs = 300_000
            request.topology = .init()
            request.topology?.subtopologies = [.init()]
            request.topology?.subtopologies[0].subtopologyId = "0"
            request.topology?.subtopologies[0].sourceTopics = ["t"]
            reply = log.run { $0.streamsHeartbeat(request, Self.client, token: $1, now: 0) }
        case .classic:
            var request = JoinGroupRequest()
            (request.groupId, request.protocolType) = ("g", "consumer")
            (request.groupInstanceId, request.protocols) = (member, [.init()])
            (request.sessionTimeoutMs, request.protocols[0].name) = (60_000, "range")
            reply = log.run { $0.join(request, Self.client, token: $1, now: 0) }
        default:
            var request = ConsumerGroupHeartbeatRequest()
            (request.groupId, request.memberId, request.instanceId) = ("g", member, member)
            (request.subscribedTopicNames, request.topicPartitions) = ([topic], [])
            request.rebalanceTimeoutMs = 300_000
            reply = log.run { $0.consumerHeartbeat(request, Self.client, token: $1, now: 0) }
        }
        switch reply {
        case .consumerHeartbeat(let response): return response.memberEpoch
        case .streamsHeartbeat(let response, _): return response.memberEpoch
        default: return nil
        }
    }

    private func hide() -> RewindScope {
        let act = log.addAct(.recordDeletion(nodes: [1]), on: "t")
        let move = StartMove(act: act.id, topicID: act.topicID, starts: [0: 100])
        log.run { GroupRewind($0).save(before: [move], token: $1) }
        return RewindScope(.records([0..<100, 0..<0]), of: act.topicID, acts: [act.id])
    }

    @discardableResult
    private func rewind(_ scope: RewindScope) -> GroupReply? {
        log.run { GroupRewind($0).rewind("g", in: scope, token: $1, now: 0) }
    }

    private func remove(_ members: String..., as type: GroupType = .consumer) {
        log.commit(30)
        for member in members { join(member, as: type) }
        expectEqual(rewind(hide()), .undo(nil))
        expectEqual(log.shard.summary(of: "g")?.members, 0)
    }

    private func fetch(as member: String = "", epoch: Int32 = -1, clientID: String = "c") {
        let reader = OffsetReader(
            group: "g",
            memberID: member,
            epoch: GroupEpoch(epoch),
            client: GroupClient(clientID: clientID, host: "/h", version: 9)
        )
        expectEqual(log.run { reader.begin(in: $0, token: $1, now: 0) }, .commitsEnded)
    }

    private func advance(to now: Uptime) { log.run { shard, _ in shard.expire(now: now) } }

    @Test(arguments: [GroupType.consumer, .streams])
    func `a removed member that has forgotten its epoch is refused, also after a failover`(
        type: GroupType
    ) {
        remove("m", as: type)
        for _ in 0..<2 {
            expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
            expectEqual(log.commit(120, producer: 1, memberEpoch: -1), .unknownMemberId)
            log.failOver()
        }
        expectEqual(log.offsets(), [30])
        expectEqual(log.commit(40, by: PositionLog.tool), ErrorCode.none)
    }

    @Test(arguments: [GroupType.consumer, .streams])
    mutating func `below feature level 6 the fence is only in memory`(type: GroupType) {
        log = PositionLog(level: .level5)
        remove("m", as: type)
        expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
        expectEqual(log.shard.history.fences.table.recordCount, 0)
        expectEqual(log.shard.context.departed.table.recordCount, 0)
    }

    @Test(arguments: [true, false])
    func `a member that has joined again commits only after its own fetch`(namesItself: Bool) throws
    {
        remove("m")
        fetch()
        let epoch = try unwrap(join())
        log.failOver()
        fetch(clientID: "lag-monitor")
        fetch(as: "m", epoch: epoch - 1)
        expectEqual(log.commit(120, memberEpoch: epoch), .unknownMemberId)
        if namesItself { fetch(as: "m", epoch: epoch) } else { fetch() }
        expectEqual(log.commit(31, memberEpoch: epoch), ErrorCode.none)
        log.failOver()
        expectEqual(log.commit(32, memberEpoch: epoch), ErrorCode.none)
    }

    @Test func `a member stays fenced when another has come and gone`() throws {
        remove("m", "slow")
        fetch(as: "m", epoch: try unwrap(join()))
        advance(to: 45_000)
        expectEqual(log.shard.summary(of: "g")?.members, 0)
        expectEqual(log.commit(120, member: "slow", memberEpoch: -1), .unknownMemberId)
    }

    @Test(arguments: [true, false], [true, false])
    func `a member that timed out before the rewind is fenced too`(
        wasAlone: Bool,
        hasCoordinatorMoved: Bool
    ) throws {
        log.commit(30)
        join()
        let scope = hide()
        advance(to: 45_000)
        if hasCoordinatorMoved { log.failOver() }
        if !wasAlone { join("other") }
        expectEqual(GroupRewind(log.shard).pendingGroups(in: scope).map(\.group), ["g"])
        expectEqual(rewind(scope), .undo(nil))
        log.failOver()
        expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
        expectEqual(log.commit(30, by: PositionLog.tool), ErrorCode.none)
        let epoch = try unwrap(join())
        expectEqual(log.commit(120, memberEpoch: epoch), .unknownMemberId)
        fetch(as: "m", epoch: epoch)
        expectEqual(log.commit(31, memberEpoch: epoch), ErrorCode.none)
    }

    @Test func `a departed member is fenced although its group has no offset yet`() {
        let scope = hide()
        join()
        advance(to: 45_000)
        expectEqual(GroupRewind(log.shard).plan(scope), [])
        expectEqual(GroupRewind(log.shard).pendingGroups(in: scope).map(\.group), ["g"])
        expectEqual(rewind(scope), .undo(nil))
        expectEqual(GroupRewind(log.shard).pendingGroups(in: scope), [])
        log.failOver()
        expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
    }

    @Test func `members of other topics go on, and the one that has departed is fenced`() throws {
        log.create("other")
        log.commit(30)
        for member in ["m", "back"] { join(member) }
        let scope = hide()
        advance(to: 45_000)
        let epoch = try unwrap(join("back", reading: "other"))
        expectEqual(rewind(scope), .undo(nil))
        expectEqual(log.commit(30, member: "back", memberEpoch: epoch), ErrorCode.none)
        expectEqual(log.commit(120, memberEpoch: try unwrap(join())), .unknownMemberId)
    }

    @Test(arguments: [GroupType.consumer, .classic])
    func `a fence reaches the log although its member departs between two attempts`(
        type: GroupType
    ) {
        log.commit(30)
        let (_, scope) = (join(as: type), hide())
        log.commitsAtOnce = false
        expectNil(log.commit(30, producer: 1))
        log.commitsAtOnce = true
        expectEqual(rewind(scope), .commitsEnded)
        var leave = LeaveGroupRequest()
        (leave.groupId, leave.members) = ("g", [.init()])
        leave.members[0].groupInstanceId = "m"
        log.run { $0.leave(leave, version: 5, token: $1, now: 0) }
        expectEqual(log.shard.summary(of: "g")?.members, 0)
        expectEqual(rewind(scope), .undo(nil))
        log.failOver()
        expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
    }

    @Test func `a departed member commits as in Kafka without a rewind, and leaves no state`() {
        join()
        advance(to: 45_000)
        expectEqual(log.commit(120, memberEpoch: -1), ErrorCode.none)
        for (now, count) in [(45_000 + Self.fenceEnd.rawValue - 1, 1), (500_000, 0)] {
            log.run { shard, _ in shard.removeExpired(image: log.image, now: Uptime(now)) }
            expectEqual(log.shard.context.departed.table.recordCount, count)
        }
    }

    @Test func `only the latest departed members are remembered, in the log too`() {
        let departed = log.shard.context.departed
        for number in 1_000..<9_000 {
            let member = RemovedMember(classic: "\(number)", sessionTimeoutMs: 10_000)
            let group = number == 1_000 ? "first" : "g"
            for record in departed.note([member], of: group, now: Uptime(Int64(number))) {
                log.shard.replay(record, from: RecordOrigin(offset: 0), isLoading: true)
            }
        }
        let remembered = departed.members(of: "g", now: 9_000)
        expectEqual(departed.hasAny(of: "first"), false)
        // 4,657 of 197 bytes are seven eighths of the limit, and 13 have departed since that trim.
        expectEqual(remembered.count, 4_670)
        expectEqual(departed.table.recordCount, remembered.count)
        expectEqual(departed.members(of: "g", now: 18_998).map(\.id), ["8999"])
    }

    @Test func `a transaction that names no member waits only for those that had partitions`()
        throws
    {
        remove("m", "idle")
        log.failOver()
        expectEqual(log.commit(120, producer: 1), .unknownMemberId)
        fetch(as: "m", epoch: try unwrap(join()))
        expectEqual(log.commit(31, producer: 1), ErrorCode.none)
    }

    @Test func `a fence ends once its member must have polled, and leaves no state`() {
        remove("m")
        for now in [Self.fenceEnd - 1, Self.fenceEnd, Self.fenceEnd + 999] {
            advance(to: now)
            expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
        }
        advance(to: Self.fenceEnd + 1_000)
        expectEqual(log.commit(120, memberEpoch: -1), ErrorCode.none)
        expectEqual(log.shard.history.fences.table.recordCount, 0)
    }

    @Test func `classic members are fenced for their own session, whatever the clock says`() {
        remove("m", as: .classic)
        log.wall += PositionLog.day
        log.failOver()
        for now in [59_999, 60_000, 60_999] as [Uptime] {
            advance(to: now)
            expectEqual(log.commit(120), .unknownMemberId)
        }
        advance(to: 61_000)
        expectEqual(log.commit(120), ErrorCode.none)
    }

    @Test(arguments: [false, true])
    func `a commit that has waited out a stall of its node is refused`(cleansUpFirst: Bool) {
        remove("m", as: .classic)
        if cleansUpFirst {
            log.run { shard, _ in shard.removeExpired(image: log.image, now: 90_000) }
        }
        advance(to: 90_000)
        expectEqual(log.commit(120), .unknownMemberId)
        advance(to: 91_000)
        expectEqual(log.commit(120), ErrorCode.none)
    }

    @Test func `the fence of classic members ends when all of them are back`() {
        remove("a", "b", as: .classic)
        for (member, code) in [("a2", ErrorCode.unknownMemberId), ("b2", .none)] {
            join(member, as: .classic)
            fetch()
            expectEqual(log.commit(31, producer: 1), code)
        }
    }

    @Test func `a transaction's commit that is still being verified precedes the rewind`() {
        log.commit(30)
        let (epoch, scope) = (join(), hide())
        log.commitsAtOnce = false
        expectNil(log.commit(120, producer: 1, memberEpoch: epoch))
        log.commitsAtOnce = true
        // Nothing else is written until the commit is in the log.
        expectEqual(rewind(scope), .commitsEnded)
        expectEqual(log.shard.summary(of: "g")?.members, 1)
        expectEqual(log.commit(130, producer: 1, memberEpoch: epoch), .unknownMemberId)
        expectEqual(rewind(scope), .undo(nil))
        log.end(1, .commit)
        expectEqual(log.offsets(), [30])
    }

    @Test func `a fence outlasts the deletion of its group and the undo of that`() {
        remove("m")
        log.deleteGroup()
        log.failOver()
        expectEqual(log.undo(), ErrorCode.none)
        expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
        expectEqual(log.offsets(), [30])
    }

    @Test func `a recovery point's fence holds in a new coordinator`() throws {
        remove("m")
        let saved = try unwrap(log.shard.offsetsSnapshot.fences["g"]).encoded
        let restored = PositionLog(level: .level6)
        for record in try SavedFence(decoding: saved).records(of: "g") {
            restored.shard.replay(record, from: RecordOrigin(offset: 0), isLoading: true)
        }
        restored.failOver()
        expectEqual(restored.commit(120, memberEpoch: -1), .unknownMemberId)
    }
}
