import Bytes
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

/// Takes the victim's disk from partitions of two replicas.
///
/// Invariants: with a complete survivor, the node replaces its disk by itself and every partition
/// returns whole. A damaged survivor is not elected unless an operator asks for that.
final class EmptyDisks: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let topicPartition = TopicPartition(topic: "damaged-pair", partition: 0)
    private static let singleTopic = "lost-single"

    private let world: ClusterWorld
    private let injector: FaultInjector

    init(_ world: ClusterWorld, _ injector: FaultInjector) {
        self.world = world
        self.injector = injector
    }

    /// False while the cluster could not elect survivors.
    func begin() -> Bool {
        guard world.nodes.allSatisfy({ $0.image.featureLevel >= .level3 }) else { return false }
        if world.faults.contains(.damagedSurvivors) {
            Task(executorPreference: world.clients.loops[0]) { await self.damageSurvivor() }
            return true
        }
        wipe()
        world.victim.replacesEmptyDisk = true
        world.victim.beReplaced()
        return true
    }

    private func wipe() {
        world.record(.fault("node \(world.victim.id)'s disk is wiped"))
        world.victim.wipe()
    }

    private func damageSurvivor() async {
        let (client, topic) = (SimulatedClient("pair", in: world), Self.topicPartition.topic)
        guard let survivor = world.nodes.first(where: { $0 !== world.victim }) else { return }
        _ = await write(to: Self.singleTopic, on: [world.victim.id], client)
        if await write(to: topic, on: [survivor.id, world.victim.id], client), !world.isHealed {
            world.record(.fault("node \(survivor.id) is stopped"))
            survivor.stop()
            while survivor.state == .stopping { await client.pause(upTo: .milliseconds(2)) }
            let segment = survivor.disk.paths.first {
                $0.contains("/\(topic)-0/") && $0.hasSuffix(".log")
            }
            if let segment, survivor.state == .down, !world.isHealed {
                world.noteDamage(on: survivor)
                survivor.disk.damage(segment) { $0 = Array($0.prefix(20)) }
                wipe()
                survivor.start()
                injector.replace(world.victim)
                await expectNoElection(of: survivor, client)
            }
        }
        await delete(topic, client)
        // Now nothing but the lost record keeps the cluster unhealthy.
        while !world.isHealed { await client.pause(upTo: .milliseconds(200)) }
        await delete(Self.singleTopic, client)
    }

    private func delete(_ topic: String, _ client: SimulatedClient) async {
        let admin = Operator(in: world)
        repeat {
            await admin.delete(topic)
            await client.pause(upTo: .seconds(1))
        } while world.nodes.contains { $0.image.topic(topic) != nil }
        // A kept topic still needs its replicas.
        await UndoCalls(client: client).purgeAll(ofTopic: topic)
    }

    private func expectNoElection(of survivor: SimulatedNode, _ client: SimulatedClient) async {
        while !world.isHealed,
            !world.victim.isUp
                || client.loop.clock.monotonicNanoseconds < world.victim.startedAt + .seconds(1)
        {
            if survivor.image.topic(Self.topicPartition.topic)?.partitions.first?.assignment
                .election != nil
            {
                return world.report(
                    .wrongResponse,
                    "node \(survivor.id) was elected for \(Self.topicPartition) without an acknowledged record"
                )
            }
            await client.pause(upTo: .milliseconds(20))
        }
    }

    /// Creates the topic; whether a record of it was acknowledged.
    private func write(
        to name: String,
        on replicas: [Int32],
        _ client: SimulatedClient
    ) async -> Bool {
        var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
        assignment.brokerIds = replicas
        var creation = CreateTopicsRequest([name], partitions: -1, replicas: -1, timeoutMs: 8_000)
        creation.topics[0].assignments = [assignment]
        _ = await client.ask(replicas[0], creation, version: 5)
        await client.loop.sleep(nanoseconds: .milliseconds(300))
        var builder = RecordBatchBuilder(baseTimestamp: client.loop.clock.wallMilliseconds)
        builder.append(key: nil, value: ByteSlice("only"))
        var partition = ProduceRequest.PartitionProduceData()
        partition.records = ByteRope(builder.finish().bytes)
        var data = ProduceRequest.TopicProduceData()
        (data.name, data.partitionData) = (name, [partition])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 1_000, [data])
        let response = await client.ask(replicas[0], request, version: 9)
        return response?.responses.first?.partitionResponses.first?.errorCode == 0
    }
}
