import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Coordination
@testable import Operations
@testable import Partitions

/// Stands in for the transaction coordinators of a ``NodeCluster``; node 1 coordinates every id.
final class ScriptedCoordinator: LocalTransactionCoordinator, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    struct Call: Equatable {
        let partitions: [Int32]
        let adds: Bool
    }

    let cluster: NodeCluster
    private(set) var calls: [Call] = []
    /// The results of the next calls; after them every partition is confirmed.
    var script: [ErrorCode] = []
    /// Responses wait for ``release()``.
    var isHolding = false
    private var held: [UnsafeContinuation<Void, Never>] = []

    /// A cluster with the topic "t", whose partitions are placed as given.
    init(
        on assignments: [[NodeID]] = [[2, 3, 1]],
        nodes: Int = 3,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws {
        cluster = try NodeCluster(nodes, seed: 1, change: change)
        try cluster.makeTopics(["t"], on: assignments)
        _ = cluster.simulation.run(for: .seconds(1))
        for machine in cluster.machines {
            try unwrap(machine.node?.partitions.verifier).connect(self)
        }
    }

    func coordinator(of key: String) -> NodeID? { 1 }

    func verify(
        id: String,
        producer: ProducerIdentity,
        partitions: [TopicPartition],
        adds: Bool
    ) async -> [TopicPartition: ErrorCode] {
        calls.append(Call(partitions: partitions.map(\.partition).sorted(), adds: adds))
        let error = script.isEmpty ? ErrorCode.none : script.removeFirst()
        if isHolding { await withUnsafeContinuation { held.append($0) } }
        return Dictionary(uniqueKeysWithValues: partitions.map { ($0, error) })
    }

    func release() {
        isHolding = false
        for call in held { call.resume() }
        held = []
    }

    // MARK: Producing

    /// The error and base offset of a partition in a response.
    struct Outcome: Equatable, Sendable {
        let error: ErrorCode?
        let offset: Int64

        static func appended(_ offset: Int64) -> Outcome {
            Outcome(error: ErrorCode.none, offset: offset)
        }

        static func failed(_ error: ErrorCode) -> Outcome { Outcome(error: error, offset: -1) }
    }

    /// Pipelined produces on one connection.
    final class Produces: @unchecked Sendable {
        // Unchecked: the simulation runs on one thread.
        fileprivate var outcomes: [Outcome]?
    }

    static func request(
        sequence: Int32 = 0,
        epoch: Int16 = 0,
        producer: Int64 = 7,
        partitions: [Int32] = [0]
    ) -> ProduceRequest {
        var request = ProduceRequest(ByteSlice(), to: "t", 0)
        request.transactionalId = "id"
        request.topicData[0].partitionData = partitions.map { index in
            var builder = RecordBatchBuilder(baseTimestamp: 1_750_000_000_000)
            builder.producerID = producer
            builder.producerEpoch = epoch
            builder.baseSequence = sequence
            builder.kind = .transactional
            builder.append(key: ByteSlice("key"), value: ByteSlice("value"))
            var data = ProduceRequest.PartitionProduceData()
            data.index = index
            data.records = ByteRope(builder.finish().bytes)
            return data
        }
        return request
    }

    /// Sends the requests, and runs until they have reached their partitions.
    func start(_ requests: [ProduceRequest], version: Int16, node: NodeID = 2) -> Produces {
        let (produces, loop) = (Produces(), cluster.clients.loops[0])
        let address = cluster.machine(node).address
        Task(executorPreference: loop) {
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            for request in requests { try await client.post(request, version: version) }
            var outcomes: [Outcome] = []
            for _ in requests {
                let response = try await client.response(to: ProduceRequest.self, version: version)
                outcomes += response.responses.flatMap(\.partitionResponses).map {
                    Outcome(error: ErrorCode(rawValue: $0.errorCode), offset: $0.baseOffset)
                }
            }
            produces.outcomes = outcomes
        }
        _ = cluster.simulation.run(for: .milliseconds(100))
        return produces
    }

    func outcomes(of produces: Produces) throws -> [Outcome] {
        _ = cluster.simulation.run(for: .seconds(60)) { produces.outcomes != nil }
        return try unwrap(produces.outcomes)
    }

    func produce(
        _ request: ProduceRequest,
        version: Int16 = 11,
        node: NodeID = 2
    ) throws -> [Outcome] {
        try outcomes(of: start([request], version: version, node: node))
    }

    // MARK: Markers

    func writer(on node: NodeID) throws -> MarkerWriter {
        let admin = try unwrap(cluster.machine(node).node).admin
        return MarkerWriter(admin.cluster)
    }

    static func marker(
        epoch: Int16 = 0,
        producer: Int64 = 7,
        coordinatorEpoch: LeaderEpoch = 1
    ) -> TransactionMarker {
        TransactionMarker(
            producer: ProducerIdentity(id: producer, epoch: epoch),
            outcome: .commit,
            coordinatorEpoch: coordinatorEpoch
        )
    }

    /// One attempt from node 1.
    func write(
        _ marker: TransactionMarker = ScriptedCoordinator.marker(),
        to partitions: [Int32] = [0],
        bumpsEpoch: Bool = false
    ) throws -> [ErrorCode?] {
        let writer = try writer(on: 1)
        let ids = partitions.map { TopicPartition(topic: "t", partition: $0) }
        let results = try cluster.perform { _ in
            await writer.write(marker, to: ids, bumpsEpoch: bumpsEpoch)
        }
        return ids.map { results[$0] }
    }

    /// The last stable offset and the high watermark.
    func offsets(of partition: Int32 = 0, node: NodeID = 2) throws -> [Int64] {
        let shards = try unwrap(cluster.machine(node).node).admin.shards
        let id = TopicPartition(topic: "t", partition: partition)
        return try cluster.perform { _ in
            var found: [Int64] = []
            for shard in shards {
                let all = await shard.readEach {
                    [$0.log.lastStableOffset.rawValue, $0.log.logEndOffset.rawValue]
                }
                found += all[id] ?? []
            }
            return found
        }
    }
}
