import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaProtocol
import NodeCore
import Platform

/// Makes the committed offsets of consumer and streams groups follow the source.
///
/// A round reads the positions on both sides, then a ``SourceCut``, which explains why. It imports
/// the newest positions whose cut is reached, which may be those of an earlier round. The last step of
/// a planned promotion needs no cut, because the source has stopped and the mirrors have all of it.
actor FollowedPositions: LoopActor, FollowedState {
    /// A link that keeps up reaches a cut in this time, and need not wait for the next round.
    private static let copyTime = Nanoseconds.milliseconds(100)
    /// How long a failover waits for a source that may be gone.
    private static let lastLookTime = Nanoseconds.seconds(1)

    nonisolated let loop: EventLoop
    nonisolated let kind = StateKind.positions
    nonisolated let effectIfUnknown = Difference.Effect.skips
    private let cuts: AwaitedCuts<PositionsByGroup>
    private var memory = PositionMemory()

    init(on loop: EventLoop) {
        self.loop = loop
        cuts = AwaitedCuts(on: loop)
    }

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: ObservedPositions) {
        let topics = ObservedPositions.topics(in: scope, earlier: memory.lastRound.topics)
        guard !scope.link.groups.include.isEmpty, !topics.isEmpty || scope.occasion == .check else {
            return ([], ObservedPositions())
        }
        let logStarts = await PendingLogStarts(in: scope)
        var observed = try await ObservedPositions(of: topics, followed: memory.followed, in: scope)
        observed.logStarts = logStarts
        var found = observed.unknowns(in: scope)
        let canCompare = LocalCoordinators(context: scope.context, link: scope.link).canCompare
        if scope.occasion == .copyBack {
            return (canCompare ? observed.notCopiedBack : [], observed)
        }
        found += canCompare ? observed.differences : [Self.onlyForward]
        return (found + (scope.occasion == .round ? [] : observed.stillConsuming), observed)
    }

    func apply(
        _ observed: ObservedPositions,
        in scope: ComparisonScope
    ) async throws -> [Difference] {
        guard scope.occasion == .lastStep else { return try await round(observed, in: scope) }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .lastPositionsSkipped { return [] }
        #endif
        let rules = PositionRules(topics: observed.topics, reports: observed.reports)
        let groups = memory.groups(of: observed)
        let updates = groups.compactMap { rules.update(of: $0) { _ in true } }
        var refused = await LocalCoordinators(context: scope.context, link: scope.link)
            .write(updates, at: .draining)
        // Without its mirror's report a position could only go back, so it is not copied yet.
        for group in groups where rules.differs(group) {
            guard !rules.partitions(of: group).allSatisfy(rules.hasReport) else { continue }
            refused[group.id] = .leaderNotAvailable
        }
        let pending =
            observed.unknowns(in: scope).filter { $0.resolution == .waiting }
            + Self.differences(of: refused)
        if !pending.contains(where: { $0.blocks(accepting: scope.accepted) }) {
            await observed.logStarts.allowAll(in: scope)
        }
        return pending + observed.stillConsuming
    }

    // MARK: A round

    private func round(
        _ observed: ObservedPositions,
        in scope: ComparisonScope
    ) async throws -> [Difference] {
        let groups = await remember(observed)
        // The positions in a topic that is being promoted belong to the promotion's last step.
        var topics = observed.topics.filter { $0.mirror.state == .mirroring }
        var found = observed.unknowns(in: scope).filter { $0.resolution == .waiting }
        var progress = Progress(reports: observed.reports)
        var sourceEnds: [TopicPartition: Offset] = [:]
        if groups.contains(where: PositionRules(topics: topics).differs) {
            let cut = try await SourceCut(in: scope)
            // Deleting a topic on the source also deletes its offsets, which must stay here.
            topics = scope.continued(among: topics, in: cut.topics)
            sourceEnds = cut.ends
            progress = await awaitCut(cut, of: observed, in: scope)
            if let id = progress.reached?.leaderless.first { found.append(Self.notAwaited(id)) }
        }
        let rules = PositionRules(topics: topics, reports: progress.reports)
        // A source that has lost records, as by a restore, may have lost positions as well. So a
        // missing position counts as deleted only if the source still has all that the mirror has.
        func mayDelete(_ partition: PartitionID) -> Bool {
            guard let id = rules.name(of: partition), let sourceEnd = sourceEnds[id],
                let report = observed.reports[id]
            else { return false }
            return sourceEnd >= report.mirroredEnd
        }
        let refused = await write(
            groups,
            by: rules,
            at: .mirroring,
            of: scope.link,
            in: scope.context,
            mayDelete: mayDelete
        )
        found += Self.differences(of: refused) + memory.overwritten
        await observed.logStarts.allow(limitedBy: memory.lastRound, in: scope)
        guard let holdUp = progress.holdUp else { return found }
        return found
            + memory.lastRound.groups.compactMap {
                PositionDifferences(rules: rules, group: memory.limitedToSafe($0)).heldBack(
                    by: holdUp
                )
            }
    }

    private typealias Progress = AwaitedCuts<PositionsByGroup>.Progress

    private func remember(_ observed: ObservedPositions) async -> [PositionRules.Group] {
        let groups = memory.groups(of: observed)
        memory.remember(observed, now: loop.clock.monotonic)
        await cuts.update { observed.source.cap(&$0) }
        return groups
    }

    /// Queues the positions behind their cut, and gives the mirrors a moment to reach it.
    private func awaitCut(
        _ cut: SourceCut,
        of observed: ObservedPositions,
        in scope: ComparisonScope
    ) async -> Progress {
        await cuts.add(observed.source.groups, cut)
        let first = await cuts.takeReached(in: scope)
        markSafe(first)
        guard let holdUp = first.holdUp, !holdUp.needsOperator else { return first }
        await loop.sleep(for: Self.copyTime)
        var second = await cuts.takeReached(in: scope)
        markSafe(second)
        second.reached = second.reached ?? first.reached
        return second
    }

    private func markSafe(_ progress: Progress) {
        guard let reached = progress.reached,
            !memory.lacksInput(after: reached.state, before: reached.ends, by: progress.reports)
        else { return }
        memory.markSafe(reached.state)
    }

    /// Imports the safe positions; returns the groups whose updates were refused.
    private func write(
        _ groups: [PositionRules.Group],
        by rules: PositionRules,
        at stage: PositionImport.Stage,
        of link: ClusterLink,
        in context: LinkContext,
        mayDelete: (PartitionID) -> Bool
    ) async -> [String: ErrorCode] {
        let updates = groups.compactMap {
            rules.update(of: memory.limitedToSafe($0), mayDelete: mayDelete)
        }
        let refused = await LocalCoordinators(context: context, link: link).write(
            updates,
            at: stage
        )
        for update in updates where refused[update.group] == nil { memory.recordImport(update) }
        return refused
    }

    // MARK: A failover

    /// Imports the last safe positions of a failover.
    ///
    /// Every round has imported what it could, so it waits neither for the source nor for a coordinator.
    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async throws {
        // The last round did not read the topics that were paused or had failed.
        let followed = Set(memory.lastRound.topics.map(\.topic.id))
        let topics = topics.filter { followed.contains($0.topic.id) }
        guard promotion.isForced, let link = topics.first?.link, link.state == .active else {
            return
        }
        let done = Signal()
        let timer = loop.schedule(in: Self.lastLookTime) { done.fire() }
        _ = Task(executorPreference: loop) {
            // The source is often gone; the cuts of earlier rounds then decide.
            try? await self.readOnceMore(of: link, in: context)
            done.fire()
        }
        await done.wait()
        timer.cancel()
        let reports = await context.mirrors.ask(.status, of: link).partitions
        markSafe(await cuts.takeReached(by: reports, of: link, in: context))
        // A coordinator refuses the update if the position here has changed since it was read.
        let rules = PositionRules(topics: topics, reports: reports)
        _ = await write(memory.lastRound.groups, by: rules, at: .committing, of: link, in: context)
        {
            _ in false
        }
    }

    private func readOnceMore(of link: ClusterLink, in context: LinkContext) async throws {
        let client = try await context.connector.client(for: link, on: loop)
        defer { client.close() }
        let source = SourceCluster(client: client)
        let scope = try await ComparisonScope(.round, of: link, at: source, in: context)
        let topics = scope.continued(among: memory.lastRound.topics)
        let observed = try await ObservedPositions(of: topics, followed: memory.followed, in: scope)
        let cut = try await SourceCut(in: scope)
        _ = await remember(observed)
        await cuts.add(observed.source.groups, cut)
    }

    /// For the plan of a failover, or where the source cannot be asked.
    static func withoutSource(
        on topics: [MirroredTopic],
        of link: ClusterLink,
        in context: LinkContext
    ) async -> [Difference] {
        let local = await LocalCoordinators(context: context, link: link)
            .read(on: topics.map(\.topic.id), isExact: false)
        return local.groups.filter { !$0.value.positions.isEmpty }.keys.sorted().map {
            let predicate =
                "goes on from its positions here; its latest on the source are not known"
            return PositionDifferences.ofGroup($0, .repeats, .decision, predicate)
        }
    }

    // MARK: Differences

    private static let onlyForward = Difference(
        .positions,
        Difference.wholeKind,
        .differs,
        .decision,
        "below feature level 4, positions follow only forwards and are not compared",
        remedy: "finish the upgrade, or repeat a rewind here"
    )

    private static func notAwaited(_ id: TopicPartition) -> Difference {
        Difference(
            .positions,
            Difference.wholeKind,
            .skips,
            .waiting,
            "positions follow although \(id) has no leader on the source, so a failover skips the"
                + " input of records that only the source has there"
        )
    }

    /// A promotion waits for its positions, also where old ones would only repeat work.
    private static func differences(of refused: [String: ErrorCode]) -> [Difference] {
        refused.sorted { $0.key < $1.key }.map { id, code in
            guard code != .nonEmptyGroup else { return PositionDifferences.consumesHere(id) }
            let isLasting = [.offsetMetadataTooLarge, .invalidCommitOffsetSize, .invalidGroupId]
                .contains(code)
            return PositionDifferences.ofGroup(
                id,
                .skips,
                isLasting ? .decision : .waiting,
                "has positions that are not copied yet: \(code.name)",
                remedy: isLasting ? "raise this cluster's limit, or exclude the group" : ""
            )
        }
    }
}
