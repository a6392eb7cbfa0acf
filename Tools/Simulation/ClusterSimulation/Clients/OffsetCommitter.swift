import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Commits increasing offsets for a group without members, and fetches them again.
///
/// A lost commit is visible only until the next one, so it fetches soon, from the current
/// coordinator.
final class OffsetCommitter: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let group: String
    let topicPartition: TopicPartition
    private let client: SimulatedClient
    private let pace: Int64
    private var coordinator: Int32?
    private var offset: Int64 = 0
    private(set) var hasEnded = false

    private var world: ClusterWorld { client.world }

    init(_ number: Int, in world: ClusterWorld) {
        group = "s\(number)"
        client = SimulatedClient("committer\(number)", in: world)
        topicPartition = world.topicPartitions[client.generator.below(world.topicPartitions.count)]
        pace = .milliseconds([50, 400, 2_000][client.generator.below(3)])
    }

    func run() async {
        while !world.areGroupsEnding {
            await client.rest(upTo: pace)
            guard let node = await findCoordinator() else { continue }
            let isAcknowledged = await commit(node)
            // An unacknowledged commit is always checked, because the next commit would hide its
            // outcome.
            if isAcknowledged && client.generator.chance(2, in: 3) { continue }
            await ask()
        }
        hasEnded = true
    }

    private func findCoordinator() async -> Int32? {
        if let coordinator { return coordinator }
        guard let found = await client.coordinator(of: group, within: .seconds(2)) else {
            return nil
        }
        coordinator = found
        return coordinator
    }

    private func commit(_ node: Int32) async -> Bool {
        offset += 1
        let request = OffsetCommitRequest(group: group, [topicPartition: offset])
        record(.invoke)
        let response = await client.ask(node, request, version: 7)
        guard response?.topics.first?.partitions.first?.errorCode == 0 else {
            record(.unknown)
            coordinator = nil
            return false
        }
        world.counts.commits += 1
        record(.ok)
        return true
    }

    /// Fetches the committed offset, and retries until a coordinator responds.
    private func ask() async {
        while !world.areGroupsEnding {
            if let node = await findCoordinator(),
                await CommittedOffsets.ask(
                    client,
                    node,
                    group: group,
                    [topicPartition],
                    process: client.name
                ) != nil
            {
                return
            }
            coordinator = nil
            await client.pause(upTo: .milliseconds(300))
        }
    }

    private func record(_ phase: HistoryEvent.Phase) {
        world.record(
            .commit(phase, process: client.name, group: group, topicPartition, offset: offset)
        )
    }
}
