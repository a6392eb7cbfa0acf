import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterSimulation

/// The members of a streams group get made-up responses; no node runs.
struct StreamsChecksTests {
    private let world = ClusterWorld(ClusterPlan(seed: 1, faults: []), narrate: nil)
    private let group: GroupWorkload
    private var sessions: [HeartbeatSession<StreamsHeartbeats>]
    private let task = TopicPartition(topic: "t0", partition: 0)

    /// The first member has the task in epoch 2, and the others have none.
    init() async {
        world.isHealed = true
        group = GroupWorkload("streams", speaking: .streams, in: world)
        sessions = group.members.map {
            HeartbeatSession($0, memberID: $0.name, StreamsHeartbeats($0))
        }
        for member in sessions.indices {
            await respond(to: member, epoch: 2, active: member == 0 ? [0] : [])
            await respond(to: member, epoch: 2)
        }
    }

    private mutating func respond(
        to member: Int,
        epoch: Int32,
        active: [Int32]? = nil,
        standby: [Int32] = []
    ) async {
        func lists(_ partitions: [Int32]) -> [StreamsGroupHeartbeatResponse.TaskIds] {
            var list = StreamsGroupHeartbeatResponse.TaskIds()
            (list.subtopologyId, list.partitions) = ("t0", partitions)
            return [list]
        }
        var response = StreamsGroupHeartbeatResponse()
        response.memberEpoch = epoch
        if let active {
            (response.activeTasks, response.standbyTasks) = (lists(active), lists(standby))
        }
        await sessions[member].handle(response, leaseEnd: .max)
    }

    private var rules: [HistoryViolation.Rule] { world.violations.map(\.rule) }

    @Test mutating func `a task moves once its owner has revoked it`() async {
        await respond(to: 1, epoch: 3, active: [], standby: [0])
        group.members[0].revoke([task])
        await respond(to: 1, epoch: 3, active: [0])
        await respond(to: 1, epoch: 3)
        expectEqual(rules, [])
        expectNil(group.instability(of: [task]))
    }

    @Test mutating func `a task that is active on a second member has two owners`() async {
        await respond(to: 0, epoch: 2, active: [])
        await respond(to: 1, epoch: 3, active: [0])
        expectEqual(rules, [.twoOwners])
    }

    @Test mutating func `a member has a task in one role`() async {
        await respond(to: 0, epoch: 3, active: [0], standby: [0])
        expectEqual(rules, [.wrongResponse])
    }

    @Test mutating func `an epoch does not go back`() async {
        await respond(to: 1, epoch: 1)
        expectEqual(rules, [.wrongResponse])
    }

    @Test func `a group with a task that nobody has is not stable`() {
        let other = TopicPartition(topic: StreamsHeartbeats.repartitionTopic, partition: 0)
        expectNil(group.instability(of: [task]))
        expectEqual(group.instability(of: [task, other]), "\(other) has no owner in group streams")
    }
}
