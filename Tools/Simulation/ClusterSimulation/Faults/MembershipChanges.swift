import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Operations
import Platform
import Simulator

/// One more node joins, gets replicas, is drained and removed; again and again under the same id.
///
/// Invariants: no partition names a node that is not registered; a removed directory never serves
/// again; and once the faults end, the join or removal under way completes.
final class MembershipChanges: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let world: ClusterWorld
    private let guest: SimulatedNode
    private let client: SimulatedClient
    private(set) var hasEnded = false
    private(set) var removals = 0

    init?(in world: ClusterWorld) {
        guard let guest = world.guest else { return nil }
        self.world = world
        self.guest = guest
        client = SimulatedClient("membership", in: world)
    }

    func run() async {
        while !world.isHealed {
            while !guest.isUp, !guest.isRemoved { await step() }
            for _ in 0..<4 {
                await moveReplicaToGuest()
                await step()
            }
            while !guest.isRemoved {
                await decommission()
                await step()
            }
            removals += 1
            await expectRefusal()
            guest.wipe()
            guest.beReplaced()
        }
        hasEnded = true
    }

    /// Lets time pass, in which the guest may fail or be started.
    private func step() async {
        if guest.state == .down, !guest.isRemoved { guest.start() }
        await client.pause(upTo: .milliseconds(600))
        checkReplicas()
        guard !world.isHealed, guest.isRunning, client.generator.chance(1, in: 8) else { return }
        if client.generator.chance(1, in: 2) { guest.kill() } else { guest.cutPower() }
        await client.pause(upTo: .seconds(2))
    }

    private var someNode: SimulatedNode { world.nodes[client.generator.below(world.nodes.count)] }

    private func moveReplicaToGuest() async {
        let partition = world.topicPartitions[client.generator.below(world.topicPartitions.count)]
        guard let topic = someNode.image.topic(partition.topic) else { return }
        let target = topic.partitions[Int(partition.partition)].assignment.target.map(\.rawValue)
        guard !target.contains(guest.id) else { return }
        await reassign(partition, to: [guest.id] + target.dropLast())
    }

    /// Asks for the removal whether or not it is due: the cluster has to refuse one that is early.
    private func decommission() async {
        let (node, id) = (someNode, guest.id)
        guard let admin = node.node?.admin, let loop = node.platform?.loops[0] else { return }
        Task(executorPreference: loop) {
            if await admin.setDraining(true, of: id) == .done { _ = await admin.removeNode(id) }
        }
        await client.pause(upTo: .milliseconds(200))
        for topic in node.image.sortedTopics {
            for partition in topic.partitions where partition.assignment.target.contains(NodeID(id))
            {
                let kept = partition.assignment.target.map(\.rawValue).filter { $0 != id }
                let spare = world.nodes.map(\.id).filter { !kept.contains($0) }.prefix(1)
                let topicPartition = TopicPartition(topic: topic.name, partition: partition.index)
                await reassign(topicPartition, to: kept + spare)
            }
        }
    }

    private func reassign(_ partition: TopicPartition, to replicas: [Int32]) async {
        world.moves(partition, to: replicas)
        await Operator.reassign(partition, to: replicas, by: client, in: world)
    }

    private func checkReplicas() {
        for node in world.nodes {
            let image = node.image
            let id = NodeID(guest.id)
            guard image.broker(id) == nil, image.topics.loads[id]?.replicas ?? 0 > 0 else {
                continue
            }
            world.report(
                .wrongResponse,
                "node \(node.id) has replicas on node \(guest.id), which is gone"
            )
        }
    }

    private func expectRefusal() async {
        while guest.isRunning { await client.pause(upTo: .milliseconds(100)) }
        guest.start()
        while guest.state == .starting { await client.pause(upTo: .milliseconds(100)) }
        if guest.isUp { world.report(.wrongResponse, "node \(guest.id) serves after its removal") }
    }
}
