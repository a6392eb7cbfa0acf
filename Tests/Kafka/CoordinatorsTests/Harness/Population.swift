import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform
import Testing

/// The consumers of one group in virtual time, and who believes to own each partition.
final class Population {
    static let tick: Milliseconds = 100
    static let topics = ["t", "u"]

    let coordinator: Coordinator
    let assignor: String?
    /// Whether responses get lost and revocations take time.
    var isUnreliable = false
    private(set) var consumers: [ModelConsumer] = []
    /// How often a consumer took a partition that another still owned.
    private(set) var doubleOwnerships = 0
    private var random: SeededGenerator
    private var owners: [TopicPartition: ModelConsumer] = [:]
    /// They count as owners for as long as their session is sure to last, like a paused process.
    private var crashed: [ModelConsumer] = []
    private var started = 0

    init(seed: UInt64, partitionsPerTopic: Int32, assignor: String? = nil) {
        coordinator = Coordinator()
        self.assignor = assignor
        random = SeededGenerator(seed: seed)
        for topic in Self.topics { coordinator.grow(topic, to: partitionsPerTopic) }
    }

    func below(_ bound: Int) -> Int { random.below(bound) }

    func losesResponse() -> Bool { isUnreliable && below(10) == 0 }

    func revocationDelay() -> Milliseconds { isUnreliable ? Milliseconds(below(8_000)) : 0 }

    func move(_ consumer: ModelConsumer, from old: NamedPartitions, to new: NamedPartitions) {
        for partition in Self.list(old) where owners[partition] === consumer {
            owners[partition] = nil
        }
        for partition in Self.list(new) where owners.updateValue(consumer, forKey: partition) != nil
        {
            doubleOwnerships += 1
        }
    }

    private static func list(_ partitions: NamedPartitions) -> [TopicPartition] {
        partitions.flatMap { topic, indexes in
            indexes.map { TopicPartition(topic: topic, partition: $0) }
        }
    }

    /// Whether every partition belongs to a consumer that runs.
    var isFullyOwned: Bool {
        let owned = consumers.reduce(0) { $0 + $1.owned.values.reduce(0) { $0 + $1.count } }
        return owned == coordinator.image.partitionCount
    }

    // MARK: Events

    func start(_ kind: ModelConsumer.Kind, instance: String? = nil) {
        started += 1
        consumers.append(
            ModelConsumer(
                kind,
                name: "m\(started)",
                instance: instance,
                topics: Self.topics,
                in: self
            )
        )
    }

    @discardableResult
    func close(at index: Int) -> ModelConsumer {
        let consumer = consumers.remove(at: index)
        consumer.close()
        return consumer
    }

    func crash(at index: Int) {
        let consumer = consumers.remove(at: index)
        consumer.disconnect()
        crashed.append(consumer)
    }

    /// Lets time pass; `eachTick` runs before the consumers do.
    func run(_ milliseconds: Milliseconds, eachTick: () throws -> Void = {}) throws {
        for _ in 0..<milliseconds.divided(by: Self.tick) {
            coordinator.pass(Self.tick)
            crashed.removeAll { consumer in
                let isGone = consumer.lastContact + 45_000 - 5 * Self.tick <= coordinator.now
                if isGone { consumer.own([:]) }
                return isGone
            }
            coordinator.take(coordinator.shard.expire(now: coordinator.now))
            try eachTick()
            var (rounds, isBusy) = (0, true)
            while isBusy {
                isBusy = false
                for consumer in consumers where try consumer.advance() { isBusy = true }
                rounds += 1
                if rounds > 1_000 { throw Livelock() }
            }
        }
    }

    private struct Livelock: Error {}
}
