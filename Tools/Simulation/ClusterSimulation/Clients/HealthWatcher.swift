import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Operations
import Platform

/// Checks that no node says "healthy" while a partition has no leader that serves all acknowledged
/// records.
///
/// The health and the replicas cannot be read at one instant. So a finding must hold after each of
/// several healthy responses in a row, with no election of the partition between them.
final class HealthWatcher: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private struct Finding: Hashable {
        let topicPartition: TopicPartition
        let term: UInt64?
    }

    private static let confirmations = 4

    private let client: SimulatedClient
    private var world: ClusterWorld { client.world }

    init(in world: ClusterWorld) { client = SimulatedClient("health", in: world) }

    func run() async {
        while !world.isOver {
            await client.rest(upTo: .seconds(2), calm: .seconds(60))
            let node = world.nodes[client.generator.below(world.nodes.count)]
            // A call into a node that is killed never returns.
            Task(executorPreference: client.loop) { await self.check(node) }
        }
    }

    private func check(_ node: SimulatedNode) async {
        var findings = await unreadable(in: node.image)
        for _ in 0..<Self.confirmations {
            await client.loop.sleep(nanoseconds: .milliseconds(250))
            guard !findings.isEmpty, await node.node?.admin.health().isHealthy == true else {
                return
            }
            findings.formIntersection(await unreadable(in: node.image))
        }
        guard let partition = findings.map(\.topicPartition).min(), !world.isOver else { return }
        world.report(
            .wrongResponse,
            "node \(node.id) says healthy while \(partition) cannot be read"
        )
    }

    private func unreadable(in image: MetadataImage) async -> Set<Finding> {
        let acknowledged = world.acknowledgedEnds
        var served: Set<TopicPartition> = []
        for node in world.reachableNodes {
            for status in await node.node?.admin.partitions() ?? [] where status.leader == node.id {
                let topicPartition = TopicPartition(
                    topic: status.topic,
                    partition: status.partition
                )
                if status.highWatermark ?? 0 >= acknowledged[topicPartition] ?? 0 {
                    served.insert(topicPartition)
                }
            }
        }
        var findings: Set<Finding> = []
        for topic in image.sortedTopics where !world.isDeleted(topic.name) {
            for partition in topic.partitions {
                let topicPartition = TopicPartition(topic: topic.name, partition: partition.index)
                guard !served.contains(topicPartition) else { continue }
                findings.insert(
                    Finding(
                        topicPartition: topicPartition,
                        term: world.newestTerm(of: partition.groupID)
                    )
                )
            }
        }
        return findings
    }
}
