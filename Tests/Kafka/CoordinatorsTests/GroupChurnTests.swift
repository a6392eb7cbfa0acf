import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// Many consumers that come and go, in virtual time.
struct GroupChurnTests {
    struct Plan: Sendable, CustomTestStringConvertible {
        /// The kind of the first consumers, and of those that replace them in each later phase.
        let phases: [ModelConsumer.Kind]
        var assignor: String?

        var testDescription: String { "\(phases) \(assignor ?? "")" }
    }

    static let plans = [
        Plan(phases: [.consumer, .consumer]),
        Plan(phases: [.consumer, .consumer], assignor: "range"),
        Plan(phases: [.eager, .eager]),
        Plan(phases: [.cooperative, .cooperative]),
        Plan(phases: [.eager, .consumer, .eager]),
        Plan(phases: [.cooperative, .consumer, .cooperative]),
    ]

    @Test(arguments: plans)
    func `many consumers join, leave and crash over ten partitions each`(plan: Plan) throws {
        let waves: Int32 = sized(2, full: 5)
        let population = Population(
            seed: 1,
            partitionsPerTopic: 50 * waves,
            assignor: plan.assignor
        )
        let settings = population.coordinator.settings.consumer
        let heartbeat =
            plan.phases.contains(.consumer)
            ? Milliseconds(settings.heartbeatInterval) : ModelConsumer.classicHeartbeatInterval
        func expectRecovery() throws {
            try population.run(Milliseconds(settings.sessionTimeout) + 2 * heartbeat)
            expectTrue(population.isFullyOwned)
            expectTrue(population.doubleOwnerships == 0)
            expectTrue(population.consumers.allSatisfy { !$0.owned.isEmpty })
        }
        for _ in 0..<10 * waves { population.start(plan.phases[0]) }
        try expectRecovery()
        for kind in plan.phases.dropFirst() {
            // The waves replace the oldest ten consumers each, the last of them by a crash.
            for _ in 0..<waves {
                for number in 1...10 {
                    population.start(kind)
                    try population.run(Milliseconds(population.below(600)))
                    if number == 10 || population.below(3) == 0 {
                        population.crash(at: 0)
                    } else {
                        population.close(at: 0)
                    }
                }
                try expectRecovery()
            }
            expectEqual(
                population.coordinator.groupType,
                (kind == .consumer ? .consumer : .classic)
            )
        }
    }

    @Test(arguments: 0..<sized(9, full: 24) as Range<UInt64>)
    func `under faults no partition has two owners, and replay equals the live state`(
        seed: UInt64
    ) throws {
        let population = Population(seed: seed, partitionsPerTopic: 5)
        let coordinator = population.coordinator
        let kinds: [ModelConsumer.Kind] =
            [[.consumer], [.consumer, .eager], [.consumer, .cooperative]][Int(seed % 3)]
        population.isUnreliable = true
        coordinator.commitsAtOnce = false
        for _ in 0..<60 {
            disturb(population, kinds: kinds)
            try population.run(Milliseconds(population.below(6_000))) { finishWrites(population) }
            try expectConsistentState(population)
        }
        population.isUnreliable = false
        coordinator.commitsAtOnce = true
        coordinator.commit()
        // Its arrival makes a classic leader notice new partitions, too.
        population.start(kinds[0])
        for consumer in population.consumers { consumer.subscribe(to: Population.topics) }
        try population.run(120_000)
        expectTrue(population.isFullyOwned)
        expectTrue(population.doubleOwnerships == 0)
        try expectConsistentState(population)
    }

    private func disturb(_ population: Population, kinds: [ModelConsumer.Kind]) {
        let coordinator = population.coordinator
        let kind = kinds[population.below(kinds.count)]
        let count = population.consumers.count
        guard count >= 2 else { return population.start(kind) }
        let index = population.below(count)
        switch population.below(12) {
        case 0, 1: population.start(kind)
        case 2: population.start(kind, instance: "i\(coordinator.now)-\(count)")
        case 3: population.crash(at: index)
        case 4...7:
            guard let instance = population.close(at: index).instance else { return }
            population.start(kind, instance: instance)
        case 8, 9:
            guard population.consumers[index].kind == .consumer else { return }
            population.consumers[index].subscribe(
                to: Array(Population.topics.prefix(population.below(3)))
            )
        case 10: coordinator.grow("t", to: Int32(coordinator.image.partitionCount) - 4)
        default:
            coordinator.loseLead()
            if population.below(2) == 0 { coordinator.commit() }
            coordinator.fail(.notLeaderOrFollower)
            if population.below(2) == 0 { coordinator.restart() }
            coordinator.lead()
        }
    }

    private func finishWrites(_ population: Population) {
        switch population.below(20) {
        case 0: population.coordinator.fail(.requestTimedOut)
        case 1: population.coordinator.commit(reporting: .requestTimedOut)
        case 2...5: break
        default: population.coordinator.commit()
        }
    }

    private func expectConsistentState(_ population: Population) throws {
        let coordinator = population.coordinator
        let snapshot = coordinator.shard.records(of: "g")
        expectEqual(snapshot.count, coordinator.shard.recordCount)
        // A truncated log begins anywhere, and ends with the snapshot.
        let suffix = coordinator.log.suffix(population.below(200))
        let loaded = coordinator.makeShard()
        for record in suffix + snapshot {
            loaded.replay(record, from: RecordOrigin(offset: 0), isLoading: true)
        }
        let live = coordinator.shard.describeConsumerGroup("g")
        for shard in population.below(10) == 0 ? [loaded, coordinator.replayed()] : [loaded] {
            expectEqual(shard.records(of: "g"), snapshot)
            expectEqual(shard.unknownRecords, 0)
            expectEqual(shard.describeConsumerGroup("g"), live)
        }
        let owned = (live?.members ?? []).flatMap(\.assignment.topicPartitions).flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.topicName, partition: $0) }
        }
        expectEqual(Set(owned).count, owned.count)
    }
}
