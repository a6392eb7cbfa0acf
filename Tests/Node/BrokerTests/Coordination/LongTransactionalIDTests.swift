import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

struct LongTransactionalIDTests {
    @Test func `the longest id commits across a restart of its coordinator`() throws {
        let cluster = try NodeCluster(3, seed: 1) { $0.broker.options.transactionPartitions = 1 }
        try cluster.createTopic("a", on: [[1, 2, 3]])
        try cluster.createTopic("b", on: [[2, 3, 1]])
        let id = String(repeating: "x", count: 32_767)
        let producer = try TransactionalProducer(cluster, id: id, bumpsEpoch: true)
        for topic in ["a", "b"] { try producer.send("v", to: topic) }
        let coordinator = try producer.coordinator()
        try coordinator.stop()
        coordinator.start()
        try coordinator.waitReady()
        try producer.end(commits: true)
        try producer.wait(for: "CompleteCommit")
        try expectEqual(producer.stableLog(of: "b").first, "v")
    }

    @Test func `it is refused while a coordinator may be of an older release`() throws {
        let cluster = try NodeCluster(1, seed: 2) { $0.broker.maxFeatureLevel = .level2 }
        var request = InitProducerIdRequest()
        request.transactionalId = String(repeating: "x", count: 1_025)
        request.transactionTimeoutMs = 1_000
        try expectEqual(
            cluster.ask(request, version: 4).errorCode,
            ErrorCode.invalidRequest.rawValue
        )
    }
}
