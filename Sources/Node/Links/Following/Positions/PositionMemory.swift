import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform

/// The metadata leader's memory of earlier rounds; losing it only delays the positions.
struct PositionMemory {
    typealias Snapshot = [String: GroupPositions]

    /// A group's commits here that the link has overwritten.
    private struct Overwrites {
        var count: Int
        var last: MonotonicTime
    }

    /// How long a group is reported after its commits were overwritten twice.
    private static let overwriteTime = Int64.seconds(300)

    /// The last round's reading, with what the link has written since.
    private(set) var last = PositionReading()
    /// The newest positions whose cut is reached.
    private var settled: Snapshot = [:]
    private var overwrites: [String: Overwrites] = [:]

    /// The groups that have had positions on the source, and still have some on either side.
    var followed: Set<String> { Set(last.source.groups.keys) }

    /// Returns the groups of a reading that has not been remembered yet.
    func groups(of reading: PositionReading) -> [PositionRules.Group] {
        reading.groups.map { group in
            var group = group
            guard group.local.use == .hadMembers, let source = last.source.groups[group.id],
                let local = last.local[group.id]
            else { return group }
            group.existsOnSource = Set(
                source.keys.filter {
                    source[$0]?.offset != group.source[$0]?.offset
                        && local.positions[$0] == group.local.positions[$0]
                }
            )
            return group
        }
    }

    func limited(_ group: PositionRules.Group) -> PositionRules.Group {
        var group = group
        group.settled = settled[group.id] ?? [:]
        return group
    }

    mutating func remember(_ reading: PositionReading, now: MonotonicTime) {
        overwrites = overwrites.filter { now - $0.value.last < Self.overwriteTime }
        for group in reading.groups where group.local.use == .neverJoined {
            guard let before = last.local[group.id], last.source.groups[group.id] != nil,
                group.local.positions.contains(where: {
                    $1 != before.positions[$0] && $1.offset > group.source[$0]?.offset ?? -1
                })
            else { continue }
            overwrites[group.id] = Overwrites(
                count: (overwrites[group.id]?.count ?? 0) + 1,
                last: now
            )
        }
        var kept = reading
        kept.reports = [:]
        kept.source.groups = reading.source.groups.filter {
            !$0.value.isEmpty || reading.local[$0.key]?.positions.isEmpty != true
        }
        for id in reading.source.failures.keys { kept.source.groups[id] = last.source.groups[id] }
        last = kept
        Self.lower(&settled, to: reading.source)
        // Both sides agree there, so a later commit here is not taken for the link's.
        for group in reading.groups
        where !group.source.isEmpty && group.source == group.local.positions {
            settled[group.id] = group.source
        }
    }

    /// After a rewind, an earlier cut does not cover the work that is done again.
    static func lower(_ snapshot: inout Snapshot, to source: SourcePositions) {
        for (id, positions) in snapshot where source.failures[id] == nil {
            var lowered: GroupPositions = [:]
            for (partition, current) in source.groups[id] ?? [:] {
                lowered[partition] = positions[partition].map {
                    $0.offset >= current.offset ? current : $0
                }
            }
            snapshot[id] = lowered.isEmpty ? nil : lowered
        }
    }

    /// Whether a mirror has skipped records that a group had not processed at a cut, but has
    /// processed since.
    ///
    /// Their outputs came after the cut, and the positions of the cut would not produce them again.
    func lacksInput(
        of snapshot: Snapshot,
        before ends: [TopicPartition: Offset],
        by reports: [TopicPartition: MirrorReport]
    ) -> Bool {
        guard reports.values.contains(where: { $0.gap != nil }) else { return false }
        let rules = PositionRules(topics: last.topics)
        return snapshot.contains { group, positions in
            positions.contains { partition, position in
                guard let id = rules.name(of: partition), let gap = reports[id]?.gap else {
                    return false
                }
                return max(position.offset, gap.lowerBound) < min(gap.upperBound, ends[id] ?? .max)
                    && last.source.groups[group]?[partition]?.offset ?? .min > position.offset
            }
        }
    }

    /// A cut may be reached after the positions here have passed it.
    mutating func settle(_ snapshot: Snapshot) {
        settled.merge(snapshot) { $0.merging($1) { $1.offset >= $0.offset ? $1 : $0 } }
    }

    mutating func note(_ update: GroupUpdate) { last.local.note(update) }

    /// Consumers that assign their own partitions, and may have moved here for good.
    var overwritten: [Difference] {
        overwrites.filter { $0.value.count > 1 }.keys.sorted().map {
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
