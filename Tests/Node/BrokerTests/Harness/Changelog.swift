import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// A topic of one partition with keys, on a cluster whose cleaners check every 100 ms.
struct Changelog {
    static let topic = "changelog"
    static let compacted = [
        "cleanup.policy": "compact", "max.compaction.lag.ms": "500", "delete.retention.ms": "3000",
    ]

    let cluster: NodeCluster

    /// For a cluster that has the topic already.
    init(on cluster: NodeCluster) { self.cluster = cluster }

    init(
        seed: UInt64,
        _ configs: [String: String] = compacted,
        isStandalone: Bool = false,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws {
        cluster = try NodeCluster(isStandalone ? 1 : 3, seed: seed, retentionCheckMilliseconds: 200)
        { settings in
            if isStandalone { settings.cluster = nil }
            settings.broker.cleaner.backoffMilliseconds = 100
            settings.broker.cleaner.keyMapBytes = 1_000
            change(&settings)
        }
        if isStandalone {
            try cluster.makeTopics([Self.topic], on: [[1]])
        } else {
            try cluster.createTopic(Self.topic, on: [[1, 2, 3]])
        }
        if !configs.isEmpty { try #require(alter(configs) == ErrorCode.none) }
    }

    /// Returns once every node that is up applies the change.
    @discardableResult
    func alter(_ configs: [String: String]) throws -> ErrorCode? {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        resource.resourceType = 2
        resource.resourceName = Self.topic
        resource.configs = configs.sorted { $0.key < $1.key }.map { name, value in
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            (config.name, config.value) = (name, value)
            return config
        }
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        let response = try cluster.ask(request, version: 1)
        run(200)
        return response.responses.first.flatMap { ErrorCode(rawValue: $0.errorCode) }
    }

    func run(_ milliseconds: Int64) { _ = cluster.simulation.run(for: .milliseconds(milliseconds)) }

    func leader() throws -> Machine {
        var found: Machine?
        try wait("a node leads") {
            found = try cluster.up.first { try inspect($0) { $0.leaderEpoch != nil } == true }
            return found != nil
        }
        return try unwrap(found)
    }

    /// Runs until a condition that may send requests holds.
    func wait(
        _ what: String,
        at location: SourceLocation = #_sourceLocation,
        _ isDone: () throws -> Bool
    ) throws {
        for _ in 0..<600 {
            if try isDone() { return }
            run(50)
        }
        try #require(try isDone(), "not within 30 s: \(what)", sourceLocation: location)
    }

    /// Looks at a node's replica on its loop; `nil` if it has none.
    func inspect<Value: Sendable>(
        _ machine: Machine,
        _ body: @escaping @Sendable (Partition) -> Value
    ) throws -> Value? {
        let shards = machine.node?.admin.shards ?? []
        let id = TopicPartition(topic: Self.topic, partition: 0)
        return try cluster.perform { _ -> Value? in
            for shard in shards {
                let found = await shard.readEach { $0.id == id ? body($0) : nil }
                if let value = found[id] { return value }
            }
            return nil
        }
    }

    func state(of machine: Machine) throws -> CompactionState {
        try inspect(machine) { $0.log.compactionState } ?? CompactionState()
    }

    @discardableResult
    func produce(
        _ records: [(key: String?, value: String?)],
        sequence: Int32? = nil
    ) throws -> ProduceResponse.PartitionProduceResponse {
        var builder = RecordBatchBuilder(baseTimestamp: cluster.clients.clock.wallMilliseconds)
        if let sequence {
            (builder.producerID, builder.producerEpoch, builder.baseSequence) = (7, 0, sequence)
        }
        for (key, value) in records {
            builder.append(key: key.map { ByteSlice($0) }, value: value.map { ByteSlice($0) })
        }
        var request = ProduceRequest(ByteSlice(), to: Self.topic, 0)
        request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        let response = try cluster.ask(request, version: 9, of: leader())
        return try unwrap(response.responses.first?.partitionResponses.first)
    }

    func put(_ key: String, _ value: String?) throws {
        try #require(produce([(key, value)]).errorCode == 0)
    }

    /// Reads a node's replica to its end, as `key=value` and `key` for a tombstone; `nil` if refused.
    func read(from machine: Machine) throws -> [String]? {
        func text(_ bytes: ByteSlice) -> String { String(decoding: bytes.array, as: UTF8.self) }
        var found: [String] = []
        var next = try inspect(machine) { $0.log.visibleStartOffset.rawValue } ?? 0
        while true {
            let request = FetchRequest(Self.topic, 0, from: next)
            let response = try cluster.ask(request, version: 11, of: machine)
            let partition = try unwrap(response.responses.first?.partitions.first)
            guard partition.errorCode == 0 else { return nil }
            if next >= partition.highWatermark { return found }
            var rest = try unwrap(partition.records?.joined())
            try #require(!rest.isEmpty, "a consumer is stuck at offset \(next)")
            while !rest.isEmpty {
                let batch = try RecordBatch.framed(rest)
                for record in try batch.records()
                where record.offset.rawValue >= next && !batch.isGapMarker {
                    let value = record.value.map { "=" + text($0) } ?? ""
                    found.append((record.key.map(text) ?? "") + value)
                }
                next = batch.nextOffset.rawValue
                rest = rest.dropFirst(batch.bytes.count)
            }
        }
    }

    /// Runs until every node that is up serves exactly these records.
    func expectEverywhere(
        _ records: [String],
        at location: SourceLocation = #_sourceLocation
    )
        throws
    {
        try wait("all replicas hold \(records)", at: location) {
            try cluster.up.allSatisfy { try read(from: $0) == records }
        }
    }

    /// Drops the last tombstone or marker once it has expired, as a leader of release 0.4.0 does.
    func dropLastRecord() throws {
        try wait("the last record is dropped") {
            try inspect(leader()) { partition in
                let (state, end) = (partition.log.compactionState, partition.log.logEndOffset)
                guard state.dropBefore == end - 1 else { return state.dropBefore == end }
                let clean = state.cleanEverywhere
                let decision = CompactionCommand(
                    upTo: state.upTo,
                    dropBefore: end,
                    cleanEverywhere: clean,
                    time: 0
                )
                _ = try? partition.replica.propose(
                    RaftPayload(PartitionCommand.compact(decision).encoded())
                )
                return false
            } == true
        }
    }

    /// The position of librdkafka, which only records advance, after it has fetched to the end.
    func position(from start: Offset = 0) throws -> Offset? {
        var (next, position): (Offset, Offset?) = (start, nil)
        try wait("the end is fetched") {
            let request = FetchRequest(Self.topic, 0, from: next.rawValue)
            let part = try cluster.ask(request, version: 11, of: leader()).responses[0].partitions[
                0
            ]
            var rest = part.records?.joined() ?? ByteSlice()
            while let batch = try? RecordBatch.framed(rest) {
                expectTrue(batch.isIntact)
                expectTrue(batch.nextOffset > next)
                for record in try batch.records() where record.offset >= next {
                    position = record.offset + 1
                }
                (rest, next) = (rest.dropFirst(batch.bytes.count), batch.nextOffset)
            }
            return part.errorCode == 0 && next == Offset(part.highWatermark)
        }
        return position
    }

    func deleteRecords(before offset: Int64) throws -> ErrorCode? {
        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = offset
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = (Self.topic, [partition])
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([topic], 30_000)
        let response = try cluster.ask(request, version: 1, of: leader())
        return response.topics.first?.partitions.first.flatMap { ErrorCode(rawValue: $0.errorCode) }
    }
}

extension Machine {
    /// While `isFailing`, the cleaner cannot write segments; flushes and snapshots still can.
    func failRewrites(_ isFailing: Bool) {
        disk.failure = { _, path in
            let name = path.split(separator: "/").last ?? ""
            let isRewritten = name.hasSuffix(".log") && name.split(separator: ".").count == 3
            return isFailing && isRewritten && !path.contains("snapshot") ? .noSpace : nil
        }
    }
}
