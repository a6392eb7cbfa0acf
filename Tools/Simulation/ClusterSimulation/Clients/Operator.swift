import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// A client that creates, deletes, moves and configures topics.
final class Operator: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.

    private let client: SimulatedClient
    private static let mostPassing = 6
    /// The operator's own short-lived topics.
    private var passing: [(name: String, partitions: Int32)] = []
    private var lastNumber = 0
    private let pace: Int64
    private(set) var hasEnded = false

    private var world: ClusterWorld { client.world }

    init(in world: ClusterWorld) {
        client = SimulatedClient("operator", in: world)
        pace = .milliseconds([300, 1_000, 4_000, 4_000][client.generator.below(4)])
    }

    func run() async {
        while !world.areProducersEnding {
            await client.rest(upTo: pace)
            // A long run must not end with hundreds of them.
            let isOverLimit = world.plan.isLong && passing.count >= Self.mostPassing
            switch isOverLimit ? 3 : client.generator.below(12) {
            case 0..<3 where passing.count < Self.mostPassing:
                lastNumber += 1
                let count = Int32(1 + client.generator.below(3))
                if await create("x\(lastNumber)", count, replicas: replicas, configs: []) {
                    passing.append(("x\(lastNumber)", count))
                }
            case 3..<5: await deleteOne()
            case 5..<8: await reassignOne()
            case 8: await configureOne()
            case 9: await deleteRecords()
            case 10: await growOne()
            default: await client.refresh()
            }
        }
        hasEnded = true
    }

    private var replicas: Int16 {
        let most = min(3, world.nodes.count)
        guard world.faults.damagesWAL || world.faults.contains(.emptyDisks) else {
            return Int16(1 + client.generator.below(most))
        }
        return Int16(world.drawsPair(from: &client.generator) ? min(2, most) : most)
    }

    /// Whether the topic is known to exist.
    func create(
        _ name: String,
        _ partitions: Int32,
        replicas: Int16,
        configs: [(name: String, value: String)]
    ) async -> Bool {
        let request = CreateTopicsRequest(
            [name],
            partitions: partitions,
            replicas: replicas,
            configs: configs.map { ($0, $1) },
            timeoutMs: 8_000
        )
        guard let response = await client.ask(client.controller, request, version: 5),
            let code = response.topics.first?.errorCode
        else { return false }
        world.counts.topics += 1
        switch ErrorCode(rawValue: code) {
        case .some(.none):
            world.record(.createTopic(.ok, topic: name, partitions: Int(partitions)))
            return true
        case .topicAlreadyExists: return true
        case let error:
            let words = response.topics.first?.errorMessage ?? "no message"
            world.narrate("\(name) is not created: \(error ?? .unknownServerError), \(words)")
            return false
        }
    }

    private func deleteOne() async {
        guard !passing.isEmpty else { return }
        await delete(passing.remove(at: client.generator.below(passing.count)).name)
    }

    func delete(_ topic: String) async {
        world.deletes(topic)
        var request = DeleteTopicsRequest()
        request.topicNames = [topic]
        request.timeoutMs = 8_000
        _ = await client.ask(client.controller, request, version: 4)
    }

    private func growOne() async {
        guard let topic = passing.popLast() else { return }
        // Whether the topic has grown may stay unknown, since it is deleted next.
        world.deletes(topic.name)
        let request = CreatePartitionsRequest(
            topic: topic.name,
            total: topic.partitions + 1,
            timeoutMs: 8_000
        )
        _ = await client.ask(client.controller, request, version: 1)
        var deletion = DeleteTopicsRequest()
        deletion.topicNames = [topic.name]
        deletion.timeoutMs = 8_000
        _ = await client.ask(client.anyNode, deletion, version: 4)
    }

    private func reassignOne() async {
        let topic = world.topics[client.generator.below(world.topics.count)]
        // A third replica that is being added votes, so two replicas that lost entries would not
        // vote for each other.
        guard !world.faults.losesNodeData || topic.replicas != 2 else { return }
        var ids = world.nodes.map(\.id)
        ids.shuffle(using: &client.generator)
        let partition = topic.topicPartitions[client.generator.below(Int(topic.partitions))]
        let count = topic.keepsReplicas ? Int(topic.replicas) : 1 + client.generator.below(3)
        let replicas = client.generator.chance(1, in: 6) ? nil : Array(ids.prefix(count))
        await Self.reassign(partition, to: replicas, by: client, in: world)
    }

    static func reassign(
        _ topicPartition: TopicPartition,
        to replicas: [Int32]?,
        by client: SimulatedClient,
        in world: ClusterWorld
    ) async {
        var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
        partition.partitionIndex = topicPartition.partition
        partition.replicas = replicas
        var entry = AlterPartitionReassignmentsRequest.ReassignableTopic()
        entry.name = topicPartition.topic
        entry.partitions = [partition]
        var request = AlterPartitionReassignmentsRequest()
        request.topics = [entry]
        request.timeoutMs = 8_000
        let response = await client.ask(client.controller, request, version: 0)
        let code = response?.responses.first?.partitions.first?.errorCode
        world.narrate(
            "\(topicPartition) is to move to"
                + " \(partition.replicas?.description ?? "where it was"): \(Self.word(for: code))"
        )
        if code == 0 { world.counts.moves += 1 }
    }

    private func configureOne() async {
        let topic = world.topics[client.generator.below(world.topics.count)]
        let bytes = ["16384", "65536", "1048576"][client.generator.below(3)]
        _ = await configure(.topic, topic.name, [("segment.bytes", bytes)])
    }

    /// Makes a topic that is being written a compacted one, as soon as the cluster accepts that.
    func beginCompaction(of topic: String, _ plan: CompactionPlan) async {
        await configureSoon(topic, plan.configs + [plan.policy])
    }

    /// Tiers a topic that is being written, and ends its tiering for a while if the plan says so.
    func beginTiering(of topic: String, _ plan: TieringPlan) async {
        await configureSoon(topic, plan.configs)
        guard plan.course == .interrupted else { return }
        await client.rest(upTo: .seconds(3))
        guard !world.isHealed else { return }
        await configureSoon(topic, TieringPlan.ending)
        await configureSoon(topic, plan.configs)
    }

    private func configureSoon(_ topic: String, _ configs: [CompactionPlan.Config]) async {
        repeat {
            await client.rest(upTo: .seconds(2))
        } while !(await configure(.topic, topic, configs)) && !world.isOver
    }

    func configure(
        _ type: ConfigResourceType,
        _ name: String,
        _ configs: [(name: String, value: String)]
    ) async -> Bool {
        let request = IncrementalAlterConfigsRequest(type, name, configs.map { ($0, $1) })
        let response = await client.ask(client.controller, request, version: 0)
        return response?.responses.first?.errorCode == 0
    }

    private static func word(for code: Int16?) -> String {
        guard let code else { return "no response" }
        return "\(ErrorCode(rawValue: code) ?? .unknownServerError)"
    }

    /// Deletes some of what has been read.
    private func deleteRecords() async {
        let partitions = world.topicPartitions + world.transactionalPartitions
        let partition = partitions[client.generator.below(partitions.count)]
        guard let leader = await client.leader(of: partition) else { return }
        let offset = Int64(client.generator.below(200))
        world.deletesRecords(of: partition, before: offset)
        let request = DeleteRecordsRequest(before: [partition: offset], timeoutMs: 5_000)
        _ = await client.ask(leader, request, version: 1)
    }
}
