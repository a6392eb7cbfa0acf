import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import LogStorage
import Operations
import Platform
import Simulator

/// Looks into the nodes' replicas, to find records that are lost before any client misses them.
struct TieringProbe {
    let world: ClusterWorld
    let bucket: AuditedBucket

    /// Returns at once; a node that ends meanwhile is not checked.
    func look(at node: SimulatedNode) {
        guard let admin = node.node?.admin, let loop = node.platform?.loops[0] else { return }
        let began = world.simulation.clock.monotonicNanoseconds
        Task(executorPreference: loop) {
            let replicas = await admin.storageOfReplicas()
            for partition in world.topics.flatMap(\.topicPartitions) where !world.isOver {
                guard let replica = replicas[partition] else { continue }
                checkStart(replica, of: partition, on: node)
                checkObjects(replica, of: partition, on: node, since: began)
            }
        }
    }

    private func checkStart(
        _ replica: ReplicaStorage,
        of partition: TopicPartition,
        on node: SimulatedNode
    ) {
        var name: String { "\(partition) on node \(node.id)" }
        if replica.localStart > max(replica.start, replica.remote.end) {
            world.report(
                .acknowledgedRecordLost,
                "\(name) starts at \(replica.start); it is in the bucket below"
                    + " \(replica.remote.end), and on the disk from \(replica.localStart)"
            )
        }
        if let latest = world.latestStart(of: partition), replica.start.rawValue > latest,
            node.id != world.trimmedNode
        {
            world.report(
                .acknowledgedRecordLost,
                "\(name) starts at \(replica.start), and nothing deleted records from \(latest) on"
            )
        }
    }

    /// Followers and deposed leaders may still name objects that were replaced.
    private func checkObjects(
        _ replica: ReplicaStorage,
        of partition: TopicPartition,
        on node: SimulatedNode,
        since time: Int64
    ) {
        guard let epoch = replica.leaderEpoch, !world.isDeleted(partition.topic),
            let group = node.image.topic(partition.topic)?.partitions[Int(partition.partition)]
                .groupID,
            world.newestTerm(of: group) ?? 0 <= UInt64(epoch.rawValue)
        else { return }
        for extent in replica.remote.extents {
            guard let key = extent.content?.object.key, bucket.isMissing(key, since: time) else {
                continue
            }
            return world.report(
                .objectLost,
                "node \(node.id) leads \(partition) and has \(extent.offsets) in \(key), which is missing"
            )
        }
    }
}
