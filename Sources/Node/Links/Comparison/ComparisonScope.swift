import ClusterMetadata
import KafkaClient
import KafkaProtocol

/// What one comparison covers, with the readings that its parts share.
struct ComparisonScope: Sendable {
    enum Occasion: Sendable {
        /// The link does not exist yet, so it has no topics.
        case check
        /// The periodic following, which may spread costly readings over several rounds.
        case round
        /// An operator asks what a cut-over would not carry; the source may still be in use.
        case cutOver
        /// The source stands still and writers wait, so this is exact, complete and quick.
        case lastStep
        /// The other direction: what this cluster has got since the promotion.
        case copyBack
    }

    let context: LinkContext
    let link: ClusterLink
    let source: SourceCluster
    let occasion: Occasion
    /// Those of the cut-over, or all of the link's; in any state.
    let topics: [MirroredTopic]
    /// Whether `topics` are all that the link has left to cut over.
    let isWholeLink: Bool
    /// All that the source listed when the comparison began.
    let sourceTopics: [SourceTopic]

    /// Without `topics`, the scope is the whole link.
    init(
        _ occasion: Occasion,
        of link: ClusterLink,
        topics: [MirroredTopic]? = nil,
        at source: SourceCluster,
        in context: LinkContext
    ) async throws(ClientError) {
        self.context = context
        self.link = link
        self.source = source
        self.occasion = occasion
        sourceTopics = try await source.topics().topics
        let all = context.image.topics(of: link)
        let selected = topics ?? all
        let ids = Set(selected.map(\.topic.id))
        self.topics = selected
        isWholeLink = all.allSatisfy { ids.contains($0.topic.id) || $0.mirror.isCommitted }
    }

    /// The partitions as their leaders see them now; each call asks every node.
    func reports() async -> [TopicPartition: MirrorReport] {
        await context.mirrors.ask(.status, of: link).partitions
    }
}
