import Admin
import KafkaProtocol
import LogStorage
import Partitions

extension DamagedRecords {
    /// The unrepaired damage of this node, sorted by topic, partition and offset.
    static func all(on shards: [PartitionShard]) async -> [DamagedRecords] {
        var all: [DamagedRecords] = []
        for shard in shards { all += await read(shard) }
        return all.sorted {
            ($0.topic, $0.partition, $0.offsets.lowerBound)
                < ($1.topic, $1.partition, $1.offsets.lowerBound)
        }
    }

    private static func read(_ shard: isolated PartitionShard) -> [DamagedRecords] {
        shard.partitions.values.flatMap { partition in
            partition.log.damage.map { damage in
                DamagedRecords(
                    topic: partition.id.topic,
                    partition: partition.id.partition,
                    file: String(damage.path.split(separator: "/").last ?? ""),
                    offsets: damage.offsets.lowerBound.rawValue..<damage.offsets.upperBound.rawValue
                )
            }
        }
    }
}
