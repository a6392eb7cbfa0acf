import ClusterMetadata
import KafkaProtocol
import Platform

/// Decides whether a link's mirrors have reached a ``SourceCut``.
struct CutRules {
    /// How far one partition must be copied.
    enum Goal: Sendable, Equatable {
        case end(Offset)
        /// A transaction below this end may have committed its offsets, but not yet have its marker
        /// in this partition. The end must be read again.
        case afterTransactions(below: Offset)
        /// The source itself reports no leader, so nobody writes to the partition.
        case leaderless
        case unknown(String)

        var isFinal: Bool { if case .end = self { true } else { false } }

        var end: Offset? {
            switch self {
            case .end(let end), .afterTransactions(let end): end
            case .leaderless, .unknown: nil
            }
        }
    }

    /// Longer than an election: a partition whose replicas are lost must not stop all positions.
    static let leaderlessTime = Nanoseconds.seconds(10)

    private static let exclusion = "if no consumer writes to it, exclude it from the link"

    let link: ClusterLink
    let image: MetadataImage

    /// Whether a cut must wait for the topic; the link cannot know which topics hold outputs.
    ///
    /// It does not wait for a topic that is no longer copied after its promotion, nor for one whose
    /// name is taken here, which has a difference of its own. It waits for a failed mirror until the
    /// operator excludes that from the link.
    func covers(_ topic: SourceTopic) -> Bool {
        if let known = mirror(named: topic.name) {
            guard case .failed = known.mirror.state else { return known.mirror.isReadOnly }
            return link.topics.selects(topic: topic.name)
        }
        return image.topic(topic.name) == nil && link.topics.selects(topic: topic.name)
            && !image.links.hasReleased(topic.name, from: link)
    }

    /// Returns at most one hold-up per topic; the goals have been reread for `age` nanoseconds.
    func holdUps(
        of topics: [SourceTopic],
        goals: [TopicPartition: Goal],
        reports: [TopicPartition: MirrorReport],
        age: Nanoseconds
    ) -> [SourceCut.HoldUp] {
        topics.filter(covers).compactMap { topic in
            let known = mirror(named: topic.name)
                .flatMap { TopicRules.divergence(of: $0, from: topic) == nil ? $0 : nil }
            let details = topic.partitionIDs.lazy.compactMap { id -> String? in
                switch goals[id] ?? .unknown("it was not read") {
                case .end(let end) where end <= 0: nil
                case .end(let end): Self.shortfall(of: id, in: known, reports[id], end)
                case .afterTransactions: "\(id) has an open transaction on the source"
                case .leaderless:
                    age < Self.leaderlessTime ? "\(id) has no leader on the source" : nil
                case .unknown(let reason): "the source's end of \(id) is not known: \(reason)"
                }
            }
            return details.first.map { obstacle(of: topic, known) ?? .init(detail: $0) }
        }
    }

    private func mirror(named name: String) -> MirroredTopic? {
        image.topic(name).flatMap { MirroredTopics(image).topic($0.id) }.flatMap {
            $0.link.id == link.id ? $0 : nil
        }
    }

    private static func shortfall(
        of id: TopicPartition,
        in known: MirroredTopic?,
        _ report: MirrorReport?,
        _ end: Offset
    ) -> String? {
        guard let known, let report else { return "\(id) has no leader here" }
        // After a truncation, the source writes new records at offsets that the mirror already has.
        let hasFailed = if case .failed = known.mirror.state { true } else { false }
        if hasFailed || report.isBeingVerified, report.mirroredEnd > end {
            return "the copy of \(id) may have other records than the source"
        }
        return report.mirroredEnd < end ? "the copy of \(id) is behind" : nil
    }

    /// Why a topic that is behind does not simply catch up; `nil` if it does.
    private func obstacle(of topic: SourceTopic, _ known: MirroredTopic?) -> SourceCut.HoldUp? {
        let subject = "topic \(topic.name.quotedInput)"
        switch known?.mirror.state {
        case nil where image.topic(topic.name) == nil:
            return .init(detail: "\(subject) is not mirrored yet")
        case nil:
            return .init(
                detail: "\(subject) was created again on the source",
                remedy: "fail it over, or delete it here; \(Self.exclusion)"
            )
        case .paused: return .init(detail: "\(subject) is paused", remedy: "resume it")
        case .failed:
            return .init(
                detail: "\(subject) has failed",
                remedy: "resume it, fail it over, or delete it here; \(Self.exclusion)"
            )
        default: return nil
        }
    }
}
