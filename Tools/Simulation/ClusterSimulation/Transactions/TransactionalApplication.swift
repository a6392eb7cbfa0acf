import KafkaHistory
import KafkaProtocol
import Platform

/// Supervises the producers of one transactional id, which is also the name of their group.
///
/// It replaces a producer that has ended. Now and then it kills one at an arbitrary moment, or
/// starts a successor beside it, which makes it a zombie.
final class TransactionalApplication: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let checkInterval = Int64.milliseconds(300)
    /// One in this many checks replaces a working producer.
    private static let replacementRarity = 15

    let id: String
    let plan: TransactionPlan.Application
    let input: TopicPartition?
    let outputs: [TopicPartition]
    private(set) var initializationsEnded = 0
    /// The InitProducerId requests that are in flight, or got no response and may take effect at
    /// any time.
    private var openInitializations = 0
    private var producerIDs: Set<Int64> = []
    private let client: SimulatedClient
    private var producers: [TransactionalProducer] = []
    private var isSupervising = true

    private var world: ClusterWorld { client.world }

    init(_ number: Int, _ plan: TransactionPlan.Application, in world: ClusterWorld) {
        id = Self.id(number)
        self.plan = plan
        client = SimulatedClient(id, in: world)
        outputs = world.transactionalPartitions
        let inputs = world.topicPartitions + outputs
        let drawn = plan.consumes ? plan.input ?? inputs[client.generator.below(inputs.count)] : nil
        input =
            world.origin?.state.offsets.first { $0.group == Self.id(number) }?.topicPartition
            ?? drawn
    }

    static func id(_ number: Int) -> String { "app\(number)" }

    var hasEnded: Bool { !isSupervising && producers.allSatisfy(\.hasEnded) }
    var hasInitialized: Bool { !producerIDs.isEmpty }

    func run() async {
        for number in 1... {
            guard !world.areProducersEnding else { break }
            let producer = TransactionalProducer(
                world.producerName("\(id)-\(number)"),
                of: self,
                in: world
            )
            producers = producers.filter { !$0.hasEnded } + [producer]
            Task(executorPreference: client.loop) { await producer.run() }
            repeat {
                await client.rest(upTo: Self.checkInterval)
            } while !producer.hasEnded && !world.areProducersEnding
                && !client.generator.chance(1, in: Self.replacementRarity)
            guard !producer.hasEnded, client.generator.chance(1, in: 2) else { continue }
            producer.crash()
            await client.pause(upTo: .seconds(1))
        }
        isSupervising = false
    }

    func beginInitialization() { openInitializations += 1 }

    func endInitialization(isCompleted: Bool) {
        initializationsEnded += 1
        if isCompleted { openInitializations -= 1 }
    }

    func initialized(producerID: Int64) {
        if producerIDs.insert(producerID).inserted { world.producerStarted(id, id: producerID) }
    }

    /// Whether an InitProducerId can have taken effect since `initializationsEnded` had this value.
    func mayHaveFenced(since seen: Int) -> Bool {
        initializationsEnded > seen || openInitializations > 0
    }
}
