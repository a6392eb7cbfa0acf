import ClusterMetadata
import KafkaWire
import Security

#if CHRONIK_PLANT
import Platform
#endif

/// Decides which ACLs of its source a link copies, and which of its copies it removes.
struct AclRules {
    let link: ClusterLink
    let image: MetadataImage
    /// The link's login on the source, if it is known.
    private let login: Principal?
    /// The topics that are this cluster's own, or another link's.
    private let others: Set<String>
    /// The link's topics that have become writable here.
    private let promoted: Set<String>

    init(link: ClusterLink, image: MetadataImage, login: Principal? = nil) {
        self.link = link
        self.image = image
        self.login = login
        let own = MirroredTopics(image).all(of: link)
        promoted = Set(own.filter { !$0.mirror.isReadOnly }.map(\.topic.name))
        others = Set(image.allTopics.filter { !$0.isInternal }.map(\.name))
            .subtracting(own.map(\.topic.name))
    }

    /// Returns the source's ACLs that the link is responsible for.
    func selected(from source: [AclBinding]) -> [AclBinding] {
        let isOnlyLink = source.allSatisfy { $0.principal != login || $0.servesLink }
        return source.filter { acl in
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .denialTakenForFence,
                acl == FenceAcls(topic: acl.resourceName).denial
            {
                return false
            }
            #endif
            // The grants that let the link read the source are of no use here, and would cover
            // later topics.
            if isOnlyLink, acl.principal == login, acl.isGrant, acl.prefix != nil { return false }
            return concernsLink(acl) && !(acl.isForOneTopic && promoted.contains(acl.resourceName))
        }
    }

    /// Returns the missing ACLs, denials first, and the grants that are withheld.
    ///
    /// A grant on the source's own topics must not open this cluster's topics.
    func missing(of source: [AclBinding]) -> (acls: [AclBinding], withheld: [AclBinding]) {
        let all = selected(from: source).filter { !image.acls.contains($0) }
        let grants = all.filter(\.isGrant)
        return (
            all.filter { !$0.isGrant } + grants.filter { otherTopic(openedBy: $0) == nil },
            grants.filter { otherTopic(openedBy: $0) != nil }
        )
    }

    /// The link's copies that the source no longer has.
    ///
    /// Applications that have moved lose their ACLs on the source, and need them here. Which groups
    /// and transactional ids are theirs is not known, so all those are `kept` after a promotion.
    func revoked(from source: [AclBinding]) -> (acls: [AclBinding], kept: [AclBinding]) {
        let listed = Set(source)
        var (acls, kept): ([AclBinding], [AclBinding]) = ([], [])
        for acl in copies where !listed.contains(acl) {
            if promoted.contains(where: { acl.resourceType != .topic || acl.applies(to: $0) }) {
                kept.append(acl)
            } else {
                acls.append(acl)
            }
        }
        return (acls, kept)
    }

    /// This cluster's own ACLs that the link would have copied from the source.
    func adoptable(from source: [AclBinding]) -> [AclBinding] {
        selected(from: source).filter {
            image.acls.contains($0) && owner(of: $0) == nil && !coversOtherTopic($0)
        }
    }

    /// The copied ACLs that open a topic which was created here since.
    ///
    /// They stay: without them the mirrors' readers would be locked out by anyone who creates a topic.
    var overreaching: [(acl: AclBinding, topic: String)] {
        copies.compactMap { acl in otherTopic(openedBy: acl).map { (acl, $0) } }
    }

    var copies: [AclBinding] { image.acls.filter { owner(of: $0) == link.id } }

    func owner(of acl: AclBinding) -> KafkaUUID? { image.links.copiedRules.owner(of: .acl(acl)) }

    static func isContinued(_ topics: [MirroredTopic], by source: [SourceTopic]) -> Bool {
        let mirrors = topics.filter(\.mirror.isReadOnly)
        let listed = Dictionary(source.map { ($0.name, $0) }) { first, _ in first }
        return mirrors.isEmpty
            || mirrors.contains { ours in
                listed[ours.topic.name].map { TopicRules.divergence(of: ours, from: $0) == nil }
                    ?? false
            }
    }

    /// Whether its resource is within the link's filters.
    func concernsLink(_ acl: AclBinding) -> Bool {
        switch acl.resourceType {
        case .topic where acl.isForOneTopic: link.topics.selects(topic: acl.resourceName)
        case .topic: overlaps(acl, link.topics)
        case .group: overlaps(acl, link.groups)
        case .transactionalID: true
        // Any other cluster ACL would give the source's administrators control over this cluster.
        case .cluster: acl.operation == .idempotentWrite
        case .delegationToken, .user: false
        }
    }

    var otherTopicWithoutAcl: String? {
        let covered = AclCoverage(image.acls.all)
        return others.filter { !covered.contains($0) }.min()
    }

    func otherTopic(openedBy acl: AclBinding) -> String? {
        guard acl.resourceType == .topic, acl.isGrant else { return nil }
        guard let prefix = acl.prefix else {
            return others.contains(acl.resourceName) ? acl.resourceName : nil
        }
        // A prefix of two underscores is aimed at the internal topics, unlike a wildcard.
        let aimedAt = prefix.hasPrefix("__") ? InternalTopic.allCases.map(\.rawValue) : []
        return others.lazy.filter(acl.applies).min() ?? aimedAt.first(where: acl.applies)
    }

    private func coversOtherTopic(_ acl: AclBinding) -> Bool {
        var grant = acl
        grant.permission = .allow
        return otherTopic(openedBy: grant) != nil
    }

    private func overlaps(_ acl: AclBinding, _ filter: NameFilter) -> Bool {
        guard let prefix = acl.prefix else { return filter.matches(acl.resourceName) }
        return filter.include.contains { pattern in
            let head = pattern.utf8.prefix { $0 != UInt8(ascii: "*") }
            let isOpen = head.count < pattern.utf8.count
            return head.starts(with: prefix.utf8) || (isOpen && prefix.utf8.starts(with: head))
        }
    }
}

extension AclBinding {
    var isGrant: Bool { permission == .allow }

    /// `nil` if it is for a single name.
    var prefix: String? {
        pattern == .prefixed ? resourceName : resourceName == Self.wildcard ? "" : nil
    }

    var isForOneTopic: Bool { resourceType == .topic && prefix == nil }

    func applies(to name: String) -> Bool {
        prefix.map { name.utf8.starts(with: $0.utf8) } ?? (name == resourceName)
    }

    /// Whether a link's login needs this ACL; a login that has others is also an application's.
    fileprivate var servesLink: Bool {
        !isGrant || resourceType == .cluster || operation == .describe
            || operation == .describeConfigs || (resourceType == .topic && operation == .read)
    }
}
