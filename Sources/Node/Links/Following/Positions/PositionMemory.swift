import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform

/// What the metadata leader remembers of a link's positions from one round to the next.
///
/// A new leader starts without it, which only delays the positions.
struct PositionMemory {
    /// How often a group without members has committed here, past its positions on the source.
    private struct LocalCommits {
        var count: Int
        var last: MonotonicTime
    }

    /// How long such a group is remembered after its last commit here.
    private static let localCommitTime = Nanoseconds.seconds(300)

    /// The positions that the last round read, updated with what the link has imported since.
    private(set) var lastRound = ObservedPositions()
    /// The newest source positions whose ``SourceCut`` is reached.
    private var safe: PositionsByGroup = [:]
    private var localCommits: [String: LocalCommits] = [:]

    /// The groups that have had positions on the source, and still have some on either side.
    var followed: Set<String> { Set(lastRound.source.groups.keys) }

    /// Returns the groups of `observed`, each with the positions that only the source has moved.
    ///
    /// It compares with the last round, so call it before ``remember(_:now:)``.
    func groups(of observed: ObservedPositions) -> [PositionRules.Group] {
        observed.groups.map { group in
            guard group.local.use == .hadMembers,
                let sourceBefore = lastRound.source.groups[group.id],
                let localBefore = lastRound.local[group.id]?.positions
            else { return group }
            var group = group
            group.movedOnlyOnSource = Set(
                sourceBefore.keys.filter {
                    sourceBefore[$0]?.offset != group.source[$0]?.offset
                        && localBefore[$0] == group.local.positions[$0]
                }
            )
            return group
        }
    }

    /// Returns the group, allowed to advance only to positions whose cut is reached.
    func limitedToSafe(_ group: PositionRules.Group) -> PositionRules.Group {
        var group = group
        group.safe = safe[group.id] ?? [:]
        return group
    }

    mutating func remember(_ observed: ObservedPositions, now: MonotonicTime) {
        countLocalCommits(in: observed, now: now)
        var next = observed
        next.reports = [:]
        next.source.groups = observed.source.groups.filter { id, positions in
            !positions.isEmpty || observed.local[id]?.positions.isEmpty != true
        }
        for id in observed.source.failures.keys {
            next.source.groups[id] = lastRound.source.groups[id]
        }
        lastRound = next
        observed.source.cap(&safe)
        // Positions on which both sides agree are imported already. Without an entry in `safe`, the
        // rules would take a client's later commit here for a position that the link has imported.
        for group in observed.groups
        where !group.source.isEmpty && group.source == group.local.positions {
            safe[group.id] = group.source
        }
    }

    mutating func recordImport(_ update: GroupUpdate) { lastRound.local.apply(update) }

    // MARK: Reached cuts

    /// Lets the groups advance to `positions`, whose cut is reached.
    ///
    /// A higher safe position stays: while this cut was waiting, ``remember(_:now:)`` may have found
    /// both sides agreeing on a later offset.
    mutating func markSafe(_ positions: PositionsByGroup) {
        safe.merge(positions) { known, reached in
            known.merging(reached) { old, new in new.offset >= old.offset ? new : old }
        }
    }

    /// Whether a gap in a mirror makes `positions` unsafe, although their cut is reached.
    ///
    /// A mirror has a gap where the source deleted records before they were copied. If a group has
    /// processed such records since the cut, their outputs lie beyond the cut and may be missing
    /// here. After a failover the group could not produce them again, because their input is gone.
    func lacksInput(
        after positions: PositionsByGroup,
        before cutEnds: [TopicPartition: Offset],
        by reports: [TopicPartition: MirrorReport]
    ) -> Bool {
        guard reports.values.contains(where: { $0.gap != nil }) else { return false }
        let rules = PositionRules(topics: lastRound.topics)
        return positions.contains { group, positions in
            positions.contains { partition, position in
                guard let id = rules.name(of: partition), let gap = reports[id]?.gap,
                    lastRound.source.isPast(position.offset, in: partition, group: group)
                else { return false }
                // The records that were unprocessed at the cut lie between its position and its end.
                let firstLost = max(position.offset, gap.lowerBound)
                return firstLost < min(gap.upperBound, cutEnds[id] ?? .max)
            }
        }
    }

    // MARK: Commits without members

    private mutating func countLocalCommits(in observed: ObservedPositions, now: MonotonicTime) {
        localCommits = localCommits.filter { now - $0.value.last < Self.localCommitTime }
        for group in observed.groups where group.local.use == .neverJoined {
            guard let before = lastRound.local[group.id], lastRound.source.groups[group.id] != nil
            else { continue }
            let hasCommitted = group.local.positions.contains { partition, here in
                let onSource = group.source[partition]?.offset ?? -1
                return here != before.positions[partition] && here.offset > onSource
            }
            guard hasCommitted else { continue }
            let count = localCommits[group.id]?.count ?? 0
            localCommits[group.id] = LocalCommits(count: count + 1, last: now)
        }
    }

    /// The groups whose commits here the link has overwritten more than once.
    ///
    /// They are consumers that assign their own partitions, and may have moved here for good.
    var overwritten: [Difference] {
        localCommits.filter { $0.value.count > 1 }.keys.sorted().map {
            PositionDifferences.ofGroup(
                $0,
                .repeats,
                .decision,
                "commits here without members, and the link moves it back to the source's positions",
                remedy: "if it has moved here, exclude it from the link"
            )
        }
    }
}
