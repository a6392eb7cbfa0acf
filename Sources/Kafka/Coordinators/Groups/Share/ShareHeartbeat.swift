import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// One ShareGroupHeartbeat: a member joins, stays or leaves.
///
/// It makes up to two writes. The first has the subscription and the intents to start its
/// partitions. The second has the member's assignment, computed from what is committed by then.
/// Nothing is revoked, because the partitions' leaders lock each record for one member.
struct ShareHeartbeat {
    /// The heartbeat intervals while partitions are starting.
    private static let pollInterval: (idle: Milliseconds, working: Milliseconds) = (100, 1_000)
    /// The minimum heartbeat interval while an assignment is postponed.
    private static let leastInterval: Milliseconds = 50

    private static var unreadableConfiguration: GroupRefusal {
        GroupRefusal(
            .coordinatorNotAvailable,
            "the group's configuration cannot be read at the moment; try again"
        )
    }

    let request: ShareGroupHeartbeatRequest
    let client: GroupClient
    let isMetadataInDoubt: Bool
    let token: ReplyToken
    unowned let groups: ShareGroups

    private var id: String { request.groupId }
    private var member: String { request.memberId }
    private var memberEpoch: GroupEpoch { GroupEpoch(request.memberEpoch) }
    private var isJoin: Bool { memberEpoch == 0 }

    func run(_ effects: inout GroupEffects, now: Uptime) {
        do throws(GroupRefusal) {
            if let message = invalidField { throw GroupRefusal(.invalidRequest, message) }
            guard isJoin || groups.context.names.contains(id) || groups.entries[id] != nil else {
                throw GroupRefusal(
                    groups.context.missingGroupError,
                    "no share group has this id; join again"
                )
            }
            let group = try groups.group(id, creating: isJoin)
            if request.unknownTaggedFields.contains(where: { $0.tag == PrivateTag.startOnly }) {
                return try start(group, &effects, now: now)
            }
            guard isJoin || group.members[member] != nil else {
                throw GroupRefusal(.unknownMemberId, "the group has no such member; join again")
            }
            guard request.memberEpoch < 0 else {
                return try subscribe(in: group, &effects, now: now)
            }
            var response = ShareGroupHeartbeatResponse()
            (response.memberId, response.memberEpoch) = (member, request.memberEpoch)
            commit(group.removal(of: [member]), respondingWith: response, now: now, &effects)
        } catch {
            reply(.init(error.code, error.message), &effects)
        }
    }

    private func reply(_ response: ShareGroupHeartbeatResponse, _ effects: inout GroupEffects) {
        effects.replies.append((token, .shareHeartbeat(response)))
    }

    private func commit(
        _ changes: [ShareChange],
        respondingWith response: ShareGroupHeartbeatResponse,
        now: Uptime,
        _ effects: inout GroupEffects
    ) {
        groups.commit(changes, of: id, now: now, &effects) { code, effects, _ in
            reply(code == .none ? response : .init(code), &effects)
        }
    }

    /// Starts the group in the named topics, for a worker that takes records without joining.
    private func start(
        _ group: ShareGroup,
        _ effects: inout GroupEffects,
        now: Uptime
    ) throws(GroupRefusal) {
        guard !isMetadataInDoubt else { throw Self.unreadableConfiguration }
        var changes = ShareStarts(group: group, image: groups.context.image(), groups: groups)
            .subscribed(to: Set(request.subscribedTopicNames ?? []).sorted())
        guard !changes.isEmpty else { return reply(ShareGroupHeartbeatResponse(), &effects) }
        try groups.checkMemory(for: changes, of: group)
        changes.append(.epoch(group.nextEpoch))
        commit(changes, respondingWith: ShareGroupHeartbeatResponse(), now: now, &effects)
    }

    // MARK: The subscription

    private func subscribe(
        in group: ShareGroup,
        _ effects: inout GroupEffects,
        now: Uptime
    ) throws(GroupRefusal) {
        try checkAdmission(to: group)
        groups.renewSession(of: member, in: id, now: now)
        let old = group.members[member]
        var new = old ?? ShareSubscription()
        new.rackId = request.rackId ?? old?.rackId
        (new.clientId, new.clientHost) = (client.clientID, client.host)
        if let names = request.subscribedTopicNames {
            new.subscribedTopicNames = Set(names).sorted()
        }

        let image = groups.context.image()
        let topics = TopicsVersion(image)
        var checksAll = groups.entries[id]?.checkedTopics != topics
        let isResubscribed = new.subscribedTopicNames != old?.subscribedTopicNames
        var names = Set(isResubscribed ? new.subscribedTopicNames : [])
        if checksAll {
            for (other, subscription) in group.members where other != member || !isResubscribed {
                names.formUnion(subscription.subscribedTopicNames)
            }
        }
        var changes = ShareStarts(group: group, image: image, groups: groups)
            .subscribed(to: names.sorted())
        // A start is final, and an old image may lack the topic or its `share.auto.offset.reset`.
        if isMetadataInDoubt,
            !changes.isEmpty
                || isResubscribed
                    && new.subscribedTopicNames.contains(where: { image.topic($0) == nil })
        {
            throw Self.unreadableConfiguration
        }
        if new != old { changes.append(.subscription(member: member, new)) }
        do {
            try groups.checkMemory(for: changes, of: group)
        } catch {
            // A member that asks for nothing new goes on with the partitions that it has.
            guard new == old else { throw error }
            (changes, checksAll) = ([], false)
        }
        if isResubscribed { changes.append(.epoch(group.nextEpoch)) }
        groups.commit(changes, of: id, now: now, &effects) { [checksAll] code, effects, now in
            guard code == .none, let entry = groups.entries[id] else {
                return reply(.init(code == .none ? .coordinatorNotAvailable : code), &effects)
            }
            if checksAll { entry.checkedTopics = topics }
            assign(in: entry, &effects, now: now)
        }
    }

    /// Accepts a join if the group is not full, and a heartbeat in the member's current or previous
    /// epoch.
    private func checkAdmission(to group: ShareGroup) throws(GroupRefusal) {
        guard group.members[member] != nil else {
            let maxSize = groups.configuration(of: id).maxSize
            guard group.members.count >= maxSize else { return }
            throw GroupRefusal(
                .groupMaxSizeReached,
                "the group has \(maxSize) members; raise group.share.max.size"
            )
        }
        let known = group.assignments[member] ?? ShareAssignment()
        guard ![0, known.epoch, known.previousEpoch].contains(memberEpoch) else { return }
        throw GroupRefusal(
            .fencedMemberEpoch,
            "the member is in epoch \(known.epoch), not \(request.memberEpoch); join again"
        )
    }

    // MARK: The assignment

    private func assign(in entry: ShareGroups.Entry, _ effects: inout GroupEffects, now: Uptime) {
        let (group, image) = (entry.group, groups.context.image())
        let timers = groups.configuration(of: id).timers
        var interval = Milliseconds(timers.heartbeatInterval)
        var target = entry.target ?? Self.target(of: group, after: nil, image, now: now)
        if target.epoch != group.epoch || target.topics != TopicsVersion(image) {
            let delay = target.computedAt + Milliseconds(timers.assignmentInterval) - now
            if delay > 0, target.members.values.contains(where: { !$0.isEmpty }) {
                interval = min(interval, max(delay, Self.leastInterval))
            } else {
                target = Self.target(of: group, after: target, image, now: now)
            }
        }
        entry.target = target

        let old = group.assignments[member] ?? ShareAssignment()
        var new = old
        new.partitions = target.members[member] ?? [:]
        if target.epoch != group.epoch {
            new.partitions = stillValid(new.partitions, in: group, image)
        }
        new.epoch = max(old.epoch, target.epoch, 1)
        var changes: [ShareChange] = []
        // Only a new epoch reveals that a member has missed a response.
        if new.epoch == old.epoch && new.partitions != old.partitions {
            new.epoch = group.nextEpoch
            changes.append(.epoch(new.epoch))
        }
        if new != old {
            new.previousEpoch = memberEpoch
            changes.append(.assignment(member: member, new))
        }
        if group.pendingCount > 0 {
            interval = min(
                interval,
                new.partitions.isEmpty ? Self.pollInterval.idle : Self.pollInterval.working
            )
        }
        do {
            try groups.checkMemory(for: changes, of: group)
        } catch {
            return reply(.init(error.code, error.message), &effects)
        }
        commit(changes, respondingWith: response(new, interval: interval), now: now, &effects)
    }

    /// The part of an outdated target that is still subscribed to and started.
    private func stillValid(
        _ partitions: PartitionSet,
        in group: ShareGroup,
        _ image: MetadataImage
    ) -> PartitionSet {
        var valid = PartitionSet()
        for topic in (group.members[member]?.subscribedTopicNames ?? []).compactMap({
            image.topic($0)?.id
        }) {
            let started = partitions[topic]?.filter {
                group.topics[topic]?.partitions[$0]?.stage == .started
            }
            if started?.isEmpty == false { valid[topic] = started }
        }
        return valid
    }

    private static func target(
        of group: ShareGroup,
        after previous: ShareGroups.Target?,
        _ image: MetadataImage,
        now: Uptime
    ) -> ShareGroups.Target {
        let members = group.members.sorted { $0.key < $1.key }.map { id, subscription in
            AssignmentInput.Member(
                id: id,
                topics: subscription.subscribedTopicNames.compactMap { image.topic($0)?.id },
                current: previous?.members[id] ?? group.assignments[id]?.partitions ?? [:]
            )
        }
        let shares = ShareAssignor.assign(group.topics.mapValues(\.started), to: members)
        return ShareGroups.Target(
            epoch: group.epoch,
            topics: TopicsVersion(image),
            computedAt: now,
            members: Dictionary(uniqueKeysWithValues: zip(members.map(\.id), shares))
        )
    }

    private func response(
        _ given: ShareAssignment,
        interval: Milliseconds
    ) -> ShareGroupHeartbeatResponse {
        var response = ShareGroupHeartbeatResponse()
        (response.memberId, response.memberEpoch) = (member, given.epoch.rawValue)
        response.heartbeatIntervalMs = Int32(interval.rawValue)
        // Clients send their subscription again after an error.
        guard memberEpoch != given.epoch || request.subscribedTopicNames != nil else {
            return response
        }
        var assignment = ShareGroupHeartbeatResponse.Assignment()
        assignment.topicPartitions = given.partitions.sortedByTopic.map { topic, indexes in
            var entry = ShareGroupHeartbeatResponse.TopicPartitions()
            (entry.topicId, entry.partitions) = (topic, indexes)
            return entry
        }
        response.assignment = assignment
        return response
    }

    private var invalidField: String? {
        let topics = request.subscribedTopicNames ?? []
        if member.isEmpty { return "the member id must not be empty" }
        if id.isEmpty { return "the group id must not be empty" }
        if request.rackId == "" { return "the rack id must be null or not empty" }
        if request.memberEpoch < -1 { return "the member epoch must be -1 or more" }
        if isJoin && topics.isEmpty { return "a member that joins must name its subscribed topics" }
        let limit = GroupRecords.maxNameBytes
        if ([member, request.rackId ?? "", client.clientID] + topics).contains(where: {
            $0.wireByteCount > limit
        }) {
            return "an id or topic name has more than \(limit) bytes"
        }
        let total = ConsumerGroupSettings.maxSubscriptionBytes
        guard topics.reduce(0, { $0 + $1.wireByteCount }) > total else { return nil }
        return "the topic names have more than \(total) bytes; subscribe to fewer"
    }
}

extension ShareGroupHeartbeatResponse {
    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.init()
        (errorCode, errorMessage) = (code.rawValue, message)
    }
}

extension PrivateTag {
    /// Empty in a ShareGroupHeartbeat request of epoch 0; from feature level 6 on.
    ///
    /// The group starts in the request's topics, and gets no member.
    package static let startOnly: UInt32 = 10_147
}
