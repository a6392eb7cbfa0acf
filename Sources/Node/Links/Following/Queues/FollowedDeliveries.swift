import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaProtocol
import Platform
import ShareDelivery

/// Makes the delivery state of share groups follow the source's, in both directions.
///
/// A job is settled here only once the mirrors have reached a ``SourceCut`` that was read after it
/// was settled there. So its dead letter and its outputs are here first.
actor FollowedDeliveries: LoopActor, FollowedState {
    /// By group.
    typealias Changes = [String: QueueComparison.Outcome]
    private typealias States = [String: [SharePartitionID: ShareProgress]]

    private struct Group: Sendable {
        let id: String
        let source: Result<SourceDeliveries.States, ClientError>
        let hasMembersOnSource: Bool
        /// `nil` also if it has no coordinator here.
        let use: ShareGroupUse?
        let hasOtherTypeHere: Bool
    }

    /// The pause before a round retries a read that Kafka has refused, since Kafka logs each
    /// refusal.
    private static let refusalPause = Nanoseconds.seconds(600)

    nonisolated let loop: EventLoop
    nonisolated var kind: StateKind { .deliveryState }
    nonisolated var effectIfUnknown: Difference.Effect { .skips }
    private let awaited: AwaitedCuts<States>
    /// The state that was last imported, or found to agree.
    private var followed: [String: [SharePartitionID: QueuePartition]] = [:]
    private var refusedAt: MonotonicTime?

    init(on loop: EventLoop) {
        self.loop = loop
        awaited = AwaitedCuts(on: loop)
    }

    // MARK: Comparing

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        let topics = Self.topics(in: scope)
        guard !scope.link.groups.include.isEmpty, !topics.isEmpty || scope.occasion == .check else {
            return ([], [:])
        }
        let groups = try await readGroups(in: topics, of: scope)
        guard !groups.isEmpty else { return ([], [:]) }
        let reports = await scope.recentReports()
        let outcomes = await loop.concurrently(groups) { group -> QueueComparison.Outcome in
            await self.compare(group, in: topics, by: reports, scope)
        }
        return (
            outcomes.flatMap { $0.differences + $0.unchanged },
            Dictionary(uniqueKeysWithValues: zip(groups.map(\.id), outcomes))
        )
    }

    private func readGroups(
        in topics: [String: MirroredTopic],
        of scope: ComparisonScope
    ) async throws -> [Group] {
        let filter = scope.link.groups
        let listed = try await scope.sourceGroups().all().filter(\.isShareGroup)
        let working = Set(listed.filter(\.hasMembers).map(\.id))
        // A broker lists no group whose coordinator is being elected, so the known ones are asked too.
        let theirs = Set(listed.map(\.id) + followed.keys).filter(filter.matches)
        let includesOwn = [.cutOver, .copyBack].contains(scope.occasion)
        guard !theirs.isEmpty || includesOwn else { return [] }
        let uses = await scope.context.positions.deliveries.uses(of: theirs.sorted())
        let own = includesOwn ? uses.shareGroups.keys.filter(filter.matches) : []
        return await loop.concurrently(theirs.union(own).sorted()) { id in
            Group(
                id: id,
                source: theirs.contains(id)
                    ? await self.read(id, in: topics, of: scope) : .success([:]),
                hasMembersOnSource: working.contains(id),
                use: uses.shareGroups[id],
                hasOtherTypeHere: uses.otherTypes.contains(id)
            )
        }
    }

    private func compare(
        _ group: Group,
        in topics: [String: MirroredTopic],
        by reports: [TopicPartition: MirrorReport],
        _ scope: ComparisonScope
    ) async -> QueueComparison.Outcome {
        let rules = DeliveryRules(
            group: group.id,
            use: group.use ?? ShareGroupUse(),
            carriesWholeState: scope.context.positions.deliveries.carriesWholeState
        )
        let states: SourceDeliveries.States
        do {
            states = try group.source.get()
        } catch {
            return .init(unchanged: [
                rules.unknown(message(of: error), isTransient: isTransient(error))
            ])
        }
        guard group.use != nil else {
            let obstacle =
                group.hasOtherTypeHere
                ? rules.otherType() : rules.unknown("it has no coordinator here")
            return .init(unchanged: states.isEmpty ? [] : [obstacle])
        }
        let comparison = QueueComparison(
            scope: scope,
            rules: rules,
            source: states,
            topics: topics,
            followed: Set(followed[group.id, default: [:]].keys)
        )
        switch scope.occasion {
        case .check:
            let isOpen = states.values.contains(where: \.mayHideSettledJobs)
            return .init(unchanged: isOpen ? [rules.repeating(nil)] : [])
        case .copyBack: return .init(unchanged: await comparison.settledSincePromotion())
        case .round: return await comparison.outcome(by: reports)
        case .cutOver, .lastStep:
            var outcome = await comparison.outcome(by: reports)
            guard !states.isEmpty else { return outcome }
            let source = SourceDeliveries(
                client: scope.source.client,
                topics: topics.mapValues(\.topic.id)
            )
            do {
                if group.hasMembersOnSource {
                    outcome.unchanged.append(rules.stillWorking("members"))
                } else if try await source.hasLockedJobs(group.id) {
                    outcome.unchanged.append(rules.stillWorking("HTTP workers"))
                }
            } catch {
                outcome.unchanged.append(
                    rules.unknown(message(of: error), isTransient: isTransient(error))
                )
            }
            return outcome
        }
    }

    /// A failed or rejoining topic may have other records than the source's at the same offsets.
    private static func topics(in scope: ComparisonScope) -> [String: MirroredTopic] {
        let theirs = Dictionary(scope.sourceTopics.map { ($0.name, $0) }) { $1 }
        let topics = scope.topics.filter { known in
            guard let source = theirs[known.topic.name],
                TopicRules.divergence(of: known, from: source) == nil
            else { return false }
            return switch known.mirror.state {
            case .mirroring, .paused: scope.occasion != .copyBack
            case .promoting: !known.mirror.isCommitted && scope.occasion != .round
            case .promoted: scope.occasion == .copyBack
            case .failed, .rejoining: false
            }
        }
        return Dictionary(topics.map { ($0.topic.name, $0) }) { $1 }
    }

    private func read(
        _ group: String,
        in topics: [String: MirroredTopic],
        of scope: ComparisonScope
    ) async -> Result<SourceDeliveries.States, ClientError> {
        let wanted = scope.sourceTopics.filter {
            scope.occasion == .check ? scope.link.topics.matches($0.name) : topics[$0.name] != nil
        }
        let source = SourceDeliveries(
            client: scope.source.client,
            topics: Dictionary(wanted.map { ($0.name, $0.id) }) { $1 }
        )
        var states = SourceDeliveries.States()
        do { states = try await source.read(group) } catch { return .failure(error) }
        let (now, isRound) = (loop.clock.monotonic, scope.occasion == .round)
        let isRefused = refusedAt.map { now - $0 < Self.refusalPause } ?? false
        // Asking Kafka takes a connection, which an idle group is not worth in every round.
        guard !isRound || !isRefused && states.values.contains(where: \.mayHideSettledJobs) else {
            return .success(states)
        }
        do {
            let whole = try await source.completing(states, of: group)
            if whole == nil { refusedAt = now }
            return .success(whole ?? states)
        } catch {
            // The start offsets alone are safe, but a cut-over can wait a moment for the rest.
            return isTransient(error) && !isRound ? .failure(error) : .success(states)
        }
    }

    // MARK: Importing

    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference] {
        let wanted: States = changes.mapValues { outcome in
            Dictionary(outcome.partitions.map { ($0.id, $0.wanted) }) { $1 }
        }
        var progress = AwaitedCuts<States>.Progress(reached: .init(state: wanted))
        if scope.occasion == .round, changes.values.contains(where: { !$0.due.isEmpty }) {
            // Jobs that the source has rewound since must be processed again.
            await awaited.update { old in
                for (group, states) in wanted {
                    for (id, state) in states {
                        let limited = old[group]?[id]?.limited(to: state)
                        old[group]?[id] = limited
                    }
                }
            }
            await awaited.add(wanted, try await SourceCut(in: scope))
            progress = await awaited.takeReached(in: scope)
        } else {
            await awaited.removeAll()
        }
        let (safe, holdUp) = (progress.reached?.state ?? [:], progress.holdUp)
        let remaining = await loop.concurrently(changes.sorted { $0.key < $1.key }) {
            group,
            outcome in
            await self.apply(
                outcome,
                of: group,
                safe: safe[group] ?? [:],
                holdUp,
                in: scope
            )
        }
        return Array(remaining.joined())
    }

    private func apply(
        _ outcome: QueueComparison.Outcome,
        of group: String,
        safe: [SharePartitionID: ShareProgress],
        _ holdUp: SourceCut.HoldUp?,
        in scope: ComparisonScope
    ) async -> [Difference] {
        let importer = scope.context.positions.deliveries
        let rules = DeliveryRules(
            group: group,
            use: .init(),
            carriesWholeState: importer.carriesWholeState
        )
        let targets = outcome.due.map { $0.replacing(wanted: $0.target(safe: safe[$0.id])) }
        let code = await Self.commit(
            targets,
            of: group,
            isFinal: scope.occasion != .round,
            in: scope.context
        )
        for partition in outcome.partitions.filter(\.agrees) + targets {
            followed[group, default: [:]][partition.id] = partition
        }
        // A round leaves out the topics of a failover, whose last step needs what is known of them.
        let isFailingOver = scope.topics.contains { $0.mirror.isCommitted && $0.mirror.isReadOnly }
        if scope.occasion == .round, outcome.partitions.isEmpty, outcome.unchanged.isEmpty,
            !isFailingOver
        {
            followed[group] = nil
        }
        let unknown = outcome.unchanged.filter { $0.resolution == .waiting }
        guard code == .none else {
            // Behind a fence, writers must not wait for an error that no retry resolves.
            let isAccepted = scope.accepted.contains("\(kind.rawValue):\(group)")
            let isLasting = isAccepted || [.invalidGroupId, .invalidRequest].contains(code)
            let reason = "its coordinator here responds with \(code.name)"
            return [rules.unknown(reason, isTransient: !isLasting)]
        }
        let isBehind = zip(outcome.due, targets).contains {
            !$0.wanted.agrees(with: $1.wanted, from: 0)
        }
        guard isBehind, let holdUp else { return unknown }
        return unknown + [rules.heldBack(holdUp)]
    }

    private static func commit(
        _ partitions: [QueuePartition],
        of group: String,
        isFinal: Bool,
        in context: LinkContext
    ) async -> ErrorCode {
        let (due, importer) = (partitions.filter { !$0.agrees }, context.positions.deliveries)
        guard !due.isEmpty else { return .none }
        guard importer.carriesWholeState else {
            let offsets = due.map {
                ImportedOffset($0.name, topicID: $0.id.topicID, offset: $0.wanted.start)
            }
            let asked = GroupImport(group: group, isShareGroup: true, offsets: offsets)
            return await context.positions.commit([asked]).first?.code ?? .none
        }
        let states = due.map {
            ImportedDelivery(
                topicID: $0.id.topicID,
                partition: $0.id.partition,
                state: SavedDelivery(start: $0.wanted.start, progress: $0.wanted.encoded())
            )
        }
        return await importer.commit(DeliveryImport(group: group, isFinal: isFinal, states: states))
    }

    /// Before a failover: reverts the settlements that workers have made on a mirror since the last
    /// round.
    ///
    /// It does not wait for a coordinator, and leaves a group alone whose workers have moved here.
    func finish(
        _ promotion: Promotion,
        of topics: [MirroredTopic],
        in context: LinkContext
    ) async {
        let (ids, importer) = (Set(topics.map(\.topic.id)), context.positions.deliveries)
        guard promotion.isForced, importer.carriesWholeState, !followed.isEmpty else { return }
        let groups = followed.sorted { $0.key < $1.key }
        let uses = await importer.uses(of: groups.map(\.key))
        _ = await loop.concurrently(groups) { group, known -> ErrorCode in
            guard let use = uses.shareGroups[group] else { return .coordinatorNotAvailable }
            let last = known.values.filter {
                ids.contains($0.id.topicID) && !use.subscribedTopics.contains($0.name.topic)
            }.sorted { $0.name < $1.name }
            let states = await importer.states(of: group, in: last.map(\.id))
            let due = zip(last, states).filter { $1.error == .none }.map {
                $0.replacing(local: $1.progress)
            }
            return await Self.commit(due, of: group, isFinal: true, in: context)
        }
    }
}
