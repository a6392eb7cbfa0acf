import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Mirroring
import Platform
import Synchronization

/// Undoes the acts of mirrors whose source has undone all that they had followed.
///
/// The records are back already. The undo also moves back the groups that consume the mirror here.
final class EmptiedActs: Sendable {
    /// The acts that concern no such group; they expire.
    private let ignored = Mutex<Set<Int64>>([])
    private let limiter: LogLimiter

    init(clock: any Clock) { limiter = LogLimiter(every: .seconds(60), clock: clock) }

    /// Returns the oldest act from which on none of the topic's acts has an effect any more.
    ///
    /// `image` must be older than the reports, or a new act would seem to hide nothing.
    static func first(
        of topic: MirroredTopic,
        in image: MetadataImage,
        by reports: [TopicPartition: MirrorReport]
    ) -> UndoAct? {
        let acts = image.undo.acts(of: topic.topic.id).filter(\.movesStart)
        guard !acts.isEmpty, image.featureLevel >= .level5, topic.mirror.state == .mirroring else {
            return nil
        }
        var latest: Int64 = 0
        for id in topic.partitions {
            guard let report = reports[id], report.lag != nil, report.sourceStart <= report.start
            else { return nil }
            latest = max(latest, report.contents.latestAct)
        }
        return acts.reversed().prefix {
            $0.id > latest && $0.state == .kept && UndoPolicy(image).values(restoredBy: $0).isEmpty
        }.last
    }

    /// A refused undo is repeated in the next round.
    func undo(_ acts: [UndoAct], in scope: ComparisonScope) async {
        let context = scope.context
        ignored.withLock { $0 = $0.filter { context.image.undo[$0] != nil } }
        for act in acts where !ignored.withLock({ $0.contains(act.id) }) {
            guard let topic = MirroredTopics(context.image).topic(act.topicID),
                let isConsumed = await LocalCoordinators(context: context, link: scope.link)
                    .haveOwnPositions(in: topic)
            else { continue }
            guard isConsumed else {
                ignored.withLock { _ = $0.insert(act.id) }
                continue
            }
            do {
                try await context.write(.undo(.begin(act: act.id, name: nil)))
            } catch {
                limiter.limited { _ in
                    context.log.warning(
                        "a mirror cannot follow its source's undo, so its groups have not gone back; retrying",
                        [
                            "link": scope.link.name, "topic": act.topic, "act": "\(act.id)",
                            "error": error.message,
                        ]
                    )
                }
            }
        }
    }
}
