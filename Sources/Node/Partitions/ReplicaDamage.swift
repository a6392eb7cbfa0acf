import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import RaftRuntime

/// Leadership moves only to a replica with fewer damaged offsets, so it settles even when all
/// replicas are damaged.
extension PartitionShard {
    package static let damageCall = NodeCall(
        .replicaDamage,
        request: PartitionReference.layout,
        response: Int64.layout.ignoringTrailingBytes
    )

    /// The number of damaged offsets that another node's replica knows of; `nil` without a
    /// response.
    package func damagedOffsets(of partition: Partition, on node: NodeID) async -> Int64? {
        let request = PartitionReference(partition.id, groupID: partition.groupID)
        guard localNode.logFormat() != .initial, let calls = localNode.calls(),
            calls.livePeers[node] != nil
        else { return nil }
        return try? await calls.send(Self.damageCall, request, to: node, within: .seconds(1))
    }

    /// Whether the node's replica would hand leadership straight back to this one.
    package func isMoreDamaged(_ node: NodeID, of id: TopicPartition) async -> Bool {
        guard let partition = partition(id) else { return false }
        let damaged = await damagedOffsets(of: partition, on: node)
        return damaged ?? 0 > partition.log.damagedOffsetCount
    }
}
