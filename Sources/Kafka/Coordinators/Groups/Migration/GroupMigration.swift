import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

/// Converts a group between the classic and the consumer protocol, in one atomic write.
struct GroupMigration {
    /// The log's batch size limit, less the records' own headers.
    private static let maxWriteBytes = 12 << 20
    /// Assignors whose assignments carry no user data that a member needs.
    private static let standardAssignors = ["range", "roundrobin", "sticky", "cooperative-sticky"]

    unowned let context: GroupContext
    let classicGroups: ClassicGroups

    private static func isAtomic(_ records: [CoordinatorRecord]) -> Bool {
        records.reduce(0) { $0 + 16 + $1.byteCount } <= maxWriteBytes
    }

    // MARK: Upgrade

    /// Replaces a classic group with a consumer group of the same members; an empty one with none.
    func upgrade(
        _ classic: ClassicGroup,
        adding newMembers: Int,
        _ effects: inout GroupEffects,
        then completion: @escaping GroupContext.Writes.Completion
    ) throws(GroupRefusal) {
        let id = classic.id
        var records = [GroupRecords.groupRemoved(id)]
        if !classic.isEmpty {
            let settings = context.settings.consumer
            guard settings.migrationPolicy.allowsUpgrade else {
                throw Self.refusal("group.consumer.migration.policy forbids it")
            }
            guard classic.members.count + newMembers <= settings.maxSize else {
                throw .full(settings)
            }
            records += try converted(classic).records
            guard Self.isAtomic(records) else { throw Self.refusal("its members are too large") }
            CoverageMark.groupUpgraded.hit()
        }
        // From here on the classic group writes nothing, which would follow its tombstone.
        classicGroups.revert(classic, failingWith: .rebalanceInProgress, &effects)
        context.decisions.write(records, of: id, &effects) { code, effects, now in
            // A write that timed out may have been replayed anyway.
            classicGroups.removeIfDeleted(id)
            classicGroups.resume(id, now: now, &effects)
            completion(code, &effects, now)
        }
    }

    private static func refusal(_ reason: String) -> GroupRefusal {
        GroupRefusal(
            .groupIdNotFound,
            "the classic group cannot become a consumer group while it has members: \(reason); "
                + "stop them first, or use group.protocol=classic"
        )
    }

    private func converted(_ classic: ClassicGroup) throws(GroupRefusal) -> ConsumerGroup {
        guard classic.protocolType == ConsumerProtocol.type else {
            throw Self.refusal("they are not consumers")
        }
        let image = context.image()
        let epoch = GroupEpoch(max(1, min(classic.generation.rawValue, .max - 1)))
        var group = ConsumerGroup(id: classic.id)
        var claims: [(member: String, partitions: [PartitionID])] = []
        var assigned: Set<PartitionID> = []
        for member in classic.members {
            let (subscription, partitions) = try embedded(in: member, of: classic, image)
            guard assigned.isDisjoint(with: partitions) else {
                throw Self.refusal("their assignor gives a partition to several of them")
            }
            assigned.formUnion(partitions)
            claims.append((member.id, subscription.owned(in: image)))
            var assignment = PartitionAssignment(epoch: epoch, previousEpoch: epoch)
            for partition in partitions { assignment.assigned[partition] = epoch }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .upgradeForgetsOwners { assignment.assigned = [:] }
            #endif
            let target = PartitionSet(uniqueKeysWithValues: partitions.byTopic.map { ($0, $1) })
            group.apply(.subscription(member: member.id, MemberSubscription(member, subscription)))
            group.apply(.target(member: member.id, target))
            group.apply(.assignment(member: member.id, assignment))
        }
        // A cooperative member may still hold what its last assignment took from it.
        for (member, partitions) in claims {
            var assignment = group.assignment(of: member)
            for partition in partitions where !assigned.contains(partition) {
                assignment.revoking[partition] = epoch
                assignment.state = .unrevoked
            }
            group.apply(.assignment(member: member, assignment))
        }
        let subscribed = group.subscribedTopics.reduce(0) {
            $0 + (image.topic($1)?.partitions.count ?? 0)
        }
        let isSettled = classic.state == .stable && assigned.count == subscribed
        var groupEpoch = ConsumerGroupMetadataValue()
        groupEpoch.epoch = isSettled ? epoch.rawValue : epoch.rawValue + 1
        groupEpoch.metadataHash = group.metadataHash(in: image)
        group.apply(.epoch(groupEpoch))
        var targetEpoch = ConsumerGroupTargetAssignmentMetadataValue()
        targetEpoch.assignmentEpoch = epoch.rawValue
        group.apply(.targetEpoch(targetEpoch))
        return group
    }

    private func embedded(
        in member: ClassicMember,
        of classic: ClassicGroup,
        _ image: MetadataImage
    ) throws(GroupRefusal) -> (ConsumerProtocolSubscription, Set<PartitionID>) {
        // A member that joined during a rebalance may not know the last generation's protocol.
        let chosen = member.protocols.first { $0.name == classic.protocolName }
        guard let entry = chosen ?? member.protocols.first,
            let subscription = ConsumerProtocol.subscription(entry.metadata),
            let assignment = ConsumerProtocol.assignment(member.assignment)
        else { throw Self.refusal("a subscription or an assignment is malformed") }
        guard assignment.userData?.isEmpty ?? true || Self.standardAssignors.contains(entry.name)
        else { throw Self.refusal("the user data of their custom assignor would be lost") }
        let topics = assignment.assignedPartitions.map { (name: $0.topic, indexes: $0.partitions) }
        return (subscription, Set(ConsumerProtocol.partitions(topics, in: image)))
    }

    // MARK: Downgrade

    /// Deletes an empty group, so that a classic one can have its id and its offsets.
    func removeEmpty(
        _ group: any ReconciledGroup,
        for caller: Caller,
        _ effects: inout GroupEffects,
        then completion: @escaping DecisionQueue.Decision
    ) {
        context.decisions.write(group.tombstones, of: group.id, &effects) { code, effects, now in
            if code == .none { completion(&effects, now) } else { caller.fail(code, &effects) }
        }
    }

    /// Makes a classic group of a consumer group that has only classic members left.
    func downgradeIfAllClassic(_ group: ConsumerGroup, _ effects: inout GroupEffects) {
        let id = group.id
        guard !group.members.isEmpty, group.classicMemberCount == group.members.count,
            context.settings.consumer.migrationPolicy.allowsDowngrade,
            group.members.count <= context.settings.options.maxGroupSize,
            !context.decisions.isWriting(id),
            let value = classicRecord(of: group)
        else { return }
        let records =
            group.tombstones + [GroupRecords.group(id, value, level: context.featureLevel)]
        guard Self.isAtomic(records) else { return }
        CoverageMark.groupDowngraded.hit()
        context.decisions.write(records, of: id, &effects) { _, effects, now in
            classicGroups.resume(id, now: now, &effects)
        }
    }

    /// The record names no leader, which makes whoever loads it start a rebalance.
    private func classicRecord(of group: ConsumerGroup) -> GroupMetadataValue? {
        // A classic group has one generation and fences the members of any other, so the downgrade
        // waits until all have reached the same epoch.
        let epochs = Set(group.members.all.keys.map { group.assignment(of: $0).epoch })
        guard epochs.count == 1, let epoch = epochs.first,
            let name = group.commonClassicProtocols.first
        else { return nil }
        let image = context.image()
        var value = GroupMetadataValue()
        value.protocolType = ConsumerProtocol.type
        value.protocol = name
        value.leader = nil
        value.currentStateTimestamp = context.clusterTime().rawValue
        // The members can still commit before they join again.
        value.generation = epoch.rawValue
        value.members = group.members.all.sorted { $0.key < $1.key }.map { id, subscription in
            var entry = GroupMetadataValue.MemberMetadata()
            entry.memberId = id
            entry.groupInstanceId = subscription.instanceId
            entry.clientId = subscription.clientId
            entry.clientHost = subscription.clientHost
            entry.rebalanceTimeout = subscription.rebalanceTimeoutMs
            entry.sessionTimeout = subscription.classicMemberMetadata?.sessionTimeoutMs ?? 0
            entry.subscription =
                subscription.classicProtocols.first { $0.name == name }?.metadata ?? ByteSlice()
            entry.assignment = ConsumerProtocol.assignment(
                of: group.assignment(of: id).assigned.keys,
                matching: entry.subscription,
                in: image
            )
            return entry
        }
        return value
    }
}

extension ConsumerGroup {
    /// The protocols that every classic member knows, in the order of the one with the least id.
    var commonClassicProtocols: [String] {
        let classic = members.all.filter(\.value.isClassic)
        let first = classic.min { $0.key < $1.key }?.value.classicProtocols ?? []
        return first.map(\.name).filter(allClassicMembersSupport)
    }
}

extension ConsumerGroupMemberMetadataValue {
    /// The subscription of a member that speaks the classic protocol.
    init(_ member: ClassicMember, _ embedded: ConsumerProtocolSubscription) {
        self = .blank
        instanceId = member.instanceID
        rackId = embedded.rackId == "" ? nil : embedded.rackId
        (clientId, clientHost) = (member.clientID, member.clientHost)
        subscribedTopicNames = Set(embedded.topics).sorted()
        rebalanceTimeoutMs = Int32(clamping: member.rebalanceTimeout.rawValue)
        var classic = ClassicMemberMetadata()
        classic.sessionTimeoutMs = Int32(clamping: member.sessionTimeout.rawValue)
        classic.supportedProtocols = member.protocols.map { name, metadata in
            var entry = ClassicProtocol()
            (entry.name, entry.metadata) = (name, metadata)
            return entry
        }
        classicMemberMetadata = classic
    }
}
