import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

@testable import Coordinators

struct OffsetTests {
    private static let day: Milliseconds = 86_400_000
    private let coordinator = Coordinator()

    private func subscription(_ topics: [String]) throws -> String {
        var message = ConsumerProtocolSubscription()
        message.topics = topics
        message.userData = ByteSlice()
        var writer = ByteWriter(capacity: 64)
        writer.write(Int16(1))
        try message.encode(into: &writer, version: 1)
        return String(decoding: writer.finishContiguous().array, as: UTF8.self)
    }

    // MARK: Committing

    @Test func `no stored commit time overflows the check for expiry`() {
        var stored = CommittedOffset(offset: 0, leaderEpoch: 0, metadata: "", commitTimestamp: .min)
        expectTrue(stored.isExpired(at: 1_000, retention: 10))
        stored.commitTimestamp = .max
        expectTrue(!stored.isExpired(at: 1_000, retention: .max))
    }

    @Test func `a consumer without a group commits, and finds what it committed`() throws {
        let token = coordinator.askToCommit([("t", 0, 5), ("u", 3, 6)], metadata: "note")
        try expectEqual(coordinator.commitCodes(token), [ErrorCode.none, ErrorCode.none])
        let shard = coordinator.shard
        let found = try unwrap(shard.committedOffset(group: "g", topic: "t", partition: 0))
        expectEqual(found.offset, 5)
        expectEqual(found.leaderEpoch, 7)
        expectEqual(found.metadata, "note")
        expectEqual(found.commitTimestamp, coordinator.wall)
        expectEqual(coordinator.offset("u", 3), 6)
        expectNil(coordinator.offset("t", 1))
        expectNil(coordinator.offset("x"))
        expectNil(coordinator.offset("t", group: "h"))
        expectEqual(shard.committedOffsets(group: "g").map(\.topic), ["t", "u"])
        #expect(shard.committedOffsets(group: "h").isEmpty)
        expectEqual(coordinator.state(), "Empty")
    }

    @Test func `tools of any age can read what is committed, with the topic's id beside it`() throws
    {
        let id = KafkaUUID(high: 1, low: 2)
        coordinator.askToCommit([("t", 0, 5)], topicIDs: ["t": id])
        let record = try unwrap(coordinator.log.last)
        expectEqual(record.value.map { Array($0.array.prefix(2)) }, [0, 3])
        expectEqual(record.headers.map(\.key), ["topic.id"])
        let known = coordinator.replayed().committedOffset(group: "g", topic: "t", partition: 0)
        expectEqual(known?.topicID, id)
    }

    @Test func `a later commit takes the place of the earlier, even when it goes back`() {
        for offset: Int64 in [10, 20, 3] {
            coordinator.askToCommit([("t", 0, offset)])
            expectEqual(coordinator.offset("t"), Offset(offset))
        }
    }

    @Test func `an offset is neither acknowledged nor visible before it is written`() throws {
        coordinator.commitsAtOnce = false
        let token = coordinator.askToCommit([("t", 0, 5)])
        expectTrue(coordinator.isWaiting(token))
        expectTrue(coordinator.offset("t") == nil)
        coordinator.commit()
        expectTrue(!coordinator.isWaiting(token))
        expectTrue(coordinator.offset("t") == 5)
    }

    @Test(arguments: [
        (ErrorCode.notLeaderOrFollower, ErrorCode.notCoordinator),
        (.messageTooLarge, .invalidCommitOffsetSize),
        (.requestTimedOut, .coordinatorNotAvailable),
        (.kafkaStorageError, .notCoordinator),
    ])
    func `a commit that cannot be written says so, and leaves no group behind`(
        _ cause: ErrorCode,
        _ reported: ErrorCode
    ) throws {
        coordinator.commitsAtOnce = false
        let token = coordinator.askToCommit([("t", 0, 5)])
        coordinator.fail(cause)
        try expectEqual(coordinator.commitCodes(token), [reported])
        expectNil(coordinator.offset("t"))
        #expect(coordinator.shard.list().isEmpty)
    }

    @Test func `members commit in their generation only`() throws {
        let member = try coordinator.formGroup([JoiningMember()])[0]
        func codes(_ id: String, _ generation: Int32) throws -> [ErrorCode?] {
            try coordinator.commitCodes(
                coordinator.askToCommit([("t", 0, 5)], member: id, generation: generation)
            )
        }
        try expectEqual(codes(member.id, 1), [ErrorCode.none])
        try expectEqual(codes(member.id, 0), [.illegalGeneration])
        try expectEqual(codes(member.id, 2), [.illegalGeneration])
        try expectEqual(codes("x", 1), [.unknownMemberId])
        try expectEqual(codes("", -1), [.unknownMemberId])
        expectEqual(coordinator.offset("t"), 5)
    }

    @Test func `members still commit while the others rejoin, but not before they have synced`()
        throws
    {
        let member = try coordinator.formGroup([JoiningMember()])[0]
        let second = coordinator.join(JoiningMember())
        let during = coordinator.askToCommit([("t", 0, 5)], member: member.id, generation: 1)
        try expectEqual(coordinator.commitCodes(during), [ErrorCode.none])
        coordinator.join(JoiningMember(id: member.id))
        try expectEqual(coordinator.joined(second).generationId, 2)
        let before = coordinator.askToCommit([("t", 0, 6)], member: member.id, generation: 2)
        try expectEqual(coordinator.commitCodes(before), [.rebalanceInProgress])
        expectEqual(coordinator.offset("t"), 5)
    }

    @Test func `a generation of a group that is not there is illegal; no name is a name`() throws {
        let token = coordinator.askToCommit([("t", 0, 5)], member: "x", generation: 1)
        try expectEqual(coordinator.commitCodes(token), [.illegalGeneration])
        expectTrue(coordinator.shard.list().isEmpty)
        expectTrue(coordinator.log.isEmpty)
        let unnamed = coordinator.askToCommit([("t", 0, 5)], group: "")
        try expectEqual(coordinator.commitCodes(unnamed), [ErrorCode.none])
        expectEqual(coordinator.offset("t", group: ""), 5)
    }

    @Test func `partitions are refused one by one`() throws {
        let missing = TopicPartition(topic: "u", partition: 0)
        let token = coordinator.askToCommit(
            [("t", 0, 5), ("u", 0, 6)],
            refused: [missing: .unknownTopicOrPartition]
        )
        try expectEqual(coordinator.commitCodes(token), [ErrorCode.none, .unknownTopicOrPartition])
        expectEqual(coordinator.offset("t"), 5)
        expectNil(coordinator.offset("u"))
    }

    @Test func `metadata has a limit`() throws {
        let limit = coordinator.settings.options.offsetMetadataMaxBytes
        let most = String(repeating: "x", count: limit)
        let fits = coordinator.askToCommit([("t", 0, 5)], metadata: most)
        try expectEqual(coordinator.commitCodes(fits), [ErrorCode.none])
        let tooMuch = coordinator.askToCommit([("t", 0, 6)], metadata: most + "x")
        try expectEqual(coordinator.commitCodes(tooMuch), [.offsetMetadataTooLarge])
        expectEqual(coordinator.offset("t"), 5)
    }

    // MARK: Deleting

    private func deleteOffsets(
        _ topics: [String],
        group: String = "g"
    ) throws
        -> (code: ErrorCode?, partitions: [ErrorCode?])
    {
        var request = OffsetDeleteRequest()
        request.groupId = group
        request.topics = topics.map { name in
            var partition = OffsetDeleteRequest.OffsetDeleteRequestPartition()
            partition.partitionIndex = 0
            var topic = OffsetDeleteRequest.OffsetDeleteRequestTopic()
            topic.name = name
            topic.partitions = [partition]
            return topic
        }
        let token = coordinator.perform {
            $0.deleteOffsets(request, token: $1, now: coordinator.now)
        }
        guard case .offsetDelete(let response) = try coordinator.reply(token, #_sourceLocation)
        else { throw Coordinator.WrongReply() }
        return (
            ErrorCode(rawValue: response.errorCode),
            response.topics.flatMap(\.partitions).map { ErrorCode(rawValue: $0.errorCode) }
        )
    }

    @Test func `offsets of a group without members are deleted`() throws {
        coordinator.askToCommit([("t", 0, 5), ("u", 0, 6)])
        let response = try deleteOffsets(["t", "x"])
        expectEqual(response.code, ErrorCode.none)
        expectEqual(response.partitions, [ErrorCode.none, ErrorCode.none])
        expectNil(coordinator.offset("t"))
        expectEqual(coordinator.offset("u"), 6)
        expectEqual(coordinator.replayed().committedOffsets(group: "g").map(\.topic), ["u"])
        try expectEqual(deleteOffsets(["t"], group: "h").code, .groupIdNotFound)
    }

    @Test func `offsets of a topic members subscribe to stay`() throws {
        coordinator.askToCommit([("t", 0, 5), ("u", 0, 6)])
        _ = try coordinator.formGroup([
            JoiningMember(protocols: [("range", try subscription(["t"]))])
        ])
        let response = try deleteOffsets(["t", "u"])
        expectEqual(response.partitions, [.groupSubscribedToTopic, ErrorCode.none])
        expectEqual(coordinator.offset("t"), 5)
        expectNil(coordinator.offset("u"))
    }

    @Test func `a group whose subscriptions cannot be read keeps its offsets`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        _ = try coordinator.formGroup([JoiningMember(type: "connect")])
        try expectEqual(deleteOffsets(["t"]).code, .nonEmptyGroup)
        expectEqual(coordinator.offset("t"), 5)
    }

    @Test func `consumers whose subscriptions cannot be read may read any topic`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        _ = try coordinator.formGroup([JoiningMember()])
        try expectEqual(deleteOffsets(["t"]).partitions, [.groupSubscribedToTopic])
        expectEqual(coordinator.offset("t"), 5)
    }

    @Test func `a deleted topic takes its offsets along`() {
        coordinator.askToCommit([("t", 0, 5), ("u", 0, 6)])
        coordinator.askToCommit([("t", 1, 7)], group: "h")
        coordinator.take(coordinator.shard.topicDeleted("t", id: .zero, now: coordinator.now))
        expectNil(coordinator.offset("t"))
        expectNil(coordinator.offset("t", 1, group: "h"))
        expectEqual(coordinator.offset("u"), 6)
        expectEqual(coordinator.shard.list().map(\.id), ["g"])
    }

    // MARK: Expiry

    private func expire() { coordinator.take(coordinator.shard.expireOffsets()) }

    @Test func `offsets of a simple consumer live for the retention after each commit`() {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.pass(6 * Self.day)
        coordinator.askToCommit([("u", 0, 6)])
        expire()
        expectEqual(coordinator.offset("t"), 5)
        coordinator.pass(Self.day + 1)
        expire()
        expectNil(coordinator.offset("t"))
        expectEqual(coordinator.offset("u"), 6)
        coordinator.pass(6 * Self.day)
        expire()
        #expect(coordinator.shard.list().isEmpty)
        #expect(coordinator.replayed().list().isEmpty)
    }

    @Test func `expiry does not undo a commit that is under way`() throws {
        coordinator.askToCommit([("t", 0, 5)])
        coordinator.pass(7 * Self.day + 1)
        coordinator.commitsAtOnce = false
        let token = coordinator.askToCommit([("t", 0, 6)])
        expire()
        coordinator.commit()
        try expectEqual(coordinator.commitCodes(token), [ErrorCode.none])
        expectEqual(coordinator.offset("t"), 6)
        coordinator.pass(7 * Self.day + 1)
        expire()
        coordinator.commit()
        expectNil(coordinator.offset("t"))
    }

    @Test func `offsets of a group live for the retention after its last member left`() throws {
        let member = try coordinator.formGroup([JoiningMember(session: 1_000_000)])[0]
        coordinator.askToCommit([("t", 0, 5)], member: member.id, generation: 1)
        coordinator.pass(30 * Self.day)
        expire()
        expectEqual(coordinator.offset("t"), 5)
        coordinator.leave(member.id)
        coordinator.pass(7 * Self.day)
        expire()
        expectEqual(coordinator.offset("t"), 5)
        coordinator.restart()
        expire()
        expectEqual(coordinator.offset("t"), 5)
        coordinator.pass(1)
        expire()
        expectNil(coordinator.offset("t"))
        expectEqual(coordinator.state(), "Dead")
        #expect(coordinator.replayed().list().isEmpty)
    }
}
