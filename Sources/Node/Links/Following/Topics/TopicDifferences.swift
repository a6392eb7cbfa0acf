import ClusterMetadata
import Platform

/// Names where a link's topics are not those of its source.
struct TopicDifferences {
    private let link: ClusterLink
    private let image: MetadataImage
    private let source: [SourceTopic]
    private let listed: [String: SourceTopic]

    init(link: ClusterLink, image: MetadataImage, source: [SourceTopic]) {
        self.link = link
        self.image = image
        self.source = source
        listed = Dictionary(source.map { ($0.name, $0) }) { first, _ in first }
    }

    func ofMirrors(_ topics: [MirroredTopic]) -> [Difference] {
        topics.filter(\.isFetched).compactMap { ours in
            let (name, count) = (ours.topic.name, ours.topic.partitions.count)
            // It may also be hidden from the link's login, and still be written to.
            guard let theirs = listed[name] else {
                return Self.loss(
                    of: name,
                    .decision,
                    "the source does not list topic \(name)",
                    remedy: "if it was deleted there, delete it here, or accept it as it is"
                )
            }
            if let reason = TopicRules.divergence(of: ours, from: theirs) {
                return Self.loss(of: name, .failover, "topic \(name): \(reason)")
            }
            guard theirs.partitionCount != count else { return nil }
            return Self.loss(
                of: name,
                .waiting,
                "topic \(name) has \(theirs.partitionCount) partitions on the source, and \(count) here"
            )
        }
    }

    func conflicts(_ names: [String]) -> [Difference] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .conflictNotReported { return [] }
        #endif
        return names.map {
            Self.loss(
                of: $0,
                .decision,
                "topic \($0) is not mirrored, as another of that name exists here",
                remedy: "exclude it from the link, or delete it here"
            )
        }
    }

    func notMirroredYet(_ name: String) -> Difference {
        let isActive = link.state == .active
        return Self.loss(
            of: name,
            isActive ? .waiting : .decision,
            "topic \(name.quotedInput) is not mirrored yet",
            remedy: isActive ? "wait, or exclude it" : "resume the link, or exclude it"
        )
    }

    /// A promotion takes no further topic: no fence has stopped the writers of that one.
    func latecomers(_ new: [SourceTopic], beside promoted: Set<String>) -> [Difference] {
        let mirrored = MirroredTopics(image).all(of: link).filter { known in
            if case .promoting = known.mirror.state { false } else { known.mirror.isReadOnly }
        }
        return (new.map(\.name) + mirrored.map(\.topic.name)).filter { !promoted.contains($0) }.map
        {
            Self.loss(
                of: $0,
                .decision,
                "topic \($0.quotedInput) is not among those that are being promoted",
                remedy: "promote the link again once it mirrors that topic"
            )
        }
    }

    /// The topics that the filter seems to ask for, but the link does not mirror.
    var unselected: [Difference] {
        let own = source.map(\.name).filter {
            SourceOwnedTopics.contains($0) && link.topics.matches($0)
                && !link.topics.selects(topic: $0)
        }
        let absent = link.topics.include.filter {
            !$0.contains("*") && link.topics.matches($0) && listed[$0] == nil
                && image.topic($0) == nil && !image.links.hasReleased($0, from: link)
        }
        return own.map {
            Difference(
                .topic,
                $0,
                .differs,
                .decision,
                "topic \($0.quotedInput) serves the source's own operation, and is not mirrored",
                remedy: "if you need it, give its full name among the link's topics"
            )
        }
            + absent.map {
                Difference(
                    .topic,
                    $0,
                    .differs,
                    .decision,
                    "the link names topic \($0.quotedInput), which the source does not list",
                    remedy: "check the name, and that the link's login may describe it"
                )
            }
    }

    /// A topic that was moved and then deleted is gone for good, unless the source went on with it.
    static func released(_ name: String, _ release: TopicRelease, sourceEnds: Int64) -> Difference {
        let (effect, history): (Difference.Effect, String) =
            switch release {
            case .failedOver: (.loses, "failed over and deleted here, and the source still has it")
            case .promoted(let offsets) where sourceEnds > offsets:
                (.loses, "promoted and deleted here, and the source has taken records since")
            case .promoted, .unknown: (.differs, "promoted and deleted here")
            }
        return Difference(
            .topic,
            name,
            effect,
            .decision,
            "topic \(name) is not mirrored: it was \(history)",
            remedy: "resume that topic to have it copied anew, or exclude it from the link"
        )
    }

    /// Returns the topics and partitions that were created here since the promotion, and that the
    /// source lacks.
    func back(of topics: [MirroredTopic], isWholeLink: Bool) -> [Difference] {
        let promoted = topics.filter { !$0.mirror.isReadOnly }.map(\.topic)
        var candidates = promoted
        // Raft groups are numbered in the order of their creation.
        if isWholeLink, let first = promoted.compactMap(\.partitions.first?.groupID).min() {
            candidates += image.sortedTopics.filter {
                $0.partitions.first?.groupID ?? 0 > first && image.links.mirror(of: $0.id) == nil
                    && !$0.isInternal && !$0.holdsSchemas && link.topics.selects(topic: $0.name)
            }
        }
        return candidates.compactMap { ours in
            let (name, count) = (ours.name, listed[ours.name]?.partitionCount ?? 0)
            guard count < ours.partitions.count else { return nil }
            return Self.loss(
                of: name,
                .decision,
                count == 0
                    ? "topic \(name) exists only here"
                    : "topic \(name) has \(ours.partitions.count) partitions here, and \(count) on the source",
                remedy:
                    "create the missing topic or partitions on the source, and copy their records with a client"
            )
        }
    }

    private static func loss(
        of topic: String,
        _ resolution: Difference.Resolution,
        _ detail: String,
        remedy: String = ""
    ) -> Difference {
        Difference(.topic, topic, .loses, resolution, detail, remedy: remedy)
    }
}
