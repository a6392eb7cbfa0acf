import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// Builds the parts of responses that describe a whole streams group.
struct StreamsGroupQueries {
    private typealias Described = StreamsGroupDescribeResponse
    private typealias Heartbeat = StreamsGroupHeartbeatResponse

    let group: StreamsGroup

    private var members: [(key: String, value: StreamsMember)] {
        group.members.all.sorted { $0.key < $1.key }
    }

    // MARK: Interactive queries

    /// The input partitions at each endpoint.
    ///
    /// The threads of a process share an endpoint, and Streams keeps only its last entry.
    func endpoints(in image: MetadataImage) -> [StreamsGroupHeartbeatResponse.EndpointToPartitions]
    {
        guard group.endpointEpoch != 0 else { return [] }
        var indices: [String: Int] = [:]
        var endpoints: [(address: StreamsMember.Endpoint, tasks: Set<StreamsTask>)] = []
        for (id, member) in members {
            guard let address = member.userEndpoint else { continue }
            let name = "\(address.host):\(address.port)"
            let index = indices[name] ?? endpoints.count
            indices[name] = index
            if index == endpoints.count { endpoints.append((address, [])) }
            endpoints[index].tasks.formUnion(group.assignment(of: id).assigned.keys)
        }
        return endpoints.map { address, tasks in
            var entry = Heartbeat.EndpointToPartitions()
            (entry.userEndpoint.host, entry.userEndpoint.port) = (address.host, address.port)
            entry.activePartitions = partitions(of: tasks.lists(of: .active), in: image)
            entry.standbyPartitions = partitions(of: tasks.lists(of: .standby), in: image)
            return entry
        }
    }

    private func partitions(
        of lists: [Heartbeat.TaskIds],
        in image: MetadataImage
    ) -> [Heartbeat.TopicPartition] {
        lists.flatMap { list in
            let topics = group.topology?.subtopologies[list.subtopologyId]?.inputs ?? []
            return topics.compactMap { name -> Heartbeat.TopicPartition? in
                // A topic may have fewer partitions than its subtopology has tasks.
                let count = image.topic(name)?.partitions.count ?? 0
                var entry = Heartbeat.TopicPartition()
                entry.topic = name
                entry.partitions = Array(list.partitions.prefix { $0 < count })
                return entry.partitions.isEmpty ? nil : entry
            }
        }
    }

    // MARK: StreamsGroupDescribe

    func description(
        layout: TopologyLayout?,
        _ offsets: TaskOffsets
    ) -> StreamsGroupDescribeResponse.DescribedGroup {
        var description = Described.DescribedGroup()
        description.groupId = group.id
        description.groupState = group.state.rawValue
        description.groupEpoch = group.epoch.rawValue
        description.assignmentEpoch = group.targetEpoch.rawValue
        var topology = Described.Topology()
        topology.epoch = group.topology?.epoch ?? 0
        topology.subtopologies = (group.topology?.record.subtopologies ?? []).map {
            Self.described($0, layout?.partitionCounts ?? [:])
        }
        description.topology = topology
        description.members = members.map { described($0.key, $0.value, offsets[$0.key]) }
        description.assignorName = StreamsGroupConfiguration.assignor
        return description
    }

    private func described(
        _ id: String,
        _ metadata: StreamsMember,
        _ offsets: TaskOffsets.Report
    ) -> Described.Member {
        let assignment = group.assignment(of: id)
        var member = Described.Member()
        (member.memberId, member.memberEpoch) = (id, assignment.epoch.rawValue)
        (member.clientId, member.clientHost) = (metadata.clientId, metadata.clientHost)
        (member.rackId, member.processId) = (metadata.rackId, metadata.processId)
        (member.instanceId, member.topologyEpoch) = (metadata.instanceId, metadata.topologyEpoch)
        member.taskOffsets = Self.described(offsets.positions)
        member.taskEndOffsets = Self.described(offsets.ends)
        member.userEndpoint = metadata.userEndpoint.map {
            var endpoint = Described.Endpoint()
            (endpoint.host, endpoint.port) = ($0.host, $0.port)
            return endpoint
        }
        member.clientTags = metadata.clientTags.map { Self.pair($0.key, $0.value) }
        // A task that is being revoked is still the member's.
        member.assignment = Self.described(assignment.owned)
        member.targetAssignment = Self.described(Array(group.targets[id] ?? []))
        return member
    }

    private static func described(_ offsets: [TaskID: Int64]) -> [Described.TaskOffset] {
        offsets.sorted { $0.key < $1.key }.map { task, offset in
            var entry = Described.TaskOffset()
            (entry.subtopologyId, entry.partition) = (task.subtopology, task.partition)
            entry.offset = offset
            return entry
        }
    }

    private static func described(_ tasks: [StreamsTask]) -> Described.Assignment {
        var assignment = Described.Assignment()
        assignment.activeTasks = tasks.lists(of: .active)
        assignment.standbyTasks = tasks.lists(of: .standby)
        return assignment
    }

    private static func described(
        _ subtopology: StreamsTopology.Subtopology,
        _ partitionCounts: [String: Int32]
    ) -> Described.Subtopology {
        func topics(_ topics: [StreamsTopology.TopicInfo]) -> [Described.TopicInfo] {
            topics.sorted { $0.name < $1.name }.map { topic in
                var entry = Described.TopicInfo()
                (entry.name, entry.replicationFactor) = (topic.name, topic.replicationFactor)
                entry.partitions = partitionCounts[topic.name] ?? topic.partitions
                entry.topicConfigs = topic.topicConfigs.map { pair($0.key, $0.value) }
                return entry
            }
        }
        var entry = Described.Subtopology()
        entry.subtopologyId = subtopology.subtopologyId
        entry.sourceTopics = subtopology.sourceTopics.sorted()
        entry.repartitionSinkTopics = subtopology.repartitionSinkTopics.sorted()
        entry.repartitionSourceTopics = topics(subtopology.repartitionSourceTopics)
        entry.stateChangelogTopics = topics(subtopology.stateChangelogTopics)
        return entry
    }

    private static func pair(_ key: String, _ value: String) -> Described.KeyValue {
        var pair = Described.KeyValue()
        (pair.key, pair.value) = (key, value)
        return pair
    }
}
