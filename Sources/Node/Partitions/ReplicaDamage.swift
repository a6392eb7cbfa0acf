import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import RaftRuntime

/// Leadership moves only to a replica with fewer damaged offsets, so it settles even when all
/// replicas are damaged.
extension PartitionShard {
    /// The number of damaged offsets that another node's replica knows of; `nil` without a
    /// response.
    package func damagedOffsets(of partition: Partition, on node: Int32) async -> Int64? {
        let request = PartitionReference(partition.id, groupID: partition.groupID).encoded()
        guard environment.logFormat() != .initial, let calls = environment.calls(),
            calls.livePeers[node] != nil,
            let response = try? await calls.call(node, .replicaDamage, request, within: .seconds(1))
        else { return nil }
        var reader = ByteReader(response)
        return try? reader.readInt64()
    }

    /// Whether the node's replica would hand leadership straight back to this one.
    package func isMoreDamaged(_ node: Int32, of id: TopicPartition) async -> Bool {
        guard let partition = partition(id) else { return false }
        let damaged = await damagedOffsets(of: partition, on: node)
        return damaged ?? 0 > partition.log.damagedOffsetCount
    }
}
