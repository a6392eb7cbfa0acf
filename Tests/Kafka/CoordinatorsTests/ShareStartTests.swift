import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

/// Where share groups start without members.
struct ShareStartTests {
    private let coordinator = Coordinator.forShares()

    private func noticeTopics() {
        coordinator.take(coordinator.shard.shares.topicsGrew(now: coordinator.now))
    }

    /// Confirms the intents in flight.
    private func starts() -> [Int32: ShareStart?] {
        Dictionary(coordinator.respondToShareCalls().map { ($0.partition, $0.start) }) { $1 }
    }

    @Test func `an idle group starts at the beginning of added partitions, and only once`() throws {
        try coordinator.startShareGroup()
        coordinator.grow("t", to: 4)
        coordinator.grow("other", to: 1)
        noticeTopics()
        expectEqual(starts(), [2: .earliest, 3: .earliest])
        expectEqual(coordinator.startedShares(), [[0, 1, 2, 3]])
        let records = coordinator.log.count
        noticeTopics()
        coordinator.failOver(to: 2)
        expectEqual(coordinator.log.count, records)
        expectEqual(coordinator.shard.nextDeadline, .max)
    }

    @Test func `a heartbeat that only starts a group adds no member, and writes only once`() throws
    {
        let refused = try coordinator.shareHeartbeat("http", inDoubt: true, startsOnly: true)
        expectEqual(refused.code, .coordinatorNotAvailable)
        expectEqual(starts(), [:])
        try expectEqual(coordinator.shareHeartbeat("http", startsOnly: true).code, ErrorCode.none)
        expectEqual(starts(), [0: .latest, 1: .latest])
        let records = coordinator.log.count
        try expectEqual(coordinator.shareHeartbeat("http", startsOnly: true).code, ErrorCode.none)
        expectEqual(coordinator.log.count, records)
        coordinator.failOver(to: 2)
        expectEqual(coordinator.startedShares(), [[0, 1]])
        expectEqual(coordinator.shard.shares.describe("g")?.members.count, 0)
    }

    @Test func `a heartbeat that only starts a topic changes no assignment`() throws {
        try coordinator.startShareGroup()
        let joined = try coordinator.shareHeartbeat("a")
        expectEqual(joined.assignment, ["t": [0, 1]])
        coordinator.grow("other", to: 1)
        // Not even under a member's id.
        try coordinator.shareHeartbeat("a", topics: ["other"], startsOnly: true)
        expectEqual(starts(), [0: .latest])
        let next = try coordinator.shareHeartbeat("a", epoch: joined.epoch)
        expectEqual(next.code, ErrorCode.none)
        expectEqual(next.assignment ?? joined.assignment, joined.assignment)
        let members = coordinator.shard.shares.describe("g")?.members
        expectEqual(members?.map(\.subscribedTopicNames), [["t"]])
    }

    @Test func `a new or restored coordinator finds the partitions that were added before`() throws
    {
        try coordinator.startShareGroup()
        let saved = try unwrap(coordinator.shard.offsetsSnapshot.shareGroups.first)
        coordinator.grow("t", to: 3)
        coordinator.failOver(to: 2)
        expectEqual(starts(), [2: .earliest])

        // The point has the topic as it was before its second partition.
        let restored = Coordinator.forShares(partitions: 1)
        restored.follow(saved.records(in: restored.image))
        restored.grow("t", to: 2)
        restored.lead(epoch: 100_000)
        let intents = restored.respondToShareCalls() + restored.respondToShareCalls()
        expectEqual(intents.map(\.partition), [0, 1])
        expectEqual(intents.map(\.start), [.earliest, .earliest])
    }

    @Test func `a start that could not be written is tried again`() throws {
        try coordinator.startShareGroup()
        coordinator.commitsAtOnce = false
        coordinator.grow("t", to: 3)
        noticeTopics()
        coordinator.fail(.notEnoughReplicas)
        coordinator.commitsAtOnce = true
        expectEqual(starts(), [:])
        coordinator.wait(1_000)
        expectEqual(starts(), [2: .earliest])
    }

    @Test(arguments: ["latest", "earliest"])
    func `a partition that a reset left out waits for a member unless its start is known`(
        reset: String
    ) {
        coordinator.image.replay(
            .entityConfig(.group("g"), key: "share.auto.offset.reset", value: reset)
        )
        _ = coordinator.resetShares([0: 5])
        expectEqual(starts(), [0: .offset(5)])
        expectEqual(starts(), (reset == "earliest" ? [1: .earliest] : [:]))
        coordinator.grow("t", to: 3)
        noticeTopics()
        expectEqual(starts(), [2: .earliest])
    }

    @Test func `offsets that are half deleted do not come back`() throws {
        try coordinator.startShareGroup()
        coordinator.grow("t", to: 3)
        noticeTopics()
        expectEqual(starts(), [2: .earliest])
        _ = coordinator.deleteShares(of: ["t"])
        coordinator.respondToShareCalls { $0.partition == 2 ? .none : .notLeaderOrFollower }
        noticeTopics()
        coordinator.wait(1_000)
        expectEqual(coordinator.respondToShareCalls().map(\.start), [nil, nil])
        expectTrue(coordinator.startedShares() == [])
        expectTrue(coordinator.shareCalls.isEmpty)
    }

    @Test func `a mirror's partitions are left to its link until the promotion`() throws {
        try coordinator.startShareGroup()
        let id = try unwrap(coordinator.image.topic("t")).id
        var mirror = TopicMirror(linkID: KafkaUUID(high: 1, low: 1), sourceTopicID: .zero)
        coordinator.image.replay(.link(.mirror(topicID: id, mirror)))
        coordinator.grow("t", to: 3)
        noticeTopics()
        expectEqual(starts(), [:])
        mirror.state = .promoted(PromotionResult(time: 0, isForced: true, partitions: []))
        coordinator.image.replay(.link(.mirror(topicID: id, mirror)))
        noticeTopics()
        expectEqual(starts(), [2: .earliest])
    }

    @Test func `a group without members outlasts the retention of offsets`() throws {
        try coordinator.startShareGroup()
        coordinator.pass(2 * coordinator.settings.options.offsetsRetention)
        coordinator.take(
            coordinator.shard.removeExpired(image: coordinator.image, now: coordinator.now)
        )
        expectEqual(coordinator.startedShares(), [[0, 1]])
    }

    @Test(arguments: [false, true])
    func `a group follows a topic that is created again, but not after its offsets are deleted`(
        isMemberFirst: Bool
    ) throws {
        let log = PositionLog()
        func heartbeat(epoch: Int32) {
            var request = ShareGroupHeartbeatRequest()
            (request.groupId, request.memberId, request.memberEpoch) = ("g", "a", epoch)
            request.subscribedTopicNames = ["t"]
            let client = GroupClient(clientID: "client", host: "/127.0.0.1", version: 1)
            log.run { $0.shares.heartbeat(request, client, token: $1, now: 0) }
        }
        heartbeat(epoch: 0)
        expectEqual(log.intents.map(\.start), [.latest, .latest])
        log.confirmIntents()
        heartbeat(epoch: -1)

        log.deleteTopic()
        let new = log.create("t")
        if isMemberFirst {
            heartbeat(epoch: 0)
            heartbeat(epoch: -1)
        } else {
            log.run { shard, _ in shard.shares.topicsGrew(now: 0) }
        }
        expectEqual(log.intents.map(\.start), [.earliest, .earliest])
        log.confirmIntents()
        expectEqual(log.shard.shares.startedPartitions(of: "g"), [new: [0, 1]])

        var request = DeleteShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        request.topics[0].topicName = "t"
        log.run { $0.shares.deleteOffsets(request, token: $1, now: 0) }
        log.confirmIntents()
        log.failOver()
        expectEqual(log.shard.shares.startedPartitions(of: "g"), [:])
        expectEqual(log.shard.shares.use(of: "g")?.isChanging, false)
    }
}
