import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// One decision on a streams group.
struct StreamsDraft: GroupDraft {
    private(set) var group: StreamsGroup
    private(set) var changes: [StreamsChange] = []
    /// The layout of the group's topology in `image`.
    private(set) var layout: TopologyLayout?
    private(set) var offsets: TaskOffsets
    let image: MetadataImage
    let configuration: StreamsGroupConfiguration
    /// Whether a change so far needs another target assignment.
    private var invalidatesTarget = false

    init(
        _ group: StreamsGroup,
        layout: TopologyLayout?,
        offsets: TaskOffsets,
        image: MetadataImage,
        configuration: StreamsGroupConfiguration
    ) {
        self.group = group
        self.layout = layout
        self.offsets = offsets
        self.image = image
        self.configuration = configuration
    }

    var assignmentInterval: Int32 { configuration.timers.assignmentInterval }

    private mutating func apply(_ change: StreamsChange) {
        group.apply(change)
        changes.append(change)
    }

    // MARK: Members

    /// Takes the topology of a joining member, unless it is stale; only an empty group's can change.
    mutating func adopt(_ topology: StreamsTopology) throws(GroupRefusal) {
        if let current = group.topology {
            guard topology.epoch >= current.epoch, topology.record != current.record else { return }
            guard group.isEmpty else {
                throw GroupRefusal(
                    .invalidRequest,
                    "the group's members run another topology; stop them all first"
                )
            }
        }
        apply(.topology(topology))
        layout = TopologyLayout(topology, in: image)
        invalidatesTarget = true
    }

    /// Adds or updates a member.
    mutating func update(_ id: String, to member: StreamsMember) throws(GroupRefusal) {
        if let old = group.members[id] {
            guard old != member else { return }
            // Its tasks would move to a process that may have them already.
            guard old.processId == member.processId else {
                throw GroupRefusal(
                    .invalidRequest,
                    "a member cannot change its process id; join with a new member id"
                )
            }
            let tags = configuration.rackAwareTags
            if old.values(ofTags: tags) != member.values(ofTags: tags) { invalidatesTarget = true }
        } else {
            guard group.members.count < configuration.maxSize else {
                throw GroupRefusal(
                    .groupMaxSizeReached,
                    "the group has \(configuration.maxSize) members; raise group.streams.max.size"
                )
            }
            invalidatesTarget = true
        }
        apply(.member(id, member))
    }

    /// Gives the place of a static member that has left to its successor, which runs in `process`.
    ///
    /// In the same process it keeps the tasks. Another process may have their standbys, so there it
    /// gets them as any member does.
    mutating func replace(
        _ old: String,
        with new: String,
        in process: String?
    ) throws(GroupRefusal) {
        guard old == new || group.members[new] == nil else { throw .memberIDTaken }
        var (member, assignment) = (try group.member(old), group.assignment(of: old).inherited)
        if let process, process != member.processId {
            (member.processId, assignment.assigned) = (process, [:])
            invalidatesTarget = true
        }
        let target = group.targets[old]
        if old != new { erase(old) }
        apply(.member(new, member))
        if let target { apply(.target(member: new, target)) }
        apply(.assignment(member: new, assignment))
    }

    /// Keeps the tasks of a static member that leaves, until its session ends.
    mutating func pause(_ member: String) {
        let old = group.assignment(of: member)
        if old.paused != old { apply(.assignment(member: member, old.paused)) }
    }

    mutating func noteOffsets(in request: StreamsGroupHeartbeatRequest) {
        if let layout { offsets.update(from: request, in: group, layout) }
    }

    mutating func remove(_ members: [String], clusterTime: ClusterTime) {
        guard !members.isEmpty else { return }
        for member in members { erase(member) }
        invalidatesTarget = true
        updateEpoch(checksTopics: true)
        // The empty target's time is when the retention of the group's offsets begins.
        if group.isEmpty { computeTarget(clusterTime: clusterTime) }
    }

    private mutating func erase(_ member: String) {
        apply(.assignment(member: member, nil))
        apply(.target(member: member, nil))
        apply(.member(member, nil))
    }

    /// The request stands until the group is empty.
    mutating func requestShutdown(by member: String) {
        guard var value = group.epochRecord, value.shutdownRequester == nil else { return }
        value.shutdownRequester = member
        apply(.epoch(value))
    }

    // MARK: Assignments

    /// Always checks the topics: the layout has their hash.
    mutating func updateEpoch(checksTopics: Bool) {
        var value = StreamsGroupMetadataValue()
        value.epoch = group.epoch.rawValue
        value.metadataHash = layout?.metadataHash ?? 0
        if let layout, layout.isReady { value.validatedTopologyEpoch = layout.topology.epoch }
        value.lastAssignmentConfigs = assignmentConfigs
        if !group.isEmpty, let old = group.epochRecord {
            value.unknownTaggedFields = old.unknownTaggedFields
        }
        guard invalidatesTarget || value != group.epochRecord else { return }
        value.epoch = group.nextEpoch.rawValue
        apply(.epoch(value))
        invalidatesTarget = false
    }

    /// The configuration that the target depends on, under Kafka's names.
    private var assignmentConfigs: [StreamsGroupMetadataValue.LastAssignmentConfig] {
        let values = [
            ("num.standby.replicas", String(configuration.standbyReplicas)),
            ("rack.aware.assignment.tags", configuration.rackAwareTags.joined(separator: ",")),
        ]
        return values.filter { !$0.1.isEmpty }.map { key, value in
            var config = StreamsGroupMetadataValue.LastAssignmentConfig()
            (config.key, config.value) = (key, value)
            return config
        }
    }

    /// Assigns nothing while the topology is not ready.
    mutating func computeTarget(clusterTime: ClusterTime) {
        let members = group.members.all.sorted { $0.key < $1.key }.map { id, member in
            TaskAssignor.Member(
                id: id,
                process: member.processId,
                previous: group.targets[id] ?? [],
                stored: offsets[id].positions,
                tags: member.values(ofTags: configuration.rackAwareTags)
            )
        }
        var subtopologies: [TaskAssignor.Subtopology] = []
        if let layout, layout.isReady {
            subtopologies = layout.topology.record.subtopologies.map {
                TaskAssignor.Subtopology(
                    id: $0.subtopologyId,
                    taskCount: layout.taskCounts[$0.subtopologyId] ?? 0,
                    isStateful: !$0.stateChangelogTopics.isEmpty
                )
            }
        }
        let targets = TaskAssignor.assign(
            subtopologies,
            to: members,
            standbys: configuration.standbyReplicas
        )
        for member in members where targets[member.id] != group.targets[member.id] {
            apply(.target(member: member.id, targets[member.id]))
        }
        var value = StreamsGroupTargetAssignmentMetadataValue()
        value.assignmentEpoch = group.epoch.rawValue
        value.assignmentTimestamp = clusterTime.rawValue
        apply(.targetEpoch(value))
    }

    /// Moves a member one step towards its target; `reported` is what it says it owns.
    mutating func reconcile(_ member: String, reported: [StreamsTask]?) {
        let old = group.assignment(of: member)
        guard !old.isReconciled(to: group.targetEpoch),
            let process = group.members[member]?.processId
        else { return }
        let new = old.reconciled(
            to: TaskAssignment.Target(
                epoch: group.targetEpoch,
                resources: Array(group.targets[member] ?? []),
                isOwnedByOthers: { [group] in group.isOwned($0, byOthersThan: old, of: process) }
            ),
            reported: reported
        )
        if new != old { apply(.assignment(member: member, new)) }
    }
}
