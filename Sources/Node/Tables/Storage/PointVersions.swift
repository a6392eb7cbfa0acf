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
    }

    /// The tables of one sweep share a listing; an old one only keeps more files.
    private static let listingLifetime = Int64.seconds(5)

    private let bucket: Bucket
    private let cluster: ClusterState
    private let turn = Turns(1)
    /// A point never changes, so each is read once.
    private var points: [RecoveryPointID: Point] = [:]
    private var listedAt: MonotonicTime?

    init(in bucket: Bucket, of cluster: ClusterState) {
        (self.bucket, self.cluster) = (bucket, cluster)
    }

    /// The oldest version of the table that a point has; `nil` if none has one.
    func oldest(of folder: String) async throws -> TableVersion? {
        await turn.enter()
        defer { turn.leave() }
        let now = cluster.loop.clock.monotonic
        if listedAt.map({ now - $0 >= Self.listingLifetime }) ?? true {
            try await refresh()
            listedAt = now
        }
        // A cluster that was restored beside this one counts for as long as it takes points.
        let timeout = bucket.ownership.inactivityTimeout / .milliseconds(1)
        let (own, recent) = (
            bucket.claim?.incarnation ?? .max, cluster.localNode.clusterClock.now - timeout
        )
        return points.filter { $0.key.incarnation <= own || $0.value.time >= recent }
            .sorted { $0.key < $1.key }.compactMap { $0.value.heads[folder] }
            .min { $0.number < $1.number }
    }

    private func refresh() async throws {
        let ids = try await RecoveryPoint.list(in: bucket.reader)
        points = points.filter { ids.contains($0.key) }
        for id in ids where points[id] == nil {
            do {
                let root = try await RecoveryPoint.read(id, from: bucket.reader)
                let image = try await root.readMetadata(from: bucket.reader).image
                var point = Point(time: root.time)
                for table in image.tables.all {
                    point.heads[table.folder] = image.publishedHead(of: table)
                }
                points[id] = point
            } catch {
                // The point has just expired.
                guard error.reason == .notFound else { throw error }
            }
        }
    }
}
