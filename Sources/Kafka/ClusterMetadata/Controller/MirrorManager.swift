import KafkaProtocol
import KafkaWire

/// Creates a link's mirror topics, and moves them from state to state.
enum MirrorManager {
    /// A margin for the source's later elections: clients ignore a leader below an epoch that they
    /// have seen.
    private static let sourceEpochGap: Int32 = 100_000

    static func add(
        _ new: LinkCommand.NewMirror,
        to linkID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let (link, asked) = (try draft.image.links.existingLink(linkID), new.topic)
        guard MirroredTopics(draft.image).topic(asked.id) == nil else { return }
        guard link.state == .active, InternalTopic(rawValue: asked.name) == nil,
            draft.image.topic(asked.id) == nil,
            !draft.image.links.hasReleased(asked.name, from: link)
        else {
            throw .init(
                .invalidRequest,
                "link '\(link.name)' does not mirror \(asked.name.quotedInput) now"
            )
        }
        var fork = draft.fork()
        let outdated = new.replacing.flatMap(MirroredTopics(draft.image).topic)
            .flatMap { $0.mirror.state == .mirroring && $0.link.id == linkID ? $0 : nil }
        if let outdated {
            if let obstacle = MirroredTopics(draft.image).obstacle(toReplacing: outdated) {
                throw .init(.policyViolation, obstacle)
            }
            try TopicManager.delete(outdated.topic, in: &fork)
        } else if let replaced = new.replacing {
            try moveAside(replaced, in: &fork)
        }
        let topic = NewTopic(
            name: asked.name,
            partitions: asked.partitions,
            replicationFactor: asked.replicationFactor,
            configs: asked.configs.map { ($0.key, $0.value) }
        )
        let made = try TopicManager.create(topic, id: asked.id, in: &fork)
        // The limit of partitions makes deletions final.
        if let outdated, fork.image.storedTopic(outdated.topic.id) == nil {
            throw .init(.policyViolation, "its old copy could not be kept beside a new one")
        }
        let floor = LeaderEpoch(min(max(0, new.sourceEpoch.rawValue), 1 << 30) + sourceEpochGap)
        let mirror = TopicMirror(
            linkID: linkID,
            sourceTopicID: new.sourceTopicID,
            wasPrimary: outdated?.mirror.wasPrimary ?? (new.replacing != nil)
        )
        fork.add([
            .epochFloor(topic: asked.name, max(floor, made.epochFloor)),
            .link(.mirror(topicID: asked.id, mirror)),
        ])
        precondition(
            fork.image.topic(asked.id)?.isReadOnly == true,
            "clients could write to the new mirror '\(asked.name)'"
        )
        draft.merge(fork)
    }

    private static func moveAside(
        _ id: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard let old = MirroredTopics(draft.image).topic(id),
            case .rejoining(_, _, mayMoveAside: true) = old.mirror.state
        else { throw .init(.invalidRequest, "only a rejoining topic is moved aside, on request") }
        guard !draft.image.policies.cluster.has(.noTopicDeletion) else {
            throw .topicDeletionDisabled
        }
        // Tables have no quarantine, and the table may have rows that no log has any more.
        guard !draft.image.tables.all(of: id).contains(where: \.keepsRows) else {
            throw .init(
                .policyViolation,
                "it has a table, which would be erased; copy the rows that you need, run `chronik"
                    + " table delete \(old.topic.name)`, and purge that act"
            )
        }
        let floor = EpochFloors.floor(after: old.topic)
        draft.add([.link(.moveAside(topicID: id)), .epochFloor(topic: old.topic.name, floor)])
    }

    static func grow(
        _ growth: MetadataCommand.PartitionGrowth,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard let topic = draft.image.topic(growth.topic),
            MirroredTopics(draft.image).topic(topic.id)?.isFetched == true
        else { throw .init(.invalidRequest, "\(growth.topic.quotedInput) is not being mirrored") }
        guard topic.partitions.count < growth.count else { return }
        try TopicManager.addPartitions(to: topic.name, count: growth.count, in: &draft)
    }

    static func rejoin(
        _ topics: [LinkCommand.Rejoin],
        to linkID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        _ = try draft.image.links.existingLink(linkID)
        var records: [MetadataRecord] = []
        for asked in topics {
            guard let topic = draft.image.topic(asked.topicID), !topic.isInternal else {
                throw .init(.unknownTopicId, "there is no topic with the id \(asked.topicID)")
            }
            if let known = MirroredTopics(draft.image).topic(topic.id), known.mirror.isReadOnly {
                guard known.link.id == linkID, known.mirror.sourceTopicID == asked.sourceTopicID,
                    known.mirror.wasPrimary
                else {
                    throw .init(
                        .invalidRequest,
                        "topic '\(topic.name)' is a mirror of link '\(known.link.name)' already"
                    )
                }
                // A rejoin that has failed may be requested again.
                guard case .failed = known.mirror.state else { continue }
            }
            let mirror = TopicMirror(
                linkID: linkID,
                sourceTopicID: asked.sourceTopicID,
                wasPrimary: true,
                state: .rejoining(
                    offsets: asked.offsets,
                    promotedAt: asked.promotedAt,
                    mayMoveAside: asked.mayMoveAside
                )
            )
            records.append(.link(.mirror(topicID: topic.id, mirror)))
        }
        draft.add(records)
    }

    /// Takes all steps or none; false if all had been taken before.
    @discardableResult
    static func transition(
        _ steps: [LinkCommand.Transition],
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> Bool {
        var records: [MetadataRecord] = []
        var promotedIn: Set<KafkaUUID> = []
        for step in steps {
            guard let known = MirroredTopics(draft.image).topic(step.topicID) else {
                throw .init(.unknownTopicId, "no link has a topic with the id \(step.topicID)")
            }
            var mirror = known.mirror
            guard mirror.state != step.to else { continue }
            guard mirror.state == step.from, mirror.mayBecome(step.to) else {
                throw .init(
                    .invalidUpdateVersion,
                    "the state of topic '\(known.topic.name)' has changed; see the link's status"
                )
            }
            mirror.state = step.to
            records.append(.link(.mirror(topicID: step.topicID, mirror)))
            if !mirror.isReadOnly { promotedIn.insert(mirror.linkID) }
        }
        draft.add(records)
        // A link ends with its last mirror, so that it does not follow a source that comes back.
        let ended = draft.image.links.all.filter { link in
            promotedIn.contains(link.id)
                && !MirroredTopics(draft.image).all(of: link).contains(where: \.mirror.isReadOnly)
        }
        for var link in ended {
            link.state = .promoted
            draft.add([.link(.link(link))])
        }
        return !records.isEmpty
    }

    /// A transition that also records the differences which the operator has accepted.
    static func promote(
        _ steps: [LinkCommand.Transition],
        on terms: PromotionTerms,
        of linkID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level4, for: "accepting a difference")
        _ = try draft.image.links.existingLink(linkID)
        // A repeated command must not replace terms that have been decided since.
        guard try transition(steps, in: &draft) else { return }
        draft.add([.link(.terms(linkID: linkID, terms))])
    }

    /// Lets the link mirror topics again that it has released.
    static func reclaim(
        _ topics: [String],
        for linkID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level4, for: "mirroring a promoted topic again")
        let link = try draft.image.links.existingLink(linkID)
        let released = topics.filter { draft.image.links.hasReleased($0, from: link) }
        draft.add(released.map { .link(.reclaimed(linkID: linkID, topic: $0)) })
    }

    static func fail(_ id: KafkaUUID, _ failure: TopicFailure, in draft: inout MetadataDraft) {
        guard let known = MirroredTopics(draft.image).topic(id), !known.mirror.isCommitted else {
            return
        }
        var mirror = known.mirror
        // The first reason is kept, because it names the cause.
        if case .failed = mirror.state { return }
        // Topics that share transactions are promoted together or not at all.
        if case .promoting = mirror.state {
            for other in MirroredTopics(draft.image).all(of: known.link)
            where other.mirror.state == mirror.state && other.topic.id != id {
                var cancelled = other.mirror
                cancelled.state = .mirroring
                draft.add([.link(.mirror(topicID: other.topic.id, cancelled))])
            }
        }
        mirror.state = .failed(failure.stored(at: draft.image.featureLevel))
        draft.add([.link(.mirror(topicID: id, mirror))])
    }
}

extension TopicMirror {
    fileprivate func mayBecome(_ new: State) -> Bool {
        switch (state, new) {
        case (.promoting, .promoted): isCommitted
        case (_, .promoted), (_, .rejoining): false
        default: !isCommitted
        }
    }
}
