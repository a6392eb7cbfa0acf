import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct ShareGroupTests {
    private let coordinator = Coordinator.forShares()

    private var members: [String]? {
        coordinator.shard.shares.describe("g")?.members.map(\.memberId)
    }

    @Test func `a partition is assigned only once its leader has started it`() throws {
        let joined = try coordinator.shareHeartbeat("a")
        expectTrue(joined.epoch > 0)
        expectTrue(joined.assignment == [:])
        expectTrue(joined.interval == 100)
        let intents = coordinator.respondToShareCalls {
            $0.partition == 1 ? .none : .notLeaderOrFollower
        }
        expectEqual(intents.map(\.start), [.latest, .latest])
        let half = try coordinator.shareHeartbeat("a", epoch: joined.epoch)
        expectTrue(half.assignment == ["t": [1]])
        expectTrue(half.epoch > joined.epoch)
        coordinator.wait(100)
        expectEqual(coordinator.respondToShareCalls(), [intents[0]])
        let whole = try coordinator.shareHeartbeat("a", epoch: half.epoch)
        expectEqual(whole.assignment, ["t": [0, 1]])
        expectEqual(whole.interval, 5_000)
        let written = coordinator.log.count
        try expectNil(coordinator.shareHeartbeat("a", epoch: whole.epoch).assignment)
        expectTrue(coordinator.log.count == written)
        expectTrue(coordinator.shareCalls.isEmpty)
    }

    @Test func `no leader learns of an intent that is not committed`() throws {
        coordinator.commitsAtOnce = false
        let token = coordinator.resetShares([0: 5])
        #expect(coordinator.shareCalls.isEmpty)
        coordinator.fail(.requestTimedOut)
        try expectEqual(coordinator.shareCodes(token), [.coordinatorNotAvailable])
        expectTrue(coordinator.shareCalls.isEmpty)
        expectTrue(coordinator.shard.list().isEmpty)
    }

    @Test func `twenty members share two partitions evenly`() throws {
        try coordinator.startShareGroup()
        let names = (0..<20).map { "m\($0)" }
        let epochs = try names.map { try coordinator.shareHeartbeat($0).epoch }
        for (name, epoch) in zip(names, epochs) {
            try coordinator.shareHeartbeat(name, epoch: epoch)
        }
        let group = try unwrap(coordinator.shard.shares.describe("g"))
        let held = group.members.map { $0.assignment.topicPartitions.flatMap(\.partitions) }
        expectEqual(held.count { $0 == [0] }, 10)
        expectEqual(held.count { $0 == [1] }, 10)
        expectEqual(group.groupState, "Stable")
        expectEqual(group.assignmentEpoch, group.groupEpoch)
    }

    // Scenario 28: KAFKA-20742.
    @Test func `partitions that are added to a subscribed topic start at their beginning`() throws {
        let joined = try coordinator.shareHeartbeat("a")
        coordinator.respondToShareCalls()
        coordinator.grow("t", to: 3)
        coordinator.grow("u", to: 1)
        try coordinator.shareHeartbeat("a", epoch: joined.epoch, topics: ["t", "u"])
        let intents = coordinator.respondToShareCalls()
        expectEqual(intents.map(\.partition), [2, 0])
        expectEqual(intents.map(\.start), [.earliest, .latest])
    }

    @Test func `a reset of one partition leaves the others to the group's configuration`() throws {
        coordinator.image.replay(
            .entityConfig(.group("g"), key: "share.auto.offset.reset", value: "by_duration:PT1M")
        )
        _ = coordinator.resetShares([0: 7])
        coordinator.respondToShareCalls()
        try coordinator.shareHeartbeat("a")
        expectEqual(
            coordinator.respondToShareCalls().map(\.start),
            [.duration(milliseconds: 60_000)]
        )
    }

    // Scenario 33: KAFKA-20183.
    @Test func `group names with colons stay apart across a failover`() throws {
        let names = ["a:b", "a:b:", "a:b:0"]
        for name in names { try coordinator.startShareGroup(name) }
        coordinator.failOver(to: 2)
        expectEqual(coordinator.shard.list().map(\.id), names)
        expectTrue(names.allSatisfy { coordinator.startedShares(of: $0) == [[0, 1]] })
        expectTrue(coordinator.shard.unknownRecords == 0)
        expectTrue(coordinator.shareCalls.isEmpty)
    }

    // Scenario 58: KAFKA-18931.
    @Test func `a member that dies while the coordinator moves still expires`() throws {
        try coordinator.shareHeartbeat("dead")
        let alive = try coordinator.shareHeartbeat("alive")
        coordinator.failOver(to: 2)
        coordinator.wait(44_000)
        try coordinator.shareHeartbeat("alive", epoch: alive.epoch)
        expectEqual(members, ["alive", "dead"])
        coordinator.wait(1_100)
        expectEqual(members, ["alive"])
    }

    @Test func `a removal whose write fails is tried again`() throws {
        try coordinator.shareHeartbeat("a")
        coordinator.commitsAtOnce = false
        coordinator.wait(45_100)
        coordinator.fail(.requestTimedOut)
        coordinator.commitsAtOnce = true
        expectEqual(members, ["a"])
        coordinator.wait(1_100)
        expectEqual(members, [])
    }

    @Test func `a new coordinator repeats the intents in their old epoch, and moves no partition`()
        throws
    {
        try coordinator.shareHeartbeat("a")
        let first = coordinator.shareCalls.flatMap(\.intents)
        coordinator.failOver(to: 2)
        expectEqual(coordinator.respondToShareCalls(), first)
        let b = try coordinator.shareHeartbeat("b")
        let a = try coordinator.shareHeartbeat("a")
        coordinator.failOver(to: 3)
        try expectNil(coordinator.shareHeartbeat("b", epoch: b.epoch).assignment)
        try expectNil(coordinator.shareHeartbeat("a", epoch: a.epoch).assignment)
    }

    @Test func `a lost response is repeated, and other epochs are fenced`() throws {
        let joined = try coordinator.shareHeartbeat("a")
        coordinator.respondToShareCalls()
        let lost = try coordinator.shareHeartbeat("a", epoch: joined.epoch)
        let again = try coordinator.shareHeartbeat("a", epoch: joined.epoch)
        expectEqual(again.epoch, lost.epoch)
        expectEqual(again.assignment, ["t": [0, 1]])
        try expectEqual(
            coordinator.shareHeartbeat("a", epoch: lost.epoch + 1).code,
            .fencedMemberEpoch
        )
        try expectEqual(coordinator.shareHeartbeat("b", epoch: 1).code, .unknownMemberId)
        try expectEqual(
            coordinator.shareHeartbeat("a", epoch: 1, group: "h").code,
            .groupIdNotFound
        )
    }

    @Test func `assignments keep their interval, but an unsubscribed topic goes at once`() throws {
        let coordinator = Coordinator.forShares { $0.brokerConfigs = [:] }
        try coordinator.startShareGroup()
        let a = try coordinator.shareHeartbeat("a")
        let b = try coordinator.shareHeartbeat("b")
        expectEqual(a.assignment, ["t": [0, 1]])
        expectEqual(b.assignment, [:])
        expectEqual(b.interval, 1_000)
        try expectEqual(coordinator.shareHeartbeat("a", epoch: a.epoch, topics: []).assignment, [:])
        coordinator.wait(1_000)
        try expectEqual(coordinator.shareHeartbeat("b", epoch: b.epoch).assignment, ["t": [0, 1]])
    }

    @Test func `bad heartbeats and members beyond the limit are refused`() throws {
        try expectEqual(coordinator.shareHeartbeat("").code, .invalidRequest)
        try expectEqual(coordinator.shareHeartbeat("a", topics: []).code, .invalidRequest)
        try expectEqual(coordinator.shareHeartbeat("a", epoch: -2).code, .invalidRequest)
        let long = String(repeating: "g", count: 256)
        try expectEqual(coordinator.shareHeartbeat("a", group: long).code, .invalidGroupId)
        #expect(coordinator.log.isEmpty)
        for number in 0..<200 { try coordinator.shareHeartbeat("m\(number)") }
        try expectEqual(coordinator.shareHeartbeat("late").code, .groupMaxSizeReached)
        try expectEqual(coordinator.shareHeartbeat("m7").code, ErrorCode.none)
    }

    @Test func `groups and members are charged to their memory, and refused beyond it`() throws {
        let (groups, members) = (MemoryShare(limit: 4_000), MemoryShare())
        let coordinator = Coordinator.forShares {
            ($0.groupShare, $0.memberShare) = (groups, members)
        }
        coordinator.grow("wide", to: 100)
        try expectEqual(
            coordinator.shareHeartbeat("a", topics: ["wide"]).code,
            .coordinatorNotAvailable
        )
        try coordinator.shareHeartbeat("a")
        coordinator.respondToShareCalls()
        try coordinator.shareHeartbeat("a")
        expectTrue(groups.bytes > 0)
        expectTrue(members.bytes > 0)
        try coordinator.shareHeartbeat("a", epoch: -1)
        coordinator.perform { $0.delete("g", token: $1, now: coordinator.now) }
        coordinator.respondToShareCalls()
        expectEqual(groups.bytes, 0)
        expectEqual(members.bytes, 0)
        expectEqual(coordinator.shard.recordCount, 0)
    }

    @Test func `an id belongs to one type of group, even while that is empty`() throws {
        try coordinator.startShareGroup()
        let summary = GroupSummary(
            id: "g",
            type: .share,
            protocolType: "share",
            state: .empty,
            members: 0
        )
        let client = GroupClient(clientID: "client", host: "/127.0.0.1", version: 1)
        var join = JoinGroupRequest()
        (join.groupId, join.protocolType, join.sessionTimeoutMs) = ("g", "consumer", 10_000)
        join.protocols = [.init()]
        let joining = coordinator.perform { $0.join(join, client, token: $1, now: coordinator.now) }
        try expectEqual(coordinator.joined(joining).code, .inconsistentGroupProtocol)

        var heartbeat = ConsumerGroupHeartbeatRequest()
        (heartbeat.groupId, heartbeat.memberId, heartbeat.rebalanceTimeoutMs) = ("g", "c", 10_000)
        (heartbeat.subscribedTopicNames, heartbeat.topicPartitions) = (["t"], [])
        let sendingHeartbeats = coordinator.perform {
            $0.consumerHeartbeat(heartbeat, client, token: $1, now: coordinator.now)
        }
        guard
            case .consumerHeartbeat(let refused) = try coordinator.reply(
                sendingHeartbeats,
                #_sourceLocation
            )
        else { throw Coordinator.WrongReply() }
        expectEqual(refused.errorCode, ErrorCode.groupIdNotFound.rawValue)

        var commit = OffsetCommitRequest()
        (commit.groupId, commit.topics) = ("g", [.init()])
        (commit.topics[0].name, commit.topics[0].partitions) = ("t", [.init()])
        let committing = coordinator.perform {
            $0.commitOffsets(commit, token: $1, now: coordinator.now)
        }
        guard case .offsetCommit(let response) = try coordinator.reply(committing, #_sourceLocation)
        else { throw Coordinator.WrongReply() }
        expectEqual(response.topics[0].partitions[0].errorCode, ErrorCode.groupIdNotFound.rawValue)

        coordinator.pass(100 * 86_400_000)
        coordinator.take(
            coordinator.shard.removeExpired(image: coordinator.image, now: coordinator.now)
        )
        expectEqual(coordinator.shard.list(), [summary])
        expectEqual(coordinator.shard.describe("g").groupState, "Dead")

        commit.groupId = "h"
        coordinator.perform { $0.commitOffsets(commit, token: $1, now: coordinator.now) }
        try expectEqual(coordinator.shareHeartbeat("a", group: "h").code, .groupIdNotFound)
    }

    @Test func `a snapshot says all that the log does`() throws {
        try coordinator.shareHeartbeat("a")
        coordinator.respondToShareCalls { $0.partition == 0 ? .none : .requestTimedOut }
        try coordinator.shareHeartbeat("a")
        let records = coordinator.shard.records(of: "g")
        let other = Coordinator.forShares()
        other.follow(records.reversed())
        expectEqual(records.count, coordinator.shard.recordCount)
        expectEqual(other.shard.records(of: "g"), records)
        other.lead()
        expectEqual(other.startedShares(), [[0]])
        expectEqual(other.respondToShareCalls().map(\.partition), [1])
    }
}
