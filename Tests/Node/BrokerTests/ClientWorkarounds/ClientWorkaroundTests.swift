import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClientWorkarounds

struct ClientWorkaroundTests {
    @Test func `librdkafka is recognized in the programs that rename it`() {
        let renamed = [
            ("librdkafka", "2.16.0"), ("confluent-kafka-python", "2.16.2-rdkafka-2.16.0"),
            ("confluent-kafka-dotnet", "2.12.0"), ("node-rdkafka", "3.4.0"),
            ("karafka", "v2.5.0-librdkafka-v2.8.0"), ("ClickHouse", "v25.8"),
        ]
        for (name, version) in renamed {
            expectEqual(ClientLibrary(name: name, version: version), .librdkafka, "\(name)")
        }
        expectEqual(ClientLibrary(name: "kafka-python", version: "3.0.12"), .kafkaPython)
        for name in ["apache-kafka-java", "sarama", "kgo", "aiokafka"] {
            expectNil(ClientLibrary(name: name, version: "1.0"))
        }
    }

    // MARK: FindCoordinator

    /// A connection that has begun with Metadata, as most do.
    private func usedConnection(
        to cluster: CoordinatedCluster,
        software: String = "librdkafka"
    ) throws -> TestClient {
        let client = try cluster.connect(to: cluster.other, software: software)
        _ = try cluster.ask(MetadataRequest(topics: []), version: 12, over: client)
        return client
    }

    @Test func `a lookup is held until a running node coordinates`() throws {
        let cluster = try CoordinatedCluster(seed: 1)
        let client = try usedConnection(to: cluster)
        let java = try usedConnection(to: cluster, software: "apache-kafka-java")
        cluster.coordinator.kill()
        cluster.run(milliseconds: 50)

        let early = try cluster.ask(CoordinatedCluster.lookup, version: 2, over: java)
        expectContains([cluster.coordinator.id.rawValue, -1], early.nodeId)
        let held = try cluster.ask(CoordinatedCluster.lookup, version: 2, over: client)
        expectContains([cluster.other.id, cluster.third.id], NodeID(held.nodeId))
        expectEqual(cluster.other.count(ofWorkaround: "lookup_held"), 1)
    }

    @Test func `a lookup is held once in a long gap, and never in front of another request`() throws
    {
        let cluster = try CoordinatedCluster(seed: 2)
        let (nodes, coordinator) = (cluster.nodes, cluster.coordinator)
        try #require(nodes.reassign("__consumer_offsets", to: [coordinator.id]) == ErrorCode.none)
        try nodes.waitPlaced("__consumer_offsets", on: [coordinator.id])
        let (idle, busy) = (try usedConnection(to: cluster), try usedConnection(to: cluster))
        coordinator.kill()
        cluster.run(milliseconds: 50)

        func seconds(of body: () throws -> Void) rethrows -> Int64 {
            let began = cluster.now
            try body()
            return (cluster.now - began) / .seconds(1)
        }
        let behindLookup = try seconds {
            try nodes.perform { _ in
                try await busy.post(CoordinatedCluster.lookup, version: 2)
                try await busy.post(FetchRequest("a", 0, from: 0), version: 11)
                _ = try await busy.response(to: FindCoordinatorRequest.self, version: 2)
            }
        }
        expectEqual(behindLookup, 0)
        let behindTwo = try seconds {
            try nodes.perform { _ in
                _ = try await busy.response(to: FetchRequest.self, version: 11)
                for _ in 1...2 { try await busy.post(CoordinatedCluster.lookup, version: 2) }
                try await busy.post(FetchRequest("a", 0, from: 0), version: 11)
                for _ in 1...2 {
                    _ = try await busy.response(to: FindCoordinatorRequest.self, version: 2)
                }
            }
        }
        expectEqual(behindTwo, 0)
        // After a pause, the client may have found its coordinator elsewhere, and lost it again.
        for (pause, expected) in [(0, 10), (500, 0), (3_000, 10)] as [(Int64, Int64)] {
            cluster.run(milliseconds: pause)
            let waited = try seconds {
                let response = try cluster.ask(CoordinatedCluster.lookup, version: 2, over: idle)
                expectEqual(response.errors, [.coordinatorNotAvailable])
            }
            expectEqual(waited, expected)
        }
    }

    @Test func `only the lookup that begins a connection of librdkafka waits for its metadata`()
        throws
    {
        let cluster = try CoordinatedCluster(seed: 3)
        let new = try cluster.connect(to: cluster.other)
        let python = try cluster.connect(to: cluster.other, software: "kafka-python")
        let waits = try [new, new, python, usedConnection(to: cluster)].map { client in
            let began = cluster.now
            _ = try cluster.ask(CoordinatedCluster.lookup, version: 2, over: client)
            return cluster.now - began >= .milliseconds(500)
        }
        expectEqual(waits, [true, false, false, false])
    }

    @Test func `librdkafka's first lookup for a transaction waits only just after a stop`() throws {
        let cluster = try CoordinatedCluster(seed: 8)
        let producer = try TransactionalProducer(cluster.nodes, bumpsEpoch: false)
        let asked = try producer.coordinator()
        var lookup = FindCoordinatorRequest()
        (lookup.key, lookup.keyType) = (producer.id, 1)
        func waits(_ client: TestClient) throws -> Bool {
            let began = cluster.now
            expectEqual(try cluster.ask(lookup, version: 2, over: client).errors, [])
            return cluster.now - began >= .seconds(1)
        }
        expectTrue(try !waits(cluster.connect(to: asked)))

        try unwrap(cluster.nodes.machines.first { $0.id != asked.id }).kill()
        cluster.run(milliseconds: 50)
        let client = try cluster.connect(to: asked)
        let python = try cluster.connect(to: asked, software: "kafka-python")
        expectEqual(try [client, client, python].map(waits), [true, false, false])

        cluster.run(milliseconds: 10_000)
        expectTrue(try !waits(cluster.connect(to: asked)))
        expectEqual(asked.count(ofWorkaround: "transaction_lookup_held"), 1)
    }

    // MARK: Metadata

    @Test(arguments: [false, true])
    func `librdkafka keeps a node that has stopped for a while`(isKilled: Bool) throws {
        let cluster = try CoordinatedCluster(seed: 4)
        let client = try cluster.connect(to: cluster.other)
        let java = try cluster.connect(to: cluster.other, software: "apache-kafka-java")
        let monitor = try cluster.connect(to: cluster.other)
        _ = try cluster.offsets(over: monitor)
        func listed() throws -> [Int] {
            let asked: [(TestClient, [String]?)] = [
                (java, ["a"]), (client, nil), (client, []), (client, ["a"]), (monitor, nil),
            ]
            return try asked.map {
                try cluster.ask(MetadataRequest(topics: $1), version: 12, over: $0).brokers.count
            }
        }
        if isKilled { cluster.third.kill() } else { try cluster.third.stop() }
        cluster.run(milliseconds: 4_000)
        expectEqual(try listed(), [2, 3, 3, 3, 3])
        cluster.run(milliseconds: 2_000)
        expectEqual(try listed(), [2, 2, 2, 3, 3])
        cluster.run(milliseconds: 115_000)
        expectEqual(try listed(), [2, 2, 2, 2, 2])
    }

    @Test func `a client is not left with a controller that has died`() throws {
        let cluster = try CoordinatedCluster(seed: 5)
        let leader = NodeID(try cluster.nodes.ask(MetadataRequest(), version: 12).controllerId)
        let survivor = try unwrap(cluster.nodes.machines.first { $0.id != leader })
        let client = try cluster.connect(to: survivor)
        let request = MetadataRequest(topics: [])
        func controller() throws -> NodeID {
            NodeID(try cluster.ask(request, version: 12, over: client).controllerId)
        }
        expectEqual(try controller(), leader)
        cluster.nodes.machine(leader).kill()
        cluster.run(milliseconds: 150)
        expectEqual(try controller(), survivor.id)
        expectEqual(survivor.count(ofWorkaround: "controller_replaced"), 1)
    }

    // MARK: Transactions

    @Test func `a transaction that does not end after AddOffsetsToTxn loses its connection`() throws
    {
        let cluster = try CoordinatedCluster(seed: 6)
        let producer = try TransactionalProducer(cluster.nodes, bumpsEpoch: false)
        let coordinator = try producer.coordinator()
        var add = AddOffsetsToTxnRequest()
        (add.transactionalId, add.groupId) = (producer.id, "g")
        (add.producerId, add.producerEpoch) = (producer.identity.id, producer.identity.epoch)
        func addOffsets(as software: String) throws -> TestClient {
            let client = try cluster.connect(to: coordinator, software: software)
            try #require(cluster.ask(add, version: 3, over: client).errors == [])
            return client
        }
        func isOpen(_ client: TestClient, after milliseconds: Int64) throws -> Bool {
            cluster.run(milliseconds: milliseconds)
            return try cluster.nodes.perform { _ in await client.isServed() }
        }

        let java = try addOffsets(as: "apache-kafka-java")
        let first = try addOffsets(as: "librdkafka")
        expectTrue(try isOpen(first, after: 1_800))
        expectTrue(try !isOpen(first, after: 400))
        // The same coordinator again: this producer is probably just slow.
        let second = try addOffsets(as: "librdkafka")
        expectTrue(try isOpen(second, after: 19_000))
        expectTrue(try !isOpen(second, after: 2_000))

        let third = try addOffsets(as: "librdkafka")
        let ended = try cluster.ask(producer.endRequest(commits: true), version: 3, over: third)
        expectEqual(ended.errors, [])
        expectTrue(try isOpen(third, after: 30_000))
        expectTrue(try isOpen(java, after: 0))
        expectEqual(coordinator.count(ofWorkaround: "transaction_closed"), 2)
    }

    // MARK: SyncGroup

    @Test(arguments: [("kafka-python", true), ("librdkafka", false)])
    func `the assignment after an empty one is refused once to kafka-python`(
        software: String,
        isRefused: Bool
    ) throws {
        let cluster = try CoordinatedCluster(seed: 7)
        let client = try cluster.connect(to: cluster.coordinator, software: software)
        let refusals = try [1, 0, 1, 1].map { (topicCount: UInt8) in
            var assignment = SyncGroupRequest.SyncGroupRequestAssignment()
            assignment.assignment = ByteSlice([0, 0, 0, 0, 0, topicCount])
            var request = SyncGroupRequest()
            (request.groupId, request.memberId, request.assignments) = ("g", "m", [assignment])
            return try cluster.ask(request, version: 3, over: client).errors
                == [.rebalanceInProgress]
        }
        expectEqual(refusals, [false, false, isRefused, false])
    }
}
