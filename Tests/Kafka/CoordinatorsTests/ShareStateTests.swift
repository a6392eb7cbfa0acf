import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// Resets, deletions and restores of the delivery state of share groups.
struct ShareStateTests {
    private let coordinator = Coordinator.forShares()

    private func deleteGroup() -> ReplyToken {
        coordinator.perform { $0.delete("g", token: $1, now: coordinator.now) }
    }

    // Scenario 55: KAFKA-20910.
    @Test func `each reset takes a new state epoch, also in a group that was created again`() throws
    {
        var epochs = [try coordinator.startShareGroup()[0].stateEpoch]
        func reset() throws {
            let token = coordinator.resetShares([0: 5])
            expectTrue(coordinator.isWaiting(token))
            let intents = coordinator.respondToShareCalls()
            expectEqual(intents.map(\.start), [.offset(5)])
            try expectEqual(coordinator.shareCodes(token), [ErrorCode.none])
            epochs.append(intents[0].stateEpoch)
        }
        try reset()
        try reset()
        _ = deleteGroup()
        epochs.append(coordinator.respondToShareCalls()[0].stateEpoch)
        try reset()
        // A coordinator whose log no longer has the group has only its term to go by.
        let next = Coordinator.forShares()
        next.lead(epoch: 2)
        epochs.append(try next.startShareGroup()[0].stateEpoch)
        expectEqual(epochs, Set(epochs).sorted())
    }

    @Test func `the confirmation of an older reset does not count for a newer one`() throws {
        let (first, second) = (coordinator.resetShares([0: 5]), coordinator.resetShares([0: 9]))
        expectEqual(coordinator.respondToShareCalls().map(\.start), [.offset(5)])
        expectTrue(coordinator.isWaiting(second))
        expectTrue(coordinator.startedShares() == [])
        expectEqual(coordinator.respondToShareCalls().map(\.start), [.offset(9)])
        try expectEqual(
            coordinator.shareCodes(first) + coordinator.shareCodes(second),
            [
                ErrorCode.none, ErrorCode.none,
            ]
        )
    }

    @Test func `of two imports that saw the same start, the second does not move it back`() throws {
        let topic = try unwrap(coordinator.image.topic("t")).id
        func version(_ index: Int32) -> ShareCoordinator.StateVersion? {
            coordinator.shard.shares.stateVersion(of: "g", in: [(topic, index)])
        }
        let (seen, other) = (try unwrap(version(0)), try unwrap(version(1)))
        let first = coordinator.resetShares([0: 100], ifUnchangedSince: seen)
        expectNil(version(0))
        let second = coordinator.resetShares([0: 50], ifUnchangedSince: seen)
        expectEqual(coordinator.respondToShareCalls().map(\.start), [.offset(100)])
        try expectEqual(coordinator.shareCodes(first), [ErrorCode.none])
        try expectEqual(coordinator.shareCodes(second), [.fencedStateEpoch])
        _ = coordinator.resetShares([1: 7], ifUnchangedSince: other)
        expectEqual(coordinator.respondToShareCalls().map(\.start), [.offset(7)])
    }

    @Test func `a reset that no leader confirms times out, and still takes effect`() throws {
        let token = coordinator.resetShares([0: 5, 1: 5, 2: 5, -1: 5])
        var attempts = 0
        while coordinator.isWaiting(token), attempts < 100 {
            attempts +=
                coordinator.respondToShareCalls { $0.partition == 0 ? .none : .notLeaderOrFollower }
                .count
            coordinator.wait(50)
        }
        #expect(attempts < 25)
        try expectEqual(
            coordinator.shareCodes(token),
            [
                ErrorCode.none, .requestTimedOut, .unknownTopicOrPartition,
                .unknownTopicOrPartition,
            ]
        )
        coordinator.wait(1_000)
        coordinator.respondToShareCalls()
        expectEqual(coordinator.startedShares(), [[0, 1]])
    }

    @Test func `a group with members is neither reset nor deleted`() throws {
        try expectEqual(
            coordinator.shareCodes(coordinator.deleteShares(of: ["t"])),
            [.groupIdNotFound]
        )
        try coordinator.shareHeartbeat("a")
        for token in [
            coordinator.resetShares([0: 1]), coordinator.deleteShares(of: ["t"]), deleteGroup(),
        ] {
            try expectEqual(coordinator.shareCodes(token), [.nonEmptyGroup])
        }
    }

    @Test func `a member that joins during the deletion of offsets starts anew after it`() throws {
        try coordinator.startShareGroup()
        let token = coordinator.deleteShares(of: ["t", "other"])
        let joined = try coordinator.shareHeartbeat("a")
        expectEqual(joined.assignment, [:])
        let deletions = coordinator.respondToShareCalls()
        expectEqual(deletions.map(\.start), [nil, nil])
        try expectEqual(coordinator.shareCodes(token), [ErrorCode.none, .unknownTopicOrPartition])
        try coordinator.shareHeartbeat("a", epoch: joined.epoch)
        let starts = coordinator.respondToShareCalls()
        expectTrue(
            starts.map(\.start) == [.latest, .latest]
                && starts[0].stateEpoch > deletions[0].stateEpoch
        )
    }

    @Test func `a group goes only after its delivery state, also across a failover`() throws {
        try coordinator.startShareGroup()
        let token = deleteGroup()
        try expectEqual(coordinator.shareHeartbeat("a").code, .coordinatorLoadInProgress)
        coordinator.failOver(to: 2)
        try expectEqual(coordinator.shareCodes(token), [.notCoordinator])
        let again = deleteGroup()
        expectTrue(coordinator.isWaiting(again))
        expectTrue(coordinator.shard.list().count == 1)
        expectEqual(coordinator.respondToShareCalls().map(\.start), [nil, nil])
        try expectEqual(coordinator.shareCodes(again), [ErrorCode.none])
        expectTrue(coordinator.shard.list().isEmpty)
        expectTrue(coordinator.replayed().recordCount == 0)
    }

    @Test func `a deleted topic is forgotten, and ends the wait for its leaders`() throws {
        try coordinator.startShareGroup()
        let token = coordinator.resetShares([0: 1])
        let id = try unwrap(coordinator.image.topic("t")).id
        coordinator.deleteTopic("t")
        coordinator.take(coordinator.shard.topicDeleted("t", id: id, now: coordinator.now))
        expectTrue(!coordinator.isWaiting(token))
        expectTrue(coordinator.shard.recordCount == 1)
        coordinator.respondToShareCalls { _ in .unknownTopicId }
        coordinator.wait(2_000)
        #expect(coordinator.shareCalls.isEmpty)
    }

    @Test func `a coordinator whose metadata lags behind a topic's creation keeps its state`()
        throws
    {
        try coordinator.startShareGroup()
        let current = coordinator.image
        coordinator.image = MetadataImage()
        coordinator.failOver(to: 2)
        coordinator.take(
            coordinator.shard.removeExpired(image: coordinator.image, now: coordinator.now)
        )
        let joined = try coordinator.shareHeartbeat("a")
        coordinator.image = current
        let next = try coordinator.shareHeartbeat("a", epoch: joined.epoch)
        expectTrue(next.assignment == ["t": [0, 1]])
        expectTrue(next.epoch > joined.epoch)
        expectTrue(coordinator.shareCalls.isEmpty)
    }

    @Test func `no partition starts by metadata that may be old, and a started group goes on`()
        throws
    {
        for topics in [["t"], ["unknown"]] {
            let refused = try coordinator.shareHeartbeat("a", topics: topics, inDoubt: true)
            expectEqual(refused.code, .coordinatorNotAvailable)
        }
        expectTrue(coordinator.shareCalls.isEmpty)
        expectTrue(coordinator.shard.recordCount == 0)
        try coordinator.startShareGroup()
        try expectEqual(coordinator.shareHeartbeat("a", inDoubt: true).assignment, ["t": [0, 1]])
    }

    @Test func `a start that was unconfirmed at the cut skips no restored record`() throws {
        _ = coordinator.resetShares([0: -1, 1: 5])
        let asked = coordinator.respondToShareCalls { _ in .notLeaderOrFollower }
        expectEqual(asked.map(\.start), [.latest, .offset(5)])
        let saved = try unwrap(coordinator.shard.offsetsSnapshot.shareGroups.first)
        let restored = Coordinator.forShares()
        restored.follow(saved.records(in: restored.image))
        restored.lead(epoch: 100_000)
        let repeated = restored.respondToShareCalls()
        expectEqual(repeated.map(\.start), [.earliest, .offset(5)])
        // A partition that was captured after its start ignores the same epoch.
        expectEqual(repeated.map(\.stateEpoch), asked.map(\.stateEpoch))
    }

    @Test func `a restored group checks each partition in its old epoch, and has no members`()
        throws
    {
        try coordinator.shareHeartbeat("a")
        let epoch = coordinator.respondToShareCalls()[0].stateEpoch
        let saved = try unwrap(coordinator.shard.offsetsSnapshot.shareGroups.first)
        let restored = Coordinator.forShares()
        restored.follow(
            try SavedShareGroup(id: saved.id, encodedTopics: saved.encodedTopics).records(
                in: restored.image
            )
        )
        restored.lead(epoch: 100_000)
        let checks = restored.respondToShareCalls { $0.partition == 0 ? .none : .fencedStateEpoch }
        expectEqual(checks.map(\.stateEpoch), [epoch, epoch])
        expectEqual(checks.map(\.start), [.earliest, .earliest])
        restored.wait(100)
        expectEqual(restored.respondToShareCalls().map { $0.stateEpoch.rawValue >> 32 }, [100_000])
        expectEqual(restored.startedShares(), [[0, 1]])
        expectEqual(restored.shard.list().map(\.members), [0])
    }
}
