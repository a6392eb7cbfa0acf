import ClusterMetadata
import Platform

/// Measures for how long no earlier cluster has written a generation or a recovery point.
///
/// It counts only time that this process has observed, so no wall clock can shorten the wait.
package struct PredecessorWatch: Sendable {
    private var last: (generations: [UInt64], points: [RecoveryPointID], since: MonotonicTime)?

    package init() {}

    /// Whether the earlier clusters have been inactive long enough for a takeover.
    package mutating func isUnresponsive(
        in bucket: Bucket,
        _ standing: PrefixOwnership.Standing
    ) async throws(ObjectStoreError) -> Bool {
        let own = standing.claim.incarnation
        let generations = standing.listing.generationNumbers(before: own)
        let points = try await RecoveryPoint.list(in: bucket.reader).filter { $0.incarnation < own }
        let now = bucket.ownership.clock.monotonic
        guard let last, last.generations == generations, last.points == points else {
            last = (generations, points, now)
            return false
        }
        guard now - last.since >= bucket.ownership.inactivityTimeout,
            !standing.listing.successors.contains(where: { $0 > own })
        else { return false }
        // A predecessor that continued after the restore has records that this cluster would
        // collect.
        let newest = try await standing.listing.newest(of: bucket.points(), in: bucket.reader)
        return (newest?.incarnation ?? own) == own
    }
}
