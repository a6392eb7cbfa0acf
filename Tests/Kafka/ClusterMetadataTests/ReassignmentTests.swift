import ClusterMetadata
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct ReassignmentTests {
    private var cluster = Cluster(brokers: 1...6)

    init() {
        cluster.create("t", assignments: [[1, 2, 3]])
        cluster.electPreferred()
    }

    private mutating func reassign(_ replicas: [NodeID]?) -> ErrorCode? {
        cluster.run(.reassign([.init(topic: "t", partition: 0, replicas: replicas)])).code
    }

    private mutating func report(
        _ members: GroupMembers,
        epoch: LeaderEpoch = 1,
        revision: Int32? = nil,
        commit: UInt64 = 40
    ) -> ErrorCode? {
        let partition = cluster.partition("t")
        return cluster.run(
            .reportMembers([
                .init(
                    groupID: partition?.groupID ?? 0,
                    epoch: epoch,
                    revision: revision ?? partition?.assignment.revision ?? 0,
                    members: members,
                    commit: commit
                )
            ])
        ).code
    }

    @Test func `a topic may get fewer replicas than it wants in sync`() throws {
        var controller = MetadataController(settings: .init(nodeID: 1), committed: cluster.image)
        let key = TopicConfigurationKey.minInSyncReplicas
        _ = try controller.alterTopicConfigs("t", [(key, .set("3"))], validateOnly: false)
        _ = try controller.decide {
            try ReplicationManager.reassign(
                .init(topic: "t", partition: 0, replicas: [1, 2]),
                in: &$0
            )
        }
        expectEqual(controller.decided.topic("t")?.partitions[0].assignment.target, [1, 2])
    }

    @Test mutating func `a reassignment adds, then takes away, and is done when reported`() {
        expectEqual(reassign([4, 1, 5]), ErrorCode.none)
        let assignment = cluster.partition("t")?.assignment
        expectEqual(assignment?.replicas, [4, 1, 5, 2, 3])
        expectEqual(assignment?.adding, [4, 5])
        expectEqual(assignment?.removing, [2, 3])
        expectEqual(report(.init(voters: [1, 2, 3], learners: [4, 5])), ErrorCode.none)
        expectEqual(report(.init(voters: [1, 4, 5], outgoing: [1, 2, 3])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment, assignment)
        expectEqual(report(.init(voters: [1, 4, 5])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.replicas, [4, 1, 5])
        expectEqual(cluster.partition("t")?.assignment.isMoving, false)
    }

    @Test mutating func `a reassignment asked for twice is one`() {
        expectEqual(reassign([4, 1, 5]), ErrorCode.none)
        let records = cluster.log.count
        expectEqual(reassign([4, 1, 5]), ErrorCode.none)
        expectEqual(cluster.log.count, records)
    }

    @Test mutating func `a reassignment is taken back to what was before, in its order`() {
        expectEqual(reassign(nil), .noReassignmentInProgress)
        expectEqual(reassign([4, 3, 5]), ErrorCode.none)
        expectEqual(reassign(nil), ErrorCode.none)
        let assignment = cluster.partition("t")?.assignment
        expectEqual(assignment?.target, [1, 2, 3])
        expectEqual(assignment?.removing, [4, 5])
        expectEqual(reassign(nil), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment, assignment)
        expectEqual(report(.init(voters: [3, 2, 1])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.replicas, [1, 2, 3])
        expectEqual(reassign(nil), .noReassignmentInProgress)
    }

    @Test mutating func `another target takes the place of the first`() {
        expectEqual(reassign([1, 2, 4]), ErrorCode.none)
        expectEqual(reassign([1, 2, 5]), ErrorCode.none)
        let assignment = cluster.partition("t")?.assignment
        expectEqual(assignment?.adding, [5])
        expectEqual(assignment?.removing, [4, 3])
        expectEqual(assignment?.original, [1, 2, 3])
    }

    @Test mutating func `another order of the same replicas is another preferred leader`() {
        expectEqual(reassign([3, 1, 2]), ErrorCode.none)
        expectEqual(cluster.partition("t")?.replicas, [3, 1, 2])
        expectEqual(cluster.partition("t")?.assignment.isMoving, false)
        expectTrue(
            cluster.image.topics.loads[3]?.preferred == 1
                && cluster.image.topics.loads[1]?.preferred == 0
        )
    }

    @Test mutating func `targets that cannot be are refused`() {
        for target in [[], [1, 1], [1, 9]] as [[NodeID]] {
            expectEqual(reassign(target), .invalidReplicaAssignment)
        }
        let unknown = cluster.run(.reassign([.init(topic: "t", partition: 7, replicas: [1])]))
        expectEqual(unknown.code, .unknownTopicOrPartition)
    }

    @Test mutating func `a report on an earlier target or of an earlier leader changes nothing`() {
        expectEqual(reassign([1, 2, 4]), ErrorCode.none)
        let first = cluster.partition("t")?.assignment.revision
        expectEqual(reassign(nil), ErrorCode.none)
        expectEqual(report(.init(voters: [1, 2, 3]), revision: first), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.isReassigning, true)
        cluster.electPreferred(epoch: 5)
        expectEqual(report(.init(voters: [1, 2, 3]), epoch: 4), .fencedLeaderEpoch)
        expectEqual(report(.init(voters: [1, 2, 3]), epoch: 5), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.isReassigning, false)
    }

    @Test mutating func `a partition added while others move has as many replicas as their target`()
    {
        expectEqual(reassign([1, 2, 4]), ErrorCode.none)
        let result = cluster.run(
            .createPartitions([.init(topic: "t", count: 2)], validateOnly: false)
        )
        expectEqual(result.code, ErrorCode.none)
        expectEqual(cluster.image.topic("t")?.partitions.map(\.replicas.count), [4, 3])
    }

    // MARK: How replicas begin

    @Test mutating func `only first members begin as voters`() {
        expectEqual(cluster.partition("t")?.beginning(on: 2), .initialVoter(voters: [1, 2, 3]))
        expectNil(cluster.partition("t")?.beginning(on: 4))
        expectEqual(reassign([1, 2, 4]), ErrorCode.none)
        expectEqual(cluster.partition("t")?.beginning(on: 4), .addedReplica(after: 1, index: 0))
        expectEqual(cluster.partition("t")?.beginning(on: 2), .initialVoter(voters: [1, 2, 3]))
        expectEqual(report(.init(voters: [1, 2, 4])), ErrorCode.none)
        expectEqual(reassign([1, 2, 3]), ErrorCode.none)
        expectEqual(cluster.partition("t")?.beginning(on: 3), .addedReplica(after: 1, index: 40))
    }

    @Test
    mutating func `an added replica learns every term in which it may have been a member before`() {
        expectEqual(reassign([1, 2]), ErrorCode.none)
        // That 3 has left counts once it is known that the one who says so leads.
        expectEqual(report(.init(voters: [1, 2]), epoch: 5, commit: 90), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.removing, [3])
        cluster.electPreferred(epoch: 5)
        expectEqual(report(.init(voters: [1, 2]), epoch: 5, commit: 90), ErrorCode.none)
        expectEqual(cluster.partition("t")?.replicas, [1, 2])
        expectEqual(reassign([1, 2, 3]), ErrorCode.none)
        expectEqual(cluster.partition("t")?.beginning(on: 3), .addedReplica(after: 5, index: 90))
    }

    @Test mutating func `one that is to leave and has not begun yet begins as the voter it is`() {
        expectEqual(reassign([1, 2]), ErrorCode.none)
        expectEqual(cluster.partition("t")?.beginning(on: 3), .initialVoter(voters: [1, 2, 3]))
        cluster.electPreferred()
        cluster.silence(3)
        cluster.run(.replaceBroker(id: 3, directoryID: Cluster.broker(3).directoryID))
        cluster.run(
            .registerBroker(Cluster.broker(3, disk: 1), clusterID: Cluster.clusterID)
        )
        // The replica's disk is gone, but it is still a voter. It must not begin as a replica that
        // has never voted or acknowledged, even if the reassignment is cancelled.
        expectNil(cluster.partition("t")?.beginning(on: 3))
        expectEqual(reassign(nil), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.renewing, [3])
        expectNil(cluster.partition("t")?.beginning(on: 3))
        expectEqual(reassign([1, 2]), ErrorCode.none)
        expectEqual(report(.init(voters: [1, 2])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.rejoining, [])
        expectEqual(cluster.partition("t")?.replicas, [1, 2])
    }

    @Test mutating func `a replica whose disk was replaced leaves before it comes back`() {
        cluster.electPreferred()
        cluster.silence(3)
        cluster.run(.replaceBroker(id: 3, directoryID: Cluster.broker(3).directoryID))
        cluster.run(
            .registerBroker(Cluster.broker(3, disk: 1), clusterID: Cluster.clusterID)
        )
        let lost = cluster.partition("t")
        expectEqual(lost?.assignment.renewing, [3])
        expectEqual(lost?.leadership.inSync, [1, 2])
        expectNil(lost?.beginning(on: 3))
        expectEqual(lost?.assignment.isReassigning, false)
        expectEqual(report(.init(voters: [1, 2, 3])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.renewing, [3])
        expectEqual(report(.init(voters: [1, 2])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.rejoining, [3])
        expectEqual(cluster.partition("t")?.beginning(on: 3), .addedReplica(after: 1, index: 40))
        expectEqual(report(.init(voters: [1, 2], learners: [3])), ErrorCode.none)
        expectEqual(report(.init(voters: [1, 2, 3])), ErrorCode.none)
        expectEqual(cluster.partition("t")?.assignment.isMoving, false)
        expectEqual(cluster.partition("t")?.beginning(on: 3), .addedReplica(after: 1, index: 40))
    }

    @Test mutating func `a reassignment taken back twice by one request is taken back once`() {
        expectEqual(reassign([1, 2]), ErrorCode.none)
        let back = MetadataCommand.Request.reassign([.init(topic: "t", partition: 0, replicas: nil)]
        )
        expectEqual(cluster.run(back).code, ErrorCode.none)
        expectEqual(cluster.run(back, isRetry: true).code, ErrorCode.none)
        expectEqual(cluster.run(back).code, .noReassignmentInProgress)
    }

    // MARK: The leader's steps

    private func step(
        _ assignment: ReplicaAssignment,
        _ members: GroupMembers,
        caughtUp: [NodeID] = [1, 2, 3, 4, 5, 6],
        leader: NodeID = 1
    ) -> MembershipStep? {
        .next(for: assignment, members: members, caughtUp: caughtUp, leader: leader)
    }

    @Test func `new replicas learn, catch up, and vote as the old ones leave`() {
        let move = ReplicaAssignment(replicas: [1, 4, 5, 2, 3], adding: [4, 5], removing: [2, 3])
        expectEqual(
            step(move, .init(voters: [1, 2, 3])),
            .change(addLearners: [4, 5], addVoters: [], remove: [])
        )
        let learning = GroupMembers(voters: [1, 2, 3], learners: [4, 5])
        expectEqual(step(move, learning, caughtUp: [1, 2, 4]), .awaitCatchUp([5]))
        expectEqual(
            step(move, learning),
            .change(addLearners: [], addVoters: [4, 5], remove: [2, 3])
        )
        expectNil(step(move, .init(voters: [1, 4, 5], outgoing: [1, 2, 3])))
        expectEqual(step(move, .init(voters: [1, 4, 5])), .report)
        expectNil(step(.init(replicas: [1, 4, 5]), .init(voters: [1, 4, 5])))
    }

    @Test func `a leader that is to leave hands over first`() {
        let move = ReplicaAssignment(replicas: [4, 5, 1, 2], adding: [4, 5], removing: [1, 2])
        expectEqual(
            step(move, .init(voters: [1, 2], learners: [4, 5])),
            .change(addLearners: [], addVoters: [4, 5], remove: [])
        )
        let both = GroupMembers(voters: [1, 2, 4, 5])
        expectEqual(step(move, both, caughtUp: [1, 2, 5]), .transferLeadership([5]))
        expectEqual(
            step(move, both, leader: 5),
            .change(addLearners: [], addVoters: [], remove: [1, 2])
        )
    }

    @Test func `a replica with needed records stays, and only a lost one's successor votes`() {
        let move = ReplicaAssignment(replicas: [1, 4, 5, 2, 3], adding: [4, 5], removing: [2, 3])
        func step(needed: [NodeID]) -> MembershipStep? {
            let members = GroupMembers(voters: [1, 2, 3], learners: [4, 5])
            return .next(for: move, members: members, caughtUp: [1, 2, 4, 5], leader: 1) { _ in
                needed
            }
        }
        expectEqual(step(needed: [2, 3]), .awaitCatchUp([1, 4, 5]))
        expectEqual(step(needed: [2]), .change(addLearners: [], addVoters: [4, 5], remove: []))
        expectEqual(step(needed: []), .change(addLearners: [], addVoters: [4, 5], remove: [2, 3]))
    }

    @Test func `nobody leaves while the others are no majority`() {
        let fewer = ReplicaAssignment(replicas: [1, 2, 3], removing: [3])
        let all = GroupMembers(voters: [1, 2, 3])
        let leaves = MembershipStep.change(addLearners: [], addVoters: [], remove: [3])
        expectEqual(step(fewer, all, caughtUp: [1, 3]), .awaitCatchUp([2]))
        expectEqual(step(fewer, all, caughtUp: [1, 2]), leaves)
        let ofFour = ReplicaAssignment(replicas: [1, 2, 4, 3], removing: [3])
        let four = GroupMembers(voters: [1, 2, 3, 4])
        expectEqual(step(ofFour, four, caughtUp: [1, 2, 3]), leaves)
        expectEqual(step(ofFour, four, caughtUp: [1, 3]), .awaitCatchUp([2, 4]))
    }

    @Test func `learners of a target taken back are let go`() {
        let back = ReplicaAssignment(replicas: [1, 2, 3, 4], removing: [4])
        expectEqual(
            step(back, .init(voters: [1, 2, 3], learners: [4])),
            .change(addLearners: [], addVoters: [], remove: [4])
        )
    }

    @Test func `a lost replica goes before anything else, and is reported`() {
        let lost = ReplicaAssignment(replicas: [1, 2, 3, 4], adding: [4], renewing: [3])
        expectEqual(
            step(lost, .init(voters: [1, 2, 3])),
            .change(addLearners: [], addVoters: [], remove: [3])
        )
        expectEqual(step(lost, .init(voters: [1, 2])), .report)
    }

    @Test func `a refilled replica votes while a move waits`() {
        let move = ReplicaAssignment(
            replicas: [1, 2, 4, 3],
            adding: [4],
            removing: [3],
            rejoining: [2]
        )
        let learning = GroupMembers(voters: [1, 3], learners: [2, 4])
        expectEqual(step(move, learning, caughtUp: [1, 3, 4]), .awaitCatchUp([2]))
        expectEqual(
            step(move, learning, caughtUp: [1, 2, 3]),
            .change(addLearners: [], addVoters: [2], remove: [])
        )
        let promoted = GroupMembers(voters: [1, 2, 3], learners: [4])
        expectEqual(step(move, promoted, caughtUp: [1, 2, 3]), .awaitCatchUp([4]))
    }

    /// A group that does what its leader's steps say, at its own pace.
    private struct Group {
        var members: GroupMembers
        var leader: NodeID

        mutating func carryOut(_ step: MembershipStep, _ generator: inout SeededGenerator) {
            switch step {
            case .change(let learners, let voters, let remove):
                members.learners.removeAll { voters.contains($0) || remove.contains($0) }
                members.learners += learners
                members.voters += voters
                members.voters.removeAll { remove.contains($0) }
                expectTrue(!members.voters.isEmpty)
                expectTrue(!remove.contains(leader))
            case .transferLeadership(let candidates):
                if let next = candidates.first { leader = next }
            case .awaitCatchUp, .report: break
            }
        }
    }

    /// Targets come, change and go while the group follows; at last both agree.
    @Test(arguments: 1...sized(15, full: 60) as ClosedRange<UInt64>)
    mutating func `whatever is asked for on the way, the group ends at the last target`(
        _ seed: UInt64
    ) throws {
        var generator = SeededGenerator(seed: seed)
        var group = Group(members: .init(voters: [1, 2, 3]), leader: 1)
        var delayed: [GroupMembersReport] = []
        var lastVoted: [NodeID: UInt64] = [:]
        for round in 0..<400 {
            let isAsking = round < 200
            if isAsking && generator.below(8) == 0 {
                let target = (1...6).shuffled(using: &generator).prefix(1 + generator.below(4))
                _ = reassign(generator.below(3) == 0 ? nil : target.map { NodeID(Int32($0)) })
            }
            let partition = try unwrap(cluster.partition("t"))
            let caughtUp = (1...6).filter { _ in generator.below(3) > 0 || !isAsking }
            let step = MembershipStep.next(
                for: partition.assignment,
                members: group.members,
                caughtUp: caughtUp.map { NodeID(Int32($0)) },
                leader: group.leader
            )
            // Only who hosts the partition can be a member.
            let before = group.members
            if let step { group.carryOut(step, &generator) }
            for id in before.voters where !group.members.voters.contains(id) {
                lastVoted[id] = UInt64(round)
            }
            if step == .report {
                delayed.append(
                    .init(
                        groupID: partition.groupID,
                        epoch: 1,
                        revision: partition.assignment.revision,
                        members: group.members,
                        commit: UInt64(round)
                    )
                )
            }
            if !delayed.isEmpty, generator.below(3) == 0 {
                let place = generator.below(delayed.count)
                cluster.run(.reportMembers([delayed[place]]))
                if generator.below(2) == 0 { delayed.remove(at: place) }
            }
            // A former replica has not voted beyond the index that an added replica is given.
            let assignment = try unwrap(cluster.partition("t")?.assignment)
            for (id, last) in lastVoted where !assignment.replicas.contains(id) {
                #expect(assignment.settledIndex >= last)
            }
            let now = try unwrap(cluster.partition("t"))
            let members = group.members.voters + group.members.learners
            #expect(Set(members).isSubset(of: now.replicas), "round \(round)")
        }
        let last = try unwrap(cluster.partition("t"))
        expectEqual(last.assignment.isMoving, false)
        expectEqual(group.members.voters.sorted(), last.replicas.sorted())
        #expect(group.members.learners.isEmpty)
    }
}
