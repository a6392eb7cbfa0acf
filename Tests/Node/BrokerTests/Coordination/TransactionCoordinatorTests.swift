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

/// Transactions through whole nodes; each test with an argument runs in both protocols.
struct TransactionCoordinatorTests {
    private static func cluster(
        _ nodes: Int = 3,
        seed: UInt64,
        _ change: (inout TransactionSettings) -> Void = { _ in }
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(nodes, seed: seed) {
            $0.broker.options.transactionPartitions = 1
            change(&$0.transactions)
        }
        try cluster.createTopic("a", on: [(1...Int32(nodes)).map(NodeID.init(_:))])
        return cluster
    }

    /// Begins a transaction in `a` and in `single`, whose only replica is not on the coordinator.
    private static func begin(_ producer: TransactionalProducer) throws -> Machine {
        let host = try producer.cluster.machine(NodeID(producer.coordinator().id.rawValue % 3 + 1))
        try producer.cluster.createTopic("single", on: [[host.id]])
        try producer.send("1", to: "a")
        try producer.send("2", to: "single")
        return host
    }

    @Test(arguments: [false, true])
    func `transactions follow each other through snapshots and a restart`(bumpsEpoch: Bool) throws {
        let cluster = try Self.cluster(1, seed: 1) {
            ($0.snapshotRecords, $0.keptRecords) = (10, 0)
        }
        let open = try TransactionalProducer(cluster, id: "open", bumpsEpoch: bumpsEpoch)
        try cluster.createTopic("b", on: [[1]])
        try open.send("early", to: "b")
        let producer = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        var expected: [String] = []
        for number in 0..<12 {
            try producer.send("\(number)", to: "a")
            try producer.end(commits: number % 3 > 0)
            expected += ["\(number)", number % 3 > 0 ? "commit" : "abort"]
        }
        try producer.wait(for: "CompleteCommit")
        try expectEqual(producer.stableLog(of: "a"), expected)
        expectEqual(producer.identity.epoch, (bumpsEpoch ? 12 : 0))
        let node = cluster.machine(1)
        node.kill()
        node.start()
        try node.waitReady()
        expectTrue(try open.stableLog(of: "b").isEmpty)
        try open.end(commits: true)
        try open.wait(for: "CompleteCommit")
        try expectEqual(open.stableLog(of: "b"), ["early", "commit"])
    }

    // KAFKA-16352, KAFKA-19999
    @Test(arguments: [false, true])
    func `a new coordinator sends the markers again`(bumpsEpoch: Bool) throws {
        let cluster = try Self.cluster(seed: 2)
        let producer = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        let host = try Self.begin(producer)
        let coordinator = try producer.coordinator()
        host.kill()
        try producer.end(commits: true)
        for _ in 0..<200 where try producer.describe().topics.count > 1 {
            _ = cluster.simulation.run(for: .milliseconds(50))
        }
        try expectEqual(producer.describe().topics.map(\.topic), ["single"])
        coordinator.kill()
        host.start()
        try host.waitReady()
        try producer.wait(for: "CompleteCommit")
        try expectEqual(producer.stableLog(of: "a"), ["1", "commit", "commit"])
        try expectEqual(producer.stableLog(of: "single"), ["2", "commit"])
    }

    // KAFKA-18575, KAFKA-18464, KAFKA-5202
    @Test(arguments: [false, true])
    func `a stalled transaction holds up the next until its topic is deleted`(
        bumpsEpoch: Bool
    ) throws {
        let cluster = try Self.cluster(seed: 3)
        let producer = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        let host = try Self.begin(producer)
        host.kill()
        try producer.end(commits: true)
        let coordinator = try producer.coordinator()
        let added = try cluster.ask(producer.addRequest(["a"]), version: 3, of: coordinator)
        expectEqual(added.codes, [.concurrentTransactions])
        let abort = producer.endRequest(commits: false)
        let aborted = try cluster.ask(abort, version: producer.endVersion, of: coordinator)
        expectEqual(aborted.errorCode, ErrorCode.concurrentTransactions.rawValue)
        try cluster.deleteTopic("single")
        try producer.send("3", to: "a")
        try producer.end(commits: false)
        try producer.wait(for: "CompleteAbort")
        try expectEqual(producer.stableLog(of: "a"), ["1", "commit", "3", "abort"])
    }

    @Test func `a deposed coordinator does not acknowledge a commit from its old state`() throws {
        let cluster = try Self.cluster(seed: 4)
        let producer = try TransactionalProducer(cluster, bumpsEpoch: false)
        try producer.send("1", to: "a")
        try producer.end(commits: true)
        try producer.wait(for: "CompleteCommit")
        let coordinator = try producer.coordinator()
        cluster.cutOff(coordinator.id)
        let response = try cluster.ask(
            producer.endRequest(commits: true),
            version: 3,
            of: coordinator
        )
        expectEqual(response.errorCode, ErrorCode.notCoordinator.rawValue)
    }

    @Test func `a timeout aborts, and each version has its code for the fenced producer`() throws {
        let cluster = try Self.cluster(1, seed: 5)
        let zombie = try TransactionalProducer(cluster, bumpsEpoch: false, timeout: 1_000)
        try zombie.send("1", to: "a")
        try zombie.wait(for: "CompleteAbort")
        try expectEqual(zombie.stableLog(of: "a"), ["1", "abort"])
        _ = try TransactionalProducer(cluster, bumpsEpoch: false)
        var offsets = AddOffsetsToTxnRequest()
        (offsets.transactionalId, offsets.groupId) = (zombie.id, "group")
        (offsets.producerId, offsets.producerEpoch) = (zombie.identity.id, zombie.identity.epoch)
        var initialize = InitProducerIdRequest()
        (initialize.transactionalId, initialize.transactionTimeoutMs) = (zombie.id, 1_000)
        (initialize.producerId, initialize.producerEpoch) = (
            offsets.producerId, offsets.producerEpoch
        )
        for (version, code) in [(Int16(1), ErrorCode.invalidProducerEpoch), (2, .producerFenced)] {
            try expectEqual(cluster.ask(zombie.addRequest(["a"]), version: version).codes, [code])
            let codes = try [
                cluster.ask(offsets, version: version).errorCode,
                cluster.ask(zombie.endRequest(commits: true), version: version).errorCode,
                cluster.ask(initialize, version: version + 2).errorCode,
            ]
            expectEqual(codes, Array(repeating: code.rawValue, count: 3))
        }
    }

    @Test func `partitions are added together or not at all`() throws {
        let cluster = try Self.cluster(1, seed: 6)
        let producer = try TransactionalProducer(cluster, bumpsEpoch: false)
        let request = producer.addRequest(["a", "missing", "a", "__transaction_state"])
        try expectEqual(
            cluster.ask(request, version: 3).codes,
            [.operationNotAttempted, .unknownTopicOrPartition, .topicAuthorizationFailed]
        )
        var transaction = AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction()
        (transaction.transactionalId, transaction.producerId) = (producer.id, producer.identity.id)
        transaction.topics = [request.v3AndBelowTopics[0]]
        for (verifyOnly, code) in [
            (true, ErrorCode.transactionAbortable), (false, .none), (true, .none),
        ] {
            transaction.verifyOnly = verifyOnly
            var batched = AddPartitionsToTxnRequest()
            batched.transactions = [transaction]
            try expectEqual(cluster.ask(batched, version: 5).codes, [code])
        }
    }

    @Test func `listing filters by state, producer, duration and pattern, until ids expire`() throws
    {
        let cluster = try Self.cluster(1, seed: 7) {
            ($0.options.idExpiration, $0.options.expirationCheckInterval) = (20_000, 1_000)
        }
        let idle = try TransactionalProducer(cluster, id: "app-idle", bumpsEpoch: true)
        let busy = try TransactionalProducer(cluster, id: "app-busy", bumpsEpoch: true)
        try busy.send("1", to: "a")
        func list(
            _ change: (inout ListTransactionsRequest) -> Void
        ) throws -> ListTransactionsResponse {
            var request = ListTransactionsRequest()
            change(&request)
            return try cluster.ask(request, version: 2)
        }
        func ids(_ change: (inout ListTransactionsRequest) -> Void) throws -> [String] {
            try list(change).transactionStates.map(\.transactionalId)
        }
        try expectEqual(ids { _ in }, [busy.id, idle.id])
        try expectEqual(ids { $0.stateFilters = ["Ongoing", "Dead"] }, [busy.id])
        try expectEqual(list { $0.stateFilters = ["Dead", "open"] }.unknownStateFilters, ["open"])
        try expectEqual(ids { $0.producerIdFilters = [idle.identity.id] }, [idle.id])
        try expectEqual(ids { $0.transactionalIdPattern = "app-i.*|busy" }, [idle.id])
        let invalid = try list { $0.transactionalIdPattern = "(" }
        expectEqual(invalid.errorCode, ErrorCode.invalidRegularExpression.rawValue)
        expectTrue(try ids { ($0.stateFilters, $0.durationFilter) = (["Ongoing"], 5_000) }.isEmpty)
        _ = cluster.simulation.run(for: .seconds(22))
        try expectEqual(ids { $0.durationFilter = 5_000 }, [busy.id])
        try expectEqual(idle.describe().errorCode, ErrorCode.transactionalIdNotFound.rawValue)
    }
}
