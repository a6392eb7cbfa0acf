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
    private func join(_ member: String = "m", as type: GroupType = .consumer) -> Int32? {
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
            (request.subscribedTopicNames, request.topicPartitions) = (["t"], [])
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
        expectEqual(log.shard.history.fences.recordCount, 0)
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

    @Test(arguments: [true, false])
    func `a member that timed out before the rewind is fenced too`(wasAlone: Bool) throws {
        log.commit(30)
        join()
        let scope = hide()
        advance(to: 45_000)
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

    @Test func `only the latest departed members are remembered`() {
        let departed = DepartedMembers()
        for number in 0...4_096 {
            let member = RemovedMember(classic: "\(number)", sessionTimeoutMs: 10_000)
            departed.note(member, of: number == 0 ? "first" : "g", now: Uptime(Int64(number)))
        }
        expectEqual(departed.hasAny(of: "first"), false)
        expectEqual(departed.members(of: "g", now: 10_000).count, 4_096)
        expectEqual(departed.members(of: "g", now: 14_095).map(\.id), ["4096"])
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
        advance(to: Self.fenceEnd - 1)
        expectEqual(log.commit(120, memberEpoch: -1), .unknownMemberId)
        advance(to: Self.fenceEnd)
        expectEqual(log.commit(120, memberEpoch: -1), ErrorCode.none)
        expectEqual(log.shard.history.fences.recordCount, 0)
    }

    @Test func `classic members are fenced for their own session, whatever the clock says`() {
        remove("m", as: .classic)
        log.wall += PositionLog.day
        log.failOver()
        advance(to: 59_999)
        expectEqual(log.commit(120), .unknownMemberId)
        advance(to: 60_000)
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
