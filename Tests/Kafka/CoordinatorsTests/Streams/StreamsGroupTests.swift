import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

/// Membership in a streams group; "t" has two partitions.
struct StreamsGroupTests {
    private let success: ErrorCode? = ErrorCode.none
    private let both = NamedTasks(active: ["0_0", "0_1"])
    private let first = NamedTasks(active: ["0_0"])

    /// A stable group in which "a" has both tasks.
    private func groupOfOne(settings: [String: String] = [:]) throws -> Coordinator {
        let coordinator = Coordinator.forStreams(settings: settings)
        try expectEqual(coordinator.streams(.init(joining: "a")).tasks, both)
        try coordinator.report("a", both)
        return coordinator
    }

    // MARK: Reconciliation

    @Test func `a task moves only after its owner has confirmed the revocation`() throws {
        let coordinator = try groupOfOne()
        try expectEqual(coordinator.streams(.init(joining: "b")).tasks, NamedTasks())
        try expectEqual(coordinator.report("a").tasks, first)
        try coordinator.report("a", both)
        try expectNil(coordinator.report("b", NamedTasks()).tasks)
        try expectEqual(coordinator.streamsGroup().groupState, "Reconciling")
        try coordinator.report("a", first)
        try expectEqual(coordinator.report("b").tasks, NamedTasks(active: ["0_1"]))
        try expectEqual(coordinator.streamsGroup().groupState, "Stable")
    }

    @Test func `a settled member's heartbeat writes nothing and carries no tasks`() throws {
        let coordinator = try groupOfOne()
        let written = coordinator.log.count
        let result = try coordinator.report("a")
        expectNil(result.tasks)
        expectEqual(result.response.heartbeatIntervalMs, 5_000)
        expectEqual(coordinator.log.count, written)
    }

    @Test func `a member takes the tasks it was given before any is revoked`() throws {
        let coordinator = Coordinator.forStreams()
        try coordinator.streams(.init(joining: "a"))
        try coordinator.streams(.init(joining: "b"))
        try expectEqual(coordinator.report("a", first).tasks, both)
        try expectEqual(coordinator.report("a").tasks, both)
        try expectEqual(coordinator.report("a", both).tasks, first)
    }

    @Test func `a new coordinator revokes nothing until the member has reported its tasks`() throws
    {
        let coordinator = Coordinator.forStreams()
        try coordinator.streams(.init(joining: "a"))
        try coordinator.streams(.init(joining: "b"))
        coordinator.failOver()
        try expectEqual(coordinator.report("a").code, .coordinatorLoadInProgress)
        try expectEqual(coordinator.report("a", NamedTasks()).tasks, both)
        try expectEqual(coordinator.report("a", both).tasks, first)
    }

    @Test(arguments: [true, false])
    func `a member that holds up a rebalance is removed after its rebalance timeout`(
        hasConfirmed: Bool
    ) throws {
        let coordinator = Coordinator.forStreams()
        try coordinator.streams(.init(joining: "a").with { $0.rebalanceTimeoutMs = 10_000 })
        if hasConfirmed { try coordinator.report("a", both) }
        try coordinator.streams(.init(joining: "b"))
        for _ in 0..<2 {
            try coordinator.report("a")
            coordinator.wait(5_000)
        }
        try expectEqual(coordinator.streamsGroup().members.map(\.memberId), ["b"])
        try expectEqual(coordinator.report("b").tasks, both)
    }

    @Test func `a lost response is repeated, and another epoch is fenced`() throws {
        let coordinator = try groupOfOne()
        let old = try coordinator.thread("a").memberEpoch
        coordinator.grow("t", to: 3)
        let lost = try coordinator.report("a")
        let again = try coordinator.streams(.init("a", epoch: old, owning: both))
        expectTrue(lost.epoch > old)
        expectTrue(again.epoch == lost.epoch)
        expectTrue(again.tasks == lost.tasks)
        try expectEqual(coordinator.streams(.init("a", epoch: old + 9)).code, .fencedMemberEpoch)
        try expectEqual(coordinator.streams(.init("x", epoch: old)).code, .unknownMemberId)
    }

    @Test func `an unresponsive member expires, also across a failover`() throws {
        let coordinator = try groupOfOne()
        coordinator.wait(40_000)
        coordinator.failOver()
        coordinator.wait(44_000)
        try expectEqual(coordinator.streamsGroup().members.count, 1)
        coordinator.wait(1_000)
        try expectEqual(coordinator.streamsGroup().groupState, "Empty")
    }

    @Test func `the first assignment waits for the initial delay, whenever the group was empty`()
        throws
    {
        let coordinator = Coordinator.forStreams(settings: ["initial.rebalance.delay.ms": "3000"])
        for _ in 0..<2 {
            let early = try coordinator.streams(.init(joining: "a"))
            expectEqual(early.statuses, [.assignmentDelayed])
            expectEqual(early.tasks, NamedTasks())
            coordinator.wait(2_000)
            let late = try coordinator.streams(.init(joining: "b"))
            expectEqual(late.response.heartbeatIntervalMs, 1_000)
            try expectEqual(coordinator.streamsGroup().groupState, "Assigning")
            coordinator.wait(1_000)
            let assigned = try coordinator.report("a")
            expectEqual(assigned.statuses, [])
            expectEqual(assigned.tasks, first)
            for member in ["a", "b"] { try coordinator.streams(.init(member, epoch: -1)) }
        }
    }

    @Test func `standbys follow the group's configuration, and take over`() throws {
        let coordinator = Coordinator.forStreams(topics: ["t": 3, "counts": 3])
        let counting = [StreamsRequest.Subtopology("0", reads: ["t"], changelogs: ["counts"])]
        for member in ["a", "b", "c"] { try coordinator.streams(.init(joining: member, counting)) }
        try coordinator.settleStreams()
        try expectEqual(coordinator.thread("a").assignment.named, first)
        coordinator.image.replay(
            .entityConfig(.group("g"), key: "streams.num.standby.replicas", value: "1")
        )
        try coordinator.settleStreams()
        let members = try coordinator.streamsGroup().members
        expectEqual(members.flatMap(\.assignment.named.standby).sorted(), ["0_0", "0_1", "0_2"])
        let successor = try unwrap(members.first { $0.assignment.named.standby.contains("0_0") })
        try coordinator.streams(.init("a", epoch: -1))
        try coordinator.settleStreams()
        expectTrue(
            try coordinator.thread(successor.memberId).assignment.named.active.contains("0_0")
        )
    }

    // MARK: Statuses

    // KAFKA-19945.
    @Test func `scenario 59: a source appears late, and the status list is empty, not null`() throws
    {
        let coordinator = Coordinator.forStreams(topics: [:])
        let waiting = try coordinator.streams(.init(joining: "a"))
        expectEqual(waiting.statuses, [.missingSourceTopics])
        expectEqual(waiting.tasks, NamedTasks())
        try expectEqual(coordinator.streamsGroup().groupState, "NotReady")
        coordinator.grow("t", to: 2)
        let ready = try coordinator.report("a")
        expectEqual(ready.response.status, [])
        expectEqual(ready.tasks, both)
    }

    // KAFKA-19661.
    @Test func `scenario 61: a stable group is never described as not ready`() throws {
        let coordinator = try groupOfOne()
        let before = try coordinator.streamsGroup()
        expectEqual(before.groupState, "Stable")
        coordinator.failOver()
        try expectEqual(coordinator.streamsGroup(), before)
        expectEqual(coordinator.shard.list().map(\.state), [.stable])
        try coordinator.report("a", both)
        try expectEqual(coordinator.streamsGroup(), before)
    }

    @Test func `tasks are revoked when a source goes, and follow one that is created again`() throws
    {
        let coordinator = try groupOfOne()
        coordinator.deleteTopic("t")
        let result = try coordinator.report("a")
        expectEqual(result.statuses, [.missingSourceTopics])
        expectEqual(result.tasks, NamedTasks())
        coordinator.grow("t", to: 1)
        try expectEqual(coordinator.report("a", both).code, success)
        try expectEqual(coordinator.report("a", NamedTasks()).tasks, first)
        try expectEqual(coordinator.report("a", both).code, .invalidRequest)
    }

    @Test func `a request to shut down survives a failover, and ends with the last member`() throws
    {
        let coordinator = try groupOfOne()
        try coordinator.streams(.init(joining: "b"))
        try coordinator.streams(.init("b", epoch: -1).with { $0.shutdownApplication = true })
        coordinator.failOver()
        try expectEqual(coordinator.report("a", both).statuses, [.shutdownApplication])
        let written = coordinator.log.count
        try expectEqual(
            coordinator.report("a").response.status?[0].statusDetail.contains(" b "),
            true
        )
        expectEqual(coordinator.log.count, written)
        try coordinator.streams(.init("a", epoch: -1))
        try expectEqual(coordinator.streams(.init(joining: "c")).statuses, [])
    }

    @Test func `only an empty group's topology changes, and an older one is stale`() throws {
        let coordinator = try groupOfOne()
        let other = StreamsRequest(joining: "b", StreamsRequest.wordCount)
            .with { $0.topology?.epoch = 1 }
        try expectEqual(coordinator.streams(other).code, .invalidRequest)
        try coordinator.streams(.init("a", epoch: -1))
        try expectEqual(coordinator.streams(other).statuses, [.missingInternalTopics])
        let stale = try coordinator.streams(.init(joining: "a"))
        expectEqual(stale.statuses, [.staleTopology, .missingInternalTopics])
    }

    @Test func `endpoints' partitions are sent when they change, once for each process`() throws {
        let coordinator = Coordinator.forStreams(topics: ["t": 3, "u": 1])
        for (member, host) in [("a1", "a"), ("a2", "a"), ("b", "b")] {
            var join = StreamsRequest(
                joining: member,
                process: host,
                [.init("0", reads: ["t", "u"])]
            )
            join.userEndpoint = .init()
            join.userEndpoint?.host = host
            try coordinator.streams(join)
        }
        try coordinator.settleStreams()
        func ask(knowing epoch: Int32) throws -> (epoch: Int32, hosts: [String]?) {
            var request = StreamsRequest("a1", epoch: try coordinator.thread("a1").memberEpoch)
            request.endpointInformationEpoch = epoch
            let response = try coordinator.streams(request).response
            let hosts = response.partitionsByUserEndpoint?.map { entry in
                entry.userEndpoint.host
                    + entry.activePartitions.map { " \($0.topic)\($0.partitions)" }.joined()
            }
            return (response.endpointInformationEpoch, hosts)
        }
        let known = try ask(knowing: -1)
        expectEqual(known.hosts, ["a t[0, 2] u[0]", "b t[1]"])
        coordinator.failOver()
        for member in try coordinator.streamsGroup().members {
            try coordinator.report(member.memberId, member.assignment.named)
        }
        let unchanged = try ask(knowing: known.epoch)
        expectNil(unchanged.hosts)
        expectEqual(unchanged.epoch, known.epoch)
        try coordinator.streams(.init("b", epoch: -1))
        try coordinator.settleStreams()
        try expectEqual(ask(knowing: known.epoch).hosts, ["a t[0, 1, 2] u[0]"])
    }

    // MARK: Offsets

    // KAFKA-19779.
    @Test func `scenario 62: commits count back to the task's assignment epoch`() throws {
        let coordinator = try groupOfOne()
        let old = try coordinator.thread("a").memberEpoch
        coordinator.grow("t", to: 3)
        let new = try coordinator.report("a").epoch
        try expectEqual(coordinator.commitCode([0, 1], member: "a", epoch: old), success)
        try expectEqual(coordinator.commitCode([2], member: "a", epoch: new), success)
        for (partition, epoch) in [(2, old), (0, old - 1), (0, new + 1)] as [(Int32, Int32)] {
            let code = try coordinator.commitCode([partition], member: "a", epoch: epoch)
            expectEqual(code, .staleMemberEpoch)
        }
        try expectEqual(coordinator.commitCode([0], member: "x", epoch: new), .unknownMemberId)
        try expectEqual(coordinator.commitCode([0], member: "", epoch: -1), .unknownMemberId)
        expectNil(coordinator.shard.checkFetch(group: "g", member: "a", epoch: GroupEpoch(new)))
        expectEqual(
            coordinator.shard.checkFetch(group: "g", member: "a", epoch: GroupEpoch(old)),
            .staleMemberEpoch
        )
    }

    @Test func `a transaction cannot commit the offsets of a task that has moved`() throws {
        let coordinator = try groupOfOne()
        let old = try coordinator.thread("a").memberEpoch
        try coordinator.streams(.init(joining: "b"))
        try coordinator.settleStreams()
        let codes = try [0, 1].map { (index: Int32) in
            var request = OffsetCommitRequest()
            (request.groupId, request.memberId, request.generationIdOrMemberEpoch) = ("g", "a", old)
            request.topics = [.init()]
            (request.topics[0].name, request.topics[0].partitions) = ("t", [.init()])
            request.topics[0].partitions[0].partitionIndex = index
            let producer = ProducerIdentity(id: 1, epoch: 0)
            let kind = CoordinatorWrite.Kind.transactional(
                id: "x",
                producer: producer,
                addsPartition: true
            )
            let token = coordinator.perform {
                $0.commitOffsets(request, as: kind, token: $1, now: 0)
            }
            return try coordinator.commitCodes(token)[0]
        }
        expectEqual(codes, [success, .illegalGeneration])
    }

    // KAFKA-20254.
    @Test func `scenario 60: replay meets offsets before their group, and it loads`() throws {
        let coordinator = try groupOfOne()
        _ = try coordinator.commitCode([0], member: "a", epoch: coordinator.thread("a").memberEpoch)
        let snapshot = coordinator.shard.records(of: "g")
        let other = Coordinator.forStreams()
        other.follow(snapshot.reversed())
        expectEqual(other.shard.records(of: "g"), snapshot)
        expectEqual(other.groupType, .streams)
        expectTrue(try other.streamsGroup() == coordinator.streamsGroup() && other.offset("t") == 5)
    }

    @Test func `an application resumes from the offsets of a recovery point`() throws {
        let coordinator = try groupOfOne()
        _ = try coordinator.commitCode([1], member: "a", epoch: coordinator.thread("a").memberEpoch)
        let restored = Coordinator.forStreams()
        for (group, entries) in coordinator.shard.offsetsSnapshot.groups {
            restored.follow(
                entries.compactMap {
                    CoordinatorRecord.restoredOffset(
                        $0.offset.offset,
                        leaderEpoch: -1,
                        metadata: "",
                        of: group,
                        in: TopicPartition(topic: $0.topic, partition: $0.partition),
                        topicID: $0.offset.topicID,
                        now: restored.wall
                    )
                }
            )
        }
        try expectEqual(restored.streams(.init(joining: "b")).tasks, both)
        expectEqual(restored.offset("t", 1), 5)
    }

    // KAFKA-19372.
    @Test func `scenario 63: an empty group's offsets can expire and be deleted`() throws {
        let coordinator = try groupOfOne()
        func deleteFirstOffset() throws -> ErrorCode? {
            var request = OffsetDeleteRequest()
            (request.groupId, request.topics) = ("g", [.init()])
            (request.topics[0].name, request.topics[0].partitions) = ("t", [.init()])
            let token = coordinator.perform { $0.deleteOffsets(request, token: $1, now: 0) }
            guard case .offsetDelete(let response) = try coordinator.reply(token, #_sourceLocation)
            else { throw Coordinator.WrongReply() }
            return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
        }
        func outliveRetention() {
            coordinator.pass(coordinator.settings.options.offsetsRetention + 1)
            coordinator.take(coordinator.shard.expireOffsets())
        }
        let epoch = try coordinator.thread("a").memberEpoch
        _ = try coordinator.commitCode([0, 1], member: "a", epoch: epoch)
        outliveRetention()
        expectTrue(
            try deleteFirstOffset() == .groupSubscribedToTopic && coordinator.offset("t") == 5
        )
        try coordinator.streams(.init("a", epoch: -1))
        expectTrue(try deleteFirstOffset() == success && coordinator.offset("t") == nil)
        coordinator.take(coordinator.shard.expireOffsets())
        expectEqual(coordinator.offset("t", 1), 5)
        outliveRetention()
        expectTrue(coordinator.shard.recordCount == 0)
        expectTrue(coordinator.shard.list().isEmpty)
    }

    // MARK: Other kinds of group

    @Test func `an empty group converts from and to the classic protocol, with its offsets`() throws
    {
        let coordinator = Coordinator.forStreams()
        let classic = try coordinator.formGroup([JoiningMember()])[0]
        coordinator.askToCommit([("t", 0, 7)], member: classic.id, generation: classic.generation)
        try expectEqual(coordinator.streams(.init(joining: "a")).code, .groupIdNotFound)
        coordinator.leave(classic.id)
        try expectEqual(coordinator.streams(.init(joining: "a")).tasks, both)
        expectEqual(coordinator.replayed().list().map(\.type), [.streams])
        try expectEqual(
            coordinator.joined(coordinator.join(JoiningMember())).code,
            .inconsistentGroupProtocol
        )
        try coordinator.streams(.init("a", epoch: -1))
        try expectEqual(coordinator.formGroup([JoiningMember()]).count, 1)
        expectEqual(coordinator.groupType, .classic)
        expectEqual(coordinator.offset("t"), 7)
    }

    @Test func `a streams group and a consumer group never share an id`() throws {
        let coordinator = try groupOfOne()
        try expectEqual(coordinator.ask(.join("c")).code, .groupIdNotFound)
        expectEqual(coordinator.state(), "Dead")
        expectNil(coordinator.shard.describeConsumerGroup("g"))
        try expectEqual(coordinator.deleted(coordinator.delete()), .nonEmptyGroup)
        try coordinator.streams(.init("a", epoch: -1))
        try expectEqual(coordinator.deleted(coordinator.delete()), success)
        try expectEqual(coordinator.ask(.join("c")).code, success)
        try expectEqual(coordinator.streams(.init(joining: "a")).code, .groupIdNotFound)
    }

    // MARK: Limits

    @Test func `a malformed or oversized heartbeat is refused, and writes nothing`() throws {
        let coordinator = try groupOfOne()
        let long = String(repeating: "x", count: 40_000)
        let defects: [(inout StreamsRequest) -> Void] = [
            { $0.memberId = "" }, { $0.memberId = long }, { $0.groupId = long },
            { $0.instanceId = "" }, { $0.instanceId = long }, { $0.rackId = "" },
            { $0.processId = long },
            { $0.rebalanceTimeoutMs = -1 }, { $0.topology = nil }, { $0.memberEpoch = 2 },
            { $0.memberEpoch = -2 }, { $0.activeTasks = nil }, { $0.standbyTasks = [.init()] },
            { $0.warmupTasks = [.init()] }, { $0.memberId = "a" },
            { $0.taskOffsets = Array(repeating: .init(), count: StreamsLimits.tasks + 1) },
            { $0.clientTags = Array(repeating: .init(), count: 1_000) },
            { $0.topology?.subtopologies[0].sourceTopicRegex = [".*"] },
        ]
        let written = coordinator.log.count
        for (number, defect) in defects.enumerated() {
            let result = try coordinator.streams(StreamsRequest(joining: "b").with(defect))
            expectEqual(result.code, .invalidRequest, "defect \(number)")
        }
        expectEqual(coordinator.log.count, written)
    }

    @Test func `a full group refuses a new member, but not one that joins again`() throws {
        let coordinator = try groupOfOne(settings: ["max.size": "1"])
        try expectEqual(coordinator.streams(.init(joining: "b")).code, .groupMaxSizeReached)
        try expectEqual(coordinator.streams(.init(joining: "a")).tasks, both)
    }

    @Test func `topologies and tasks are charged to the members' memory, and given back`() throws {
        let share = MemoryShare(limit: 20_000)
        let coordinator = Coordinator.forStreams(topics: ["t": 50, "wide": 100]) {
            $0.memberShare = share
        }
        let large = (0..<100).map { StreamsRequest.Subtopology("\($0)", reads: ["t\($0)"]) }
        try expectEqual(
            coordinator.streams(.init(joining: "a", large)).code,
            .coordinatorNotAvailable
        )
        let wide = StreamsRequest(joining: "a", [.init("0", reads: ["wide"])])
        try expectEqual(coordinator.streams(wide).code, .coordinatorNotAvailable)
        try expectEqual(coordinator.streams(.init(joining: "a")).code, success)
        #expect(share.bytes > 50 * 200)
        // A group that runs takes new tasks even beyond the share.
        coordinator.grow("t", to: 100)
        try coordinator.settleStreams()
        expectTrue(share.isFull)
        try coordinator.streams(.init("a", epoch: -1))
        coordinator.delete()
        expectEqual(share.bytes, 0)
        expectEqual(coordinator.shard.recordCount, 0)
    }
}
