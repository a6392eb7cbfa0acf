import Bytes
import KafkaMessages
import Platform
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker

/// Produces for partitions on other event loops than their connection's.
struct ProduceHandOverTests {
    private static let loops = 8

    private let cluster: NodeCluster

    init() throws {
        // The WAL's completions then come from its worker, and are no hand-overs between loops.
        let cluster = try NodeCluster(1, seed: 78, starts: false) {
            $0.wal.inlineSyncNanoseconds = 0
        }
        let machine = cluster.machine(1)
        machine.loopCount = Self.loops
        machine.start()
        try machine.waitReady()
        try cluster.createTopic("wide", on: Array(repeating: [1], count: Self.loops))
        self.cluster = cluster
    }

    /// Connections that share one loop, as the loops take new ones by turns.
    private func connect(_ count: Int) throws -> [TestClient] {
        let address = cluster.machine(1).address
        return try cluster.perform { loop in
            var clients: [TestClient] = []
            for number in 0..<count * Self.loops {
                let client = try await TestClient.open(address, on: loop)
                _ = try await client.call(ApiVersionsRequest(), version: 0)
                if number % Self.loops == 0 {
                    clients.append(client)
                } else {
                    client.socket.close()
                }
            }
            return clients
        }
    }

    @Test func `produces of one turn share one hand-over per loop each way, in order`() throws {
        let clients = try connect(4)
        let platform = try unwrap(cluster.machine(1).platform)
        let loops = platform.loops.compactMap { $0 as? SimulatedEventLoop }
        let partitions = (0..<2 * Self.loops).map { Int32($0 % Self.loops) }
        _ = cluster.simulation.run(for: .milliseconds(5_030))
        let before = loops.map(\.handOverCount)
        // All requests are there when the node goes on.
        platform.pause(for: .milliseconds(20))
        let offsets: [[Int64]] = try cluster.perform { _ in
            for client in clients {
                for partition in partitions {
                    let request = ProduceRequest(ByteSlice("value"), to: "wide", partition)
                    try await client.post(request, version: 9)
                }
            }
            var offsets: [[Int64]] = []
            for client in clients {
                var own: [Int64] = []
                for partition in partitions {
                    let response = try await client.response(to: ProduceRequest.self, version: 9)
                    let result = response.responses[0].partitionResponses[0]
                    expectEqual(result.index, partition)
                    expectEqual(result.errorCode, 0)
                    own.append(result.baseOffset)
                }
                offsets.append(own)
            }
            return offsets
        }
        // 56 of the 64 produces went to another loop and back.
        let received = zip(loops, before).map { $0.handOverCount - $1 }
        expectEqual(received.sorted(), [1, 1, 1, 1, 1, 1, 1, 7])
        for own in offsets {
            for place in 0..<Self.loops { #expect(own[place] < own[place + Self.loops]) }
        }
    }

    @Test func `a response has nothing of the produces before it`() throws {
        try cluster.createTopic("other", on: [[1]])
        let client = try connect(1)[0]
        let requests: [[(topic: String, partitions: [Int32])]] = [
            [("wide", [0, 1, 2]), ("other", [0])], [("other", [0]), ("wide", [2])],
            [("wide", [5])], [("wide", [99, 5])], [("other", [0])],
        ]
        let responses: [[String]] = try cluster.perform { _ in
            var responses: [[String]] = []
            for topics in requests {
                var request = ProduceRequest(ByteSlice("value"), to: "", 0)
                let template = request.topicData.removeFirst()
                for (name, partitions) in topics {
                    var topic = template
                    (topic.name, topic.partitionData) = (name, [])
                    for index in partitions {
                        var partition = template.partitionData[0]
                        partition.index = index
                        topic.partitionData.append(partition)
                    }
                    request.topicData.append(topic)
                }
                let response = try await client.call(request, version: 9)
                responses.append(
                    response.responses.flatMap { topic in
                        topic.partitionResponses.map {
                            "\(topic.name)-\($0.index)@\($0.baseOffset)"
                        }
                    }
                )
            }
            return responses
        }
        let expected = [
            ["wide-0@0", "wide-1@0", "wide-2@0", "other-0@0"], ["other-0@1", "wide-2@1"],
            ["wide-5@0"], ["wide-99@-1", "wide-5@1"], ["other-0@2"],
        ]
        expectEqual(responses, expected)
    }
}
