import Bytes
import ClusterMetadata
import LogStorage

/// The objects that a part of a recovery point protects from collection.
package struct ObjectUsage: Sendable, Equatable, BinaryCodable {
    /// The objects that the manifests refer to, and how many of their bytes.
    package private(set) var named: [ObjectName: Int] = [:]
    /// Other objects that the partitions had or were uploading at the cut; some may not exist.
    package private(set) var live: Set<ObjectName> = []

    package init() {}

    init(of partitions: [RecoveryPart.Partition], live: Set<ObjectName>) {
        for partition in partitions {
            for content in partition.manifest.extents.compactMap(\.content) {
                named[content.object, default: 0] += content.indexBytes + content.batchBytes
            }
        }
        self.live = live.subtracting(named.keys)
    }

    package static let layout = Layout.constant(Self())
        .then(\.named, as: Layout.counted(.pair(ObjectName.layout, .uint32)).keyed())
        .then(\.live, as: .set(sortedBy: { $0 }))
        .version(1)
}
