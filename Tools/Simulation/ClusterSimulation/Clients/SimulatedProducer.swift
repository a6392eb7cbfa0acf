import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// A producer to some partitions, which keeps going through every failure.
final class SimulatedProducer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let name: String
    let client: SimulatedClient
    let isIdempotent: Bool
    let acks: HistoryEvent.Acks
    /// The maximum time between two batches of a lane, in nanoseconds.
    let pace: Int64
    let maxValueBytes: Int
    /// How long a node may wait for a commit.
    let timeoutMilliseconds: Int32
    private(set) var producerID: Int64 = -1
    private(set) var lanes: [ProducerLane] = []
    private var lastID = -1

    /// Writes to a few partitions of its choice, or idempotently to all of `assigned`.
    init(_ number: Int, in world: ClusterWorld, assigned: [TopicPartition] = []) {
        name = world.producerName("p\(number)")
        client = SimulatedClient(name, in: world)
        isIdempotent = !assigned.isEmpty || client.generator.chance(3, in: 5)
        acks =
            isIdempotent
            ? .all
            : client.generator.chance(1, in: 5)
                ? .none : client.generator.chance(1, in: 3) ? .leader : .all
        // Tiering and links make each record several times the work.
        let fastest: Int64 = world.bucket == nil && world.plan.link == nil ? 20 : 80
        let paces: [Int64] =
            world.plan.isLong ? [50, 200, 500, 1_500] : [fastest, 100, 400, 1_500]
        // However many partitions it is assigned, it sends about as much as one that chooses.
        let drawn = paces[client.generator.below(assigned.isEmpty ? 4 : 2)]
        pace = .milliseconds(drawn * Int64(max(1, assigned.count)))
        maxValueBytes = [16, 120, 240][client.generator.below(3)]
        timeoutMilliseconds = [100, 1_000, 5_000][client.generator.below(3)]
        let window = isIdempotent ? 1 + client.generator.below(5) : 1 + client.generator.below(2)
        var partitions = assigned
        for _ in 0...client.generator.below(3) where assigned.isEmpty {
            let partition = world.topicPartitions[
                client.generator.below(world.topicPartitions.count)
            ]
            if !partitions.contains(partition) { partitions.append(partition) }
        }
        lanes = partitions.map { ProducerLane(self, to: $0, window: window) }
    }

    /// Ignores the partitions that have no majority left to acknowledge records.
    var hasEnded: Bool {
        lanes.allSatisfy { $0.hasEnded || client.world.hasLostMajority($0.topicPartition) }
    }

    func nextID() -> Int {
        lastID += 1
        return lastID
    }

    func run() async {
        let world = client.world
        world.record(
            .producer(
                process: name,
                acks: acks,
                isIdempotent: isIdempotent,
                isOrdered: false
            )
        )
        if isIdempotent { while !(await askForID()) { await client.pause(upTo: .seconds(1)) } }
        for lane in lanes {
            Task(executorPreference: client.loop) { await lane.run() }
        }
    }

    private func askForID() async -> Bool {
        var request = InitProducerIdRequest()
        request.transactionalId = nil
        request.transactionTimeoutMs = 60_000
        guard let response = await client.ask(client.anyNode, request, version: 4),
            response.errorCode == 0
        else { return false }
        producerID = response.producerId
        client.world.producerStarted(name, id: producerID)
        return true
    }
}
