import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeCore
import Platform
import Synchronization

/// On the metadata leader: takes the topics of one promotion as far as they can go.
///
/// The metadata holds the step, and each step may be repeated, so a new leader simply goes on.
struct CutOver: Sendable {
    /// How long the last step waits for a source that may be gone.
    private static let lastLookTime = Int64.seconds(3)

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
        case .draining: try await follower.withSource(of: link) { try await drain($0) }
        case .committing: try await commit()
        }
    }

    /// The source must stand still from before the comparison until after the positions are read.
    private func drain(_ source: SourceCluster) async throws -> [String] {
        var waits = rules.obstacles(in: try await source.topics().topics)
        guard waits.isEmpty else { return waits }
        let before = try await source.ends(of: rules.partitions)
        let quietAt = context.loop.clock.monotonicNanoseconds + CutOverRules.quietTime
        waits = rules.obstacles(from: before, to: before)
        waits += rules.undrained(
            await context.mirrors.ask(.status, of: link).partitions,
            source: before
        )
        guard waits.isEmpty else { return waits }

        let compared = await context.mirrors.ask(.compare, of: link, topics: topics)
        let (pending, differing) = rules.unfinished(compared.partitions)
        for (topic, reason) in differing { try await context.fail(topic, because: reason) }
        guard pending.isEmpty, differing.isEmpty else { return pending }
        let names = topics.map(\.topic.name)
        waits = try await follower.followConfigs(of: names, link: link, at: source)
        // A revocation that is missed now is missed for good. Other problems are only in the status.
        let followed = await RuleFollower(context: context, link: link, source: source).follow()
        if let failure = followed.aclFailure, context.cluster.metadata.authorizer.enforcesAcls {
            waits.append("\(failure); to go on without them, turn the link's ACLs off")
        }
        // No broker lists a group whose coordinator is being elected; one found now is asked below.
        _ = try await follower.readPositions(of: link, at: source)

        let left = quietAt - context.loop.clock.monotonicNanoseconds
        if left > 0 { await context.loop.sleep(nanoseconds: left) }
        let read = try await follower.readPositions(of: link, at: source, stable: Set(names))
        #if CHRONIK_PLANT
        let positions = PlantedMistake.inForce == .lastPositionsSkipped ? [] : read.groups
        #else
        let positions = read.groups
        #endif
        waits += read.problems + (await follower.importPositions(positions, of: topics).problems)
        let scope = try await ComparisonScope(
            .lastStep,
            of: link,
            topics: topics,
            at: source,
            in: context
        )
        waits += await follower.comparison.follow(in: scope).filter(\.stops).map(\.sentence)
        waits += rules.obstacles(in: try await source.topics().topics)
        waits += rules.obstacles(from: before, to: try await source.ends(of: rules.partitions))
        guard waits.isEmpty else { return waits }
        CoverageMark.drainFinished.hit()
        var next = promotion
        next.step = .committing
        try await context.transition(topics) { _ in .promoting(next) }
        return []
    }

    /// Writers are admitted last, when every partition has forgotten the source's producers.
    private func commit() async throws -> [String] {
        let reports = await context.mirrors.ask(.promote, of: link, topics: topics).partitions
        let pending = rules.unfinished(reports).pending
        guard pending.isEmpty else { return pending }
        CoverageMark.partitionsPromoted.hit()
        let ends = await lastLook()
        // Every round has imported what it could, so a failover does not wait for a coordinator.
        if promotion.isForced { _ = await follower.importPositions(follower.positions, of: topics) }
        try await follower.comparison.finish(promotion, of: topics, in: context)
        // One id that is out of range must not hide the others.
        let highest = reports.values.map(\.highestProducerID).filter { $0 < 1 << 60 }.max() ?? -1
        if highest >= 0 { try await context.write(.link(.raiseProducerIDs(above: highest))) }
        let time = context.loop.clock.wallMilliseconds
        try await context.transition(topics) {
            .promoted(
                CutOverRules.result(
                    of: $0,
                    reports: reports,
                    source: ends,
                    time: time,
                    isForced: promotion.isForced
                )
            )
        }
        context.log.info(
            promotion.isForced ? "topics have failed over" : "topics are promoted",
            ["link": link.name, "topics": "\(topics.count)"]
        )
        return []
    }

    /// The source's ends, to tell what was left behind; empty unless it responds in time.
    private func lastLook() async -> [TopicPartition: SourceEnd] {
        let (found, done) = (Finding(), Signal())
        let timer = context.loop.schedule(after: Self.lastLookTime) { done.fire() }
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
            let ends = try? await source.ends(of: same.flatMap(\.partitions))
            found.ends.withLock { $0 = ends ?? [:] }
            guard promotion.isForced, same.count == topics.count else { return }
            _ = try? await follower.readPositions(of: link, at: source)
        }
        await done.wait()
        timer.cancel()
        return found.ends.withLock { $0 }
    }

    private final class Finding: Sendable {
        let ends = Mutex<[TopicPartition: SourceEnd]>([:])
    }
}
