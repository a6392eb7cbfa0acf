import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// How long a fetch waits for more than there is.
struct FetchWaitTests {
    private static let topic = "events"

    private static func fetch(
        _ request: FetchRequest,
        from cluster: NodeCluster
    ) throws -> FetchResponse.PartitionData {
        let response = try cluster.ask(request, version: 11)
        return try unwrap(response.responses.first?.partitions.first)
    }

    @Test(arguments: [false, true])
    func `a fetch that whole batches cannot fill returns at once`(isInSegments: Bool) throws {
        let cluster = try NodeCluster(1, seed: 42)
        try cluster.createTopic(Self.topic, on: [[1]])
        // Ten of them are a little less than 1 MiB, eleven are more.
        let value = ByteSlice([UInt8](repeating: 1, count: 102_300))
        for _ in 0..<12 {
            let response = try cluster.ask(ProduceRequest(value, to: Self.topic, 0), version: 9)
            expectEqual(response.responses.first?.partitionResponses.first?.errorCode, 0)
        }
        if isInSegments {
            let machine = cluster.machine(1)
            try machine.stop()
            machine.start()
            try machine.waitReady()
        }
        var request = FetchRequest(Self.topic, 0, from: 0)
        try cluster.eventually("the partition can be read") {
            (try? Self.fetch(request, from: cluster).errorCode) == 0
        }
        request.minBytes = 1 << 20
        request.maxWaitMs = 5_000
        let began = cluster.simulation.clock.monotonicNanoseconds
        let found = try Self.fetch(request, from: cluster)
        let took = cluster.simulation.clock.monotonicNanoseconds - began
        expectTrue(found.errorCode == 0 && found.records?.count ?? 0 > 10 * 102_300)
        #expect(took < .seconds(1))
    }

    /// Fills every connection slot with a client that asks for more than will ever come.
    private static func fill(
        _ cluster: NodeCluster,
        requests: Int,
        hangsUp: Bool
    ) throws -> [TestClient] {
        try cluster.createTopic(topic, on: [[1]])
        var request = FetchRequest(topic, 0, from: 0)
        request.maxWaitMs = .max
        request.minBytes = .max
        let frame = try TestClient.frame(request, version: 11, correlationID: 1)
        let address = cluster.machine(1).address
        return try cluster.perform { loop in
            var clients: [TestClient] = []
            for _ in 0..<places {
                let client = try await TestClient.open(address, on: loop)
                for _ in 0..<requests { try await client.send(frame) }
                // They wait by then.
                await loop.sleep(nanoseconds: .milliseconds(100))
                if hangsUp { client.socket.close() }
                clients.append(client)
            }
            return clients
        }
    }

    private static let places = 3

    @Test func `a client that hangs up while its fetch waits frees its slot for another`() throws {
        let cluster = try NodeCluster(1, seed: 43) {
            $0.broker.options.maxConnections = Self.places
        }
        _ = try Self.fill(cluster, requests: 1, hangsUp: true)
        _ = cluster.simulation.run(for: .seconds(1))
        try expectEqual(cluster.ask(ApiVersionsRequest(), version: 2).errorCode, 0)
    }

    @Test func `an idle client whose fetches wait gives up its slot to another`() throws {
        let cluster = try NodeCluster(1, seed: 44) {
            $0.broker.options.maxConnections = Self.places
            $0.broker.options.maxIdleMilliseconds = 1_000
            $0.broker.connection.options.maxInFlightRequests = 2
        }
        let clients = try Self.fill(cluster, requests: 2, hangsUp: false)
        _ = cluster.simulation.run(for: .seconds(30))
        try expectEqual(cluster.ask(ApiVersionsRequest(), version: 2).errorCode, 0)
        withExtendedLifetime(clients) {}
    }
}
