import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// One StreamsGroupHeartbeat: a stream thread joins, reports its tasks, or leaves.
struct StreamsHeartbeat {
    private typealias Response = StreamsGroupHeartbeatResponse

    /// The minimum heartbeat interval while an assignment is postponed.
    private static let leastInterval: Milliseconds = 50

    let request: StreamsGroupHeartbeatRequest
    let client: GroupClient
    let caller: Caller
    unowned let groups: StreamsGroups

    private var id: String { request.groupId }
    private var member: String { request.memberId }
    private var memberEpoch: GroupEpoch { GroupEpoch(request.memberEpoch) }
    private var isJoin: Bool { memberEpoch == 0 }

    func run(_ effects: inout GroupEffects, now: Uptime) {
        do {
            try decide(&effects, now: now)
        } catch {
            reply(Response(error.code, error.message), &effects)
        }
    }

    private func reply(
        _ response: Response,
        missingTopics: [StreamsTopology.TopicInfo] = [],
        _ effects: inout GroupEffects
    ) {
        effects.replies.append(
            (caller.token, .streamsHeartbeat(response, missingTopics: missingTopics))
        )
    }

    private func decide(_ effects: inout GroupEffects, now: Uptime) throws(GroupRefusal) {
        if let message = request.defect { throw GroupRefusal(.invalidRequest, message) }
        var topology: StreamsTopology?
        if let sent = request.topology { topology = try StreamsTopology(validating: sent) }
        if groups[id] == nil {
            guard isJoin else {
                throw GroupRefusal(
                    groups.context.missingGroupError,
                    "no streams group has this id; join again"
                )
            }
            if let classic = groups.migration.classicGroups[id] {
                return try replace(classic, &effects)
            }
            try groups.checkNew(id)
        }
        if request.memberEpoch < 0 {
            try leave(&effects, now: now)
        } else {
            try update(topology, &effects, now: now)
        }
    }

    /// Deletes an empty classic group, whose offsets stay, and then runs again.
    private func replace(
        _ classic: ClassicGroup,
        _ effects: inout GroupEffects
    ) throws(GroupRefusal) {
        guard classic.isEmpty else {
            throw GroupRefusal(
                .groupIdNotFound,
                "a classic group with members has this id; stop them all, "
                    + "and wait until their sessions end"
            )
        }
        try groups.migration.upgrade(classic, adding: 0, &effects) { code, effects, now in
            if code == .none { run(&effects, now: now) } else { caller.fail(code, &effects) }
        }
    }

    private func leave(_ effects: inout GroupEffects, now: Uptime) throws(GroupRefusal) {
        var draft = groups.draft(of: id)
        _ = try draft.group.identify(member, instance: request.instanceId)
        if request.shutdownApplication { draft.requestShutdown(by: member) }
        // A shutdown stands until the group is empty, and would stop each successor again.
        let isShuttingDown = draft.group.epochRecord?.shutdownRequester != nil
        if memberEpoch == TaskAssignment.pausedEpoch && !isShuttingDown {
            draft.pause(member)
        } else {
            draft.remove([member], clusterTime: groups.context.clusterTime())
        }
        var response = Response()
        (response.memberId, response.memberEpoch) = (member, request.memberEpoch)
        groups.commit(draft, for: caller, now: now, &effects) { [response] effects, _ in
            reply(response, &effects)
        }
    }

    private func update(
        _ topology: StreamsTopology?,
        _ effects: inout GroupEffects,
        now: Uptime
    ) throws(GroupRefusal) {
        var draft = groups.draft(of: id)
        let firstAssignment = groups.firstAssignment(for: draft, now: now)
        let hadTasks = draft.group.targetCount > 0
        if isJoin, let old = try draft.group.predecessor(of: member, instance: request.instanceId) {
            try draft.replace(old, with: member, in: request.processId)
        }
        let before = draft.group.assignment(of: member)
        let reported = request.reportedTasks
        if !isJoin {
            _ = try draft.group.identify(member, instance: request.instanceId)
            try before.checkEpoch(memberEpoch, reported: reported)
            try check(reported ?? [], of: before, in: draft.layout)
        }
        groups.renewSession(of: member, in: id, now: now)
        // A member misses a failover that ends on the same node. Any error makes it report again.
        if reported == nil, groups.isConfirmed(member, in: id) == nil {
            throw GroupRefusal(
                .coordinatorLoadInProgress,
                "the coordinator has changed; send the heartbeat again with the member's tasks"
            )
        }
        if let topology { try draft.adopt(topology) }
        try draft.update(member, to: metadata(from: draft.group.members[member]))
        try groups.checkMemory(for: draft)
        draft.noteOffsets(in: request)
        let delay = groups.updateTarget(&draft, notBefore: firstAssignment, now: now)
        if request.shutdownApplication { draft.requestShutdown(by: member) }
        // Streams reports only when its tasks change. A member that lacks some of its tasks may be
        // about to start them, or may never receive them and so never confirm their revocation. So
        // it must first take the tasks that it was given.
        let hasAssigned =
            reported.map { Set($0).isSuperset(of: before.assigned.keys) }
            ?? (groups.isConfirmed(member, in: id) == true)
        if hasAssigned || isJoin { draft.reconcile(member, reported: reported) }
        // Only a group's first tasks are checked against the memory limit: a running group must be
        // able to rebalance.
        if !hadTasks { try groups.checkMemory(for: draft) }

        let after = draft.group.assignment(of: member)
        let isConfirmed =
            hasAssigned && after.assigned.keys.allSatisfy { before.assigned[$0] != nil }
        let reportsMore = (reported?.count ?? 0) > after.assigned.count
        let isUnchanged = before == after && memberEpoch == after.epoch
        let isInformed = isConfirmed && isUnchanged && after.revoking.isEmpty && !reportsMore
        let response = response(from: draft, delay: delay, withTasks: !isInformed)
        let (missingTopics, offsets) = (draft.layout?.missingTopics ?? [], draft.offsets)
        groups.commit(draft, for: caller, now: now, &effects) { effects, now in
            groups.table[id]?.state.firstAssignment = firstAssignment
            groups.table[id]?.state.offsets = offsets
            groups.noteHeartbeat(of: member, in: id, isConfirmed: isConfirmed, now: now)
            reply(response, missingTopics: missingTopics, &effects)
        }
    }

    /// A member may still own a task that is gone because its topic was created again.
    private func check(
        _ reported: [StreamsTask],
        of assignment: TaskAssignment,
        in layout: TopologyLayout?
    ) throws(GroupRefusal) {
        guard let layout, layout.isReady else { return }
        for task in reported where !layout.contains(task.id) {
            guard assignment.epoch(ofOwning: task) == nil else { continue }
            throw GroupRefusal(
                .invalidRequest,
                "the topology has no task \(task.id.subtopology)_\(task.id.partition)"
            )
        }
    }

    /// A null field is unchanged, except that a join names the rack and the endpoint anew.
    private func metadata(from old: StreamsMember?) -> StreamsMember {
        var new = old ?? StreamsMember()
        if isJoin { (new.rackId, new.userEndpoint) = (nil, nil) }
        new.instanceId = request.instanceId ?? old?.instanceId
        if let rack = request.rackId { new.rackId = rack }
        (new.clientId, new.clientHost) = (client.clientID, client.host)
        if request.rebalanceTimeoutMs != -1 { new.rebalanceTimeoutMs = request.rebalanceTimeoutMs }
        if let topology = request.topology { new.topologyEpoch = topology.epoch }
        if let process = request.processId { new.processId = process }
        if let sent = request.userEndpoint {
            var endpoint = StreamsMember.Endpoint()
            (endpoint.host, endpoint.port) = (sent.host, sent.port)
            new.userEndpoint = endpoint
        }
        if let tags = request.clientTags {
            new.clientTags = tags.map { sent in
                var tag = StreamsMember.KeyValue()
                (tag.key, tag.value) = (sent.key, sent.value)
                return tag
            }
        }
        return new
    }

    // MARK: The response

    private func response(
        from draft: StreamsDraft,
        delay: Milliseconds?,
        withTasks: Bool
    ) -> Response {
        let assignment = draft.group.assignment(of: member)
        var response = Response()
        (response.memberId, response.memberEpoch) = (member, assignment.epoch.rawValue)
        var interval = Milliseconds(draft.configuration.timers.heartbeatInterval)
        // Streams gives up on missing source topics after two of these intervals.
        if let delay, draft.layout?.failure?.code != .missingSourceTopics {
            interval = min(interval, max(delay, Self.leastInterval))
        }
        response.heartbeatIntervalMs = Int32(interval.rawValue)
        response.taskOffsetIntervalMs = draft.configuration.taskOffsetIntervalMs
        response.acceptableRecoveryLag = draft.configuration.acceptableRecoveryLag
        // Never null, which would leave the member with its last statuses (KAFKA-19945).
        response.status = statuses(in: draft, isDelayed: delay != nil).map { status in
            var entry = Response.Status()
            (entry.statusCode, entry.statusDetail) = (status.code.rawValue, status.detail)
            return entry
        }
        if withTasks {
            response.activeTasks = assignment.assigned.keys.lists(of: .active)
            response.standbyTasks = assignment.assigned.keys.lists(of: .standby)
            response.warmupTasks = []
        }
        response.endpointInformationEpoch = draft.group.endpointEpoch
        if request.endpointInformationEpoch != response.endpointInformationEpoch {
            response.partitionsByUserEndpoint =
                StreamsGroupQueries(group: draft.group).endpoints(in: draft.image)
        }
        return response
    }

    private func statuses(in draft: StreamsDraft, isDelayed: Bool) -> [StreamsStatus] {
        let group = draft.group
        var statuses: [StreamsStatus] = []
        if let own = group.members[member]?.topologyEpoch, let epoch = group.topology?.epoch,
            own < epoch
        {
            let detail = "the member has topology epoch \(own), and the group \(epoch); upgrade it"
            statuses.append(StreamsStatus(.staleTopology, detail))
        }
        // This status stops a member's processing, so those that have tasks are spared it.
        if isDelayed && group.targets[member]?.isEmpty ?? true {
            statuses.append(StreamsStatus(.assignmentDelayed, "waiting for more members to join"))
        }
        if let failure = draft.layout?.failure { statuses.append(failure) }
        if let requester = group.epochRecord?.shutdownRequester {
            let detail = "member \(requester) has failed, and asks the application to shut down"
            statuses.append(StreamsStatus(.shutdownApplication, detail))
        }
        let keys = draft.configuration.rackAwareTags
        let missing = zip(keys, group.members[member]?.values(ofTags: keys) ?? [])
            .filter { $0.1 == nil }.map { "client.tag.\($0.0)" }
        // A client of version 0 fails on a status that it does not know (KAFKA-20744).
        if !missing.isEmpty && client.version >= 1 {
            let detail =
                "standbys are placed by client tags; set " + missing.joined(separator: ", ")
            statuses.append(StreamsStatus(.missingClientTags, detail))
        }
        return statuses
    }
}

extension StreamsGroupHeartbeatRequest {
    fileprivate var reportedTasks: [StreamsTask]? {
        guard let activeTasks, let standbyTasks else { return nil }
        return activeTasks.flatMap { $0.tasks(as: .active) }
            + standbyTasks.flatMap { $0.tasks(as: .standby) }
    }

    /// Why the request is invalid whatever the state of its group.
    fileprivate var defect: String? { unsupportedField ?? missingField ?? oversizedField }

    private var unsupportedField: String? {
        warmupTasks?.isEmpty == false ? "warm-up tasks are never assigned" : nil
    }

    private var missingField: String? {
        if memberId.isEmpty { return "the member id must not be empty" }
        if groupId.isEmpty { return "the group id must not be empty" }
        if instanceId == "" { return "the instance id must be null or not empty" }
        if rackId == "" { return "the rack id must be null or not empty" }
        let lists = [activeTasks, standbyTasks, warmupTasks]
        switch GroupEpoch(memberEpoch) {
        case 0 where rebalanceTimeoutMs == -1: return "a join needs a rebalance timeout"
        case 0 where lists.contains { $0?.isEmpty != true }: return "a join needs empty task lists"
        case 0: return topology == nil ? "a join needs a topology" : nil
        case TaskAssignment.pausedEpoch where instanceId == nil:
            return "member epoch -2 needs an instance id; a dynamic member leaves with -1"
        case ..<TaskAssignment.pausedEpoch: return "the member epoch must be -2 or more"
        case _ where topology != nil: return "only a join may have a topology"
        default:
            let given = lists.count { $0 != nil }
            return given == 0 || given == lists.count ? nil : "send all task lists, or none"
        }
    }

    private var oversizedField: String? {
        if groupId.wireByteCount > GroupRecords.maxNameBytes {
            return "the group id has more than \(GroupRecords.maxNameBytes) bytes"
        }
        let lists = (activeTasks ?? []) + (standbyTasks ?? [])
        let ids = [memberId, instanceId, processId, rackId, userEndpoint?.host].compactMap { $0 }
        if (ids + lists.map(\.subtopologyId)).contains(where: {
            $0.wireByteCount > StreamsLimits.idBytes
        }) {
            return "an id, a rack or a host has more than \(StreamsLimits.idBytes) bytes"
        }
        if (clientTags ?? []).flatMap({ [$0.key, $0.value] }).byteCount > StreamsLimits.tagBytes {
            return "the client tags have more than \(StreamsLimits.tagBytes) bytes"
        }
        let count = lists.reduce(0) { $0 + $1.partitions.count }
        return max(count, taskOffsets?.count ?? 0, taskEndOffsets?.count ?? 0) > StreamsLimits.tasks
            ? "a member has \(StreamsLimits.tasks) tasks at most" : nil
    }
}

extension StreamsGroupHeartbeatResponse {
    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.init()
        (errorCode, errorMessage) = (code.rawValue, message)
    }
}
