import KafkaProtocol
import KafkaWire

/// Changes of links and their topics.
extension MetadataController {
    /// For the source's later elections: clients ignore a leader below an epoch that they have seen.
    private static let sourceEpochGap: Int32 = 100_000
    /// For the source's producers that have written to no mirrored partition.
    private static let sourceProducerIDGap: Int64 = 1 << 20
    /// Higher ids are not from a counter; following them would leave none for this cluster.
    private static let maxSourceProducerID: Int64 = 1 << 60

    mutating func handle(_ command: LinkCommand) -> Decision<MetadataResult> {
        if let refusal = LinkCommand.refusal(at: decided.featureLevel) {
            return Decision(records: [], result: .refused(refusal.outcome))
        }
        return switch command {
        case .create(let link): one { (it) throws(MetadataError) in try it.create(link) }
        case .replace(let old, let new):
            one { (it) throws(MetadataError) in try it.replace(old, with: new) }
        case .delete(let id): one { (it) throws(MetadataError) in try it.deleteLink(id) }
        case .addTopics(let id, let mirrors):
            each(mirrors) { (it, new) throws(MetadataError) in try it.add(new, to: id) }
        case .addPartitions(let growths):
            each(growths) { (it, growth) throws(MetadataError) in try it.growMirror(growth) }
        case .rejoin(let id, let topics):
            one { (it) throws(MetadataError) in try it.rejoin(topics, to: id) }
        case .transition(let steps): one { (it) throws(MetadataError) in try it.take(steps) }
        case .promotion(let id, let terms, let steps):
            one { (it) throws(MetadataError) in try it.take(steps, on: terms, of: id) }
        case .reclaim(let id, let topics):
            one { (it) throws(MetadataError) in try it.reclaim(topics, for: id) }
        case .fail(let id, let reason): one { $0.fail(id, reason) }
        case .raiseProducerIDs(let id): one { $0.raiseProducerIDs(above: id) }
        case .followRules(let id, let rules):
            each(rules) { (it, rule) throws(MetadataError) in try it.follow(rule, for: id) }
        case .adoptRules(let id, let rules):
            each(rules) { (it, rule) throws(MetadataError) in try it.adopt(rule, for: id) }
        case .rememberBrokers(let link, let brokers):
            one { (it) throws(MetadataError) in try it.remember(brokers, of: link) }
        }
    }

    private mutating func decide(links records: [LinkRecord]) -> Decision<Void> {
        decide(records.map { .link($0) }, ())
    }

    // MARK: Links

    private mutating func create(_ link: ClusterLink) throws(MetadataError) -> Decision<Void> {
        try link.validate()
        if link.retention != nil { try requireLevel4(for: "a link's retention") }
        try requireLevel(for: link)
        guard decided.links[link.id] == nil else { return decide(links: []) }
        guard decided.links[link.name] == nil else {
            throw .init(.duplicateResource, "link '\(link.name)' already exists")
        }
        guard decided.links.all.count < ClusterLink.maxCount else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(ClusterLink.maxCount) links; delete one first"
            )
        }
        return decide(links: [.link(link)])
    }

    private mutating func replace(
        _ old: ClusterLink,
        with new: ClusterLink
    ) throws(MetadataError) -> Decision<Void> {
        try new.validate()
        if new.retention != nil { try requireLevel4(for: "a link's retention") }
        try requireLevel(for: new)
        let current = try link(old.id)
        guard current != new else { return decide(links: []) }
        guard current == old, new.id == old.id, new.name == old.name,
            new.sourceClusterID == old.sourceClusterID
        else {
            throw .init(.invalidUpdateVersion, "link '\(old.name)' has just changed; try again")
        }
        return decide(links: [.link(new)])
    }

    private mutating func remember(
        _ brokers: [BrokerEndpoint],
        of known: ClusterLink
    ) throws(MetadataError) -> Decision<Void> {
        guard decided.featureLevel >= .level4 else {
            let subject = "remembering a source's brokers"
            throw .init(.invalidRequest, subject, needs: .level4, at: decided.featureLevel)
        }
        var current = try link(known.id)
        guard current.connects(like: known) else {
            throw .init(.invalidUpdateVersion, "link '\(current.name)' has just changed; try again")
        }
        current.bootstrap = brokers
        try current.validate()
        return decide(links: [.sourceBrokers(linkID: known.id, brokers)])
    }

    private mutating func deleteLink(_ id: KafkaUUID) throws(MetadataError) -> Decision<Void> {
        guard let link = decided.links[id] else { return decide(links: []) }
        try requirePromoted(link)
        return decide(links: [.removeLink(id: id)])
    }

    private func requirePromoted(_ link: ClusterLink) throws(MetadataError) {
        let mirrors = decided.topics(of: link).filter(\.mirror.isReadOnly)
        guard let first = mirrors.first else { return }
        throw .init(
            .invalidRequest,
            "link '\(link.name)' still mirrors \(mirrors.count) topics, such as"
                + " '\(first.topic.name)'; promote them, or pause the link and delete them"
        )
    }

    func link(_ id: KafkaUUID) throws(MetadataError) -> ClusterLink {
        guard let link = decided.links[id] else {
            throw .init(.resourceNotFound, "the link has been deleted")
        }
        return link
    }

    // MARK: Topics

    private mutating func add(
        _ new: LinkCommand.NewMirror,
        to linkID: KafkaUUID
    ) throws(MetadataError) -> Decision<Void> {
        let (link, asked) = (try link(linkID), new.topic)
        guard decided.mirrored(asked.id) == nil else { return decide(links: []) }
        guard link.state == .active, InternalTopic(rawValue: asked.name) == nil,
            decided.topic(asked.id) == nil, !decided.links.hasReleased(asked.name, from: link)
        else {
            throw .init(
                .invalidRequest,
                "link '\(link.name)' does not mirror \(asked.name.quotedInput) now"
            )
        }
        // A refusal must leave nothing decided.
        var preview = self
        var records =
            try new.replacing.map { (id) throws(MetadataError) in
                try preview.moveAside(id).records
            } ?? []
        let topic = NewTopic(
            name: asked.name,
            partitions: asked.partitions,
            replicationFactor: asked.replicationFactor,
            configs: asked.configs.map { ($0.key, $0.value) }
        )
        let made = try preview.createTopic(topic, id: asked.id)
        let floor = min(max(0, new.sourceEpoch), 1 << 30) + Self.sourceEpochGap
        let mirror = TopicMirror(
            linkID: linkID,
            sourceTopicID: new.sourceTopicID,
            wasPrimary: new.replacing != nil
        )
        let rest: [MetadataRecord] = [
            .epochFloor(topic: asked.name, max(floor, made.result.epochFloor)),
            .link(.mirror(topicID: asked.id, mirror)),
        ]
        records += made.records + preview.decide(rest, ()).records
        self = preview
        return Decision(records: records, result: ())
    }

    private mutating func moveAside(_ id: KafkaUUID) throws(MetadataError) -> Decision<Void> {
        guard let old = decided.mirrored(id),
            case .rejoining(_, _, mayMoveAside: true) = old.mirror.state
        else { throw .init(.invalidRequest, "only a rejoining topic is moved aside, on request") }
        guard !decided.policies.cluster.has(.noTopicDeletion) else { throw .topicDeletionDisabled }
        let floor = EpochFloors.floor(after: old.topic)
        return decide(
            [.link(.moveAside(topicID: id)), .epochFloor(topic: old.topic.name, floor)],
            ()
        )
    }

    private mutating func growMirror(
        _ growth: MetadataCommand.PartitionGrowth
    ) throws(MetadataError) -> Decision<Void> {
        guard let topic = decided.topic(growth.topic), decided.mirrored(topic.id)?.isFetched == true
        else { throw .init(.invalidRequest, "\(growth.topic.quotedInput) is not being mirrored") }
        guard topic.partitions.count < growth.count else { return decide(links: []) }
        return try addPartitions(
            to: topic.name,
            count: growth.count,
            assignments: nil,
            validateOnly: false
        )
    }

    private mutating func rejoin(
        _ topics: [LinkCommand.Rejoin],
        to linkID: KafkaUUID
    ) throws(MetadataError) -> Decision<Void> {
        _ = try link(linkID)
        var records: [LinkRecord] = []
        for asked in topics {
            guard let topic = decided.topic(asked.topicID), !topic.isInternal else {
                throw .init(.unknownTopicId, "there is no topic with the id \(asked.topicID)")
            }
            if let known = decided.mirrored(topic.id), known.mirror.isReadOnly {
                guard known.link.id == linkID, known.mirror.sourceTopicID == asked.sourceTopicID,
                    known.mirror.wasPrimary
                else {
                    throw .init(
                        .invalidRequest,
                        "topic '\(topic.name)' is a mirror of link '\(known.link.name)' already"
                    )
                }
                // A rejoin that has failed may be asked for again.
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
            records.append(.mirror(topicID: topic.id, mirror))
        }
        return decide(links: records)
    }

    private mutating func take(
        _ steps: [LinkCommand.Transition]
    ) throws(MetadataError) -> Decision<Void> {
        var records: [LinkRecord] = []
        var promotedIn: Set<KafkaUUID> = []
        for step in steps {
            guard let known = decided.mirrored(step.topicID) else {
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
            records.append(.mirror(topicID: step.topicID, mirror))
            if !mirror.isReadOnly { promotedIn.insert(mirror.linkID) }
        }
        let taken = decide(links: records).records
        // With its last topic: a source that comes back after a failover is not followed again.
        let ended = decided.links.all.filter { link in
            promotedIn.contains(link.id)
                && !decided.topics(of: link).contains(where: \.mirror.isReadOnly)
        }
        let endings = ended.map { link in
            var link = link
            link.state = .promoted
            return LinkRecord.link(link)
        }
        return Decision(records: taken + decide(links: endings).records, result: ())
    }

    private mutating func take(
        _ steps: [LinkCommand.Transition],
        on terms: PromotionTerms,
        of linkID: KafkaUUID
    ) throws(MetadataError) -> Decision<Void> {
        try requireLevel4(for: "accepting a difference")
        _ = try link(linkID)
        let taken = try take(steps).records
        // A repeated command must not replace what has been decided since.
        guard !taken.isEmpty else { return decide(links: []) }
        return Decision(
            records: taken + decide(links: [.terms(linkID: linkID, terms)]).records,
            result: ()
        )
    }

    private mutating func reclaim(
        _ topics: [String],
        for linkID: KafkaUUID
    ) throws(MetadataError) -> Decision<Void> {
        try requireLevel4(for: "mirroring a promoted topic again")
        let link = try link(linkID)
        let released = topics.filter { decided.links.hasReleased($0, from: link) }
        return decide(links: released.map { .reclaimed(linkID: linkID, topic: $0) })
    }

    private func requireLevel4(for subject: String) throws(MetadataError) {
        guard decided.featureLevel < .level4 else { return }
        throw .init(.invalidRequest, subject, needs: .level4, at: decided.featureLevel)
    }

    private mutating func fail(_ id: KafkaUUID, _ reason: String) -> Decision<Void> {
        guard let known = decided.mirrored(id), !known.mirror.isCommitted else {
            return decide(links: [])
        }
        var mirror = known.mirror
        // The first reason is the cause.
        if case .failed = mirror.state { return decide(links: []) }
        let kept = String(decoding: reason.utf8.prefix(TopicMirror.maxReasonBytes), as: UTF8.self)
        var records: [LinkRecord] = []
        // Topics that share transactions are promoted together or not at all.
        if case .promoting = mirror.state {
            for other in decided.topics(of: known.link)
            where other.mirror.state == mirror.state && other.topic.id != id {
                var cancelled = other.mirror
                cancelled.state = .mirroring
                records.append(.mirror(topicID: other.topic.id, cancelled))
            }
        }
        mirror.state = .failed(reason: kept)
        return decide(links: records + [.mirror(topicID: id, mirror)])
    }

    private mutating func raiseProducerIDs(above id: Int64) -> Decision<Void> {
        guard (decided.links.producerIDFloor..<Int64.max).contains(id),
            id < Self.maxSourceProducerID
        else { return decide(links: []) }
        let floor = id + Self.sourceProducerIDGap
        return decide([.producerIDs(next: floor), .link(.producerIDFloor(floor))], ())
    }

    /// A restored cluster may be a rehearsal beside the original, so its links begin paused.
    func restored(_ saved: LinkRecord) throws(MetadataError) -> LinkRecord {
        if let refusal = LinkCommand.refusal(at: decided.featureLevel) { throw refusal }
        switch saved {
        case .terms, .released(_, _, .failedOver), .released(_, _, .promoted):
            try requireLevel4(for: "the record of a promotion")
        case .link(let link) where link.retention != nil:
            try requireLevel4(for: "a link's retention")
        case .link(let link): try requireLevel(for: link)
        case .copied(_, .removeCredential): try requireLevel4(for: "copying users")
        default: break
        }
        guard case .link(var link) = saved, link.state == .active else { return saved }
        link.state = .paused
        return .link(link)
    }
}

extension LinkCommand {
    /// Why there can be no such command at this level, if so.
    package static func refusal(at level: FeatureLevel) -> MetadataError? {
        level < .level3 ? .init(.invalidRequest, "a link", needs: .level3, at: level) : nil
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
