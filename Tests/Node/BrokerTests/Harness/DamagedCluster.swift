import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Whole nodes with one partition of equal batches in several segments, and ways to damage them.
final class DamagedCluster {
    static let topic = "orders"
    static let id = TopicPartition(topic: topic, partition: 0)

    let nodes: NodeCluster
    private(set) var values: [ByteSlice] = []

    /// Node 1 leads; nothing is flushed yet.
    init(
        _ count: Int = 3,
        records: Int = 40,
        scrubMilliseconds: Milliseconds = 0,
        segmentBytes: Int = 2048,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws {
        nodes = try NodeCluster(
            count,
            seed: 1,
            brokerConfigs: ["log.segment.bytes": "\(segmentBytes)"]
        ) { settings in
            settings.broker.options.scrubIntervalMilliseconds = scrubMilliseconds
            if count == 1 { settings.cluster = nil }
            change(&settings)
        }
        try nodes.makeTopics([Self.topic], on: [(1...Int32(count)).map(NodeID.init(_:))])
        run(seconds: 1)
        try produce(records)
    }

    subscript(id: NodeID) -> Machine { nodes.machine(id) }

    var leader: NodeID {
        // A standalone node reports no leaderships.
        guard nodes.machines.count > 1 else { return 1 }
        return nodes.up.compactMap { $0.partition(Self.topic)?.leadership }.max {
            $0.epoch < $1.epoch
        }?
        .leader ?? -1
    }

    func run(seconds: Int64) { _ = nodes.simulation.run(for: .seconds(seconds)) }

    func produce(_ count: Int, bytes: Int = 100) throws {
        for _ in 0..<count {
            let text = "record \(values.count) "
            let value = ByteSlice(text + String(repeating: ".", count: bytes - text.count))
            let request = ProduceRequest(value, to: Self.topic, 0)
            let response = try nodes.ask(request, version: 9, of: self[leader])
            try #require(response.responses.first?.partitionResponses.first?.errorCode == 0)
            values.append(value)
        }
    }

    /// Every replica has all records, in segments.
    func flush() throws {
        run(seconds: 1)
        for machine in nodes.up { try nodes.flush(machine) }
    }

    /// Restarts all nodes, so that reads come from the disk; `meanwhile` runs while they are down.
    func restart(meanwhile: () throws -> Void = {}) throws {
        try flush()
        for machine in nodes.machines { machine.kill() }
        try meanwhile()
        for machine in nodes.machines { machine.start() }
        for machine in nodes.machines { try machine.waitReady() }
        run(seconds: 3)
    }

    // MARK: Looking inside

    func on<Value: Sendable>(
        _ node: NodeID,
        _ id: TopicPartition = DamagedCluster.id,
        _ body: @escaping @Sendable (Partition) -> Value
    ) throws -> Value {
        let shards = try unwrap(self[node].node).admin.shards
        let found: Value? = try nodes.perform { _ in
            for shard in shards {
                let values = await shard.readEach { $0.id == id ? body($0) : nil }
                if case let value?? = values[id] { return value }
            }
            return nil
        }
        return try unwrap(found)
    }

    func segments(_ node: NodeID, of id: TopicPartition = DamagedCluster.id) throws -> [Segment] {
        try on(node, id) { $0.log.segments }
    }

    func damage(_ node: NodeID) throws -> [Range<Offset>] {
        try on(node) {
            $0.log.damage.map(\.offsets)
        }
    }

    func counter(_ node: NodeID, _ name: KeyPath<RepairMetrics, Counter>) -> Int {
        self[node].node.map { Int(RepairMetrics(in: $0.metrics)[keyPath: name].current) } ?? 0
    }

    func wait(_ node: NodeID, for name: KeyPath<RepairMetrics, Counter>, toReach count: Int) throws
    {
        guard let metrics = self[node].node?.metrics else { throw CancellationError() }
        let counter = RepairMetrics(in: metrics)[keyPath: name]
        try nodes.eventually("a counter of node \(node) reaches \(count)") {
            counter.current >= count
        }
    }

    func fetch(_ offset: Int64, from node: NodeID) throws -> (error: ErrorCode?, first: ByteSlice?)
    {
        let request = FetchRequest(Self.topic, 0, from: offset)
        let response = try nodes.ask(request, version: 11, of: self[node])
        let reply = try unwrap(response.responses.first?.partitions.first)
        let batch = reply.records?.joined().flatMap { try? RecordBatch.framed($0) }
        return (ErrorCode(rawValue: reply.errorCode), try batch?.records().first?.value)
    }

    /// What a fetch of each offset begins with; an error leaves the value out.
    func served(by node: NodeID) throws -> [ByteSlice] {
        try values.indices.compactMap { try fetch(Int64($0), from: node).first }
    }

    /// The values that a node's segment files hold; damage is a failure.
    func stored(_ node: NodeID) throws -> [ByteSlice] {
        let (segments, epochs) = try on(node) { ($0.log.segments, $0.log.epochs) }
        var found: [ByteSlice] = []
        for segment in segments {
            let survey = SegmentSurvey(segment, epochs: epochs)
            while let finding = try survey.next() {
                switch finding {
                case .batch(let batch): found += try batch.records().compactMap(\.value)
                case .damaged(let range): Issue.record("node \(node): \(range)")
                }
            }
        }
        return found
    }

    // MARK: Damage

    /// The file and the bytes of the batch with an offset, where all batches are equally long.
    func place(of offset: Int64, on node: NodeID) throws -> (path: String, bytes: Range<Int>) {
        let segment = try unwrap(segments(node).first { $0.offsets.contains(Offset(offset)) })
        let length = segment.size / Int(segment.nextOffset.rawValue - segment.baseOffset.rawValue)
        let start = Int(offset - segment.baseOffset.rawValue) * length
        return (segment.files.logPath, start..<start + length)
    }

    /// Flips a bit of the batch with an offset, in its value unless another byte is named.
    func flip(_ offset: Int64, on node: NodeID, byte: Int = 90) throws {
        let (path, bytes) = try place(of: offset, on: node)
        self[node].disk.damage(path) { $0[bytes.lowerBound + byte] ^= 1 }
    }
}
