import Admin
import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Leadership transfers that an operator requests from any node, and that the leader carries out.
package struct LeadershipMoves: NodeCallHandler {
    private static let call = NodeCall(
        .transferLeadership,
        request: TransferRequest.layout,
        response: LeadershipTransfer.layout
    )
    /// The transfer and the call must end within the timeout of an admin request.
    private static let transferTimeout = Nanoseconds.milliseconds(4_000)
    private static let callTimeout = Nanoseconds.milliseconds(4_300)
    /// How long to wait for a leader before responding that the partition has none.
    private static let leaderTimeout = Nanoseconds.milliseconds(500)
    private static let pause = Nanoseconds.milliseconds(10)

    let cluster: ClusterState

    package init(cluster: ClusterState) {
        self.cluster = cluster
    }

    private var shards: [PartitionShard] { cluster.shards }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await transferHere(request.id, to: request.node) }]
    }

    package func transferLeadership(
        topic: String,
        partition: Int32,
        to node: NodeID
    ) async -> LeadershipTransfer {
        let id = TopicPartition(topic: topic, partition: partition)
        let clock = cluster.loop.clock
        let deadline = clock.monotonic + Self.leaderTimeout
        while true {
            guard let found = await status(of: id) else { return .unknownPartition }
            guard found.replicas.contains(node.rawValue) else {
                return .notAReplica(replicas: found.replicas)
            }
            let outcome = await ask(found.leader.map(NodeID.init(_:)), id, to: node)
            guard outcome == .leaderless, clock.monotonic < deadline else {
                return outcome
            }
            await cluster.loop.sleep(for: Self.pause)
        }
    }

    private func status(of id: TopicPartition) async -> PartitionStatus? {
        let reading = await shard(of: id)?.reading(of: id)
        return await cluster.view().status(of: id, reading)
    }

    /// The shard whose loop has a partition, if there is such a partition.
    private func shard(of id: TopicPartition) -> PartitionShard? {
        let group =
            id == MetadataPartition.id
            ? MetadataPartition.groupID : cluster.image.group(of: id.topic, id.partition)?.id
        return group.map { shards[Placement.loop(of: $0, of: shards.count)] }
    }

    private func ask(
        _ leader: NodeID?,
        _ id: TopicPartition,
        to node: NodeID
    ) async -> LeadershipTransfer {
        guard let leader else { return .leaderless }
        guard leader != node else { return .alreadyLeader }
        guard leader != cluster.nodeID, let network = cluster.network else {
            return await transferHere(id, to: node)
        }
        do {
            let request = TransferRequest(id, to: node)
            return try await network.send(Self.call, request, to: leader, within: Self.callTimeout)
        } catch {
            switch error {
            case .failed(.timedOut): return .timedOut
            case .failed: return .leaderless
            case .malformedResponse(let cause):
                return .failed(reason: "node \(leader) sent a malformed response: \(cause)")
            }
        }
    }

    /// Requests a leadership from a fenced node, which may not know that no client is sent to it.
    func claim(_ wanted: LeaderBalance.Transfer) async -> Bool {
        await ask(wanted.from, wanted.partition, to: wanted.to) == .transferred
    }

    /// Hands a leadership of this node over.
    private func transferHere(_ id: TopicPartition, to node: NodeID) async -> LeadershipTransfer {
        guard let shard = shard(of: id) else { return .unknownPartition }
        guard cluster.isLive(node) else {
            return .targetUnavailable(reason: "node \(node) is down")
        }
        if await shard.isMoreDamaged(node, of: id) {
            return .targetUnavailable(reason: "node \(node) has damaged segments of the partition")
        }
        if await shard.isLessFilled(node, of: id) {
            return .targetUnavailable(reason: "node \(node) is still filling its replica")
        }
        return await Self.handOver(id, to: node, on: shard)
    }

    /// Returns once the target leads or the transfer has failed.
    static func handOver(
        _ id: TopicPartition,
        to node: NodeID,
        on shard: isolated PartitionShard
    ) async -> LeadershipTransfer {
        guard let partition = shard.partition(id), !partition.hasFailed,
            partition.leaderEpoch != nil
        else { return .leaderless }
        let loop = shard.loop
        let deadline = loop.clock.monotonic + Self.transferTimeout
        var handover = LeadershipHandover(of: partition, to: ReplicaID(node: node), by: deadline)
        if let refusal = handover.refusal { return refusal }
        while true {
            if let outcome = handover.step(at: loop.clock.monotonic) { return outcome }
            await loop.sleep(for: Self.pause)
        }
    }
}
