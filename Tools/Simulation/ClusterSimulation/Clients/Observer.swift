import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Watches one node: the partitions that it claims to lead, and the progress of its replicas.
final class Observer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let node: SimulatedNode
    private let client: SimulatedClient
    private struct Mark: Equatable {
        let incarnation: Int
        let low: Int64
        let high: Int64
    }

    private let pace: Int64
    private var seen: [TopicPartition: Mark] = [:]
    private var leaderEpochs: [TopicPartition: Int32] = [:]

    init(of node: SimulatedNode, in world: ClusterWorld) {
        self.node = node
        client = SimulatedClient("observer\(node.id)", in: world)
        let paces: [Int64] =
            world.plan.isLong ? [2_000, 4_000, 4_000, 4_000] : [50, 400, 4_000, 4_000]
        pace = .milliseconds(paces[client.generator.below(4)])
    }

    func run() async {
        while !client.world.isOver {
            await client.rest(upTo: pace, calm: .seconds(60))
            guard node.isUp else { continue }
            await look()
        }
    }

    private func look() async {
        let incarnation = node.incarnation
        guard let response = await client.refresh(at: node.id), node.incarnation == incarnation
        else {
            return
        }
        var partitions: [TopicPartition] = []
        for topic in response.topics {
            // The undo workload uses names again, and moves log starts back.
            guard let name = topic.name, !name.hasPrefix("__"), !UndoWorkload.owns(name) else {
                continue
            }
            for partition in topic.partitions {
                let topicPartition = TopicPartition(
                    topic: name,
                    partition: partition.partitionIndex
                )
                partitions.append(topicPartition)
                guard partition.leaderId == node.id, partition.leaderEpoch >= 0,
                    leaderEpochs[topicPartition] != partition.leaderEpoch
                else { continue }
                leaderEpochs[topicPartition] = partition.leaderEpoch
                client.world.counts.leaders += 1
                client.world.record(
                    .leader(node: node.id, topicPartition, epoch: partition.leaderEpoch)
                )
            }
        }
        for topicPartition in partitions {
            guard let found = await ReplicaView.watermarks(client, node.id, topicPartition),
                node.incarnation == incarnation
            else { continue }
            let mark = Mark(incarnation: incarnation, low: found.low, high: found.high)
            guard seen[topicPartition] != mark, client.world.staysPut(topicPartition, on: node.id)
            else { continue }
            seen[topicPartition] = mark
            client.world.record(
                .watermark(
                    process: client.name,
                    node: node.id,
                    incarnation: incarnation,
                    topicPartition,
                    low: found.low,
                    high: found.high
                )
            )
        }
    }
}
