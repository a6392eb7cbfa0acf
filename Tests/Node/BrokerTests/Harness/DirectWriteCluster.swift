import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// Whole nodes with one topic, and the records that each of its partitions has acknowledged.
final class DirectWriteCluster {
    static let topic = "t"
    /// With these limits a batch of ``large`` bytes is written directly, and the tests stay fast.
    static let limits = DirectWriteLimits.fixed(threshold: 4 << 10)
    static let large = 6_000

    let nodes: NodeCluster
    private(set) var acknowledged: [[ByteSlice]]
    private var valueCount = 0

    init(
        _ count: Int,
        partitions: Int = 1,
        seed: UInt64 = 1,
        limits: DirectWriteLimits = DirectWriteCluster.limits,
        brokerConfigs: [String: String] = [:],
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws {
        nodes = try NodeCluster(count, seed: seed, brokerConfigs: brokerConfigs) { settings in
            if count == 1 { settings.cluster = nil }
            settings.broker.directWrites = limits
            change(&settings)
        }
        acknowledged = Array(repeating: [], count: partitions)
        let ids = (1...Int32(count)).map(NodeID.init(_:))
        let assignments = (0..<partitions).map {
            Array(ids[($0 % count)...] + ids[..<($0 % count)])
        }
        try nodes.makeTopics([Self.topic], on: assignments)
        run(seconds: 1)
        try waitForLeaders()
    }

    subscript(id: NodeID) -> Machine { nodes.machine(id) }

    func run(seconds: Int64) { _ = nodes.simulation.run(for: .seconds(seconds)) }

    /// Runs until direct writes check the free space again, after they have found it ample.
    func awaitSpaceCheck() { _ = nodes.simulation.run(for: .milliseconds(60)) }

    /// Runs until a running node leads each partition.
    func waitForLeaders() throws {
        try nodes.eventually("all partitions have leaders") {
            acknowledged.indices.allSatisfy { leader(of: Int32($0)) != nil }
        }
    }

    func leader(of partition: Int32 = 0) -> Machine? {
        nodes.up.first { machine in
            (try? read(on: machine, partition) { $0.leaderEpoch != nil }) == true
        }
    }

    func restart(_ machine: Machine) throws {
        machine.start()
        try machine.waitReady()
    }

    // MARK: Producing

    /// A value that differs from all others.
    func makeValue(bytes: Int) -> ByteSlice {
        valueCount += 1
        let name = Array("value \(valueCount) ".utf8)
        return ByteSlice(
            name + [UInt8](repeating: UInt8(valueCount % 251), count: bytes - name.count)
        )
    }

    /// Produces one batch after the other; each must be acknowledged.
    func produce(_ count: Int = 1, bytes: Int = DirectWriteCluster.large) throws {
        for _ in 0..<count { try #require(try attempt(bytes: bytes) == ErrorCode.none) }
    }

    func attempt(bytes: Int = DirectWriteCluster.large) throws -> ErrorCode? {
        let value = makeValue(bytes: bytes)
        let request = ProduceRequest(value, to: Self.topic, 0)
        let machine = try unwrap(leader())
        let response = try nodes.ask(request, version: 9, of: machine)
        let code = ErrorCode(rawValue: response.responses[0].partitionResponses[0].errorCode)
        if code == ErrorCode.none { acknowledged[0].append(value) }
        return code
    }

    /// Sends a batch and does not wait for the response.
    func send(_ value: ByteSlice, to machine: Machine) {
        let (loop, address) = (nodes.clients.loops[0], machine.address)
        let request = ProduceRequest(value, to: Self.topic, 0)
        Task(executorPreference: loop) {
            guard let client = try? await TestClient.open(address, on: loop) else { return }
            defer { client.socket.close() }
            _ = try? await client.call(request, version: 9)
        }
    }

    /// One producer per partition, all at once, each with one batch in flight.
    func produceToAll(batches: Int, bytes: Int) throws {
        let values = acknowledged.map { _ in (0..<batches).map { _ in makeValue(bytes: bytes) } }
        let addresses = try acknowledged.indices.map { try unwrap(leader(of: Int32($0))).address }
        let topic = Self.topic
        let codes: [Int16] = try nodes.perform { loop in
            let producers = addresses.indices.map { partition in
                Task(executorPreference: loop) { () throws -> [Int16] in
                    let client = try await TestClient.open(addresses[partition], on: loop)
                    defer { client.socket.close() }
                    var codes: [Int16] = []
                    for value in values[partition] {
                        let request = ProduceRequest(value, to: topic, Int32(partition))
                        let response = try await client.call(request, version: 9)
                        codes.append(response.responses[0].partitionResponses[0].errorCode)
                    }
                    return codes
                }
            }
            var codes: [Int16] = []
            for producer in producers { codes += try await producer.value }
            return codes
        }
        try #require(codes.allSatisfy { $0 == 0 })
        for partition in acknowledged.indices { acknowledged[partition] += values[partition] }
    }

    // MARK: Looking inside

    func read<Value: Sendable>(
        on machine: Machine,
        _ partition: Int32 = 0,
        _ body: @escaping @Sendable (Partition) -> Value
    ) throws -> Value? {
        let shards = try unwrap(machine.node).admin.shards
        let id = TopicPartition(topic: Self.topic, partition: partition)
        return try nodes.perform { _ in
            for shard in shards {
                let values = await shard.readEach { $0.id == id ? body($0) : nil }
                if case let value?? = values[id] { return value }
            }
            return nil
        }
    }

    /// A counter since the node's last start.
    func count(_ name: KeyPath<DirectWriteMetrics, Counter>, on machine: Machine) -> Int {
        machine.node.map { Int(DirectWriteMetrics(in: $0.metrics)[keyPath: name].current) } ?? 0
    }

    func segmentFiles(on machine: Machine) -> [String] {
        machine.disk.paths.filter { $0.hasPrefix("/data/topics/t-0/") && $0.hasSuffix(".log") }
            .sorted()
    }

    /// Whether a power cut now would leave the value in the node's WAL.
    func isInWAL(_ value: ByteSlice, on machine: Machine) -> Bool {
        machine.disk.durablyHolds(value.prefix(32).array, inFilesEndingWith: [".wal"])
    }

    /// Flushes a replica once it has caught up, and returns the values in its segment files.
    func stored(on machine: Machine, _ partition: Int32 = 0) throws -> [ByteSlice] {
        try waitForLeaders()
        let leading = try unwrap(leader(of: partition))
        let end = try unwrap(try read(on: leading, partition) { $0.log.logEndOffset })
        try nodes.eventually("node \(machine.id) catches up") {
            (try? read(on: machine, partition) { $0.log.logEndOffset >= end }) == true
        }
        try nodes.flush(machine)
        let (segments, epochs) = try unwrap(
            try read(on: machine, partition) { ($0.log.segments, $0.log.epochs) }
        )
        var values: [ByteSlice] = []
        for segment in segments {
            let survey = SegmentSurvey(segment, epochs: epochs)
            while let finding = try survey.next() {
                switch finding {
                case .batch(let batch): values += try batch.records().compactMap(\.value)
                case .damaged(let range): Issue.record("node \(machine.id): \(range)")
                }
            }
        }
        return values
    }

    /// Every running replica holds exactly what was acknowledged.
    func expectAllStored(at location: SourceLocation = #_sourceLocation) throws {
        for machine in nodes.up {
            for (partition, expected) in acknowledged.enumerated() {
                let found = try stored(on: machine, Int32(partition))
                let isEqual = found == expected
                #expect(
                    isEqual,
                    "node \(machine.id) has \(found.count) of \(expected.count) values",
                    sourceLocation: location
                )
            }
        }
    }
}
