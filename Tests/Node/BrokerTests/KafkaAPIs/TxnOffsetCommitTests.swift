import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// Offsets in transactions, through a whole node and in both protocols.
struct TxnOffsetCommitTests {
    private struct Found: Equatable {
        let offset: Int64
        var error = ErrorCode.none

        static let unstable = Found(offset: -1, error: .unstableOffsetCommit)
    }

    private let cluster: NodeCluster

    init() throws {
        cluster = try NodeCluster(1, seed: 1, groupSnapshotRecords: 10) {
            $0.broker.options.transactionPartitions = 1
            $0.groups.keptRecords = 0
        }
        try cluster.createTopic("t", on: [[1], [1]])
        try cluster.createTopic("__consumer_offsets", on: [[1]])
        try awaitCoordinator()
    }

    private func awaitCoordinator() throws {
        try cluster.eventually("the group has a coordinator") { (try? fetch()) != nil }
    }

    private func commit(
        _ offset: Int64,
        by producer: TransactionalProducer,
        version: Int16? = nil,
        adds: Bool = true
    ) throws -> ErrorCode? {
        if adds, !producer.bumpsEpoch {
            var add = AddOffsetsToTxnRequest()
            (add.transactionalId, add.groupId) = (producer.id, "g")
            (add.producerId, add.producerEpoch) = (producer.identity.id, producer.identity.epoch)
            try #require(try producer.call(add, version: 3, \.errorCode).errorCode == 0)
        }
        var partition = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition()
        partition.committedOffset = offset
        var topic = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
        (topic.name, topic.partitions) = ("t", [partition])
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId, request.topics) = (producer.id, "g", [topic])
        request.producerId = producer.identity.id
        request.producerEpoch = producer.identity.epoch
        let response = try cluster.ask(request, version: version ?? (producer.bumpsEpoch ? 5 : 3))
        return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
    }

    private func commitPlain(_ offset: Int64, partition: Int32) throws {
        let request = OffsetCommitRequest("g", offset, partitions: [partition])
        try expectEqual(cluster.ask(request, version: 6).topics[0].partitions[0].errorCode, 0)
    }

    /// The first partition's offset; `all` asks without naming it.
    private func fetch(stable: Bool = true, all: Bool = false) throws -> Found? {
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        (topic.name, topic.partitionIndexes) = ("t", [0])
        var request = OffsetFetchRequest()
        (request.groupId, request.requireStable) = ("g", stable)
        request.topics = all ? nil : [topic]
        return try cluster.ask(request, version: 7).topics.first?.partitions.first.map {
            Found(offset: $0.committedOffset, error: ErrorCode(rawValue: $0.errorCode) ?? .none)
        }
    }

    private func logStart() throws -> Int64 {
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.timestamp = -2
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        (topic.name, topic.partitions) = ("__consumer_offsets", [partition])
        var request = ListOffsetsRequest()
        request.topics = [topic]
        return try cluster.ask(request, version: 5).topics[0].partitions[0].offset
    }

    // KAFKA-17507
    @Test(arguments: [false, true])
    func `offsets are unstable until their transaction ends, and end with it`(
        bumpsEpoch: Bool
    ) throws {
        let producer = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        var committed: Int64 = -1
        for (offset, commits) in [(5, false), (6, true), (7, false), (8, true)] as [(Int64, Bool)] {
            try expectEqual(commit(offset, by: producer), ErrorCode.none)
            expectTrue(try fetch() == .unstable && fetch(all: true) == .unstable)
            try expectEqual(fetch(stable: false), Found(offset: committed))
            try producer.end(commits: commits)
            try producer.wait(for: commits ? "CompleteCommit" : "CompleteAbort")
            if commits { committed = offset }
            try expectEqual(fetch(), Found(offset: committed))
        }
    }

    @Test(arguments: [false, true])
    func `a pending offset survives snapshots of the groups and a restart`(bumpsEpoch: Bool) throws
    {
        // So each commit is one record.
        try cluster.keepNothingForUndo()
        let producer = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        for offset in Int64(1)...3 { try commitPlain(offset, partition: 0) }
        try expectEqual(commit(9, by: producer), ErrorCode.none)
        for offset in Int64(1)...30 { try commitPlain(offset, partition: 1) }
        try expectEqual(logStart(), 3)
        let machine = cluster.machine(1)
        try machine.stop()
        machine.start()
        try machine.waitReady()
        try awaitCoordinator()
        expectTrue(try fetch() == .unstable && fetch(stable: false) == Found(offset: 3))
        try producer.end(commits: true)
        try producer.wait(for: "CompleteCommit")
        try expectEqual(fetch(), Found(offset: 9))
        for offset in Int64(1)...30 { try commitPlain(offset, partition: 1) }
        expectTrue(try logStart() > 30 && fetch() == Found(offset: 9))
    }

    @Test(arguments: [false, true])
    func `a zombie commits no offset`(bumpsEpoch: Bool) throws {
        let zombie = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        try expectEqual(commit(5, by: zombie), ErrorCode.none)
        _ = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        try expectEqual(commit(6, by: zombie, adds: false), .invalidProducerEpoch)
        try expectEqual(fetch(), Found(offset: -1))
    }

    @Test func `offsets that were not added to the transaction are refused`() throws {
        let producer = try TransactionalProducer(cluster, bumpsEpoch: false)
        try producer.send("1", to: "t")
        try expectEqual(commit(5, by: producer, version: 3, adds: false), .invalidTxnState)
        try expectEqual(commit(5, by: producer, version: 4, adds: false), .transactionAbortable)
        try expectEqual(fetch(), Found(offset: -1))
    }
}
