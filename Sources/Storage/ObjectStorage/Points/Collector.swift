import LogStorage
import Platform

/// Deletes expired recovery points, and the objects that neither a kept point nor a partition
/// needs.
///
/// It is created by listing the objects before a cut. An object that existed then, and that no
/// partition had or was uploading at the cut, is never referenced again. No clock is involved; the
/// whole argument is in docs/decisions/0049. Decision 69 says which objects it leaves to other
/// clusters under the prefix.
package struct Collector: Sendable {
    package struct Report: Sendable, Equatable {
        package var deletedPoints = 0
        package var deletedObjects = 0
        package var deletedBytes = 0
        /// Objects that a kept point names and the bucket lacks; known only after a complete
        /// listing.
        package var missing: [ObjectName] = []
        /// Objects that could be deleted if their leaders moved their extents elsewhere.
        package var sparse: [ObjectName] = []
        /// Deletions that failed; a later round repeats them.
        package var failures: [ObjectStoreError] = []
    }

    /// The pages that one round lists; a larger bucket takes several rounds.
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
        for plan: PointPlan,
        pages: Int = Self.maxPages
    ) async throws(ObjectStoreError) {
        var listed: [ObjectName: Int] = [:]
        var token = start
        for _ in 0..<pages {
            let page = try await bucket.reader.list(prefix: ObjectName.prefix, after: token)
            for entry in page.entries {
                if let name = ObjectName(key: entry.key) { listed[name] = entry.size }
            }
            token = page.nextToken
            if token == nil { break }
        }
        // An empty mount point would make every object look lost.
        try await bucket.ownership.confirm()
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
        let (garbage, missing) = try await mark(published, noting: &sparse)
        (report.missing, report.sparse) = (missing, sparse.chosen(in: pointID.number))
        guard published.scope != .nothing else { return report }
        let expired = published.expired.filter { published.owns($0.incarnation) }
        // Delete the roots first, and check ownership again afterwards. Then a cluster that has
        // taken the prefix over and finds a root still has all of that point's objects.
        report.failures = try await bucket.delete(expired.map(\.key))
        report.deletedPoints = expired.count - report.failures.count
        if report.deletedPoints > 0 { CoverageMark.recoveryPointDeleted.hit() }
        guard report.failures.isEmpty else { return report }
        report.failures = try await bucket.delete(
            garbage.map(\.key) + published.standing.obsoleteKeys
        )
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
        _ published: PublishedPoint,
        noting sparse: inout SparseObjects
    ) async throws(ObjectStoreError) -> (garbage: [ObjectName], missing: [ObjectName]) {
        let newest = published.point
        let predecessors = newest.predecessors.filter { published.owns($0.incarnation) }
        var garbage = Set(listed.keys.lazy.filter { published.owns($0.incarnation) })
        var history = PointHistory(of: published.scope == .accountedFor ? garbage : [])
        var missing: Set<ObjectName> = []
        for part in [newest.metadata] + newest.parts {
            let usage = try await part.readUsage(from: bucket.reader)
            garbage.subtract([part.name] + usage.named.keys)
            history.add(part.name, usage)
            sparse.addNewest(usage.named)
            if predecessors.isEmpty { sparse.addOldest(usage.named) }
            garbage.subtract(usage.live)
        }
        for id in predecessors {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .collectorIgnoresOlderPoints { break }
            #endif
            let point = try await RecoveryPoint.read(id, from: bucket.reader)
            for part in [point.metadata] + point.parts {
                let usage = try await part.readUsage(from: bucket.reader)
                history.add(part.name, usage)
                let named = usage.named
                if id == predecessors.first { sparse.addOldest(named) }
                let names = [part.name] + named.keys
                garbage.subtract(names)
                // These points were complete before the listing began.
                if isComplete { missing.formUnion(names.lazy.filter { listed[$0] == nil }) }
            }
        }
        for id in published.expired
        where published.scope == .accountedFor && published.owns(id.incarnation) {
            try await readIntactParts(of: id) { history.add($0, $1) }
        }
        garbage.subtract(history.unexplained)
        // A restored cluster reads these objects in place, for as long as it takes points.
        let recent = newest.time - bucket.ownership.inactivityTimeout.inMilliseconds
        for id in published.successors {
            try await readIntactParts(of: id, since: recent) { _, usage in
                garbage.subtract(usage.live.union(usage.named.keys))
            }
        }
        return (garbage.sorted(), missing.sorted())
    }

    /// Reads the intact parts of a point that this cluster does not keep, whose damage must not
    /// stop collection.
    private func readIntactParts(
        of id: RecoveryPointID,
        since time: ClusterTime = .min,
        _ body: (ObjectName, ObjectUsage) -> Void
    ) async throws(ObjectStoreError) {
        do throws(ObjectStoreError) {
            let point = try await RecoveryPoint.read(id, from: bucket.reader)
            for part in [point.metadata] + point.parts where point.time >= time {
                body(part.name, try await part.readUsage(from: bucket.reader))
            }
        } catch {
            guard error.reason == .notFound || error.reason == .damaged else { throw error }
        }
    }
}

extension PublishedPoint {
    /// Whether the point's writer may delete the objects of that incarnation.
    fileprivate func owns(_ incarnation: UInt32) -> Bool {
        let own = point.id.incarnation
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .predecessorCollected { return incarnation <= own }
        #endif
        return standing.isProvisional ? incarnation == own : incarnation <= own
    }
}
