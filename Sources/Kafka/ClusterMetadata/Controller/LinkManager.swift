import KafkaProtocol
import KafkaWire

/// Creates, changes and deletes links, and routes the commands about their topics and rules.
enum LinkManager {
    static func handle(
        _ command: LinkCommand,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> MetadataResult {
        if let refusal = LinkCommand.refusal(at: draft.image.featureLevel) { throw refusal }
        switch command {
        case .create(let link): try create(link, in: &draft)
        case .replace(let old, let new): try replace(old, with: new, in: &draft)
        case .rememberBrokers(let link, let brokers): try remember(brokers, of: link, in: &draft)
        case .delete(let id): try delete(id, in: &draft)
        case .addTopics(let id, let mirrors):
            return .each(mirrors) { (new) throws(MetadataError) in
                try MirrorManager.add(new, to: id, in: &draft)
            }
        case .addPartitions(let growths):
            return .each(growths) { (growth) throws(MetadataError) in
                try MirrorManager.grow(growth, in: &draft)
            }
        case .rejoin(let id, let topics): try MirrorManager.rejoin(topics, to: id, in: &draft)
        case .transition(let steps): try MirrorManager.transition(steps, in: &draft)
        case .promotion(let id, let terms, let steps):
            try MirrorManager.promote(steps, on: terms, of: id, in: &draft)
        case .reclaim(let id, let topics): try MirrorManager.reclaim(topics, for: id, in: &draft)
        case .fail(let id, let failure): MirrorManager.fail(id, failure, in: &draft)
        case .raiseProducerIDs(let id): ProducerIDManager.raise(above: id, in: &draft)
        case .followRules(let id, let rules):
            return .each(rules) { (rule) throws(MetadataError) in
                try CopiedRuleManager.follow(rule, for: id, in: &draft)
            }
        case .adoptRules(let id, let rules):
            return .each(rules) { (rule) throws(MetadataError) in
                try CopiedRuleManager.adopt(rule, for: id, in: &draft)
            }
        }
        return .outcomes([.done])
    }

    private static func create(
        _ link: ClusterLink,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try check(link, in: draft.image)
        guard draft.image.links[link.id] == nil else { return }
        guard draft.image.links[link.name] == nil else {
            throw .init(.duplicateResource, "link '\(link.name)' already exists")
        }
        guard draft.image.links.all.count < ClusterLink.maxCount else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(ClusterLink.maxCount) links; delete one first"
            )
        }
        draft.add([.link(.link(link))])
    }

    private static func replace(
        _ old: ClusterLink,
        with new: ClusterLink,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try check(new, in: draft.image)
        let current = try draft.image.links.existingLink(old.id)
        guard current != new else { return }
        guard current == old, new.id == old.id, new.name == old.name,
            new.sourceClusterID == old.sourceClusterID
        else {
            throw .init(.invalidUpdateVersion, "link '\(old.name)' has just changed; try again")
        }
        draft.add([.link(.link(new))])
    }

    private static func check(_ link: ClusterLink, in image: MetadataImage) throws(MetadataError) {
        try link.validate()
        try checkFeatureLevel(for: link, in: image)
    }

    private static func checkFeatureLevel(
        for link: ClusterLink,
        in image: MetadataImage
    ) throws(MetadataError) {
        if link.retention != nil { try image.require(.level4, for: "a link's retention") }
        if link.extras.contains(.users) { try image.require(.level4, for: "copying users") }
    }

    private static func remember(
        _ brokers: [BrokerEndpoint],
        of known: ClusterLink,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level4, for: "remembering a source's brokers")
        var current = try draft.image.links.existingLink(known.id)
        guard current.connects(like: known) else {
            throw .init(.invalidUpdateVersion, "link '\(current.name)' has just changed; try again")
        }
        current.bootstrap = brokers
        try current.validate()
        draft.add([.link(.sourceBrokers(linkID: known.id, brokers))])
    }

    private static func delete(_ id: KafkaUUID, in draft: inout MetadataDraft) throws(MetadataError)
    {
        guard let link = draft.image.links[id] else { return }
        let mirrors = MirroredTopics(draft.image).all(of: link).filter(\.mirror.isReadOnly)
        if let first = mirrors.first {
            throw .init(
                .invalidRequest,
                "link '\(link.name)' still mirrors \(mirrors.count) topics, such as"
                    + " '\(first.topic.name)'; promote them, or pause the link and delete them"
            )
        }
        draft.add([.link(.removeLink(id: id))])
    }

    /// A restored cluster may be a rehearsal beside the original, so its links begin paused.
    static func restored(
        _ saved: LinkRecord,
        in image: MetadataImage
    ) throws(MetadataError) -> LinkRecord {
        if let refusal = LinkCommand.refusal(at: image.featureLevel) { throw refusal }
        switch saved {
        case .terms, .released(_, _, .failedOver), .released(_, _, .promoted):
            try image.require(.level4, for: "the record of a promotion")
        case .mirror(let id, var mirror):
            if case .failed(let failure) = mirror.state {
                mirror.state = .failed(failure.stored(at: image.featureLevel))
                return .mirror(topicID: id, mirror)
            }
            guard case .promoted(let result) = mirror.state, result.missing > 0 else { break }
            try image.require(.level5, for: "the record of a promotion")
        case .link(let link): try checkFeatureLevel(for: link, in: image)
        case .copied(_, .removeCredential): try image.require(.level4, for: "copying users")
        default: break
        }
        guard case .link(var link) = saved, link.state == .active else { return saved }
        link.state = .paused
        return .link(link)
    }
}

extension LinkCommand {
    /// The error for any link command at this feature level; `nil` if links are available.
    package static func refusal(at level: FeatureLevel) -> MetadataError? {
        level < .level3 ? .init(.invalidRequest, "a link", needs: .level3, at: level) : nil
    }
}
