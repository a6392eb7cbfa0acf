import KafkaProtocol
import LogStorage
import Platform

extension PartitionShard {
    /// Takes damage that any read of a partition's segments has found.
    func report(_ damage: SegmentDamage, in partition: Partition) {
        guard partitions[partition.id] === partition, partition.log.segment(of: damage) != nil
        else { return }
        if partition.log.recordDamage(damage) { logDamage(damage, in: partition) }
        if partition.leaderEpoch != nil { handOver(partition) }
    }

    func logDamage(_ damage: SegmentDamage, in partition: Partition) {
        environment.log.error(
            "a segment is damaged",
            [
                "partition": "\(partition.id)", "file": damage.path,
                "offsets": "\(damage.offsets.lowerBound)-\(damage.offsets.upperBound - 1)",
                "reason": damage.reason,
            ]
        )
    }
}
