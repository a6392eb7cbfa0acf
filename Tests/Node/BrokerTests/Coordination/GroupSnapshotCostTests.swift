import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Testing

@testable import Broker
@testable import NodeCore

/// How many records the snapshots of `__consumer_offsets` add to its log.
struct GroupSnapshotCostTests {
    private let cluster: NodeCluster

    init() throws {
        cluster = try NodeCluster(1, seed: 1, groupSnapshotRecords: 5) {
            $0.broker.options.transactionPartitions = 1
            $0.groups.keptRecords = 0
        }
        try cluster.createTopic("t", on: [[1]])
        try cluster.createTopic("__consumer_offsets", on: [[1]])
    }

    private func commit(to group: String) throws -> Int16 {
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        (topic.name, topic.partitions) = ("t", [.init()])
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (group, [topic])
        return try cluster.ask(request, version: 6).topics[0].partitions[0].errorCode
    }

    private func logEnd() throws -> Int64 {
        let response = try cluster.ask(FetchRequest("__consumer_offsets", 0, from: 0), version: 11)
        return response.responses[0].partitions[0].highWatermark
    }

    @Test func `an open transaction does not make snapshots more frequent`() throws {
        let producer = try TransactionalProducer(cluster, bumpsEpoch: true)
        var topic = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
        (topic.name, topic.partitions) = ("t", [.init()])
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId, request.topics) = (producer.id, "g", [topic])
        request.producerId = producer.identity.id
        request.producerEpoch = producer.identity.epoch
        let pending = try producer.call(request, version: 5) {
            $0.topics[0].partitions[0].errorCode
        }
        try #require(pending.topics[0].partitions[0].errorCode == 0)

        let (groups, commits) = (20, 160)
        for number in 0..<commits { try #require(try commit(to: "g\(number % groups)") == 0) }
        // The state is 21 records, so a snapshot is due per 84 commits.
        let rewritten = try Int(logEnd()) - commits - 1
        #expect((groups...2 * groups).contains(rewritten))
    }
}
