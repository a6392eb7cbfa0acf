import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// Handles requests about the share groups of a ``GroupCoordinatorShard``; must not outlive the
/// shard.
package struct ShareCoordinator {
    let groups: ShareGroups

    /// `isMetadataInDoubt`: the metadata's leader could not confirm that this node's image is current.
    package func heartbeat(
        _ request: ShareGroupHeartbeatRequest,
        _ client: GroupClient,
        isMetadataInDoubt: Bool = false,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let heartbeat = ShareHeartbeat(
            request: request,
            client: client,
            isMetadataInDoubt: isMetadataInDoubt,
            token: token,
            groups: groups
        )
        let caller = Caller(token: token) { .shareHeartbeat(.init($0)) }
        return decide(on: request.groupId, for: caller, now: now) { heartbeat.run(&$0, now: $1) }
    }

    /// The state that the coordinator last requested from the leaders of some partitions.
    package struct StateVersion: Equatable, Sendable {
        fileprivate let partitions: [PartitionID]
        fileprivate let states: [ShareTopic.Partition?]
    }

    /// `nil` while a leader has not confirmed a change, and so may still show an earlier start.
    package func stateVersion(
        of id: String,
        in partitions: [(topic: KafkaUUID, index: Int32)]
    ) -> StateVersion? {
        let partitions = partitions.map { PartitionID(topic: $0.topic, index: $0.index) }
        guard !partitions.contains(where: { groups[id]?.isPending($0) == true }) else { return nil }
        return StateVersion(partitions: partitions, states: groups.states(of: id, in: partitions))
    }

    /// With `expected`, refuses with `fencedStateEpoch` if those partitions were changed since.
    package func alterOffsets(
        _ request: AlterShareGroupOffsetsRequest,
        ifUnchangedSince expected: StateVersion? = nil,
        by requester: Requester? = nil,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let administration = ShareAdministration(token: token, groups: groups, by: requester)
        let caller = Caller(token: token) { .shareOffsetsAltered(.init($0)) }
        return decide(on: request.groupId, for: caller, now: now) { [unowned groups] effects, now in
            if let expected,
                groups.states(of: request.groupId, in: expected.partitions) != expected.states
            {
                let refusal = AlterShareGroupOffsetsResponse(.fencedStateEpoch)
                return effects.replies.append((token, .shareOffsetsAltered(refusal)))
            }
            administration.alter(request, now: now, &effects)
        }
    }

    package func deleteOffsets(
        _ request: DeleteShareGroupOffsetsRequest,
        by requester: Requester? = nil,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let administration = ShareAdministration(token: token, groups: groups, by: requester)
        let caller = Caller(token: token) { .shareOffsetsDeleted(.init($0)) }
        return decide(on: request.groupId, for: caller, now: now) {
            administration.delete(request, now: $1, &$0)
        }
    }

    /// The partitions whose state an act has yet to save; their intents must wait for that.
    package func unsavedPartitions(of id: String) -> [(topic: KafkaUUID, index: Int32)] {
        groups.history.acts.awaitedPartitions(of: id).map { ($0.topic, $0.index) }
    }

    /// Saves what the leaders of ``unsavedPartitions(of:)`` have reported; `nil` if they have no state.
    package func save(
        _ states: [(topic: KafkaUUID, index: Int32, state: SavedDelivery?)],
        of id: String,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let states = Dictionary(
            states.map { (PartitionID(topic: $0.topic, index: $0.index), $0.state) }
        ) { $1 }
        let caller = Caller(token: token, failure: GroupReply.undo(code:))
        return decide(on: id, for: caller, now: now) { [unowned groups] effects, now in
            let saved = groups.history.acts.save(states, of: id)
            groups.commit([], saved: saved, of: id, now: now, &effects) { code, effects, _ in
                effects.replies.append((token, .undo(code: code)))
                groups.history.yieldMemory(&effects)
            }
        }
    }

    /// The outcome of ``GroupAction/changeShareState(group:_:)``: a code per intent.
    package func stateChanged(
        _ intents: [ShareIntent],
        _ codes: [ErrorCode],
        of id: String,
        now: Uptime
    ) -> GroupEffects {
        decide(on: id, for: nil, now: now) { [unowned groups] in
            groups.stateChanged(intents, codes, of: id, now: $1, &$0)
        }
    }

    /// Partitions were added, topics created or brought back, or mirrors promoted.
    package func topicsGrew(now: Uptime) -> GroupEffects {
        var effects = GroupEffects()
        groups.startUnattended(now: now, &effects)
        return effects
    }

    /// `nil` if no share group has the id.
    package func describe(_ id: String) -> ShareGroupDescribeResponse.DescribedGroup? {
        groups.entries[id].map {
            $0.group.description(
                image: groups.context.image(),
                targetEpoch: $0.target?.epoch ?? $0.group.epoch
            )
        }
    }

    /// The partitions in which the group has delivery state, sorted; `nil` if no share group has the id.
    package func startedPartitions(of id: String) -> PartitionSet? {
        let image = groups.context.image()
        return groups[id]?.topics.mapValues(\.started).filter {
            !$1.isEmpty && image.storedTopic($0)?.isKept != true
        }
    }

    /// For a recovery point; taking it copies no partitions.
    var savedGroups: [SavedShareGroup] {
        groups.entries.sorted { $0.key < $1.key }.map {
            SavedShareGroup(id: $0, topics: $1.group.topics)
        }
    }

    func decide(
        on id: String,
        for caller: Caller?,
        now: Uptime,
        _ decision: @escaping DecisionQueue.Decision
    ) -> GroupEffects {
        var effects = GroupEffects()
        groups.context.decisions.submit(on: id, for: caller, now: now, &effects, decision)
        return effects
    }
}

extension ShareGroups {
    fileprivate func states(of id: String, in partitions: [PartitionID]) -> [ShareTopic.Partition?]
    {
        partitions.map { self[id]?.topics[$0.topic]?.partitions[$0.index] }
    }
}
