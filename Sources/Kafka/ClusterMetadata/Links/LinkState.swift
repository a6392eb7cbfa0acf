import KafkaProtocol
import KafkaWire

/// One change of the ``LinkState``; it needs ``FeatureLevel/level3``.
package enum LinkRecord: Sendable, Equatable {
    case link(ClusterLink)
    /// The link's topics, which are all promoted, keep their promotion results.
    case removeLink(id: KafkaUUID)
    /// May precede its topic, so that a restored mirror is never writable.
    case mirror(topicID: KafkaUUID, TopicMirror)
    /// A promoted topic of this name was deleted; the link does not mirror it again by itself.
    case released(linkID: KafkaUUID, topic: String, TopicRelease = .unknown)
    /// Reverts a release. Since level 4.
    case reclaimed(linkID: KafkaUUID, topic: String)
    /// Since level 4.
    case terms(linkID: KafkaUUID, PromotionTerms)
    /// Removes a topic without recording a deletion, so that its replicas are quarantined.
    case moveAside(topicID: KafkaUUID)
    case producerIDFloor(Int64)
    /// The link has copied the rule that this record would remove; follows the rule's own record.
    case copied(linkID: KafkaUUID, SecurityRecord)
    /// The addresses that the source advertises; needs ``FeatureLevel/level4``.
    case sourceBrokers(linkID: KafkaUUID, [BrokerEndpoint])
}

/// How a topic had left its link before it was deleted.
package enum TopicRelease: Sendable, Equatable {
    /// The only value that is recorded below ``FeatureLevel/level4``.
    case unknown
    case failedOver
    /// By a planned promotion, at offsets with this sum.
    case promoted(offsets: Int64)
}

/// The cluster's links and their topics.
package struct LinkState: Sendable {
    /// Sorted by name.
    package private(set) var all: [ClusterLink] = []
    /// No node assigns a lower producer id, even from a block that it holds.
    package private(set) var producerIDFloor: Int64 = 0
    package internal(set) var copiedRules = CopiedRules()
    private(set) var mirrors = PersistentMap<KafkaUUID, TopicMirror>()
    private var released: [KafkaUUID: [String: TopicRelease]] = [:]
    private var terms: [KafkaUUID: [PromotionTerms]] = [:]
    private var sourceBrokers: [KafkaUUID: [BrokerEndpoint]] = [:]

    package subscript(name: String) -> ClusterLink? { all.first { $0.name == name } }

    package subscript(id: KafkaUUID) -> ClusterLink? { all.first { $0.id == id } }

    package func mirror(of topicID: KafkaUUID) -> TopicMirror? { mirrors[topicID] }

    package func hasReleased(_ topic: String, from link: ClusterLink) -> Bool {
        released[link.id]?[topic] != nil
    }

    /// By the topic's name.
    package func releases(of link: ClusterLink) -> [String: TopicRelease] {
        released[link.id] ?? [:]
    }

    /// The terms of the last planned promotions, oldest first; a cancelled one stays until the next
    /// begins.
    package func promotions(of link: ClusterLink) -> [PromotionTerms] { terms[link.id] ?? [] }

    /// The addresses at which the source can be reached while its bootstrap addresses are down.
    ///
    /// They are valid only for the bootstrap addresses and credentials with which they were
    /// learned. Otherwise an arbitrary host could advertise itself, and receive a password after a
    /// change.
    package func brokers(of link: ClusterLink) -> [BrokerEndpoint] {
        self[link.id]?.connects(like: link) == true ? sourceBrokers[link.id] ?? [] : []
    }

    /// The records for a snapshot.
    package var records: [LinkRecord] {
        var records: [LinkRecord] = producerIDFloor > 0 ? [.producerIDFloor(producerIDFloor)] : []
        for link in all {
            records.append(.link(link))
            if let brokers = sourceBrokers[link.id] {
                records.append(.sourceBrokers(linkID: link.id, brokers))
            }
            records += releases(of: link).sorted { $0.key < $1.key }.map {
                .released(linkID: link.id, topic: $0.key, $0.value)
            }
            records += promotions(of: link).map { .terms(linkID: link.id, $0) }
        }
        records += copiedRules.records
        let ids = mirrors.keys.sorted { ($0.high, $0.low) < ($1.high, $1.low) }
        return records + ids.compactMap { id in mirrors[id].map { .mirror(topicID: id, $0) } }
    }

    mutating func replay(_ record: LinkRecord) {
        switch record {
        case .link(let link):
            if self[link.id]?.connects(like: link) != true { sourceBrokers[link.id] = nil }
            all = (all.filter { $0.id != link.id } + [link]).sorted { $0.name < $1.name }
        case .removeLink(let id):
            all.removeAll { $0.id == id }
            (released[id], terms[id]) = (nil, nil)
            sourceBrokers[id] = nil
            copiedRules.forget(link: id)
        case .mirror(let topicID, let mirror): mirrors[topicID] = mirror
        case .released(let id, let topic, let release): released[id, default: [:]][topic] = release
        case .reclaimed(let id, let topic): released[id]?[topic] = nil
        case .terms(let id, let new):
            let kept = (terms[id] ?? []).filter {
                $0.startedAt != new.startedAt && $0.cancelledBy.isEmpty
            }
            terms[id] = kept.suffix(PromotionTerms.maxKept - 1) + [new]
        case .moveAside(let topicID): mirrors.remove(topicID)
        case .producerIDFloor(let floor): producerIDFloor = max(producerIDFloor, floor)
        case .copied(let id, let rule): copiedRules.setOwner(of: rule, to: id)
        case .sourceBrokers(let id, let brokers): sourceBrokers[id] = brokers
        }
    }

    mutating func remove(_ topic: MetadataImage.Topic, at level: FeatureLevel) {
        guard let mirror = mirrors.remove(topic.id), mirror.isCommitted, self[mirror.linkID] != nil
        else { return }
        let release = level < .level4 ? .unknown : mirror.release
        replay(.released(linkID: mirror.linkID, topic: topic.name, release))
    }

    func existingLink(_ id: KafkaUUID) throws(MetadataError) -> ClusterLink {
        guard let link = self[id] else {
            throw .init(.resourceNotFound, "the link has been deleted")
        }
        return link
    }
}

extension ClusterLink {
    func connects(like other: ClusterLink) -> Bool {
        bootstrap == other.bootstrap && credentials == other.credentials
    }
}

/// A topic of a link.
package struct MirroredTopic: Sendable {
    package let topic: MetadataImage.Topic
    package let mirror: TopicMirror
    package let link: ClusterLink

    /// Whether its leaders fetch from the source.
    package var isFetched: Bool {
        [.mirroring, .draining].contains(mirror.replicaState(isLinkPaused: link.state == .paused))
    }
}

/// The mirroring settings that the replicas of a link's topic use.
package struct MirrorConfiguration: Sendable, Equatable {
    package enum State: Sendable, Equatable {
        case mirroring
        /// Not fetched: the topic or its link is paused, or the topic has failed or is rejoining.
        case stopped
        /// Fetched for the last time.
        case draining
        /// Not fetched; its partitions may be promoted.
        case committing
        case promoted
    }

    package var linkID: KafkaUUID
    package var sourceTopicID: KafkaUUID
    package var state: State
    /// See ``ClusterLink/startTime``.
    package var startTime: Int64?

    package init(linkID: KafkaUUID, sourceTopicID: KafkaUUID, state: State, startTime: Int64? = nil)
    {
        self.linkID = linkID
        self.sourceTopicID = sourceTopicID
        self.state = state
        self.startTime = startTime
    }
}

extension Optional where Wrapped == MirrorConfiguration {
    /// Whether the topic is a mirror now: false without a link, and after its promotion.
    package var isUnpromoted: Bool { self?.state ?? .promoted != .promoted }
}

extension LinkState {
    /// `nil` for a topic that never was a mirror.
    package func configuration(of topicID: KafkaUUID) -> MirrorConfiguration? {
        guard let mirror = mirrors[topicID] else { return nil }
        let link = self[mirror.linkID]
        return MirrorConfiguration(
            linkID: mirror.linkID,
            sourceTopicID: mirror.sourceTopicID,
            state: mirror.replicaState(isLinkPaused: link?.state == .paused),
            startTime: link?.startTime
        )
    }
}

extension TopicMirror {
    fileprivate var release: TopicRelease {
        switch state {
        case .promoted(let result) where !result.isForced:
            .promoted(offsets: result.partitions.reduce(0) { $0 &+ $1.offset.rawValue })
        case .promoting(let promotion) where !promotion.isForced: .unknown
        default: .failedOver
        }
    }

    fileprivate func replicaState(isLinkPaused: Bool) -> MirrorConfiguration.State {
        switch state {
        case .promoted: .promoted
        case .promoting: isCommitted ? .committing : isLinkPaused ? .stopped : .draining
        case .mirroring: isLinkPaused ? .stopped : .mirroring
        case .paused, .failed, .rejoining: .stopped
        }
    }
}
