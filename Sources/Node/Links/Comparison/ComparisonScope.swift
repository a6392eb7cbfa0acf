import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Synchronization

/// The scope of one comparison, with the readings that its parts share.
struct ComparisonScope: Sendable {
    enum Occasion: Sendable {
        /// The link does not exist yet, so it has no topics.
        case check
        /// The periodic following, which may spread costly readings over several rounds.
        case round
        /// An operator asks what a cut-over would not carry; the source may still be in use.
        case cutOver
        /// The source is idle and writers wait, so this comparison is exact, complete and quick.
        case lastStep
        /// The other direction: the changes on this cluster since the promotion.
        case copyBack
    }

    let context: LinkContext
    let link: ClusterLink
    let source: SourceCluster
    let occasion: Occasion
    /// The topics of the cut-over, or all of the link's; in any state.
    var topics: [MirroredTopic]
    /// Whether `topics` are all that the link has left to cut over.
    let isWholeLink: Bool
    /// The ids of the differences that the operator has accepted.
    let accepted: Set<String>
    /// All topics that the source listed when the comparison began.
    let sourceTopics: [SourceTopic]
    /// Only a round shares readings: it may be a little behind, and the next one makes up for that.
    private let shared: RoundReadings?
    private let leaderEpoch: LeaderEpoch?

    /// Without `topics`, the scope is the whole link; with `isWholeLink`, they are meant to be.
    init(
        _ occasion: Occasion,
        of link: ClusterLink,
        topics: [MirroredTopic]? = nil,
        isWholeLink: Bool = false,
        accepted: Set<String> = [],
        at source: SourceCluster,
        in context: LinkContext
    ) async throws(ClientError) {
        self.context = context
        self.link = link
        self.source = source
        self.occasion = occasion
        self.accepted = accepted
        shared = occasion == .round ? RoundReadings() : nil
        leaderEpoch = context.leaderEpoch
        sourceTopics = try await source.topics().topics
        let all = MirroredTopics(context.image).all(of: link)
        let selected = topics ?? all
        let ids = Set(selected.map(\.topic.id))
        self.topics = selected
        self.isWholeLink =
            isWholeLink || all.allSatisfy { ids.contains($0.topic.id) || $0.mirror.isCommitted }
    }

    /// Whether this is a round whose node has lost the leadership of the metadata.
    ///
    /// That can happen before the scope is made, while the round waits for its turn.
    var isSuperseded: Bool {
        occasion == .round && (leaderEpoch == nil || context.leaderEpoch != leaderEpoch)
    }

    /// The `topics` that are fetched, and that the source still has.
    var continuedTopics: [MirroredTopic] { continued(among: topics.filter(\.isFetched)) }

    /// Returns the topics that the source still lists with the identity that was mirrored.
    func continued(among topics: [MirroredTopic], in later: [SourceTopic]? = nil) -> [MirroredTopic]
    {
        let listed = Dictionary((later ?? sourceTopics).map { ($0.name, $0) }) { first, _ in first }
        return topics.filter { ours in
            listed[ours.topic.name].map { TopicRules.divergence(of: ours, from: $0) == nil }
                ?? false
        }
    }

    // MARK: Readings

    /// The partitions as their leaders see them now; each call asks every node.
    func reports() async -> [TopicPartition: MirrorReport] {
        let reports = await context.mirrors.ask(.status, of: link).partitions
        shared?.latestReports.withLock { $0 = reports }
        return reports
    }

    /// In a round, the last ``reports()`` that any part has read.
    func recentReports() async -> [TopicPartition: MirrorReport] {
        if let reports = shared?.latestReports.withLock({ $0 }) { return reports }
        return await reports()
    }

    /// Older than any later result of ``sourceGroups()``.
    func reportsBeforeGroups() async -> [TopicPartition: MirrorReport] {
        if let opening = await opening() { return opening.reports }
        return await reports()
    }

    /// Lists the source's groups, once per round.
    func sourceGroups() async -> SourceCluster.GroupListing {
        if let opening = await opening() { return opening.groups }
        return await source.groups()
    }

    private func opening() async -> RoundReadings.Opening? {
        guard let shared else { return nil }
        if let known = shared.opening.withLock({ $0 }) { return known }
        let reports = await reports()
        let opening = RoundReadings.Opening(reports: reports, groups: await source.groups())
        shared.opening.withLock { $0 = opening }
        return opening
    }
}
