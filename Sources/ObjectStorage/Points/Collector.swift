package import LogStorage
package import Platform

/// Deletes expired recovery points, and the objects that neither a kept point nor a partition needs.
///
/// It is made by listing objects before a cut. An object that existed then, and that no partition
/// had or was uploading at the cut, is never named again. No clock is involved; the whole argument
/// is in docs/decisions/0049.
package struct Collector: Sendable {
    package struct Report: Sendable, Equatable {
        package var deletedPoints = 0
        package var deletedObjects = 0
        package var deletedBytes = 0
        /// Objects that a kept point names and the bucket lacks; known only of a complete listing.
        package var missing: [ObjectName] = []
        /// Objects that would go if their leaders moved their extents elsewhere.
        package var sparse: [ObjectName] = []
        /// Deletions that failed; a later round repeats them.
        package var failures: [ObjectStoreError] = []
    }

    /// Pages per round; the rounds go through a larger bucket in turn.
    package static let maxPages = 100

    /// The point whose cut must begin after this listing.
    package let pointID: RecoveryPointID
    /// Where the next round's listing begins.
    package let nextToken: String?
    /// The listed objects and their sizes.
    package let listed: [ObjectName: Int]
    private let isComplete: Bool
    private let bucket: Bucket

    package init(
        listing bucket: Bucket,
        after start: String?,
        for plan: PointPlan
    ) async throws(ObjectStoreError) {
        var listed: [ObjectName: Int] = [:]
        var token = start
        for _ in 0..<Self.maxPages {
            let page = try await bucket.reader.list(prefix: ObjectName.prefix, after: token)
            for entry in page.entries {
                if let name = ObjectName(key: entry.key) { listed[name] = entry.size }
            }
            token = page.nextToken
            if token == nil { break }
        }
        self.bucket = bucket
        self.listed = listed
        pointID = plan.id
        nextToken = token
        isComplete = start == nil && token == nil
    }

    /// Deletes nothing unless every kept point can be read.
    package func collect(after published: PublishedPoint) async throws(ObjectStoreError) -> Report {
        precondition(published.point.id == pointID, "the listing is for another point")
        var report = Report()
        var sparse = SparseObjects(listed: listed)
        let (garbage, missing) = try await mark(published.point, noting: &sparse)
        (report.missing, report.sparse) = (missing, sparse.chosen(in: pointID.number))
        // Roots go first, and ownership is checked again after them: a restore that has claimed
        // the prefix and then found its root still has all of the point's objects.
        report.failures = try await bucket.delete(published.expired.map(\.key))
        report.deletedPoints = published.expired.count - report.failures.count
        if report.deletedPoints > 0 { CoverageMark.recoveryPointDeleted.hit() }
        guard report.failures.isEmpty else { return report }
        report.failures = try await bucket.delete(garbage.map(\.key))
        let left = Set(report.failures.map(\.location))
        for name in garbage where !left.contains(bucket.reader.url + "/" + name.key) {
            report.deletedObjects += 1
            report.deletedBytes += listed[name] ?? 0
        }
        if report.deletedObjects > 0 { CoverageMark.objectsCollected.hit() }
        return report
    }

    /// Reads one part at a time, so memory does not grow with the number of kept points.
    private func mark(
        _ newest: RecoveryPoint,
        noting sparse: inout SparseObjects
    ) async throws(ObjectStoreError) -> (garbage: [ObjectName], missing: [ObjectName]) {
        var garbage = Set(listed.keys.lazy.filter { $0.incarnation <= pointID.incarnation })
        var missing: Set<ObjectName> = []
        for part in [newest.metadata] + newest.parts {
            let usage = try await part.readUsage(from: bucket.reader)
            garbage.subtract([part.name] + usage.named.keys)
            sparse.addNewest(usage.named)
            if newest.predecessors.isEmpty { sparse.addOldest(usage.named) }
            garbage.subtract(usage.live)
        }
        for id in newest.predecessors {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .collectorIgnoresOlderPoints { break }
            #endif
            let point = try await RecoveryPoint.read(id, from: bucket.reader)
            for part in [point.metadata] + point.parts {
                let named = try await part.readUsage(from: bucket.reader).named
                if id == newest.predecessors.first { sparse.addOldest(named) }
                let names = [part.name] + named.keys
                garbage.subtract(names)
                // These points were whole before the listing began.
                if isComplete { missing.formUnion(names.lazy.filter { listed[$0] == nil }) }
            }
        }
        return (garbage.sorted(), missing.sorted())
    }
}
