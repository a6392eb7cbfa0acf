import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Platform

/// The topic whose deleted records an act's purge erases.
package struct PurgedTopic: Sendable, Hashable {
    package let id: KafkaUUID
    package let act: Int64

    package init(id: KafkaUUID, act: Int64) {
        self.id = id
        self.act = act
    }

    /// Whether the topic was created after a point's metadata was read, and so after its uploads.
    fileprivate func isYounger(than image: MetadataImage) -> Bool {
        image.storedTopic(id) == nil && !image.topics.removed.contains(id)
            && act >= image.undo.nextID
    }
}

/// The objects that may hold purged records.
///
/// An object does not say which topics' records it holds, and nothing records the owner of its
/// unreferenced bytes. So an object is cleared only if one of these holds:
///
/// - It was written after the disks were erased and the uploads of that time had ended.
/// - A point after that names all of its bytes, and none as the start of a purged partition.
/// - A point that is older than the topics names it.
/// - It is a part of a point.
package struct SuspectObjects: Sendable {
    private static let maxListed = 10_000_000

    package private(set) var names: Set<ObjectName>

    /// The objects of this cluster and of earlier ones, with their sizes.
    package static func list(in bucket: Bucket) async throws(ObjectStoreError) -> [ObjectName: Int]
    {
        var sizes: [ObjectName: Int] = [:]
        let entries = try await bucket.reader.listAll(prefix: ObjectName.prefix, limit: maxListed)
        // An empty mount point would make every object look erased.
        let own = try await bucket.ownership.confirm().claim.incarnation
        for entry in entries {
            if let name = ObjectName(key: entry.key), name.incarnation <= own {
                sizes[name] = entry.size
            }
        }
        return sizes
    }

    /// The cut of `newest` must have begun after the listing.
    package init(
        among listed: [ObjectName: Int],
        of topics: Set<PurgedTopic>,
        newest: RecoveryPoint,
        in bucket: Bucket,
        decodingOn worker: Worker
    ) async throws(ObjectStoreError) {
        let ids = Set(topics.map(\.id))
        var (liveBytes, starts) = ([ObjectName: Int](), Set<ObjectName>())
        for reference in newest.parts {
            let part = try await reference.read(from: bucket.reader, on: worker)
            for partition in part.partitions {
                // Several extents may be remains of the same content.
                for content in Set(partition.manifest.extents.lazy.compactMap(\.content)) {
                    liveBytes[content.object, default: 0] += content.indexBytes + content.batchBytes
                }
                guard ids.contains(partition.topicID) else { continue }
                starts.formUnion(Self.objectsAtStart(of: partition.manifest))
            }
        }
        names = Set(listed.filter { liveBytes[$0.key] != $0.value || starts.contains($0.key) }.keys)
        let points = try await bucket.intactPoints()
        for point in points { names.subtract(([point.metadata] + point.parts).map(\.name)) }
        for point in try await Self.points(points, olderThan: topics, in: bucket) {
            for part in point.parts {
                names.subtract(try await part.readUsage(from: bucket.reader).named.keys)
            }
        }
    }

    /// The objects of the extents whose content may begin below the log's start.
    ///
    /// Besides the first, those are the remains of an upload whose beginning was replaced. A
    /// replacement has the latest time of what it replaces, so none of them is later than the first.
    private static func objectsAtStart(of manifest: PartitionManifest) -> [ObjectName] {
        guard let first = manifest.extents.first, first.offsets.lowerBound.rawValue > 0 else {
            return []
        }
        return manifest.extents.prefix { $0.uploaded <= first.uploaded }
            .compactMap(\.content?.object)
    }

    /// The prefix of `points`, which are oldest first, that was taken before the topics existed.
    package static func points(
        _ points: [RecoveryPoint],
        olderThan topics: Set<PurgedTopic>,
        in bucket: Bucket
    ) async throws(ObjectStoreError) -> [RecoveryPoint] {
        var older: [RecoveryPoint] = []
        for point in points {
            let image = try await unlessDamaged { () async throws(ObjectStoreError) in
                try await point.readMetadata(from: bucket.reader).image
            }
            guard let image, topics.allSatisfy({ $0.isYounger(than: image) }) else { break }
            older.append(point)
        }
        return older
    }

    /// The points among `ids` that can be read and name no suspect object.
    package func unaffected(
        of ids: [RecoveryPointID],
        in bucket: Bucket
    ) async throws(ObjectStoreError) -> [RecoveryPointID] {
        var kept: [RecoveryPointID] = []
        for id in ids {
            let isUnaffected = try await unlessDamaged { () async throws(ObjectStoreError) in
                for part in try await RecoveryPoint.read(id, from: bucket.reader).parts {
                    let named = try await part.readUsage(from: bucket.reader).named
                    guard names.isDisjoint(with: named.keys) else { return false }
                }
                return true
            }
            if isUnaffected == true { kept.append(id) }
        }
        return kept
    }

    /// Forgets the objects that are gone.
    package mutating func update(from bucket: Bucket) async throws(ObjectStoreError) {
        names.formIntersection(try await Self.list(in: bucket).keys)
    }
}

extension Bucket {
    /// The roots of ``points()`` that can be read.
    package func intactPoints() async throws(ObjectStoreError) -> [RecoveryPoint] {
        var roots: [RecoveryPoint] = []
        for id in try await points() {
            let root = try await unlessDamaged { () async throws(ObjectStoreError) in
                try await RecoveryPoint.read(id, from: reader)
            }
            if let root { roots.append(root) }
        }
        return roots
    }
}

/// `nil` if an object is missing or damaged.
private func unlessDamaged<Value>(
    _ read: () async throws(ObjectStoreError) -> Value
) async throws(ObjectStoreError) -> Value? {
    do {
        return try await read()
    } catch {
        guard error.reason == .notFound || error.reason == .damaged else { throw error }
        return nil
    }
}
