import ClusterMetadata
import Platform

/// The id and predecessors of the next recovery point, determined before its cut begins.
///
/// A point takes the number after the newest, and only one root can be written under a number. So
/// the points of a prefix form one sequence in which each cut begins after the previous root
/// existed, however many nodes believe that they lead the metadata (docs/decisions/0049).
package struct PointPlan: Sendable {
    package let id: RecoveryPointID
    /// The points that the new one keeps, oldest first.
    package let predecessors: [RecoveryPointID]
    /// The newest point so far, if it can be read.
    package let previous: RecoveryPoint?

    /// `kept` counts the new point too; the `held` ones are kept beyond that.
    package init(
        in bucket: Bucket,
        keeping kept: Int,
        holding held: [RecoveryPointID] = [],
        restoredFrom origin: RecoveryPointID? = nil
    ) async throws(ObjectStoreError) {
        let standing = try await bucket.ownership.confirm()
        let (source, incarnation) = (bucket.reader, standing.claim.incarnation)
        var existing = try await bucket.points()
        // The first point of a restored cluster does not continue those of an earlier rehearsal.
        if existing.last?.incarnation != incarnation,
            let real = try await standing.listing.newest(
                of: existing,
                restoredFrom: origin,
                in: source
            )
        {
            existing.removeAll { $0 > real }
        }
        let newest = existing.last
        let last = newest?.incarnation == incarnation ? newest?.number ?? 0 : 0
        var id = RecoveryPointID(incarnation: incarnation, number: last + 1)
        id.isHidden = standing.isProvisional && standing.listing.mayOwnerBeOlder
        self.id = id
        previous = try await Self.readIfIntact(newest, from: source)
        if let previous {
            // A root that its successor does not name has expired, or arrived too late.
            let valid = Set(previous.predecessors + [previous.id])
            existing.removeAll { !valid.contains($0) }
        }
        let recent = Set(existing.suffix(max(0, kept - 1)))
        let keepsAll = bucket.ownership.deletionScope == .nothing
        predecessors = existing.filter { keepsAll || recent.contains($0) || held.contains($0) }
    }

    /// A damaged point must not prevent the next.
    private static func readIfIntact(
        _ id: RecoveryPointID?,
        from source: any ObjectSource
    ) async throws(ObjectStoreError) -> RecoveryPoint? {
        guard let id else { return nil }
        do {
            return try await RecoveryPoint.read(id, from: source)
        } catch {
            guard error.reason == .damaged else { throw error }
            return nil
        }
    }
}

/// Proof that a point's root was written in sequence, which entitles its writer to collect.
package struct PublishedPoint: Sendable {
    package let point: RecoveryPoint
    /// The roots that the point does not keep.
    let expired: [RecoveryPointID]
    /// The newest point of each cluster that was restored alongside this one.
    let successors: [RecoveryPointID]
    let standing: PrefixOwnership.Standing
    let scope: PrefixOwnership.DeletionScope

    /// Writes the root; all of its parts must be in the bucket.
    package init(writing point: RecoveryPoint, to bucket: Bucket) async throws(ObjectStoreError) {
        (standing, scope) = try await bucket.ownership.raise()
        try await bucket.write(point.encoded(), to: point.id.key, .ifAbsent)
        // The write may have succeeded only because another point with this number has expired
        // since the plan.
        let all = try await RecoveryPoint.list(in: bucket.reader)
        let existing = all.filter { $0.incarnation <= point.id.incarnation }
        successors = Dictionary(grouping: all.dropFirst(existing.count), by: \.incarnation)
            .values.compactMap(\.last).sorted()
        guard existing.last == point.id else {
            throw bucket.reader.error(
                .alreadyExists,
                point.id.key,
                "another node has written a newer recovery point meanwhile"
            )
        }
        let kept = Set(point.predecessors + [point.id])
        self.point = point
        expired = existing.filter { !kept.contains($0) }
    }
}
