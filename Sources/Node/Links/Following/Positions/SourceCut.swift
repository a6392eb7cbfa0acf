import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Platform

/// A *cut*: the end offsets of all of a source's partitions, read after its groups' positions.
///
/// A consumer writes its outputs before it commits its position, or in the same transaction. So the
/// outputs of all records below those positions lie below the cut. The cut is *reached* once every
/// mirror has copied up to it, and the positions are then *safe* to import: after a failover, the
/// groups may process records again, but skip none whose outputs are missing here. Until then a
/// group is *held back* at older positions. A share group's delivery state waits in the same way.
///
/// | on the source | here | the group here |
/// |---|---|---|
/// | the group is at `orders` 90; then `invoices` ends at 40 | `invoices` ends at 35 | stays |
/// | the group is at `orders` 120 by now | `invoices` ends at 40 | advances to 90 |
actor SourceCut: LoopActor {
    /// Why the mirrors have not reached a cut.
    struct HoldUp: Sendable, Equatable {
        let detail: String
        /// Empty if the mirrors catch up by themselves.
        var remedy = ""

        var needsOperator: Bool { !remedy.isEmpty }
    }

    nonisolated let loop: EventLoop
    /// As first read; without the partitions whose leaders did not respond.
    nonisolated let ends: [TopicPartition: Offset]
    /// The topics that the link mirrors or is to mirror, listed after the positions were read.
    nonisolated let topics: [SourceTopic]
    private let readAt: MonotonicTime
    /// The nanoseconds from the first read of the goals to the latest successful one.
    private var age: Nanoseconds = 0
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
    ///
    /// If the source does not respond, they remain hold-ups, and the next round asks again.
    func resolve(at source: SourceCluster) async {
        let unresolved = goals.filter { !$0.value.isFinal }
        guard !unresolved.isEmpty,
            let later = try? await CutReader(client: source.client)
                .goals(of: unresolved.keys.sorted(), after: unresolved)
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

    /// The partitions that the cut stops waiting for after ``CutRules/leaderlessTime``; sorted.
    var leaderless: [TopicPartition] { goals.filter { $0.value == .leaderless }.keys.sorted() }
}

extension SourceTopic {
    var partitionIDs: [TopicPartition] {
        (0..<Int32(clamping: partitionCount)).map { TopicPartition(topic: name, partition: $0) }
    }
}
