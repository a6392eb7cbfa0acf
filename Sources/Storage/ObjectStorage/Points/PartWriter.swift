import Bytes
import ClusterMetadata
import Cryptography
import LogStorage
import Platform

/// Writes the parts of a recovery point, one at a time; it encodes them on a worker.
package struct PartWriter: Sendable {
    /// The most partitions and groups that are encoded at once.
    private static let maxEntries = 4_096

    /// A larger part is divided, unless it has a single partition or group.
    package var partBytes = 16 << 20
    private let bucket: Bucket
    private let worker: Worker

    package init(to bucket: Bucket, on worker: Worker) {
        self.bucket = bucket
        self.worker = worker
    }

    package func write(
        _ image: MetadataImage,
        key: EncryptionKey?
    ) async throws(ObjectStoreError) -> PartReference {
        let name = try makeName()
        let (body, reference) = await worker.run { RecoveryPoint.encode(image, key: key, as: name) }
        try await write(body, as: name)
        return reference
    }

    /// `live` are the objects that the partitions had or were uploading at the cut.
    package func write(
        _ partitions: [RecoveryPart.Partition],
        _ groups: [RecoveryPart.Group],
        live: Set<ObjectName>
    ) async throws(ObjectStoreError) -> [PartReference] {
        let unnamed = await worker.run { ObjectUsage(of: partitions, live: live).live }
        var references: [PartReference] = []
        // Ranges of indices into the partitions followed by the groups; the last range is written
        // next.
        var due = [0..<partitions.count + groups.count]
        while let range = due.popLast(), !range.isEmpty {
            if range.count <= Self.maxEntries {
                let name = try makeName()
                let (body, reference) = await worker.run {
                    let first = partitions.count
                    let ofGroups = range.lowerBound - first..<range.upperBound - first
                    return RecoveryPart(
                        partitions: Array(partitions[range.clamped(to: partitions.indices)]),
                        groups: Array(groups[ofGroups.clamped(to: groups.indices)]),
                        live: range.lowerBound == 0 ? unnamed : []
                    ).encoded(as: name)
                }
                if body.bytes.count <= partBytes || range.count == 1 {
                    try await write(body, as: name)
                    references.append(reference)
                    continue
                }
            }
            let middle = range.lowerBound + range.count / 2
            due += [middle..<range.upperBound, range.lowerBound..<middle]
        }
        return references
    }

    private func write(_ body: ObjectBody, as name: ObjectName) async throws(ObjectStoreError) {
        guard body.bytes.count <= RecoveryPart.maxBytes else {
            throw bucket.reader.error(
                .refused,
                name.key,
                "a part of a recovery point would have \(body.bytes.count) bytes; the limit is"
                    + " \(RecoveryPart.maxBytes)"
            )
        }
        try await bucket.write(body, to: name.key)
    }

    private func makeName() throws(ObjectStoreError) -> ObjectName {
        guard let name = bucket.makeName() else {
            throw bucket.reader.error(.notOwner, "", "the cluster has not claimed the prefix yet")
        }
        return name
    }
}
