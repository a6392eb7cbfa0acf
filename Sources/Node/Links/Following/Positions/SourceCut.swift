import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Platform

/// The ends of a source's partitions, read after some state of its consumers.
///
/// Mirrors that have reached the cut hold every output of the work that this state records as done.
/// The state may then be imported: a failover repeats work, and skips none.
actor SourceCut: LoopActor {
    /// Why the mirrors have not reached a cut.
    struct HoldUp: Sendable, Equatable {
        let detail: String
        /// Empty if following resolves it.
        var remedy = ""
    }

    nonisolated let loop: EventLoop
    /// As first read; without the partitions whose leaders did not respond.
    nonisolated let ends: [TopicPartition: Offset]
    /// The topics that the link mirrors or is to mirror, as the source listed them after the state
    /// was read.
    nonisolated let topics: [SourceTopic]
    private let readAt: MonotonicTime
    /// The time from the first reading of the goals to the last.
    private var age: Int64 = 0
    private var goals: [TopicPartition: CutRules.Goal]

    init(in scope: ComparisonScope) async throws(ClientError) {
        let loop = scope.context.loop
        let rules = CutRules(link: scope.link, image: scope.context.image)
        let topics = try await scope.source.topics().topics.filter(rules.covers)
        let reader = CutReader(client: scope.source.client)
        let goals = try await reader.goals(of: topics.flatMap(\.partitionIDs))
        (self.loop, self.topics, self.goals) = (loop, topics, goals)
        readAt = loop.clock.monotonic
        ends = goals.compactMapValues(\.end)
    }

    /// Asks again about the partitions that had no leader, or a transaction about to commit.
    func resolve(at source: SourceCluster) async {
        let open = goals.filter { !$0.value.isFinal }
        guard !open.isEmpty,
            let later = try? await CutReader(client: source.client)
                .goals(of: open.keys.sorted(), after: open)
        else { return }
        goals.merge(later) { old, new in old.isFinal ? old : new }
        age = loop.clock.monotonic - readAt
    }

    /// Empty once the mirrors have reached the cut.
    func holdUps(
        by reports: [TopicPartition: MirrorReport],
        of link: ClusterLink,
        in context: LinkContext
    ) -> [HoldUp] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cutNotAwaited { return [] }
        #endif
        return CutRules(link: link, image: context.image).holdUps(
            of: topics,
            goals: goals,
            reports: reports,
            age: age
        )
    }

    /// The partitions that the cut leaves out once it is old enough; sorted.
    var leaderless: [TopicPartition] { goals.filter { $0.value == .leaderless }.keys.sorted() }
}

extension SourceTopic {
    var partitionIDs: [TopicPartition] {
        (0..<Int32(clamping: partitionCount)).map { TopicPartition(topic: name, partition: $0) }
    }
}
