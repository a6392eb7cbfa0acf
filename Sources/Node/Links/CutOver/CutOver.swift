import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// On the metadata leader: advances the topics of one promotion as far as possible.
///
/// The metadata holds the step, and each step may be repeated, so a new leader simply continues.
struct CutOver: Sendable {
    /// How long the last step waits for a source that may be gone.
    private static let lastLookTime = Nanoseconds.seconds(3)
    private static let learningTime = Nanoseconds.milliseconds(100)

    let context: LinkContext
    let follower: LinkFollower
    let link: ClusterLink
    let promotion: Promotion
    let topics: [MirroredTopic]

    private var rules: CutOverRules { CutOverRules(topics: topics) }

    /// Returns what the promotion waits for; nothing once it has taken a step.
    func advance() async throws -> [String] {
        for known in topics {
            precondition(
                known.link.id == link.id && known.mirror.state == .promoting(promotion),
                "\(known.topic.name) of \(known.link.name) is \(known.mirror.state), not in \(promotion) of \(link.name)"
            )
        }
        return switch promotion.step {
        case .draining where link.state == .paused: ["the link is paused"]
        case .draining:
            try await follower.withSource(of: link) {
                try await Drain(
                    context: context,
                    follower: follower,
                    link: link,
                    promotion: promotion,
                    topics: topics,
                    source: $0
                ).advance()
            }
        case .committing: try await commit()
        }
    }

    /// Writers are admitted last, when every partition has forgotten the source's producers.
    private func commit() async throws -> [String] {
        // A planned promotion expects no new records, so the last check runs concurrently, and
        // writers wait less.
        let early =
            promotion.isForced ? nil : Task(executorPreference: context.loop) { await lastLook() }
        let (reports, pending) = await promotePartitions()
        guard pending.isEmpty else { return pending }
        CoverageMark.partitionsPromoted.hit()
        let look = if let early { await early.value } else { await lastLook(by: reports) }
        let lastSeen = MissingRecords(lastSeenBy: reports, of: link)
        try await follower.comparison.finish(promotion, of: topics, in: context)
        // One id that is out of range must not hide the others.
        let limit: Int64 = 1 << 60
        let highest = reports.values.map(\.highestProducerID).filter { $0 < limit }.max() ?? -1
        if highest >= 0 { try await context.write(.link(.raiseProducerIDs(above: highest))) }
        let time = context.loop.clock.wall
        try await context.transition(topics) {
            .promoted(
                CutOverRules.result(
                    of: $0,
                    reports: reports,
                    source: look.ends,
                    missing: missingCount(in: $0, by: look.missing, or: lastSeen),
                    unknownStarts: look.missing?.unknown ?? Set($0.partitions),
                    time: time,
                    isForced: promotion.isForced,
                    level: context.image.featureLevel
                )
            )
        }
        context.log.info(
            promotion.isForced ? "topics have failed over" : "topics are promoted",
            [
                "link": link.name, "topics": "\(topics.count)",
                "milliseconds": "\(time.rawValue &- promotion.startedAt.rawValue)",
            ]
        )
        return []
    }

    /// Asks again at once, since the partitions learn of the step a moment after the metadata leader.
    private func promotePartitions() async -> ([TopicPartition: MirrorReport], pending: [String]) {
        var (reports, left): ([TopicPartition: MirrorReport], _) = ([:], topics)
        let deadline = context.loop.clock.monotonic + Self.learningTime
        while true {
            let found = await context.mirrors.ask(.promote, of: link, topics: left).partitions
            reports.merge(found) { $1 }
            left.removeAll { $0.partitions.allSatisfy { reports[$0]?.outcome == .done } }
            guard !left.isEmpty, context.loop.clock.monotonic < deadline else {
                return (reports, rules.unfinished(reports).pending)
            }
            await context.loop.sleep(for: .milliseconds(5))
        }
    }

    private func missingCount(
        in topic: MirroredTopic,
        by current: MissingRecords?,
        or lastSeen: MissingRecords
    ) -> Int64 {
        if let current, current.unknown.isDisjoint(with: topic.partitions) {
            return current.count(in: topic)
        }
        // A planned promotion has come this far only if nothing was missing, or that was accepted.
        let terms = context.image.links.promotions(of: link).last {
            $0.startedAt == promotion.startedAt
        }
        let id = "\(StateKind.records.rawValue):\(topic.topic.name)"
        let mayLack = promotion.isForced || terms?.accepted.contains(id) == true
        return mayLack ? lastSeen.count(in: topic) : 0
    }

    /// Reads the source's offsets, to report what was left behind; empty unless it responds in time.
    ///
    /// The source is often gone, so an error is no fault: a failover's result then calls the loss unknown.
    private func lastLook(by known: [TopicPartition: MirrorReport]? = nil) async -> Look {
        let (found, done) = (Finding(), Signal())
        let timer = context.loop.schedule(in: Self.lastLookTime) { done.fire() }
        _ = Task(executorPreference: context.loop) {
            defer { done.fire() }
            guard let client = try? await context.connector.client(for: link, on: context.loop)
            else { return }
            defer { client.close() }
            let source = SourceCluster(client: client)
            guard let listed = try? await source.topics().topics else { return }
            let theirs = Dictionary(listed.map { ($0.name, $0) }) { first, _ in first }
            let same = topics.filter { ours in
                theirs[ours.topic.name].map { TopicRules.divergence(of: ours, from: $0) == nil }
                    ?? false
            }
            let partitions = same.flatMap(\.partitions)
            let ends = (try? await source.knownEnds(of: partitions)) ?? [:]
            found.look.withLock { $0.ends = ends }
            let reports =
                if let known { known } else {
                    await context.mirrors.ask(.status, of: link).partitions
                }
            let missing = try? await MissingRecords(
                in: partitions,
                by: reports,
                of: link,
                at: source,
                now: context.cluster.localNode.clusterClock.now
            )
            found.look.withLock { $0.missing = missing }
        }
        await done.wait()
        timer.cancel()
        return found.look.withLock { $0 }
    }

    private struct Look: Sendable {
        var ends: [TopicPartition: SourceEnd] = [:]
        var missing: MissingRecords?
    }

    private final class Finding: Sendable {
        let look = Mutex(Look())
    }
}
