import KafkaMessages
import KafkaProtocol
import Platform

/// The messages of a stream thread (KIP-1071).
///
/// Each subtopology reads one topic and has its name, so that a partition stands for its task.
struct StreamsHeartbeats: HeartbeatMessages {
    typealias Request = StreamsGroupHeartbeatRequest

    static let version: Int16 = 0
    /// The topic that the coordinator has to create.
    static let repartitionTopic = "streams-repartition"

    static func brokerConfigs(sessionMilliseconds: Int64) -> [String: String] {
        [
            "group.streams.min.session.timeout.ms": "1000",
            "group.streams.session.timeout.ms": "\(sessionMilliseconds)",
            "group.streams.min.heartbeat.interval.ms": "100",
            "group.streams.heartbeat.interval.ms": "500",
            "group.streams.initial.rebalance.delay.ms": "200",
            "group.streams.assignment.interval.ms": "200",
            "group.streams.num.standby.replicas": "1",
        ]
    }

    private let member: GroupWorkloadMember
    private let process: String
    /// The member starts and stops standbys as soon as a response assigns or revokes them.
    private var standbys: Set<TopicPartition> = []
    /// The last response had no tasks, which says that the member had confirmed all of them.
    private var wasSettled = false

    init(_ member: GroupWorkloadMember) {
        self.member = member
        // Two threads of one process must not have the same task in any role.
        let isAlone = member.client.generator.chance(1, in: 2)
        process = isAlone ? member.name : "shared"
    }

    func bare(memberID: String, epoch: Int32) -> Request {
        var request = Request()
        request.groupId = member.group.name
        request.memberId = memberID
        request.memberEpoch = epoch
        request.instanceId = member.instanceID
        return request
    }

    func completed(_ bare: Request) -> Request {
        var request = bare
        let isJoin = bare.memberEpoch == 0
        request.rebalanceTimeoutMs = Int32(member.group.rebalanceTimeout / .milliseconds(1))
        request.processId = process
        request.topology = isJoin ? topology : nil
        request.activeTasks = Self.lists(of: member.owned)
        request.standbyTasks = isJoin ? [] : Self.lists(of: standbys)
        request.warmupTasks = []
        return request
    }

    func changes(from old: Request, to new: Request, in bare: Request) -> Request {
        old.activeTasks == new.activeTasks && old.standbyTasks == new.standbyTasks ? bare : new
    }

    func errorCode(of response: StreamsGroupHeartbeatResponse) -> Int16 { response.errorCode }

    mutating func read(
        _ response: StreamsGroupHeartbeatResponse,
        followsLast: Bool
    ) -> HeartbeatOutcome {
        var outcome = HeartbeatOutcome(epoch: response.memberEpoch)
        let isSettled = response.activeTasks == nil
        // The rebalance timeout also runs for standbys, and for tasks that are not yet confirmed.
        // After a settled heartbeat it cannot have begun before this one.
        outcome.renewsLease = isSettled || wasSettled && followsLast
        wasSettled = isSettled
        guard let active = response.activeTasks else { return outcome }
        let tasks = Self.tasks(in: active)
        (outcome.assigned, standbys) = (tasks, Self.tasks(in: response.standbyTasks ?? []))
        if let task = tasks.intersection(standbys).min() {
            member.report("has the task of \(task) as active and as standby")
        }
        member.client.world.counts.tasks += tasks.subtracting(member.owned).count
        return outcome
    }

    /// Each source topic is the changelog of its own table, which makes its tasks stateful for free.
    private var topology: Request.Topology {
        var topology = Request.Topology()
        topology.subtopologies = member.group.topics.map { name in
            var topic = Request.TopicInfo()
            topic.name = name
            var subtopology = Request.Subtopology()
            subtopology.subtopologyId = name
            if name == Self.repartitionTopic {
                topic.partitions = 1
                subtopology.repartitionSourceTopics = [topic]
            } else {
                (subtopology.sourceTopics, subtopology.stateChangelogTopics) = ([name], [topic])
                subtopology.repartitionSinkTopics = [Self.repartitionTopic]
            }
            return subtopology
        }
        return topology
    }

    static func lists(of tasks: Set<TopicPartition>) -> [Request.TaskIds] {
        ConsumerProtocolCoding.byTopic(tasks).map {
            var list = Request.TaskIds()
            (list.subtopologyId, list.partitions) = $0
            return list
        }
    }

    static func tasks(
        in lists: [StreamsGroupHeartbeatResponse.TaskIds]
    ) -> Set<TopicPartition> {
        Set(
            lists.flatMap { list in
                list.partitions.map { TopicPartition(topic: list.subtopologyId, partition: $0) }
            }
        )
    }
}
