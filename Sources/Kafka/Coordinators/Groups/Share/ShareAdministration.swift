import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// Resets and deletes the delivery state of share groups without members.
///
/// Each request commits its intents, and gets its response once the partitions' leaders have
/// confirmed.
struct ShareAdministration {
    private static let unconfirmed =
        "the partition's leader has not confirmed the change; it takes effect once there is one"

    private let token: ReplyToken
    private unowned let groups: ShareGroups
    /// Without a requester, the change is not recorded as an act.
    private let requester: Requester?

    init(token: ReplyToken, groups: ShareGroups, by requester: Requester?) {
        self.token = token
        self.groups = groups
        self.requester = requester
    }

    /// Creates the group if need be; the offset -1 stands for its `share.auto.offset.reset`.
    func alter(_ request: AlterShareGroupOffsetsRequest, now: Uptime, _ effects: inout GroupEffects)
    {
        typealias Response = AlterShareGroupOffsetsResponse
        let (id, image) = (request.groupId, groups.context.image())
        do throws(GroupRefusal) {
            let group = try emptyGroup(id, creating: true)
            let (epoch, defaultStart) = (groups.nextStateEpoch(), groups.defaultStart(of: id))
            var topics: [KafkaUUID: ShareTopic] = [:]
            var changed: [PartitionID] = []
            var response = Response()
            for asked in request.topics {
                let topic = image.topic(asked.topicName)
                var result = Response.AlterShareGroupOffsetsResponseTopic()
                (result.topicName, result.topicId) = (asked.topicName, topic?.id ?? .zero)
                for partition in asked.partitions {
                    let (index, offset) = (partition.partitionIndex, partition.startOffset)
                    var entry = Response.AlterShareGroupOffsetsResponsePartition()
                    entry.partitionIndex = index
                    if offset < -1 {
                        entry.errorCode = ErrorCode.invalidRequest.rawValue
                        entry.errorMessage = "the start offset must be -1 or more"
                    } else if let topic, !topic.isInternal,
                        topic.partitions.indices.contains(Int(index))
                    {
                        topics[topic.id, default: group.topics[topic.id] ?? ShareTopic(topic)]
                            .partitions[index] =
                            .init(
                                stateEpoch: epoch,
                                stage: .starting(
                                    offset < 0 ? defaultStart : .offset(Offset(offset))
                                )
                            )
                        changed.append(PartitionID(topic: topic.id, index: index))
                    } else {
                        entry.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                    }
                    result.partitions.append(entry)
                }
                response.responses.append(result)
            }
            try change(topics, of: group, as: .reset, awaiting: changed, now: now, &effects) {
                [response] code, effects, _ in
                var response = code == .none || code == .requestTimedOut ? response : Response(code)
                for (position, topic) in response.responses.enumerated() where code != .none {
                    for (index, entry) in topic.partitions.enumerated()
                    where groups[id]?.isPending(
                        PartitionID(topic: topic.topicId, index: entry.partitionIndex)
                    ) == true {
                        response.responses[position].partitions[index].errorCode = code.rawValue
                        response.responses[position].partitions[index].errorMessage =
                            Self.unconfirmed
                    }
                }
                effects.replies.append((token, .shareOffsetsAltered(response)))
            }
        } catch {
            effects.replies.append(
                (token, .shareOffsetsAltered(Response(error.code, error.message)))
            )
        }
    }

    func delete(
        _ request: DeleteShareGroupOffsetsRequest,
        now: Uptime,
        _ effects: inout GroupEffects
    ) {
        typealias Response = DeleteShareGroupOffsetsResponse
        let (id, image) = (request.groupId, groups.context.image())
        do throws(GroupRefusal) {
            let group = try emptyGroup(id, creating: false)
            var response = Response()
            response.responses = request.topics.map { asked in
                var result = Response.DeleteShareGroupOffsetsResponseTopic()
                result.topicName = asked.topicName
                if let topic = image.topic(asked.topicName), group.topics[topic.id] != nil {
                    result.topicId = topic.id
                } else {
                    result.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                    result.errorMessage = "the group has no offsets in this topic"
                }
                return result
            }
            let named = Set(response.responses.map(\.topicId))
            try deleteState(of: group, in: named.contains, as: .offsetDeletion, now: now, &effects)
            {
                [response] code, effects, _ in
                var response = code == .none || code == .requestTimedOut ? response : Response(code)
                for (index, topic) in response.responses.enumerated()
                where code != .none && groups[id]?.topics[topic.topicId] != nil {
                    response.responses[index].errorCode = code.rawValue
                    response.responses[index].errorMessage = Self.unconfirmed
                }
                effects.replies.append((token, .shareOffsetsDeleted(response)))
            }
        } catch {
            effects.replies.append(
                (token, .shareOffsetsDeleted(Response(error.code, error.message)))
            )
        }
    }

    /// The group stays until its delivery state is gone, so that no partition keeps state without one.
    func deleteGroup(_ id: String, now: Uptime, _ effects: inout GroupEffects) throws(GroupRefusal)
    {
        func reply(_ code: ErrorCode, _ effects: inout GroupEffects) {
            // Admin clients ask again after this error.
            let known = code == .requestTimedOut ? .coordinatorNotAvailable : code
            effects.replies.append((token, .delete(known.rawValue)))
        }
        let group = try emptyGroup(id, creating: false)
        try deleteState(of: group, in: { _ in true }, as: .groupDeletion, now: now, &effects) {
            code,
            effects,
            _ in
            guard code == .none, let group = groups[id] else { return reply(code, &effects) }
            let tombstones = group.snapshot.reversed().map { $0.tombstone(group: id) }
            groups.context.decisions.write(tombstones, of: id, &effects) { code, effects, _ in
                reply(code, &effects)
            }
        }
    }

    /// Brings back the states that an act has saved, and creates the group if need be.
    func restore(
        _ positions: [(partition: PositionAct.PartitionKey, position: PositionAct.Position)],
        of id: String,
        ending ended: [Int64],
        now: Uptime,
        _ effects: inout GroupEffects
    ) throws(MetadataError) {
        let image = groups.context.image()
        do throws(GroupRefusal) {
            let (group, epoch) = (try emptyGroup(id, creating: true), groups.nextStateEpoch())
            var topics: [KafkaUUID: ShareTopic] = [:]
            var changed: [PartitionID] = []
            for (partition, position) in positions {
                guard let topic = image.topic(partition.id.topic) else { continue }
                var stage = ShareTopic.Stage.deleting
                if case .delivery(let state) = position {
                    stage = .restoring(state)
                } else if group.topics[topic.id]?.partitions[partition.id.index] == nil {
                    continue
                }
                topics[topic.id, default: group.topics[topic.id] ?? ShareTopic(topic)]
                    .partitions[partition.id.index] = .init(stateEpoch: epoch, stage: stage)
                changed.append(partition.id)
            }
            try change(
                topics,
                of: group,
                as: .undo,
                awaiting: changed,
                ending: ended,
                now: now,
                &effects
            ) { code, effects, _ in
                let isPending = code == .requestTimedOut
                let reply: GroupReply =
                    isPending ? .undo(MetadataError(code, Self.unconfirmed)) : .undo(code: code)
                effects.replies.append((token, reply))
            }
        } catch {
            throw MetadataError(error.code, error.message ?? "the coordinator refuses the change")
        }
    }

    /// See ``ShareCoordinator/importDeliveries(_:of:inEpoch:token:now:)``.
    func replace(
        _ states: [ImportedDelivery],
        of id: String,
        inEpoch expected: GroupEpoch,
        now: Uptime,
        _ effects: inout GroupEffects
    ) {
        func reply(_ code: ErrorCode, _ effects: inout GroupEffects) {
            effects.replies.append((token, .shareOffsetsAltered(.init(code))))
        }
        let image = groups.context.image()
        do throws(GroupRefusal) {
            let group = try groups.group(id, creating: true)
            guard group.epoch == expected else { return reply(.fencedStateEpoch, &effects) }
            let subscribed = Set(group.members.values.flatMap(\.subscribedTopicNames))
            let epoch = groups.nextStateEpoch()
            var topics: [KafkaUUID: ShareTopic] = [:]
            for new in states {
                guard let topic = image.topic(new.topicID),
                    topic.partitions.indices.contains(Int(new.partition))
                else { return reply(.unknownTopicOrPartition, &effects) }
                guard !subscribed.contains(topic.name) else {
                    return reply(.nonEmptyGroup, &effects)
                }
                topics[topic.id, default: group.topics[topic.id] ?? ShareTopic(topic)]
                    .partitions[new.partition] = .init(
                        stateEpoch: epoch,
                        stage: .restoring(new.state)
                    )
            }
            let changed = states.map { PartitionID(topic: $0.topicID, index: $0.partition) }
            try change(topics, of: group, as: .reset, awaiting: changed, now: now, &effects) {
                code,
                effects,
                _ in
                reply(code, &effects)
            }
        } catch {
            reply(error.code, &effects)
        }
    }

    /// The records of the act that changes these partitions.
    private func save(
        _ partitions: [PartitionID],
        of group: ShareGroup,
        before kind: PositionAct.Kind
    ) -> [CoordinatorRecord] {
        let (acts, image) = (groups.history.acts, groups.context.image())
        // The first reset of a group destroys nothing.
        guard kind == .undo || groups[group.id] != nil,
            var act = acts.begin(kind, of: group.id, isShareGroup: true, by: requester)
        else { return [] }
        for id in partitions {
            let stage = group.topics[id.topic]?.partitions[id.index]?.stage
            // A deletion that is repeated has its act already.
            let isRepeated = stage == .deleting && kind != .reset && kind != .undo
            guard !isRepeated, let topic = image.storedTopic(id.topic) else { continue }
            let name = image.undo.deletion(of: topic.id)?.topic ?? topic.name
            let partition = PositionAct.PartitionKey(topic: name, id: id)
            act.positions[partition] = stage == nil ? .absent : .awaited
        }
        return acts.save(act)
    }

    private func emptyGroup(_ id: String, creating: Bool) throws(GroupRefusal) -> ShareGroup {
        let group = try groups.group(id, creating: creating)
        guard group.members.isEmpty else {
            throw GroupRefusal(.nonEmptyGroup, "the group has members; stop them first")
        }
        return group
    }

    private func deleteState(
        of group: ShareGroup,
        in isIncluded: (KafkaUUID) -> Bool,
        as kind: PositionAct.Kind,
        now: Uptime,
        _ effects: inout GroupEffects,
        then completion: @escaping ShareGroups.Completion
    ) throws(GroupRefusal) {
        let deleting = ShareTopic.Partition(stateEpoch: groups.nextStateEpoch(), stage: .deleting)
        let topics = group.topics.filter { isIncluded($0.key) }.mapValues { topic in
            var topic = topic
            topic.partitions = topic.partitions.mapValues { $0.stage == .deleting ? $0 : deleting }
            return topic
        }
        let partitions = PartitionID.all(in: topics.mapValues { Array($0.partitions.keys) })
        try change(
            topics,
            of: group,
            as: kind,
            awaiting: partitions,
            now: now,
            &effects,
            then: completion
        )
    }

    private func change(
        _ topics: [KafkaUUID: ShareTopic],
        of group: ShareGroup,
        as kind: PositionAct.Kind,
        awaiting partitions: [PartitionID],
        ending ended: [Int64] = [],
        now: Uptime,
        _ effects: inout GroupEffects,
        then completion: @escaping ShareGroups.Completion
    ) throws(GroupRefusal) {
        let id = group.id
        var changes: [ShareChange] = topics.sortedByTopic.map { .topic($0, $1) }
        try groups.checkMemory(for: changes, of: group)
        if !changes.isEmpty { changes.append(.epoch(group.nextEpoch)) }
        let saved =
            save(partitions, of: group, before: kind)
            + ended.map { PositionAct.tombstone($0, of: id) }
        groups.commit(changes, saved: saved, of: id, now: now, &effects) { code, effects, now in
            guard code == .none else { return completion(code, &effects, now) }
            let waiter = ShareGroups.Waiter(
                partitions: partitions,
                deadline: now + ShareGroups.waitTimeout,
                deletesGroup: kind == .groupDeletion,
                completion: completion
            )
            groups.wait(waiter, in: id, now: now, &effects)
        }
    }
}

extension AlterShareGroupOffsetsResponse {
    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.init()
        (errorCode, errorMessage) = (code.rawValue, message)
    }
}

extension DeleteShareGroupOffsetsResponse {
    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.init()
        (errorCode, errorMessage) = (code.rawValue, message)
    }
}
