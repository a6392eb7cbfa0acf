import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Partitions

/// Transactional produces to node 2, verified by a scripted coordinator on node 1.
struct TransactionVerificationTests {
    private typealias World = ScriptedCoordinator

    @Test(arguments: [3, 11, 12] as [Int16])
    func `only the first append of each transaction is verified`(version: Int16) throws {
        let world = try World()
        try expectEqual(world.produce(World.request(), version: version), [.appended(0)])
        try expectEqual(world.produce(World.request(sequence: 1), version: version), [.appended(1)])
        expectEqual(world.calls, [.init(partitions: [0], adds: version >= 12)])
        try expectEqual(world.offsets(), [0, 2])
        try expectEqual(world.write(), [ErrorCode.none])
        try expectEqual(world.produce(World.request(sequence: 2), version: version), [.appended(3)])
        expectEqual(world.calls.count, 2)
        try expectEqual(world.offsets(), [3, 4])
    }

    @Test(arguments: [2, 3] as [NodeID])
    func `a request's partitions share one verification, also through the proxy`(
        node: NodeID
    ) throws {
        let world = try World(on: Array(repeating: [2, 3, 1], count: 4)) {
            $0.cluster?.proxiesProduces = true
        }
        let outcomes = try world.produce(
            World.request(partitions: [0, 1, 2, 3]),
            version: 12,
            node: node
        )
        expectEqual(outcomes, Array(repeating: .appended(0), count: 4))
        expectEqual(world.calls, [.init(partitions: [0, 1, 2, 3], adds: true)])
    }

    @Test(arguments: ["producer", "gzip"])
    func `later batches wait behind the verification, in order`(compression: String) throws {
        let world = try World { $0.broker.brokerConfigs = ["compression.type": compression] }
        world.isHolding = true
        let produces = world.start((0..<5).map { World.request(sequence: $0) }, version: 11)
        try expectEqual(world.offsets(), [0, 0])
        // Other producers do not wait.
        try expectEqual(
            world.produce(ProduceRequest(ByteSlice("plain"), to: "t", 0)),
            [.appended(0)]
        )
        world.release()
        try expectEqual(world.outcomes(of: produces), (1...5).map { .appended($0) })
        expectEqual(world.calls.count, 1)
        try expectEqual(world.offsets(), [1, 6])
    }

    // Failed produces return offset -1, never 0 (Bufstream).
    @Test(arguments: [2, 3] as [NodeID])
    func `a refusal has the error that the version knows, and no offset`(node: NodeID) throws {
        let world = try World { $0.cluster?.proxiesProduces = true }
        let cases: [(coordinator: ErrorCode, version: Int16, client: ErrorCode)] = [
            (.transactionAbortable, 3, .invalidTxnState),
            (.transactionAbortable, 10, .invalidTxnState),
            (.transactionAbortable, 11, .transactionAbortable),
            (.producerFenced, 9, .invalidProducerEpoch),
            (.producerFenced, 12, .invalidProducerEpoch),
            (.invalidProducerIdMapping, 12, .invalidProducerIdMapping),
            (.notCoordinator, 9, .notEnoughReplicas),
            (.coordinatorLoadInProgress, 12, .notEnoughReplicas),
            (.unknownServerError, 12, .notEnoughReplicas),
            (.concurrentTransactions, 11, .notEnoughReplicas),
        ]
        for (coordinator, version, client) in cases {
            world.script = [coordinator]
            let outcomes = try world.produce(World.request(), version: version, node: node)
            expectEqual(outcomes, [.failed(client)], "\(coordinator) in version \(version)")
        }
        expectEqual(world.calls.count, cases.count)
        try expectEqual(world.offsets(), [0, 0])
    }

    @Test func `queued batches fail with the first, and all may be sent again`() throws {
        let world = try World()
        (world.script, world.isHolding) = ([.notCoordinator], true)
        let requests = (0..<3).map { World.request(sequence: $0) }
        let refused = world.start(requests, version: 11)
        world.release()
        try expectEqual(
            world.outcomes(of: refused),
            requests.map { _ in .failed(.notEnoughReplicas) }
        )
        let again = world.start(requests, version: 11)
        try expectEqual(world.outcomes(of: again), (0..<3).map { .appended($0) })
    }

    // KAFKA-18575, KAFKA-18464
    @Test func `a produce waits for the previous transaction, and is not fenced`() throws {
        let world = try World()
        try expectEqual(world.produce(World.request(), version: 12), [.appended(0)])
        world.script = Array(repeating: .concurrentTransactions, count: 1_000)
        let next = World.request(epoch: 1)
        try expectEqual(world.produce(next, version: 12), [.failed(.concurrentTransactions)])
        #expect((3...13).contains(world.calls.count))
        (world.script, world.isHolding) = ([.concurrentTransactions], true)
        let produces = world.start([next], version: 12)
        try expectEqual(world.write(World.marker(epoch: 1), bumpsEpoch: true), [ErrorCode.none])
        _ = world.cluster.simulation.run(for: .milliseconds(100))
        world.release()
        // Its time for retries has passed while the coordinator was held.
        try expectEqual(world.outcomes(of: produces), [.failed(.concurrentTransactions)])
        world.script = [.concurrentTransactions, .concurrentTransactions]
        try expectEqual(world.produce(next, version: 12), [.appended(2)])
        try expectEqual(world.offsets(), [2, 3])
    }

    @Test(arguments: [11, 12] as [Int16])
    func `a marker during the verification leaves no hanging transaction`(version: Int16) throws {
        let world = try World()
        (world.script, world.isHolding) = ([.none, .producerFenced], true)
        let produces = world.start([World.request()], version: version)
        try expectEqual(world.write(), [ErrorCode.none])
        world.release()
        let error: ErrorCode = version < 12 ? .notEnoughReplicas : .invalidProducerEpoch
        try expectEqual(world.outcomes(of: produces), [.failed(error)])
        try expectEqual(world.offsets(), [1, 1])
    }

    @Test func `an implicit add is verified again after the previous transaction's marker`() throws
    {
        let world = try World()
        world.isHolding = true
        let produces = world.start([World.request(epoch: 1)], version: 12)
        try expectEqual(world.write(World.marker(epoch: 1), bumpsEpoch: true), [ErrorCode.none])
        world.release()
        try expectEqual(world.outcomes(of: produces), [.appended(1)])
        expectEqual(world.calls.count, 2)
    }

    @Test(arguments: [0, 1] as [Int32])
    func `a marker that overtakes a batch at the codec worker refuses it`(sequence: Int32) throws {
        let world = try World { $0.broker.brokerConfigs = ["compression.type": "gzip"] }
        if sequence == 1 { try expectEqual(world.produce(World.request()), [.appended(0)]) }
        try unwrap(world.cluster.machine(2).platform).holdUp(workers: "codecs", for: .seconds(2))
        let produces = world.start([World.request(sequence: sequence)], version: 11)
        try expectEqual(world.write(), [ErrorCode.none])
        try expectEqual(world.outcomes(of: produces), [.failed(.notEnoughReplicas)])
        try expectEqual(world.offsets(), [Int64(sequence) + 1, Int64(sequence) + 1])
    }

    @Test func `a verification from before a change of leader opens nothing`() throws {
        let world = try World()
        world.isHolding = true
        let produces = world.start([World.request()], version: 11)
        let shards = try unwrap(world.cluster.machine(2).node).admin.shards
        try world.cluster.perform { _ in
            for shard in shards { await shard.handOverAll(of: "t") }
        }
        try world.cluster.eventually("another node leads", seconds: 2) {
            world.cluster.machine(2).partition("t")?.leadership.leader != 2
        }
        world.release()
        try expectEqual(world.outcomes(of: produces), [.failed(.notLeaderOrFollower)])
        try expectEqual(world.offsets(), [0, 0])
    }

    @Test func `a batch of a newer epoch in the queue gets its own verification`() throws {
        let world = try World()
        (world.script, world.isHolding) = ([.producerFenced], true)
        let produces = world.start([World.request(), World.request(epoch: 1)], version: 11)
        world.release()
        try expectEqual(
            world.outcomes(of: produces),
            [.failed(.invalidProducerEpoch), .appended(0)]
        )
        expectEqual(world.calls.count, 2)
    }

    @Test func `held batches count against the memory budget until their response`() throws {
        let world = try World()
        let budget = try unwrap(world.cluster.machine(2).node).admin.shards[0].memory.budget
        let before = budget.heldBytes
        (world.script, world.isHolding) = ([.transactionAbortable], true)
        let requests = (0..<5).map { World.request(sequence: $0) }
        let bytes = requests.reduce(0) {
            $0 + ($1.topicData[0].partitionData[0].records?.count ?? 0)
        }
        let produces = world.start(requests, version: 11)
        #expect(budget.heldBytes >= before + bytes)
        world.release()
        try expectEqual(world.outcomes(of: produces).count, 5)
        #expect(budget.heldBytes < before + bytes)
    }

    @Test func `a coordinator that is down or unresponsive makes the client retry`() throws {
        let world = try World()
        world.isHolding = true
        try expectEqual(world.produce(World.request()), [.failed(.notEnoughReplicas)])
        world.release()
        world.cluster.machine(1).kill()
        try expectEqual(world.produce(World.request()), [.failed(.notEnoughReplicas)])
        try expectEqual(world.offsets(), [0, 0])
    }

    @Test func `a transactional batch needs an id, one producer and feature level 2`() throws {
        let world = try World(on: [[2], [2]])
        var request = World.request()
        request.transactionalId = nil
        try expectEqual(world.produce(request), [.failed(.transactionalIdAuthorizationFailed)])
        try expectEqual(world.produce(World.request(producer: -1)), [.failed(.invalidRecord)])
        request = World.request()
        request.topicData[0].partitionData +=
            World.request(producer: 8, partitions: [1]).topicData[0].partitionData
        try expectEqual(world.produce(request), [.appended(0), .failed(.invalidProducerIdMapping)])

        let held = try World { $0.broker.maxFeatureLevel = .initial }
        try expectEqual(
            held.produce(World.request()),
            [.failed(.transactionalIdAuthorizationFailed)]
        )
        #expect(held.calls.isEmpty)
    }

    @Test func `a node that may lag behind level 2 makes no client give up`() throws {
        let world = try World { if $0.broker.nodeID == 3 { $0.broker.maxFeatureLevel = .initial } }
        try expectEqual(world.produce(World.request()), [.failed(.notEnoughReplicas)])
        var find = FindCoordinatorRequest()
        (find.key, find.keyType) = ("id", 1)
        func found() throws -> ErrorCode? {
            let response = try world.cluster.ask(find, version: 3, of: world.cluster.machine(2))
            return ErrorCode(rawValue: response.errorCode)
        }
        try expectEqual(found(), .clusterAuthorizationFailed)
        world.cluster.cutOff(2)
        try expectEqual(found(), .coordinatorNotAvailable)
    }

    @Test(arguments: [FeatureLevel.initial, .level2])
    func `clients learn of transactions and the new groups with level 2`(level: FeatureLevel) throws
    {
        let cluster = try NodeCluster(1, seed: 1) {
            $0.cluster = nil
            $0.broker.maxFeatureLevel = level
            $0.broker.options.transactionPartitions = 3
        }
        let isOn = level == .level2
        var versions = ApiVersionsRequest()
        (versions.clientSoftwareName, versions.clientSoftwareVersion) = ("test", "1")
        for version: Int16 in 3...4 {
            let response = try cluster.ask(versions, version: version)
            let finalized = response.finalizedFeatures.dropFirst().map {
                "\($0.name) \($0.maxVersionLevel)"
            }
            let all = ["group.version 1", "metadata.version 25", "transaction.version 2"]
            expectEqual(finalized, (isOn ? all : ["metadata.version 21"]))
            expectEqual(
                response.supportedFeatures.map(\.minVersion),
                (isOn && version == 4 ? [1, 0, 21, 0] : [1, 21])
            )
        }
        for version: Int16 in 0...3 {
            var update = UpdateFeaturesRequest.FeatureUpdateKey()
            (update.feature, update.maxVersionLevel) = ("transaction.version", version)
            var request = UpdateFeaturesRequest()
            request.featureUpdates = [update]
            let expected: ErrorCode = version == (isOn ? 2 : 0) ? .none : .invalidUpdateVersion
            try expectEqual(cluster.ask(request, version: 1).errorCode, expected.rawValue)
        }
        var find = FindCoordinatorRequest()
        (find.key, find.keyType) = ("id", 1)
        let refused =
            try cluster.ask(find, version: 3).errorCode
            == ErrorCode.clusterAuthorizationFailed.rawValue
        expectEqual(refused, !isOn)
        expectEqual(
            cluster.machine(1).topic("__transaction_state")?.partitions.count,
            (isOn ? 3 : nil)
        )
    }
}

extension PartitionShard {
    fileprivate func handOverAll(of topic: String) {
        for partition in partitions.values where partition.id.topic == topic {
            partition.handOver()
        }
    }
}
