import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

private let all: NamedPartitions = ["t": [0, 1, 2, 3]]

struct ConsumerGroupTests {
    private let coordinator = Coordinator.withTopic()

    /// Makes member a revoke two of four partitions for b; returns the two that a keeps.
    private func startRevocation() throws -> NamedPartitions {
        try coordinator.ask(.join("a"))
        try coordinator.ask(.join("b"))
        return try unwrap(try coordinator.poll("a").assignment)
    }

    // MARK: Reconciliation

    @Test func `the first member gets every partition, and an unchanged heartbeat writes nothing`()
        throws
    {
        let joined = try coordinator.ask(.join("a"))
        expectEqual(joined.code, ErrorCode.none)
        expectEqual(joined.member, "a")
        expectEqual(joined.epoch, 2)
        expectEqual(joined.interval, 5_000)
        expectEqual(joined.assignment, all)
        let written = coordinator.log.count
        try expectNil(coordinator.poll("a", owning: all).assignment)
        try expectEqual(coordinator.poll("a").epoch, 2)
        expectEqual(coordinator.log.count, written)
    }

    @Test func `records have Kafka's key types, in one write`() throws {
        coordinator.commitsAtOnce = false
        let token = coordinator.send(.join("a"))
        expectTrue(coordinator.isWaiting(token))
        expectTrue(coordinator.underWay.count == 1)
        coordinator.commit()
        expectEqual(coordinator.log.map { $0.key.array[1] }, [5, 3, 7, 6, 8])
        expectEqual(coordinator.log[0].key.array, [0, 5, 0, 1, 103, 0, 1, 97])
        let assignment: ConsumerGroupCurrentMemberAssignmentValue =
            try Embedded.decode(try unwrap(coordinator.log[4].value))
        expectEqual(assignment.assignedPartitions.map(\.assignmentEpochs), [[2, 2, 2, 2]])
    }

    @Test func `a partition moves only after its owner has confirmed the revocation`() throws {
        let kept = try startRevocation()
        expectEqual(kept["t"]?.count, 2)
        try expectEqual(coordinator.described("a").memberEpoch, 2)
        try coordinator.poll("a", owning: all)
        try coordinator.poll("a")
        try expectNil(coordinator.poll("b").assignment)
        try expectEqual(coordinator.described().groupState, "Reconciling")
        try expectEqual(coordinator.poll("a", owning: kept).epoch, 3)
        let moved = try unwrap(try coordinator.poll("b").assignment?["t"])
        expectEqual((moved + (kept["t"] ?? [])).sorted(), [0, 1, 2, 3])
        try expectEqual(coordinator.described().groupState, "Stable")
    }

    @Test func `a member that missed a response within its epoch gets the assignment again`() throws
    {
        let kept = try startRevocation()
        try expectEqual(coordinator.poll("a").assignment, kept)
        try coordinator.poll("a", owning: kept)
        let granted = try unwrap(try coordinator.poll("b").assignment)
        try expectEqual(coordinator.poll("b").assignment, granted)
        try expectEqual(coordinator.poll("b", owning: [:]).assignment, granted)
        try expectNil(coordinator.poll("b", owning: granted).assignment)
    }

    @Test func `a member that has not taken its assignment yet confirms no revocation`() throws {
        try coordinator.ask(.join("a"))
        try coordinator.ask(.join("b"))
        let kept = try unwrap(try coordinator.poll("a", owning: [:]).assignment)
        try coordinator.poll("a", owning: [:])
        try expectNil(coordinator.poll("b").assignment)
        try coordinator.poll("a", owning: kept)
        try expectEqual(coordinator.poll("b").assignment?["t"]?.count, 2)
    }

    // KAFKA-19974
    @Test func `unsubscribing during a revocation releases nothing before it is confirmed`() throws
    {
        let kept = try startRevocation()
        let left = try coordinator.ask(Heartbeat(member: "a", epoch: 2, topics: []))
        expectEqual(left.assignment, [:])
        expectEqual(left.epoch, 2)
        try coordinator.poll("b")
        expectTrue(try coordinator.owned(by: "a") == all && coordinator.owned(by: "b") == [:])
        try coordinator.poll("a", owning: kept)
        try coordinator.poll("b")
        try expectEqual(coordinator.owned(by: "b"), [:])
        try coordinator.poll("a", owning: [:])
        try expectEqual(coordinator.poll("b").assignment, all)
    }

    // KAFKA-20431
    @Test func `a description includes the partitions being revoked`() throws {
        let kept = try startRevocation()
        let member = try coordinator.described("a")
        expectEqual(member.assignment.named, all)
        expectEqual(member.targetAssignment.named, kept)
        expectEqual(member.memberType, 1)
        expectEqual(member.subscribedTopicNames, ["t"])
        let group = try coordinator.described()
        expectEqual(group.groupEpoch, 3)
        expectEqual(group.assignmentEpoch, 3)
        expectEqual(group.assignorName, "uniform")
    }

    // KAFKA-19862
    @Test func `a log without an intermediate revocation loads`() throws {
        let kept = try startRevocation()
        try coordinator.poll("a", owning: kept)
        try coordinator.poll("b")
        try coordinator.ask(.join("c", topics: []))
        try coordinator.ask(Heartbeat(member: "a", epoch: 3, topics: ["t", "u"]))
        // Compaction leaves a's first and last assignments, and b's between them.
        let key = coordinator.log[4].key
        let places = coordinator.log.indices.filter { coordinator.log[$0].key == key }
        let dropped = Set(places.dropFirst().dropLast())
        expectEqual(dropped.count, 2)
        let other = Coordinator.withTopic()
        other.loseLead()
        other.follow(
            coordinator.log.indices.filter { !dropped.contains($0) }.map { coordinator.log[$0] }
        )
        other.lead()
        try expectEqual(other.described(), coordinator.described())
        // The moved partitions still count as b's.
        try other.ask(Heartbeat(member: "b", epoch: 3, topics: []))
        try other.poll("a")
        try expectEqual(other.owned(by: "a"), kept)
        try other.poll("b", owning: [:])
        try expectEqual(other.poll("a").assignment, all)
    }

    @Test func `the previous epoch is accepted only with a subset of the assignment`() throws {
        let kept = try startRevocation()
        try expectEqual(coordinator.poll("a", owning: kept).epoch, 3)
        let again = try coordinator.ask(Heartbeat(member: "a", epoch: 2, owned: kept))
        expectEqual(again.epoch, 3)
        expectEqual(again.assignment, kept)
        for (epoch, owned) in [(2, all), (2, nil), (1, kept), (4, kept)]
            as [(Int32, NamedPartitions?)]
        {
            let refused = try coordinator.ask(Heartbeat(member: "a", epoch: epoch, owned: owned))
            expectEqual(refused.code, .fencedMemberEpoch)
        }
        try expectEqual(coordinator.ask(.join("a")).assignment, kept)
    }

    @Test func `a target is computed at most once per interval, and members return when it is due`()
        throws
    {
        let coordinator = Coordinator.withTopic { $0.consumer.assignmentInterval = 1_000 }
        try coordinator.ask(.join("a"))
        coordinator.wait(300)
        let joined = try coordinator.ask(.join("b"))
        expectEqual(joined.epoch, 2)
        expectEqual(joined.assignment, [:])
        expectEqual(joined.interval, 700)
        try expectEqual(coordinator.described().groupState, "Assigning")
        coordinator.wait(700)
        let next = try coordinator.poll("b")
        expectEqual(next.epoch, 3)
        expectEqual(next.interval, 5_000)
    }

    @Test func `the assignment follows topics that appear, grow and are created again`() throws {
        try expectEqual(coordinator.ask(.join("a", topics: ["u"])).assignment, [:])
        coordinator.grow("u", to: 1)
        try expectEqual(coordinator.poll("a").assignment, ["u": [0]])
        coordinator.grow("u", to: 2)
        try expectEqual(coordinator.poll("a").assignment, ["u": [0, 1]])
        let epoch = try coordinator.described().groupEpoch
        coordinator.grow("other", to: 1)
        try expectEqual(coordinator.poll("a").epoch, epoch)
        coordinator.deleteTopic("u")
        coordinator.grow("u", to: 2)
        try expectEqual(coordinator.poll("a").assignment, [:])
        try expectEqual(coordinator.poll("a", owning: [:]).assignment, ["u": [0, 1]])
    }

    // MARK: Timeouts and failures

    @Test func `an unresponsive member is removed when its session ends`() throws {
        try coordinator.ask(.join("a"))
        try coordinator.ask(.join("b"))
        coordinator.wait(44_950)
        try expectNil(coordinator.poll("b").assignment)
        coordinator.wait(50)
        try expectEqual(coordinator.poll("b").assignment, all)
        try expectEqual(coordinator.ask(Heartbeat(member: "a", epoch: 2)).code, .unknownMemberId)
    }

    @Test func `a group has its own session timeout`() throws {
        coordinator.image.replay(
            .entityConfig(.group("g"), key: "consumer.session.timeout.ms", value: "50000")
        )
        try coordinator.ask(.join("a"))
        try coordinator.ask(.join("b"))
        coordinator.wait(49_950)
        try expectNil(coordinator.poll("b").assignment)
        coordinator.wait(50)
        try expectEqual(coordinator.poll("b").assignment, all)
    }

    @Test(arguments: [false, true])
    func `a member that does not revoke in time is removed`(afterFailover: Bool) throws {
        _ = try startRevocation()
        if afterFailover {
            coordinator.restart()
            coordinator.lead()
        }
        coordinator.wait(19_950)
        try expectEqual(coordinator.poll("a", owning: all).code, ErrorCode.none)
        coordinator.wait(50)
        try expectEqual(coordinator.poll("b").assignment, all)
    }

    @Test func `heartbeats wait for the write before them, and a failed write changes nothing`()
        throws
    {
        coordinator.commitsAtOnce = false
        let tokens = [coordinator.send(.join("a")), coordinator.send(.join("b"))]
        expectEqual(coordinator.underWay.count, 1)
        coordinator.fail(.requestTimedOut)
        try expectEqual(coordinator.result(tokens[0]).code, .coordinatorNotAvailable)
        coordinator.commit()
        try expectEqual(coordinator.result(tokens[1]).assignment, all)
        let waiting = [coordinator.send(.join("c")), coordinator.send(.join("d"))]
        coordinator.loseLead()
        for token in waiting { try expectEqual(coordinator.result(token).code, .notCoordinator) }
    }

    @Test func `a member whose join timed out and was committed has a session`() throws {
        coordinator.commitsAtOnce = false
        coordinator.send(.join("a"))
        coordinator.commit(reporting: .requestTimedOut)
        coordinator.wait(45_000)
        coordinator.fail(.requestTimedOut)
        try expectEqual(coordinator.described().members.count, 1)
        coordinator.commitsAtOnce = true
        coordinator.wait(1_000)
        try expectEqual(coordinator.described().groupState, "Empty")
        expectEqual(coordinator.shard.nextDeadline, .max)
    }

    // MARK: Static members

    @Test func `a static member returns to its partitions without a rebalance`() throws {
        try coordinator.ask(.join("a", instance: "i"))
        try coordinator.ask(.join("b"))
        try coordinator.settle("a", "b")
        let owned = try coordinator.owned(by: "a")
        let others = try coordinator.owned(by: "b")
        try expectEqual(coordinator.ask(.join("x", instance: "i")).code, .unreleasedInstanceId)
        try expectEqual(coordinator.ask(.join("a", instance: "i")).assignment, owned)
        try expectEqual(coordinator.ask(Heartbeat(member: "a", epoch: -2, instance: "i")).epoch, -2)
        try expectNil(coordinator.poll("b", owning: others).assignment)
        try expectEqual(coordinator.ask(.join("b", instance: "i")).code, .invalidRequest)
        let back = try coordinator.ask(.join("x", instance: "i"))
        expectEqual(back.assignment, owned)
        expectEqual(back.epoch, 3)
        let zombie = try coordinator.ask(Heartbeat(member: "a", epoch: 3, instance: "i"))
        expectEqual(zombie.code, .fencedInstanceId)
        try expectEqual(coordinator.described().members.map(\.memberId), ["b", "x"])
    }

    // KAFKA-20434
    @Test func `static members that return with another assignor are reassigned`() throws {
        coordinator.grow("u", to: 1)
        coordinator.grow("v", to: 1)
        for name in ["a", "b"] {
            try coordinator.ask(
                .join(name, topics: ["u", "v"], instance: name, assignor: "uniform")
            )
        }
        try coordinator.settle("a", "b")
        try expectEqual(coordinator.owned(by: "a").count, 1)
        for name in ["a", "b"] {
            try coordinator.ask(Heartbeat(member: name, epoch: -2, instance: name))
            try coordinator.ask(
                .join(name + "2", topics: ["u", "v"], instance: name, assignor: "range")
            )
        }
        try coordinator.settle("a2", "b2")
        try expectEqual(coordinator.described().assignorName, "range")
        try expectEqual(coordinator.owned(by: "a2"), ["u": [0], "v": [0]])
    }

    // MARK: Patterns

    @Test func `a pattern matches whole names, and follows new topics`() throws {
        coordinator.grow("t1", to: 1)
        coordinator.grow("at1", to: 1)
        let joined = try coordinator.ask(.join("a", topics: nil, pattern: "t[0-9]"))
        expectEqual(joined.assignment, [:])
        expectEqual(joined.interval, 500)
        coordinator.resolvePatterns()
        try expectEqual(coordinator.poll("a").assignment, ["t1": [0]])
        coordinator.wait(5_000)
        try coordinator.poll("a")
        #expect(coordinator.patternQueries.isEmpty)
        coordinator.grow("t2", to: 1)
        try coordinator.poll("a")
        coordinator.resolvePatterns()
        try expectEqual(coordinator.poll("a").assignment, ["t1": [0], "t2": [0]])
        try expectEqual(coordinator.replayed().describeConsumerGroup("g"), coordinator.described())
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        expectEqual(coordinator.shard.recordCount, 2)
    }

    @Test func `a pattern that nobody uses any more is not recorded`() throws {
        try coordinator.ask(.join("a", topics: nil, pattern: "t"))
        try coordinator.ask(Heartbeat(member: "a", epoch: 1, pattern: ""))
        let written = coordinator.log.count
        coordinator.resolvePatterns()
        expectEqual(coordinator.log.count, written)
    }

    @Test func `patterns are checked and limited`() throws {
        for pattern in ["t(", "(?=t)", String(repeating: "t", count: 4_097)] {
            let refused = try coordinator.ask(.join("a", pattern: pattern))
            expectTrue(refused.code == .invalidRegularExpression)
            expectTrue(refused.message != nil)
        }
        #expect(coordinator.log.isEmpty)
        for number in 0..<ConsumerGroupSettings.maxPatterns {
            try coordinator.ask(.join("m\(number)", topics: nil, pattern: "p\(number)"))
        }
        try expectEqual(
            coordinator.ask(.join("a", topics: nil, pattern: "q")).code,
            .invalidRequest
        )
        try expectEqual(
            coordinator.ask(.join("a", topics: nil, pattern: "p0")).code,
            ErrorCode.none
        )
    }

    // MARK: Refusals

    @Test func `malformed heartbeats are refused and write nothing`() throws {
        let long = String(repeating: "x", count: 40_000)
        let changes: [(inout Heartbeat) -> Void] = [
            { $0.member = "" }, { $0.group = "" }, { $0.instance = "" }, { $0.topics = nil },
            { $0.owned = nil }, { $0.owned = all }, { $0.rebalanceTimeout = -1 }, { $0.epoch = -2 },
            { $0.epoch = -3 }, { $0.member = long }, { $0.group = long }, { $0.instance = long },
            { $0.topics = (0..<40).map { "\($0)" + long.prefix(30_000) } },
        ]
        for change in changes {
            var heartbeat = Heartbeat.join("a")
            change(&heartbeat)
            let refused = try coordinator.ask(heartbeat)
            expectTrue(refused.code == .invalidRequest)
            expectTrue(refused.message != nil)
        }
        try expectEqual(coordinator.ask(.join("a", assignor: "sticky")).code, .unsupportedAssignor)
        try expectEqual(coordinator.ask(Heartbeat(member: "a", epoch: 1)).code, .groupIdNotFound)
        #expect(coordinator.log.isEmpty)
    }

    @Test func `version 0 is given a member id`() throws {
        var heartbeat = Heartbeat.join("")
        heartbeat.version = 0
        let member = try unwrap(try coordinator.ask(heartbeat).member)
        try expectEqual(coordinator.owned(by: member), all)
    }

    @Test func `members, groups and memory are limited`() throws {
        let coordinator = Coordinator.withTopic {
            ($0.consumer.maxSize, $0.maxGroups, $0.memberBytes) = (1, 1, 1_000)
        }
        let large = Heartbeat.join("a", topics: (0..<100).map { "topic-\($0)" })
        try expectEqual(coordinator.ask(large).code, .coordinatorNotAvailable)
        try coordinator.ask(.join("a", instance: "i"))
        try expectEqual(coordinator.ask(.join("b")).code, .groupMaxSizeReached)
        try coordinator.ask(Heartbeat(member: "a", epoch: -2, instance: "i"))
        try expectEqual(coordinator.ask(.join("b", instance: "i")).assignment, all)
        var other = Heartbeat.join("a")
        other.group = "h"
        try expectEqual(coordinator.ask(other).code, .coordinatorNotAvailable)
    }

    // MARK: Offsets

    @Test func `an older epoch commits only partitions that were the member's since then`() throws {
        let kept = try unwrap(try startRevocation()["t"])
        let moved = [0, 1, 2, 3].filter { !kept.contains($0) }
        try expectEqual(coordinator.commitCode(moved, member: "a", epoch: 2), ErrorCode.none)
        try coordinator.poll("a", owning: ["t": kept])
        try expectEqual(coordinator.commitCode(kept, member: "a", epoch: 2), ErrorCode.none)
        try expectEqual(
            coordinator.commitCode(kept + moved, member: "a", epoch: 2),
            .staleMemberEpoch
        )
        try coordinator.ask(Heartbeat(member: "b", epoch: -1))
        try expectEqual(coordinator.poll("a").assignment, all)
        coordinator.restart()
        coordinator.lead()
        try expectEqual(coordinator.commitCode(kept, member: "a", epoch: 2), ErrorCode.none)
        try expectEqual(coordinator.commitCode(moved, member: "a", epoch: 3), .staleMemberEpoch)
        try expectEqual(coordinator.commitCode(moved, member: "a", epoch: 4), ErrorCode.none)
        try expectEqual(coordinator.commitCode(kept, member: "a", epoch: 5), .staleMemberEpoch)
        try expectEqual(coordinator.commitCode(kept, member: "b", epoch: 3), .unknownMemberId)
        try expectEqual(coordinator.commitCode(kept, member: "", epoch: -1), .unknownMemberId)
        try expectEqual(
            coordinator.commitCode(kept, member: "a", epoch: 4, version: 8),
            .unsupportedVersion
        )
    }

    @Test func `a fetch that names a member needs its epoch`() throws {
        try coordinator.ask(.join("a"))
        let check = { coordinator.shard.checkFetch(group: "g", member: $0, epoch: $1) }
        expectNil(check("", -1))
        expectNil(check("a", 2))
        expectEqual(check("a", 1), .staleMemberEpoch)
        expectEqual(check("b", 2), .unknownMemberId)
    }

    @Test func `an empty group is deleted with all its records`() throws {
        try coordinator.ask(.join("a"))
        try expectEqual(coordinator.commitCode([0], member: "a", epoch: 2), ErrorCode.none)
        try expectEqual(coordinator.deleted(coordinator.delete()), .nonEmptyGroup)
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        expectEqual(coordinator.groupType, .consumer)
        expectEqual(coordinator.state(), "Dead")
        try expectEqual(coordinator.deleted(coordinator.delete()), ErrorCode.none)
        expectTrue(coordinator.shard.list().isEmpty)
        expectTrue(coordinator.replayed().recordCount == 0)
    }

    @Test func `offsets are kept while subscribed, and for the retention after the last member`()
        throws
    {
        let retention = coordinator.settings.options.offsetsRetention
        coordinator.askToCommit([("t", 0, 5), ("u", 0, 5)])
        try coordinator.ask(.join("a"))
        coordinator.pass(retention + 1)
        coordinator.take(coordinator.shard.expireOffsets())
        expectEqual(coordinator.offset("t"), 5)
        expectNil(coordinator.offset("u"))
        try coordinator.ask(Heartbeat(member: "a", epoch: -1))
        coordinator.pass(retention)
        coordinator.take(coordinator.shard.expireOffsets())
        expectEqual(coordinator.offset("t"), 5)
        coordinator.pass(1)
        coordinator.take(coordinator.shard.expireOffsets())
        expectTrue(coordinator.shard.list().isEmpty)
        expectTrue(coordinator.replayed().list().isEmpty)
    }
}
