import KafkaHistory
import KafkaProtocol
import Platform

/// A consumer that reads one partition from its start to its end.
final class AssignedConsumer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let name: String
    let topicPartition: TopicPartition
    private let client: SimulatedClient
    private(set) var hasEnded = false
    private(set) var position: Int64 = 0

    init(_ number: Int, of topicPartition: TopicPartition, in world: ClusterWorld) {
        name = "c\(number)"
        self.topicPartition = topicPartition
        client = SimulatedClient(name, in: world)
    }

    func run() async {
        let world = client.world
        let reader = PartitionReader(name, client, of: topicPartition, from: 0)
        let limit =
            world.isTransactional(topicPartition.topic) ? world.transactions?.maxFetchBytes : nil
        // Like librdkafka's, some use no session.
        let sessions = client.generator.chance(3, in: 4) ? SessionFetcher(client) : nil
        while true {
            let wait = Int32([0, 500, 2_000][client.generator.below(3)])
            let maxBytes = limit ?? 1 << 20
            let outcome =
                if let sessions {
                    await sessions.poll([reader], waitMilliseconds: wait, maxBytes: maxBytes)
                } else {
                    await reader.poll(waitMilliseconds: wait, maxBytes: maxBytes)
                }
            if case .nothing = outcome { await client.rest(upTo: .milliseconds(300)) }
            position = reader.position
            if let end = world.finalEnds[topicPartition], reader.position >= end {
                world.record(.finished(process: name, topicPartition))
                break
            }
        }
        hasEnded = true
    }
}
