import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaProtocol
import NodeCore
import Platform

/// Makes the committed offsets of consumer and streams groups follow the source.
actor FollowedPositions: LoopActor, FollowedState {
    /// A link that keeps up reaches a cut in this time, and need not wait for the next round.
    private static let copyTime = Int64.milliseconds(100)
    /// How long a failover waits for a source that may be gone.
    private static let lastLookTime = Int64.seconds(1)

    nonisolated let loop: EventLoop
    nonisolated let kind = StateKind.positions
    nonisolated let effectIfUnknown = Difference.Effect.skips
    private let cuts: AwaitedCuts<PositionMemory.Snapshot>
    private var memory = PositionMemory()

    init(on loop: EventLoop) {
        self.loop = loop
        cuts = AwaitedCuts(on: loop)
    }

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: PositionReading) {
        let topics = PositionReading.topics(in: scope, earlier: memory.last.topics)
        guard !scope.link.groups.include.isEmpty, !topics.isEmpty || scope.occasion == .check else {
            return ([], PositionReading())
        }
        let starts = await PendingStarts(in: scope)
        var reading = try await PositionReading(of: topics, followed: memory.followed, in: scope)
        reading.starts = starts
        var found = reading.unknowns(in: scope)
        let canCompare = LocalCoordinators(context: scope.context, link: scope.link).canCompare
        if scope.occasion == .copyBack { return (canCompare ? reading.notCopiedBack : [], reading) }
        found += canCompare ? reading.differences : [Self.onlyForward]
        return (found + (scope.occasion == .round ? [] : reading.stillConsuming), reading)
    }

    func apply(_ reading: PositionReading, in scope: ComparisonScope) async throws -> [Difference] {
        guard scope.occasion == .lastStep else { return try await round(reading, in: scope) }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .lastPositionsSkipped { return [] }
        #endif
        let rules = PositionRules(topics: reading.topics, reports: reading.reports)
        let groups = memory.groups(of: reading)
        let updates = groups.compactMap { rules.update(of: $0) { _ in true } }
        var refused = await LocalCoordinators(context: scope.context, link: scope.link)
            .write(updates, at: .draining)
        for group in groups where rules.differs(group) {
            guard !rules.partitions(of: group).allSatisfy(rules.hasReport) else { continue }
            refused[group.id] = .leaderNotAvailable
        }
        let pending =
            reading.unknowns(in: scope).filter { $0.resolution == .waiting }
            + Self.differences(of: refused)
        if !pending.contains(where: { $0.blocks(accepting: scope.accepted) }) {
            await reading.starts.follow(by: nil, in: scope)
        }
        return pending + reading.stillConsuming
    }

    // MARK: A round

    private func round(
        _ reading: PositionReading,
        in scope: ComparisonScope
    ) async throws -> [Difference] {
        let groups = await remember(reading)
        // The last step of a promotion has the other topics.
        var topics = reading.topics.filter { $0.mirror.state == .mirroring }
        var found = reading.unknowns(in: scope).filter { $0.resolution == .waiting }
        var (progress, ends) = (Progress(reports: reading.reports), [TopicPartition: Offset]())
        if groups.contains(where: PositionRules(topics: topics).differs) {
            let cut = try await SourceCut(in: scope)
            // Deleting a topic on the source also deletes its offsets.
            (topics, ends) = (scope.continued(among: topics, in: cut.topics), cut.ends)
            progress = await awaitCut(cut, of: reading, in: scope)
            if let id = progress.reached?.leaderless.first { found.append(Self.notAwaited(id)) }
        }
        let rules = PositionRules(topics: topics, reports: progress.reports)
        // A source that has lost records, as by a restore, may have lost offsets as well.
        let refused = await write(
            groups,
            by: rules,
            at: .mirroring,
            of: scope.link,
            in: scope.context
        ) {
            guard let id = rules.name(of: $0), let end = ends[id] else { return false }
            return end >= reading.reports[id]?.mirroredEnd ?? .max
        }
        found += Self.differences(of: refused) + memory.overwritten
        await reading.starts.follow(by: memory.last, in: scope)
        guard
            let holdUp = progress.holdUps.first(where: { !$0.remedy.isEmpty })
                ?? progress.holdUps.first
        else { return found }
        return found
            + memory.last.groups.compactMap {
                PositionDifferences(rules: rules, group: memory.limited($0)).heldBack(by: holdUp)
            }
    }

    private typealias Progress = AwaitedCuts<PositionMemory.Snapshot>.Progress

    private func remember(_ reading: PositionReading) async -> [PositionRules.Group] {
        let groups = memory.groups(of: reading)
        memory.remember(reading, now: loop.clock.monotonic)
        await cuts.update { PositionMemory.lower(&$0, to: reading.source) }
        return groups
    }

    private func awaitCut(
        _ cut: SourceCut,
        of reading: PositionReading,
        in scope: ComparisonScope
    ) async -> Progress {
        await cuts.add(reading.source.groups, cut)
        let first = await cuts.takeReached(in: scope)
        settle(first)
        guard !first.holdUps.isEmpty, first.holdUps.allSatisfy(\.remedy.isEmpty) else {
            return first
        }
        await loop.sleep(nanoseconds: Self.copyTime)
        var second = await cuts.takeReached(in: scope)
        settle(second)
        second.reached = second.reached ?? first.reached
        return second
    }

    private func settle(_ progress: Progress) {
        guard let snapshot = progress.reached?.state,
            !memory.lacksInput(of: snapshot, before: progress.ends, by: progress.reports)
        else { return }
        memory.settle(snapshot)
    }

    /// Returns the groups whose updates were refused.
    private func write(
        _ groups: [PositionRules.Group],
        by rules: PositionRules,
        at stage: PositionImport.Stage,
        of link: ClusterLink,
        in context: LinkContext,
        mayDelete: (PartitionID) -> Bool
    ) async -> [String: ErrorCode] {
        let updates = groups.compactMap {
            rules.update(of: memory.limited($0), mayDelete: mayDelete)
        }
        let refused = await LocalCoordinators(context: context, link: link).write(
            updates,
            at: stage
        )
        for update in updates where refused[update.group] == nil { memory.note(update) }
        return refused
    }

    // MARK: A failover

    /// Every round has imported what it could, so a failover does not wait for a coordinator.
    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async throws {
        // The others were paused or had failed.
        let followed = Set(memory.last.topics.map(\.topic.id))
        let topics = topics.filter { followed.contains($0.topic.id) }
        guard promotion.isForced, let link = topics.first?.link, link.state == .active else {
            return
        }
        let done = Signal()
        let timer = loop.schedule(after: Self.lastLookTime) { done.fire() }
        _ = Task(executorPreference: loop) {
            try? await self.readOnceMore(of: link, in: context)
            done.fire()
        }
        await done.wait()
        timer.cancel()
        let reports = await context.mirrors.ask(.status, of: link).partitions
        settle(await cuts.takeReached(by: reports, of: link, in: context))
        // A position that was set here since the last reading makes its coordinator refuse.
        let rules = PositionRules(topics: topics, reports: reports)
        _ = await write(memory.last.groups, by: rules, at: .committing, of: link, in: context) {
            _ in false
        }
    }

    private func readOnceMore(of link: ClusterLink, in context: LinkContext) async throws {
        let client = try await context.connector.client(for: link, on: loop)
        defer { client.close() }
        let source = SourceCluster(client: client)
        let scope = try await ComparisonScope(.round, of: link, at: source, in: context)
        let topics = scope.continued(among: memory.last.topics)
        let reading = try await PositionReading(of: topics, followed: memory.followed, in: scope)
        let cut = try await SourceCut(in: scope)
        _ = await remember(reading)
        await cuts.add(reading.source.groups, cut)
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
