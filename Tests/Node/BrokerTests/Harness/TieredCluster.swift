import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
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

/// Whole nodes that share a simulated object store, with sizes of a few kilobytes.
///
/// Uploads begin at 4 KiB and once per second, retention is checked once per second, and recovery
/// points are an hour apart.
final class TieredCluster {
    static let topic = "orders"

    let nodes: NodeCluster
    let store: SimulatedObjectStore
    /// What ``produce(_:bytes:to:_:)`` has written, one batch per record.
    private(set) var values: [TopicPartition: [ByteSlice]] = [:]

    /// A single node is standalone; the cluster has claimed its prefix when this returns.
    init(
        _ count: Int = 3,
        seed: UInt64 = 1,
        brokerConfigs: [String: String] = [:],
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws {
        let store = LateStore()
        nodes = try NodeCluster(
            count,
            seed: seed,
            brokerConfigs: brokerConfigs,
            retentionCheckMilliseconds: 1_000,
            starts: false
        ) { settings in
            if count == 1 { settings.cluster = nil }
            settings.broker.options.scrubIntervalMilliseconds = 0
            var storage = ObjectStorageSettings(store: store)
            storage.uploadBytes = 4096
            storage.blockBytes = 1024
            storage.uploadIntervalMilliseconds = 1_000
            storage.recoveryIntervalMilliseconds = 3_600_000
            settings.objectStorage = storage
            change(&settings)
        }
        self.store = SimulatedObjectStore(nodes.simulation)
        store.store = self.store
        try start(nodes.machines)
        try nodes.eventually("the prefix is claimed") {
            nodes.up.allSatisfy { machine in
                machine.node?.partitions.maintenance[0].objectStorage
                    .map { $0.bucket.claim != nil } ?? true
            }
        }
    }

    subscript(id: NodeID) -> Machine { nodes.machine(id) }

    func run(seconds: Int64) { _ = nodes.simulation.run(for: .seconds(seconds)) }

    func start(_ machines: [Machine]) throws {
        for machine in machines { machine.start() }
        for machine in machines { try machine.waitReady() }
    }

    /// Restarts all nodes, so that none has records in memory that its segments have dropped.
    func dropCaches() throws {
        for machine in nodes.machines { machine.kill() }
        try start(nodes.machines)
        // Until leadership is back with the preferred replicas.
        run(seconds: 20)
    }

    /// Runs until a condition holds, which may itself run the simulation.
    func wait(
        _ what: String,
        seconds: Int = 60,
        at location: SourceLocation = #_sourceLocation,
        until isDone: () throws -> Bool
    ) throws {
        for _ in 0..<seconds * 10 {
            if try isDone() { return }
            _ = nodes.simulation.run(for: .milliseconds(100))
        }
        let done = try isDone()
        let logs = nodes.up.map { (try? on($0.id, Self.topic, 0, Self.summary)) ?? "none" }
        try #require(done, "not within \(seconds) s: \(what); \(logs)", sourceLocation: location)
    }

    @Sendable private static func summary(_ partition: Partition) -> String {
        let log = partition.log
        return "epoch \(partition.leaderEpoch ?? -1), start \(log.logStartOffset), local"
            + " \(log.localStartOffset), uploaded \(log.remote.end), end \(log.logEndOffset)"
    }

    // MARK: Topics

    /// Creates a tiered topic on all nodes, unless `configs` says otherwise; node 1 is preferred.
    func createTopic(
        _ name: String = topic,
        partitions: Int32 = 1,
        _ configs: [String: String] = [:]
    ) throws {
        let all = configs.merging(["remote.storage.enable": "true"]) { given, _ in given }
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = (name, -1, -1)
        topic.assignments = (0..<partitions).map { index in
            var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
            (assignment.partitionIndex, assignment.brokerIds) = (
                index, nodes.machines.map(\.id.rawValue)
            )
            return assignment
        }
        topic.configs = all.sorted { $0.key < $1.key }.map {
            var config = CreateTopicsRequest.CreatableTopicConfig()
            (config.name, config.value) = ($0.key, $0.value)
            return config
        }
        var request = CreateTopicsRequest()
        request.topics = [topic]
        let result = try unwrap(nodes.ask(request, version: 5).topics.first)
        try #require(result.errorCode == 0, "\(result.errorMessage ?? "")")
        for index in 0..<partitions { _ = try leader(name, index) }
    }

    /// Sets values of a topic; returns the error's message, or `nil`.
    @discardableResult
    func alter(_ name: String = topic, _ configs: [String: String]) throws -> String? {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (2, name)
        resource.configs = configs.sorted { $0.key < $1.key }.map {
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            (config.name, config.value) = ($0.key, $0.value)
            return config
        }
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        let result = try unwrap(nodes.ask(request, version: 1).responses.first)
        return result.errorCode == 0 ? nil : result.errorMessage ?? "error \(result.errorCode)"
    }

    /// Runs until a node that is up leads the partition.
    func leader(_ topic: String = topic, _ index: Int32 = 0) throws -> NodeID {
        var found: NodeID?
        try wait("\(topic)-\(index) has a leader") {
            found =
                nodes.up.first { machine in
                    guard let group = machine.partition(topic, index)?.groupID else { return false }
                    return machine.node?.admin.shards[0].localNode.leaders.epoch(of: group) != nil
                }?.id
            return found != nil
        }
        return try unwrap(found)
    }

    /// Records of `bytes` each, which name their offset; their timestamp is the simulation's time.
    func produce(
        _ count: Int,
        bytes: Int = 100,
        to topic: String = topic,
        _ index: Int32 = 0
    ) throws {
        let id = TopicPartition(topic: topic, partition: index)
        let address = self[try leader(topic, index)].address
        let first = values[id]?.count ?? 0
        let new = (first..<first + count).map { offset in
            let text = "record \(offset) "
            return ByteSlice(text + String(repeating: ".", count: max(0, bytes - text.count)))
        }
        let errors = try nodes.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            var errors: [Int16] = []
            for value in new {
                var builder = RecordBatchBuilder(baseTimestamp: loop.clock.wallMilliseconds)
                builder.append(key: nil, value: value)
                var request = ProduceRequest(value, to: topic, index)
                request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
                let response = try await client.call(request, version: 9)
                errors.append(response.responses[0].partitionResponses[0].errorCode)
            }
            return errors
        }
        try #require(errors.filter { $0 != 0 } == [])
        values[id, default: []] += new
    }

    func produced(_ topic: String = topic, _ index: Int32 = 0) -> [ByteSlice] {
        values[TopicPartition(topic: topic, partition: index)] ?? []
    }

    // MARK: Looking inside

    /// Runs a body on the loop of a node's replica.
    func on<Value: Sendable>(
        _ node: NodeID,
        _ topic: String = topic,
        _ index: Int32 = 0,
        _ body: @escaping @Sendable (Partition) -> Value
    ) throws -> Value {
        let id = TopicPartition(topic: topic, partition: index)
        let shards = try unwrap(self[node].node).admin.shards
        let found: [Value] = try nodes.perform { _ in
            for shard in shards {
                let values = await shard.readEach { $0.id == id ? [body($0)] : [] }
                if let value = values[id] { return value }
            }
            return []
        }
        guard let value = found.first else { throw NoReplica(node: node, id: id) }
        return value
    }

    struct NoReplica: Error {
        let node: NodeID
        let id: TopicPartition
    }

    func remote(_ topic: String = topic, _ index: Int32 = 0) throws -> RemoteLog {
        try on(leader(topic, index), topic, index) { $0.log.remote }
    }

    /// Runs until every replica that is up knows that the bucket has all that the leader has.
    func waitUploaded(_ topic: String = topic, _ index: Int32 = 0, seconds: Int = 60) throws {
        let end = try on(leader(topic, index), topic, index) { $0.log.logEndOffset }
        try wait("\(topic)-\(index) is uploaded through \(end)", seconds: seconds) {
            nodes.up.allSatisfy {
                (try? on($0.id, topic, index) { $0.log.remote.end >= end }) == true
            }
        }
    }

    /// Writes every node's batches to segments, so that local retention can drop them.
    func flush() throws {
        run(seconds: 1)
        for machine in nodes.up { try nodes.flush(machine) }
        run(seconds: 1)
    }

    /// The values that a node's fetches return from offset 0 on, up to the first error.
    func served(by node: NodeID, _ topic: String = topic, _ index: Int32 = 0) throws -> [ByteSlice]
    {
        var found: [ByteSlice] = []
        while found.count < produced(topic, index).count {
            var request = FetchRequest(topic, index, from: Int64(found.count))
            (request.minBytes, request.maxWaitMs) = (1, 500)
            let response = try nodes.ask(request, version: 11, of: self[node])
            var rest = response.responses.first?.partitions.first?.records?.joined() ?? ByteSlice()
            let before = found.count
            while let batch = try? RecordBatch.framed(rest) {
                found += try batch.records().compactMap(\.value)
                rest = rest.dropFirst(batch.bytes.count)
            }
            if found.count == before { break }
        }
        return found
    }

    /// The values from the log's start on, taken straight from the objects and checked.
    func uploaded(_ topic: String = topic, _ index: Int32 = 0) throws -> [ByteSlice] {
        let remote = try remote(topic, index)
        var found: [ByteSlice] = []
        for extent in remote.extents {
            guard let content = extent.content else { continue }
            let object = try unwrap(store.objects[content.object.key])
            let blocks = try unwrap(ExtentIndex(object[content.indexRange], of: content)).blocks
            for block in blocks {
                var rest = object[block.range]
                try #require(block.isIntact(rest))
                while !rest.isEmpty {
                    let batch = try RecordBatch.framed(rest)
                    rest = rest.dropFirst(batch.bytes.count)
                    guard !batch.isGap, extent.offsets.contains(batch.lastOffset),
                        batch.lastOffset >= remote.start ?? .zero
                    else { continue }
                    found += try batch.records().compactMap(\.value)
                }
            }
        }
        return found
    }
}

/// Stands in the nodes' settings for a store that needs their simulation, which is made later.
private final class LateStore: ObjectStore, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    var store: SimulatedObjectStore?

    private var made: SimulatedObjectStore {
        guard let store else { preconditionFailure("a node started before its store was made") }
        return store
    }

    var url: String { made.url }

    func put(
        _ key: String,
        _ body: ByteSlice,
        checksum: UInt32,
        _ condition: PutCondition
    ) async throws(ObjectStoreError) {
        try await made.put(key, body, checksum: checksum, condition)
    }

    func get(_ key: String, _ part: ObjectPart) async throws(ObjectStoreError) -> ByteSlice {
        try await made.get(key, part)
    }

    func list(prefix: String, after token: String?) async throws(ObjectStoreError) -> ObjectPage {
        try await made.list(prefix: prefix, after: token)
    }

    func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        try await made.delete(keys)
    }
}
