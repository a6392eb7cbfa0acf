import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Patterns
import Platform

/// One ConsumerGroupHeartbeat: a member joins, reports what it owns, or leaves.
struct ConsumerHeartbeat {
    /// The heartbeat interval while a member's pattern is being resolved.
    private static let patternPollInterval: Milliseconds = 500
    /// The minimum heartbeat interval while an assignment is postponed.
    private static let leastInterval: Milliseconds = 50

    let request: ConsumerGroupHeartbeatRequest
    let client: GroupClient
    let caller: Caller
    unowned let groups: ConsumerGroups

    private var memberEpoch: GroupEpoch { GroupEpoch(request.memberEpoch) }
    private var isJoin: Bool { memberEpoch == 0 }

    func run(_ effects: inout GroupEffects, now: Uptime) {
        do {
            try decide(&effects, now: now)
        } catch {
            let response = ConsumerGroupHeartbeatResponse(error.code, error.message)
            effects.replies.append((caller.token, .consumerHeartbeat(response)))
        }
    }

    private func decide(_ effects: inout GroupEffects, now: Uptime) throws(GroupRefusal) {
        try validate()
        let id = request.groupId
        if groups[id] == nil {
            guard isJoin else {
                throw GroupRefusal(
                    groups.context.missingGroupError,
                    "no consumer group has this id; join again"
                )
            }
            if let classic = groups.migration.classicGroups[id] {
                return try upgrade(classic, &effects)
            }
            try groups.checkNew(id)
        }
        if request.memberEpoch < 0 {
            try leave(&effects, now: now)
        } else {
            try update(&effects, now: now)
        }
    }

    /// Converts the classic group, and then runs again.
    private func upgrade(
        _ classic: ClassicGroup,
        _ effects: inout GroupEffects
    ) throws(GroupRefusal) {
        let replaces = request.instanceId.flatMap { classic.member(instance: $0) } != nil
        try groups.migration.upgrade(classic, adding: replaces ? 0 : 1, &effects) {
            code,
            effects,
            now in
            groups.startSessions(of: request.groupId, now: now)
            if code == .none { run(&effects, now: now) } else { caller.fail(code, &effects) }
        }
    }

    private func leave(_ effects: inout GroupEffects, now: Uptime) throws(GroupRefusal) {
        var draft = groups.draft(of: request.groupId)
        let member = try draft.group.identify(request.memberId, instance: request.instanceId)
        if memberEpoch == PartitionAssignment.pausedEpoch {
            draft.pause(member)
        } else {
            draft.remove([member], clusterTime: groups.context.clusterTime())
        }
        var response = ConsumerGroupHeartbeatResponse()
        (response.memberId, response.memberEpoch) = (member, request.memberEpoch)
        groups.commit(draft, for: caller, now: now, &effects) { [response] effects, _ in
            effects.replies.append((caller.token, .consumerHeartbeat(response)))
        }
    }

    private func update(_ effects: inout GroupEffects, now: Uptime) throws(GroupRefusal) {
        var draft = groups.draft(of: request.groupId)
        let reported = request.topicPartitions?.flatMap { topic in
            topic.partitions.map { PartitionID(topic: topic.topicId, index: $0) }
        }
        let member: String
        if isJoin {
            member = try admit(to: &draft)
        } else {
            member = try draft.group.identify(request.memberId, instance: request.instanceId)
            try draft.group.assignment(of: member)
                .checkEpoch(memberEpoch, reported: reported)
        }
        groups.renewSession(of: member, in: request.groupId, now: now)
        let before = draft.group.assignment(of: member)
        let subscription = subscription(from: draft.group.members[member])
        let resubscribed = draft.subscribe(member, as: subscription)
        guard !resubscribed || draft.group.patterns.elements.count <= Self.maxPatterns else {
            throw GroupRefusal(
                .invalidRequest,
                "the members of a group may use \(Self.maxPatterns) different patterns; share one"
            )
        }
        try groups.checkMemory(for: draft)
        let delay = groups.updateTarget(&draft, now: now)
        // A member that omits assigned partitions may be about to take them: librdkafka does so
        // while it looks up a topic's id. Such a report confirms no revocation.
        let omitted = reported.map { Set(before.assigned.keys).subtracting($0) } ?? []
        let isComplete = isJoin || omitted.allSatisfy { draft.image.topic($0.topic) == nil }
        draft.reconcile(member, reported: isComplete ? reported : nil, resubscribed: resubscribed)

        var response = response(
            to: member,
            reported: reported,
            before: before,
            after: draft.group.assignment(of: member)
        )
        // A member that waits for the coordinator's own work comes back when that is done.
        var interval = Milliseconds(draft.settings.heartbeatInterval)
        if let delay { interval = min(interval, max(delay, Self.leastInterval)) }
        if let pattern = subscription.pattern, draft.group.resolvedPatterns[pattern] == nil {
            interval = min(interval, Self.patternPollInterval)
        }
        response.heartbeatIntervalMs = Int32(interval.rawValue)
        groups.commit(draft, for: caller, now: now, &effects) { [response] effects, now in
            groups.renewSession(of: member, in: request.groupId, now: now)
            if let pattern = subscription.pattern, let topics = client.topics {
                groups.note(topics, for: pattern, in: request.groupId)
            }
            effects.replies.append((caller.token, .consumerHeartbeat(response)))
        }
    }

    private static var maxPatterns: Int { ConsumerGroupSettings.maxPatterns }

    /// Returns the id of a member that joins; a static one takes the place of its predecessor.
    private func admit(to draft: inout ConsumerDraft) throws(GroupRefusal) -> String {
        let member = request.memberId.isEmpty ? groups.context.memberSuffix() : request.memberId
        try draft.checkSize(admitting: member, instance: request.instanceId)
        if let old = try draft.group.predecessor(of: member, instance: request.instanceId) {
            try draft.replace(old, with: member)
        }
        return member
    }

    /// A null field is unchanged, except in a join, which sends all fields.
    private func subscription(from old: MemberSubscription?) -> MemberSubscription {
        var new = isJoin ? .blank : old ?? .blank
        new.instanceId = request.instanceId ?? old?.instanceId
        if let rack = request.rackId { new.rackId = rack }
        if request.rebalanceTimeoutMs != -1 { new.rebalanceTimeoutMs = request.rebalanceTimeoutMs }
        if let assignor = request.serverAssignor { new.serverAssignor = assignor }
        if let names = request.subscribedTopicNames {
            new.subscribedTopicNames = Set(names).sorted()
        }
        if let pattern = request.subscribedTopicRegex { new.subscribedTopicRegex = pattern }
        (new.clientId, new.clientHost) = (client.clientID, client.host)
        new.classicMemberMetadata = nil
        return new
    }

    private func response(
        to member: String,
        reported: [PartitionID]?,
        before: PartitionAssignment,
        after: PartitionAssignment
    ) -> ConsumerGroupHeartbeatResponse {
        var response = ConsumerGroupHeartbeatResponse()
        (response.memberId, response.memberEpoch) = (member, after.epoch.rawValue)
        // Java's client sends every field after an error, when it may have missed an assignment.
        let isFull =
            request.rebalanceTimeoutMs != -1 && request.topicPartitions != nil
            && (request.subscribedTopicNames != nil || request.subscribedTopicRegex != nil)
        let isChanged = memberEpoch != before.epoch || before.assigned != after.assigned
        // librdkafka gives no sign of a response that it missed, and an assignment can change within
        // an epoch. Only a member that reports its assignment certainly knows it.
        let mayHaveMissed =
            reported.map { Set($0) != Set(after.assigned.keys) }
            ?? !(after.assigned.isEmpty && after.revoking.isEmpty)
        guard isFull || isChanged || mayHaveMissed else { return response }
        var assignment = ConsumerGroupHeartbeatResponse.Assignment()
        assignment.topicPartitions = after.assigned.keys.byTopic.map { topic, indexes in
            var entry = ConsumerGroupHeartbeatResponse.TopicPartitions()
            (entry.topicId, entry.partitions) = (topic, indexes)
            return entry
        }
        response.assignment = assignment
        return response
    }

    // MARK: Validation

    private func validate() throws(GroupRefusal) {
        if let message = missingField ?? oversizedField {
            throw GroupRefusal(.invalidRequest, message)
        }
        let offered = groups.context.settings.consumer.assignors.map(\.rawValue)
        if let assignor = request.serverAssignor, !offered.contains(assignor) {
            throw GroupRefusal(
                .unsupportedAssignor,
                "the assignor is not offered; use one of: " + offered.joined(separator: ", ")
            )
        }
        guard let pattern = request.subscribedTopicRegex, !pattern.isEmpty,
            request.memberEpoch >= 0, groups[request.groupId]?.patterns[pattern] ?? 0 == 0
        else { return }
        do {
            _ = try Pattern(pattern.wireText)
        } catch {
            throw GroupRefusal(.invalidRegularExpression, error.description)
        }
    }

    private var missingField: String? {
        // Only version 0 leaves the choice of the id to the coordinator.
        if request.memberId.isEmpty && (client.version >= 1 || !isJoin) {
            return "the member id must not be empty"
        }
        if request.groupId.isEmpty { return "the group id must not be empty" }
        if request.instanceId == "" { return "the instance id must be null or not empty" }
        if request.rackId == "" { return "the rack id must be null or not empty" }
        switch GroupEpoch(request.memberEpoch) {
        case 0 where request.rebalanceTimeoutMs == -1: return "a join needs a rebalance timeout"
        case 0 where request.topicPartitions?.isEmpty != true:
            return "a join needs an empty list of owned partitions"
        case 0 where request.subscribedTopicNames == nil && request.subscribedTopicRegex == nil:
            return "a join needs a list of topic names or a pattern"
        case PartitionAssignment.pausedEpoch where request.instanceId == nil:
            return "member epoch -2 needs an instance id; a dynamic member leaves with -1"
        case ..<PartitionAssignment.pausedEpoch: return "the member epoch must be -2 or more"
        default: return nil
        }
    }

    private var oversizedField: String? {
        let topics = request.subscribedTopicNames ?? []
        let ids = [
            request.groupId, request.memberId, request.instanceId ?? "", request.rackId ?? "",
        ]
        let limit = GroupRecords.maxNameBytes
        if (ids + [client.clientID] + topics).contains(where: { $0.wireByteCount > limit }) {
            return "an id or topic name has more than \(limit) bytes"
        }
        let total = ConsumerGroupSettings.maxSubscriptionBytes
        guard topics.reduce(0, { $0 + $1.wireByteCount }) > total else { return nil }
        return "the topic names have more than \(total) bytes; subscribe with a pattern"
    }
}

extension ConsumerGroupHeartbeatResponse {
    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.init()
        (errorCode, errorMessage) = (code.rawValue, message)
    }
}
