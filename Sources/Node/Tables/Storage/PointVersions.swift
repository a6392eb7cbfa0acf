import ClusterMetadata
import ControlPlane
import NodeClient
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Knows which versions of the tables the recovery points have; confined to the first event loop.
final class PointVersions {
    private struct Point {
        let time: ClusterTime
        /// Of the tables that a restore brings back, by folder.
        var heads: [String: TableVersion] = [:]
        /// The folders of the tables whose deletion was final.
        var deleted: Set<String> = []
    }

    /// The tables of one sweep share a listing; an old one only keeps more files.
    private static let listingLifetime = Nanoseconds.seconds(5)

    private let bucket: Bucket
    private let cluster: ClusterState
    private let turn = Turns(1)
    /// A point never changes, so each is read once.
    private var points: [RecoveryPointID: Point] = [:]
    private var listedAt: MonotonicTime?

    init(in bucket: Bucket, of cluster: ClusterState) {
        (self.bucket, self.cluster) = (bucket, cluster)
    }

    /// The table's version in each kept point that has one.
    func heads(of folder: String) async throws -> [(version: TableVersion, pointTime: ClusterTime)]
    {
        await turn.enter()
        defer { turn.leave() }
        let now = cluster.loop.clock.monotonic
        if listedAt.map({ now - $0 >= Self.listingLifetime }) ?? true {
            try await refresh()
            listedAt = now
        }
        return points.filter { !isAbandoned($0.key, at: $0.value.time) }.sorted { $0.key < $1.key }
            .compactMap { _, point in point.heads[folder].map { ($0, point.time) } }
    }

    /// Whether a kept point has a deleted table, or one that is being written may have it.
    func mayHave(deleted folder: String) async throws -> Bool {
        guard try await heads(of: folder).isEmpty else { return true }
        // Points are written one after another, so none has the table after one that knows of its end.
        return !points.contains { !isOfSuccessor($0.key) && $0.value.deleted.contains(folder) }
    }

    /// A cluster that was restored beside this one counts for as long as it takes points.
    private func isAbandoned(_ id: RecoveryPointID, at time: ClusterTime) -> Bool {
        let timeout = bucket.ownership.inactivityTimeout.inMilliseconds
        return isOfSuccessor(id) && time < cluster.localNode.clusterClock.now - timeout
    }

    private func isOfSuccessor(_ id: RecoveryPointID) -> Bool {
        id.incarnation > bucket.claim?.incarnation ?? .max
    }

    private func refresh() async throws {
        let ids = try await RecoveryPoint.list(in: bucket.reader)
        points = points.filter { ids.contains($0.key) }
        for id in ids where points[id] == nil {
            do {
                let root = try await RecoveryPoint.read(id, from: bucket.reader)
                guard !isAbandoned(id, at: root.time) else { continue }
                let image = try await root.readMetadata(from: bucket.reader).image
                var point = Point(time: root.time)
                for table in image.tables.all {
                    point.heads[table.folder] = TopicTables(image).publishedHead(of: table)
                    if !table.keepsRows { point.deleted.insert(table.folder) }
                }
                points[id] = point
            } catch {
                // A missing point has just expired. Another cluster's damaged one may never do so.
                guard error.reason == .notFound || error.reason == .damaged && isOfSuccessor(id)
                else { throw error }
            }
        }
    }
}
