import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// Producers that ask for no acknowledgement.
struct ProduceWithoutResponseTests {
    private static let place = TopicPartition(topic: "flood", partition: 0)

    /// Sends one request after the other, as fast as they are taken.
    private final class Flood: @unchecked Sendable {
        // Unchecked: the simulation runs on one thread.
        private(set) var sent = 0

        init(_ values: [ByteSlice], over client: TestClient, on loop: EventLoop) {
            Task(executorPreference: loop) { [self] in
                for value in values {
                    var request = ProduceRequest(value, to: place.topic, place.partition)
                    request.acks = 0
                    try await client.send(
                        TestClient.frame(request, version: 9, correlationID: 1)
                    )
                    sent += 1
                }
            }
        }
    }

    private static func durable(on machine: Machine, of cluster: NodeCluster) throws -> Int {
        let shards = try unwrap(machine.node).admin.shards
        return try cluster.perform { _ in
            for shard in shards {
                let ends = await shard.readEach { Int($0.log.logEndOffset.rawValue) }
                if let end = ends[place] { return end }
            }
            return 0
        }
    }

    @Test func `a producer without acks is no faster than the disk, and loses nothing`() throws {
        let limit = 16
        let cluster = try NodeCluster(1, seed: 41) {
            $0.broker.connection.options.maxInFlightRequests = limit
            $0.wal.totalBytes = 64 << 20
        }
        try cluster.createTopic(Self.place.topic, on: [[1]])
        let machine = cluster.machine(1)
        let simulation = cluster.simulation
        machine.disk.failure = { operation, path in
            if operation == .sync, path.hasPrefix("/data/wal/") {
                simulation.spend(.milliseconds(200))
            }
            return nil
        }
        let values = (0..<200).map {
            ByteSlice([UInt8](repeating: UInt8($0), count: 16 << 10))
        }
        let client = try cluster.perform { try await TestClient.open(machine.address, on: $0) }
        let flood = Flood(values, over: client, on: cluster.clients.loops[0])
        var most = 0
        for _ in 0..<2_000 where flood.sent < values.count {
            _ = simulation.run(for: .milliseconds(20))
            let sent = flood.sent
            most = max(most, sent - (try Self.durable(on: machine, of: cluster)))
        }
        expectEqual(flood.sent, values.count)
        // Beside those in progress the network and the connection's buffer hold 20 at most.
        #expect(most <= limit + 20)
        let last = ByteSlice("last")
        let response = try cluster.perform { _ in
            try await client.call(ProduceRequest(last, to: Self.place.topic, 0), version: 9)
        }
        let offset = response.responses.first?.partitionResponses.first?.baseOffset
        expectEqual(offset, Int64(values.count))
        machine.disk.failure = nil
        try expectEqual(cluster.content(of: Self.place.topic, on: machine), values + [last])
    }
}
