import ClusterMetadata
import KafkaProtocol
import LogMaintenance
import LogStorage
import ObjectStorage
import Partitions
import Platform

/// Why a node cannot use the object store; none of it makes the node unready or stops produces.
package struct ObjectStoreHealth: Sendable {
    let maintenance: [ShardMaintenance]
    /// `nil` without `object.store.url`.
    let storage: NodeObjectStorage?

    package init(maintenance: [ShardMaintenance], storage: NodeObjectStorage?) {
        self.maintenance = maintenance
        self.storage = storage
    }

    package func failures(in image: MetadataImage) async -> [String] {
        guard let storage else { return await withoutStore(image) }
        var failures: [String] = []
        if let error = storage.bucket.failure {
            failures.append("the object store fails: \(error)")
        }
        if let error = storage.reader.failure {
            failures.append("records cannot be read: \(error)")
        }
        for part in maintenance {
            guard let loss = await lostRecords(of: part, on: part.shard) else { continue }
            failures.append(loss)
            break
        }
        for part in maintenance {
            guard let error = await uploadFailure(of: part, on: part.shard) else { continue }
            return failures + ["a partition does not upload: \(error)"]
        }
        return failures
    }

    private func withoutStore(_ image: MetadataImage) async -> [String] {
        guard image.bucketClaim != nil else { return [] }
        var tiered: [String] = []
        for part in maintenance {
            let found = await part.shard.readEach { $0.log.remote.isTiered }
            tiered += found.filter(\.value).keys.map { "\($0.topic)-\($0.partition)" }
        }
        guard let first = tiered.min() else { return [] }
        return [
            "\(tiered.count) tiered partitions, such as \(first), but no object store; set"
                + " object.store.url"
        ]
    }

    private func uploadFailure(
        of part: ShardMaintenance,
        on shard: isolated PartitionShard
    ) -> UploadError? { part.uploader?.failure }

    private func lostRecords(
        of part: ShardMaintenance,
        on shard: isolated PartitionShard
    ) -> String? {
        guard
            let first = part.rewriter?.lost.ofLeaders.first(where: {
                $0.error != nil && !$0.uses.allSatisfy(\.partition.isKept)
            }),
            let error = first.error
        else { return nil }
        let (id, offsets) = (first.uses[0].partition.id, first.uses[0].extent.offsets)
        return
            "the bucket has lost offsets \(offsets.lowerBound) to \(offsets.upperBound - 1) of \(id), and no"
            + " replica has uploaded them again (\(error)); put a copy back, or give them"
            + " up with `chronik topic truncate` and `chronik undo purge`"
    }
}
