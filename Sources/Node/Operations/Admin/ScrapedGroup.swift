import Coordinators
import NodeCore
import Platform

/// A group that this node coordinates, with its claim to the limited series of a scrape.
struct ScrapedGroup: Sendable {
    enum Use: Comparable, Sendable {
        case hasMembers
        /// Its consumers assign their own partitions, or have stopped not long ago.
        case committedRecently
        case abandoned
    }

    private static let recentMilliseconds: Milliseconds = 86_400_000
    /// Bounds the recent groups, because a group with a random id has also just committed when it
    /// is abandoned.
    private static let seriesPerRecentGroup = 50

    let source: GroupOffsets
    let label: String
    let counters: GroupCounters
    private(set) var use: Use
    /// Empty for a share group, whose backlog the leaders of its partitions report.
    var partitions: [PartitionLag] = []

    /// Groups with members by id, and then the others by their last commit, newest first.
    static func ranked(
        _ groups: [GroupOffsets],
        counters parts: [[String: GroupCounters]],
        now: ClusterTime,
        maxSeries: Int
    ) -> [Self] {
        let counters = Dictionary(parts.joined().map { ($0.key, $0.value) }) { first, _ in first }
        let all = groups.map {
            Self(
                source: $0,
                label: GroupLabel.text(of: $0.summary.id),
                counters: counters[$0.summary.id] ?? GroupCounters(),
                use: $0.summary.members > 0 ? .hasMembers : .abandoned
            )
        }
        var empty = all.filter { $0.use == .abandoned }.sorted {
            $0.counters.lastCommit > $1.counters.lastCommit
        }
        for index in empty.indices.prefix(maxSeries / seriesPerRecentGroup)
        where empty[index].counters.lastCommit > now - recentMilliseconds {
            empty[index].use = .committedRecently
        }
        return all.filter { $0.use == .hasMembers } + empty
    }
}
