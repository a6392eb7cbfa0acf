import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaProtocol
import KafkaWire
import Platform

/// The groups' positions in some mirrored topics on both clusters; the fields are read in order.
struct ObservedPositions: Sendable {
    var topics: [MirroredTopic] = []
    var logStarts = PendingLogStarts()
    var local = LocalPositions()
    var source = SourcePositions()
    /// The mirrors' offsets; read only if a position differs.
    var reports: [TopicPartition: MirrorReport] = [:]

    /// The groups that could be read on both sides, sorted.
    ///
    /// They count all of the source's positions as safe, which holds only once the source is drained.
    /// Everywhere else, apply ``PositionMemory/limitedToSafe(_:)`` before an import.
    var groups: [PositionRules.Group] {
        source.groups.sorted { $0.key < $1.key }.compactMap { id, positions in
            local[id].map { .init(id: id, source: positions, local: $0, safe: positions) }
        }
    }

    /// Returns the topics whose positions mean the same here and on the source.
    ///
    /// Rounds keep reading the `earlier` topics during their failover, whose last step needs that.
    static func topics(in scope: ComparisonScope, earlier: [MirroredTopic]) -> [MirroredTopic] {
        let ids = Set(earlier.map(\.topic.id))
        let selected = scope.topics.filter { known in
            switch scope.occasion {
            case .check: false
            case .round:
                known.isFetched
                    || known.mirror.isCommitted && known.mirror.isReadOnly
                        && ids.contains(known.topic.id)
            case .cutOver, .lastStep: known.mirror.isReadOnly && !known.mirror.isCommitted
            case .copyBack: !known.mirror.isReadOnly
            }
        }
        return scope.continued(among: selected)
    }

    init() {}

    /// `followed` are the groups that the link has seen on the source.
    init(
        of topics: [MirroredTopic],
        followed: Set<String>,
        in scope: ComparisonScope
    ) async throws(ClientError) {
        self.topics = topics
        if !topics.isEmpty {
            local = await LocalCoordinators(context: scope.context, link: scope.link)
                .read(on: topics.map(\.topic.id), isExact: scope.occasion == .lastStep)
        }
        let reader = SourcePositionReader(
            scope: scope,
            topics: Dictionary(topics.map { ($0.topic.name, $0.topic.id) }) { first, _ in first }
        )
        source = try await reader.read(
            followed: followed,
            local: Set(local.groups.filter { !$0.value.positions.isEmpty }.keys)
        )
        let differing = groups.filter { $0.source != $0.local.positions }
        guard !differing.isEmpty else { return }
        // A position that the source lacks was deleted there, or lost together with records, as in a
        // restore. Only a report that is newer than the positions distinguishes the two. Otherwise an
        // older report will do, because an advance waits for a cut, which gets reports of its own.
        let lacksPosition = differing.contains { group in
            group.local.positions.keys.contains { group.source[$0] == nil }
        }
        reports = lacksPosition ? await scope.reports() : await scope.recentReports()
    }

    // MARK: Differences

    /// Returns differences for what could not be read; an operator decides on them, but a promotion
    /// that has begun waits.
    func unknowns(in scope: ComparisonScope) -> [Difference] {
        func unknown(_ name: String, _ detail: String) -> Difference {
            let isAccepted = scope.accepted.contains("\(StateKind.positions.rawValue):\(name)")
            let waits = scope.occasion == .lastStep && !isAccepted
            return Difference(.positions, name, .skips, waits ? .waiting : .decision, detail)
        }
        var found = source.failures.sorted { $0.key < $1.key }.map { id, reason in
            unknown(
                id,
                "the source's positions of group \(id.quotedInput) are not known: \(reason)"
            )
        }
        if let reason = source.listFailure {
            found.append(
                unknown(Difference.wholeKind, "the source cannot list all groups: \(reason)")
            )
        }
        if !local.unread.isEmpty {
            let detail = "some groups have no coordinator here, so their positions do not follow"
            found.append(Difference(.positions, Difference.wholeKind, .skips, .waiting, detail))
        }
        return found
    }

    var differences: [Difference] {
        let rules = PositionRules(topics: topics, reports: reports)
        let ofBoth = groups.flatMap { group in
            let found = PositionDifferences(rules: rules, group: group)
            let isActive = source.withMembers.contains(group.id)
            return [found.lasting(hasMembersOnSource: isActive), found.pending].compactMap { $0 }
        }
        let onlyHere = local.groups.filter {
            !$0.value.positions.isEmpty && source.groups[$0.key] == nil
                && source.failures[$0.key] == nil
        }
        return ofBoth
            + onlyHere.keys.sorted().map {
                let predicate = "has positions only here, and keeps them"
                let remedy = "if they are a trial's, delete the group here"
                return PositionDifferences.ofGroup(
                    $0,
                    .differs,
                    .decision,
                    predicate,
                    remedy: remedy
                )
            }
    }

    /// The groups that go on consuming on the source.
    var stillConsuming: [Difference] {
        source.withMembers.filter { source.groups[$0]?.isEmpty == false }.sorted().map {
            let predicate =
                "still has members on the source; what they consume after the promotion is"
                + " consumed again here"
            return PositionDifferences.ofGroup($0, .repeats, .waiting, predicate)
        }
    }

    var notCopiedBack: [Difference] {
        let rules = PositionRules(topics: topics)
        return groups.compactMap { PositionDifferences(rules: rules, group: $0).deletedHere }
    }
}
