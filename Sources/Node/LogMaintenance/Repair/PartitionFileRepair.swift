import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Rewrites a checkpoint or `partition.metadata` that was damaged or deleted.
struct PartitionFileRepair: Sendable {
    let metrics: RepairMetrics

    func verify(_ partition: Partition, on shard: isolated PartitionShard) async {
        guard !partition.isRemoved, let check = PartitionFileCheck(partition.log) else { return }
        // After the directory's removal, the check would create it again.
        let result = await shard.dataDisk.segmentWriter.run(if: !partition.isRemoved) {
            Result { try check.perform() }
        }
        switch result {
        case nil: break
        case .success(let findings):
            if findings.damagedCheckpoint != nil {
                partition.log.requireCheckpoint()
                shard.requestFlush(partition)
            }
            let described = [findings.restoredIdentity, findings.damagedCheckpoint]
            let lists = findings.restoredAborted + findings.restoredExtents
            for path in described.compactMap({ $0 }) + lists {
                CoverageMark.partitionFileRestored.hit(partition.groupID)
                metrics.filesRestored.increment()
                shard.localNode.log.warning(
                    "a partition's file was damaged or missing; it is written again",
                    ["partition": "\(partition.id)", "file": path]
                )
            }
        case .failure(let error):
            shard.readLimiter.limited { suppressed in
                shard.localNode.log.warning(
                    "a partition's checkpoint and partition.metadata could not be verified",
                    [
                        "partition": "\(partition.id)", "error": "\(error)",
                        "suppressed": "\(suppressed)",
                    ]
                )
            }
        }
    }
}
