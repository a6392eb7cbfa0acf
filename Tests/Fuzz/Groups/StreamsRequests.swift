import Coordinators
import FuzzDriver
import KafkaMessages

/// Heartbeats of streams groups, over the topics of ``ConsumerRequests`` and internal ones.
enum StreamsRequests {
    private typealias Request = StreamsGroupHeartbeatRequest

    private static let topics = ["orders", "payments", "words", "counts", "not a name"]

    static func heartbeat(
        _ input: inout FuzzInput,
        _ strings: RequestStrings,
        epochs: [String: Int32]
    ) -> StreamsGroupHeartbeatRequest {
        var request = Request()
        request.groupId = strings.group(&input)
        let (member, epoch, fields) = (input.byte(), input.byte(), input.byte())
        request.memberId = member < 240 ? "thread \(member & 3)" : strings.member(&input)
        let known = epochs[request.memberId] ?? 0
        request.memberEpoch = epoch < 128 ? known : epoch < 160 ? known - 1 : Int32(epoch & 7) - 3
        if request.memberEpoch == 0 {
            (request.activeTasks, request.standbyTasks, request.warmupTasks) = ([], [], [])
            (request.processId, request.rebalanceTimeoutMs) = ("process \(member & 1)", 10_000)
            request.topology = topology(&input, strings)
        }
        if fields & 1 != 0 {
            (request.activeTasks, request.standbyTasks) = (tasks(input.byte()), tasks(input.byte()))
            request.warmupTasks = []
        }
        if fields & 2 != 0 {
            request.userEndpoint = Request.Endpoint()
            request.userEndpoint?.host = strings.name(&input)
        }
        if fields & 4 != 0 { request.processId = strings.instance(&input) }
        if fields & 8 != 0 { request.rackId = strings.instance(&input) }
        if fields & 16 != 0 { request.clientTags = [pair(strings.name(&input))] }
        request.shutdownApplication = fields & 32 != 0
        if fields & 64 != 0 { request.instanceId = "instance \(member >> 2 & 1)" }
        if fields & 128 != 0 {
            var stored = Request.TaskOffset()
            (stored.subtopologyId, stored.partition) = ("0", Int32(epoch & 3) - 1)
            stored.offset = Int64(Int8(bitPattern: member))
            request.taskOffsets = [stored]
        }
        return request
    }

    /// No active task is on two members, and no task is twice in a process.
    static func checkOwners(in group: StreamsGroupDescribeResponse.DescribedGroup?) {
        var claims: Set<String> = []
        for member in group?.members ?? [] {
            let (active, standby) = (member.assignment.activeTasks, member.assignment.standbyTasks)
            for (place, lists) in [
                ("active", active), ("in " + member.processId, active + standby),
            ] {
                for list in lists {
                    for partition in list.partitions {
                        let claim = "\(list.subtopologyId)_\(partition) \(place)"
                        require(claims.insert(claim).inserted, "\(claim) twice")
                    }
                }
            }
        }
    }

    private static func tasks(_ bits: UInt8) -> [Request.TaskIds] {
        var list = Request.TaskIds()
        list.subtopologyId = "\(bits >> 7)"
        list.partitions = (0..<7).filter { bits >> $0 & 1 == 1 }
        return bits == 0 ? [] : [list]
    }

    private static func pair(_ value: String) -> Request.KeyValue {
        var pair = Request.KeyValue()
        pair.value = value
        return pair
    }

    private static func names(_ bits: UInt8) -> [String] {
        topics.enumerated().filter { bits >> $0.offset & 1 == 1 }.map(\.element)
    }

    private static func topology(
        _ input: inout FuzzInput,
        _ strings: RequestStrings
    ) -> Request.Topology {
        let shape = input.byte()
        var topology = Request.Topology()
        topology.epoch = Int32(Int8(bitPattern: shape) >> 6)
        for number in 0...shape & 3 {
            var subtopology = Request.Subtopology()
            subtopology.subtopologyId = "\(number % 3)"
            subtopology.sourceTopics = names(input.byte())
            subtopology.repartitionSinkTopics = names(input.byte())
            subtopology.repartitionSourceTopics = internalTopics(&input, strings)
            subtopology.stateChangelogTopics = internalTopics(&input, strings)
            if shape & 4 != 0 {
                var group = Request.CopartitionGroup()
                group.sourceTopics = (0..<input.byte() & 3).map { Int16($0) }
                group.repartitionSourceTopics = (0..<input.byte() & 3).map { Int16($0) }
                subtopology.copartitionGroups = [group]
            }
            topology.subtopologies.append(subtopology)
        }
        return topology
    }

    private static func internalTopics(
        _ input: inout FuzzInput,
        _ strings: RequestStrings
    ) -> [Request.TopicInfo] {
        let choice = input.byte()
        return names(choice).map { name in
            var topic = Request.TopicInfo()
            topic.name = name
            if choice & 32 != 0 { topic.partitions = [1, 2, -1, .max][input.below(4)] }
            if choice & 64 != 0 { topic.topicConfigs = [pair(strings.name(&input))] }
            return topic
        }
    }
}
