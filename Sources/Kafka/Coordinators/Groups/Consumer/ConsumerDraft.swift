import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// One decision on a consumer group.
struct ConsumerDraft: GroupDraft {
    private(set) var group: ConsumerGroup
    private(set) var changes: [ConsumerChange] = []
    let image: MetadataImage
    /// With the group's own configuration applied.
    let settings: ConsumerGroupSettings
    /// Whether a change so far needs another target assignment.
    private var invalidatesTarget = false

    init(_ group: ConsumerGroup, image: MetadataImage, settings: ConsumerGroupSettings) {
        self.group = group
        self.image = image
        self.settings = settings.overridden(for: group.id, in: image)
    }

    var assignmentInterval: Int32 { settings.assignmentInterval }

    private mutating func apply(_ change: ConsumerChange) {
        group.apply(change)
        changes.append(change)
    }

    // MARK: Members

    /// Checks that the group may have `member`, which takes the place of the same instance.
    func checkSize(admitting member: String, instance: String?) throws(GroupRefusal) {
        let isKnown =
            group.members[member] != nil || instance.flatMap { group.instances[$0] } != nil
        guard isKnown || group.members.count < settings.maxSize else { throw .full(settings) }
    }

    /// Gives a static member's subscription and partitions to its successor, in epoch 0.
    mutating func replace(_ old: String, with new: String) throws(GroupRefusal) {
        guard old == new || group.members[new] == nil else { throw .memberIDTaken }
        let assignment = group.assignment(of: old).inherited
        if old != new {
            let (subscription, target) = (group.members[old], group.targets[old])
            erase(old)
            apply(.subscription(member: new, subscription))
            apply(.target(member: new, target ?? [:]))
        }
        apply(.assignment(member: new, assignment))
    }

    /// Keeps the partitions of a static member that leaves, until its session ends.
    mutating func pause(_ member: String) {
        let old = group.assignment(of: member)
        if old.paused != old { apply(.assignment(member: member, old.paused)) }
    }

    mutating func remove(_ members: [String], clusterTime: ClusterTime) {
        guard !members.isEmpty else { return }
        for member in members {
            let pattern = group.members[member]?.pattern
            erase(member)
            dropIfUnused(pattern)
        }
        invalidatesTarget = true
        updateEpoch(checksTopics: true)
        // The empty target's time is when the retention of the group's offsets begins.
        if group.members.isEmpty { computeTarget(clusterTime: clusterTime) }
    }

    private mutating func erase(_ member: String) {
        apply(.assignment(member: member, nil))
        apply(.target(member: member, nil))
        apply(.subscription(member: member, nil))
    }

    // MARK: Subscriptions

    /// Adds or updates a member, and returns whether its topics or its pattern changed.
    mutating func subscribe(_ member: String, as new: MemberSubscription) -> Bool {
        let old = group.members[member]
        guard old != new else { return false }
        let assignor = group.assignor(among: settings.assignors)
        apply(.subscription(member: member, new))
        dropIfUnused(old?.pattern)
        let hasOtherNames = old?.subscribedTopicNames ?? [] != new.subscribedTopicNames
        let hasOtherPattern = old?.pattern != new.pattern
        // The resolution of a new pattern raises the epoch later.
        let isResolved = new.pattern.map { group.resolvedPatterns[$0] != nil } ?? true
        if hasOtherNames || (hasOtherPattern && isResolved)
            || assignor != group.assignor(among: settings.assignors)
        {
            invalidatesTarget = true
        }
        return hasOtherNames || hasOtherPattern
    }

    private mutating func dropIfUnused(_ pattern: String?) {
        guard let pattern, group.patterns[pattern] == 0, group.resolvedPatterns[pattern] != nil
        else { return }
        apply(.pattern(pattern, nil))
    }

    /// Records the sorted topics that a pattern matches, if a member still uses it.
    mutating func resolve(_ pattern: String, to topics: [String], clusterTime: ClusterTime) {
        guard group.patterns[pattern] > 0, group.resolvedPatterns[pattern]?.topics != topics else {
            return
        }
        var value = ConsumerGroupRegularExpressionValue()
        (value.topics, value.timestamp) = (topics, clusterTime.rawValue)
        apply(.pattern(pattern, value))
        invalidatesTarget = true
    }

    // MARK: Assignments

    mutating func updateEpoch(checksTopics: Bool) {
        guard invalidatesTarget || checksTopics else { return }
        var value = ConsumerGroupMetadataValue()
        value.metadataHash = group.metadataHash(in: image)
        guard invalidatesTarget || value.metadataHash != group.epochRecord?.metadataHash ?? 0 else {
            return
        }
        value.epoch = group.nextEpoch.rawValue
        apply(.epoch(value))
        invalidatesTarget = false
    }

    mutating func computeTarget(clusterTime: ClusterTime) {
        var counts: [KafkaUUID: Int32] = [:]
        for name in group.subscribedTopics {
            if let topic = image.topic(name) { counts[topic.id] = Int32(topic.partitions.count) }
        }
        let members = group.members.all.sorted { $0.key < $1.key }.map { id, subscription in
            AssignmentInput.Member(
                id: id,
                instanceID: subscription.instanceId,
                topics: Array(group.topicIDs(of: subscription, in: image)),
                current: group.targets[id] ?? [:]
            )
        }
        let targets = group.assignor(among: settings.assignors)
            .assign(AssignmentInput(members: members, partitionCounts: counts))
        for member in members where targets[member.id] != group.targets[member.id] {
            apply(.target(member: member.id, targets[member.id]))
        }
        var value = ConsumerGroupTargetAssignmentMetadataValue()
        value.assignmentEpoch = group.epoch.rawValue
        value.assignmentTimestamp = clusterTime.rawValue
        apply(.targetEpoch(value))
    }

    /// Moves a member one step towards its target; `reported` is what it says it owns.
    mutating func reconcile(_ member: String, reported: [PartitionID]?, resubscribed: Bool) {
        let old = group.assignment(of: member)
        guard resubscribed || !old.isReconciled(to: group.targetEpoch),
            let subscription = group.members[member]
        else { return }
        let topics = group.topicIDs(of: subscription, in: image)
        let new = old.reconciled(
            to: PartitionAssignment.Target(
                epoch: group.targetEpoch,
                resources: PartitionID.all(in: group.targets[member] ?? [:]),
                isSubscribed: { topics.contains($0.topic) },
                isOwnedByOthers: { [group] in group.isOwned($0, byOthersThan: old) }
            ),
            reported: reported
        )
        if new != old { apply(.assignment(member: member, new)) }
    }
}

extension GroupRefusal {
    static func full(_ settings: ConsumerGroupSettings) -> GroupRefusal {
        GroupRefusal(
            .groupMaxSizeReached,
            "the group has \(settings.maxSize) members; raise group.consumer.max.size"
        )
    }
}
