import KafkaMessages
import KafkaProtocol
import Platform

/// The metadata that a member of a streams group, one stream thread, reports.
typealias StreamsMember = StreamsGroupMemberMetadataValue

extension StreamsGroupMemberMetadataValue: GroupMember {
    var isClassic: Bool { false }

    fileprivate var byteCount: Int {
        let texts = [rackId ?? "", clientId, clientHost, processId, userEndpoint?.host ?? ""]
        return texts.byteCount + clientTags.flatMap { [$0.key, $0.value] }.byteCount
            + (instanceId?.utf8.count ?? 0)
    }

    /// The value of each of the client tags; `nil` where the member has none.
    func values(ofTags keys: [String]) -> [String?] {
        keys.map { key in clientTags.last { $0.key == key }?.value }
    }
}

/// A group of Kafka Streams (KIP-1071): the newest record of each of its keys, and indexes.
struct StreamsGroup: ReconciledGroup {
    private struct ProcessTask: Hashable {
        let process: String
        let task: TaskID
    }

    static let type = GroupType.streams
    static let holder = GroupNames.Holder.streams
    /// Estimates of a task's entries in a member's tables and in the indexes.
    private static let bytesPerTarget = 48
    private static let bytesPerOwned = 192

    let id: String
    private(set) var epochRecord: StreamsGroupMetadataValue?
    private(set) var targetRecord: StreamsGroupTargetAssignmentMetadataValue?
    private(set) var topology: StreamsTopology?
    private(set) var members = LayeredMap<String, StreamsMember>()
    private(set) var targets = LayeredMap<String, Set<StreamsTask>>()
    private(set) var assignments = LayeredMap<String, TaskAssignment>()

    private(set) var instances = LayeredMap<String, String>()
    private(set) var byteCount = 0
    /// The tasks in all targets.
    private(set) var targetCount = 0
    private var activeOwners = Multiset<TaskID>()
    /// In any role: the threads of a process share a task's state directory.
    private var processOwners = Multiset<ProcessTask>()
    /// A sum over the endpoints and their tasks.
    private var endpointHash: UInt64 = 0

    init(id: String) { self.id = id }

    // MARK: Changes

    mutating func apply(_ change: StreamsChange) {
        switch change {
        case .epoch(let value): epochRecord = value
        case .targetEpoch(let value): targetRecord = value
        case .topology(let value):
            byteCount += (value?.byteCount ?? 0) - (topology?.byteCount ?? 0)
            topology = value
        case .target(let member, let value):
            let growth = (value?.count ?? 0) - (targets[member]?.count ?? 0)
            targetCount += growth
            byteCount += growth * Self.bytesPerTarget
            targets[member] = value
        case .member(let member, let value):
            if let instance = members[member]?.instanceId, instances[instance] == member {
                instances[instance] = nil
            }
            if let instance = value?.instanceId { instances[instance] = member }
            index(member, by: -1)
            members[member] = value
            index(member, by: 1)
        case .assignment(let member, let value):
            index(member, by: -1)
            assignments[member] = value
            index(member, by: 1)
        }
    }

    /// The indexes combine a member's metadata and its assignment, which may come in either order.
    private mutating func index(_ memberID: String, by sign: Int) {
        guard let member = members[memberID] else { return }
        let assignment = assignment(of: memberID)
        let owned = assignment.owned
        // The key of each of a member's three records has both ids.
        let keyBytes = 3 * (id.utf8.count + memberID.utf8.count)
        byteCount += sign * (member.byteCount + keyBytes + owned.count * Self.bytesPerOwned)
        for task in owned {
            if task.role == .active { activeOwners.add(task.id, sign) }
            processOwners.add(ProcessTask(process: member.processId, task: task.id), sign)
        }
        guard let endpoint = member.userEndpoint else { return }
        let hash = Self.hash(of: endpoint, assignment.assigned.keys)
        endpointHash = sign > 0 ? endpointHash &+ hash : endpointHash &- hash
    }

    private static func hash(
        of endpoint: StreamsMember.Endpoint,
        _ tasks: some Sequence<StreamsTask>
    ) -> UInt64 {
        var base = StableHash()
        base.add(endpoint.host)
        base.add(UInt64(endpoint.port))
        return tasks.reduce(base.value) { sum, task in
            var hash = base
            hash.add(task.id.subtopology)
            hash.add(UInt64(UInt32(bitPattern: task.id.partition)) << 1 | task.role.rawValue)
            return sum &+ hash.value
        }
    }

    var snapshot: [StreamsChange] {
        var changes: [StreamsChange] = []
        if let topology { changes.append(.topology(topology)) }
        if let epochRecord { changes.append(.epoch(epochRecord)) }
        for id in members.all.keys.sorted() { changes.append(.member(id, members[id])) }
        if let targetRecord { changes.append(.targetEpoch(targetRecord)) }
        for id in targets.all.keys.sorted() { changes.append(.target(member: id, targets[id])) }
        for id in assignments.all.keys.sorted() {
            changes.append(.assignment(member: id, assignments[id]))
        }
        return changes
    }

    var recordCount: Int {
        [topology != nil, epochRecord != nil, targetRecord != nil].count { $0 }
            + members.count + targets.count + assignments.count
    }

    // MARK: Reading

    var epoch: GroupEpoch { GroupEpoch(epochRecord?.epoch ?? 1) }

    var targetEpoch: GroupEpoch { GroupEpoch(targetRecord?.assignmentEpoch ?? 1) }

    /// From the log alone, so a new coordinator finds a stable group stable (KAFKA-19661).
    var state: GroupState {
        let isReady = topology != nil && topology?.epoch == epochRecord?.validatedTopologyEpoch
        return isEmpty || isReady ? progress : .notReady
    }

    var usage: GroupUsage {
        guard !isEmpty else {
            return .idle(since: ClusterTime(targetRecord?.assignmentTimestamp ?? .min))
        }
        return .consuming(topics: topology.map { Set($0.readers.keys) }, isSettled: true)
    }

    func resource(for partition: Committer.Partition) -> StreamsTask? {
        topology?.readers[partition.topic].map {
            let id = TaskID(subtopology: $0.subtopologyId, partition: partition.index)
            return StreamsTask(id: id, role: .active)
        }
    }

    /// Whether a member of `process` that has `assignment` must wait for another to give up the task.
    func isOwned(
        _ task: StreamsTask,
        byOthersThan assignment: TaskAssignment,
        of process: String
    ) -> Bool {
        let own = StreamsTask.Role.allCases.filter {
            assignment.epoch(ofOwning: StreamsTask(id: task.id, role: $0)) != nil
        }
        if processOwners[ProcessTask(process: process, task: task.id)] > own.count { return true }
        return task.role == .active && activeOwners[task.id] > (own.contains(.active) ? 1 : 0)
    }

    /// Names the endpoints' partitions; 0 without endpoints.
    ///
    /// Members only echo it. A hash, unlike a counter in memory, means the same after a failover.
    var endpointEpoch: Int32 {
        guard endpointHash != 0 else { return 0 }
        var hash = StableHash()
        hash.add(endpointHash)
        hash.add(UInt64(bitPattern: epochRecord?.metadataHash ?? 0))
        return max(1, Int32(hash.value >> 33))
    }
}
