import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import KafkaAPIs
@testable import Partitions
@testable import RecordAPIs

/// What a batch gets that was in flight behind one that its producer will send again.
struct RefusedBatchesTests {
    private static let retry = ErrorCode.notEnoughReplicas.rawValue

    private static func request(_ sequence: Int32, to topic: String = "late") -> ProduceRequest {
        var request = ProduceRequest(ByteSlice(), to: topic, 0)
        let batch = RecordBatch.of("value", producer: 7, sequence: sequence)
        request.topicData[0].partitionData[0].records = ByteRope(batch.bytes)
        return request
    }

    private static func send(
        _ sequences: [Int32],
        to topic: String = "late",
        by client: TestClient
    ) async throws -> [Int16] {
        var codes: [Int16] = []
        for sequence in sequences {
            let response = try await client.call(request(sequence, to: topic), version: 9)
            codes.append(response.responses[0].partitionResponses[0].errorCode)
        }
        return codes
    }

    private static func connect(to cluster: NodeCluster) throws -> TestClient {
        let address = cluster.machine(1).address
        return try cluster.perform { try await TestClient.open(address, on: $0) }
    }

    @Test func `the batches behind a refused one are to be sent again, and a true gap is not`()
        throws
    {
        let cluster = try NodeCluster(1, seed: 7)
        let client = try Self.connect(to: cluster)
        func send(_ sequences: [Int32]) throws -> [Int16] {
            try cluster.perform { _ in try await Self.send(sequences, by: client) }
        }
        let outOfOrder = ErrorCode.outOfOrderSequenceNumber.rawValue
        try expectEqual(send([0]), [ErrorCode.unknownTopicOrPartition.rawValue])
        try cluster.createTopic("late", on: [[1]])
        try expectEqual(send([1, 2, 5]), [Self.retry, Self.retry, outOfOrder])
        // A producer that has given up its first batch learns of the gap.
        try expectEqual(send([1]), [outOfOrder])
        try expectEqual(send([0, 1, 2, 4]), [0, 0, 0, outOfOrder])
        try cluster.perform { _ in client.socket.close() }
    }

    @Test func `topics that a producer writes at equal sequences are kept apart`() throws {
        let cluster = try NodeCluster(1, seed: 7)
        let client = try Self.connect(to: cluster)
        func send(_ sequence: Int32, to topics: [String]) throws -> [Int16] {
            try topics.flatMap { topic in
                try cluster.perform { _ in try await Self.send([sequence], to: topic, by: client) }
            }
        }
        _ = try send(0, to: ["a", "b"])
        for topic in ["a", "b", "c"] { try cluster.createTopic(topic, on: [[1]]) }
        let outOfOrder = ErrorCode.outOfOrderSequenceNumber.rawValue
        try expectEqual(send(1, to: ["c", "a", "b"]), [outOfOrder, Self.retry, Self.retry])
        try cluster.perform { _ in client.socket.close() }
    }

    @Test(arguments: [0, 1, RefusedBatches.limit - 1, RefusedBatches.limit])
    func `a refusal outlasts the limit of later ones, and not twice as many`(earlier: Int) {
        let topic = Self.request(0).topicData[0]
        let batches = [0, 1].map { RecordBatch.of("value", producer: 7, sequence: $0) }
        func gap(after later: Int) -> ErrorCode {
            let refused = RefusedBatches()
            for partition in Int32(0)...Int32(earlier + later) {
                let result = AppendResult(error: .notLeaderOrFollower)
                _ = refused.review(result, of: batches[0], to: topic, partition: partition)
            }
            let gap = AppendResult(error: .outOfOrderSequenceNumber)
            return refused.review(gap, of: batches[1], to: topic, partition: Int32(earlier)).error
        }
        expectEqual(gap(after: RefusedBatches.limit), .notEnoughReplicas)
        expectEqual(gap(after: 2 * RefusedBatches.limit), .outOfOrderSequenceNumber)
    }

    @Test func `a refusal counts though its request ends after the next one`() throws {
        let cluster = try NodeCluster(3, seed: 7)
        try cluster.createTopic("stalled", on: [[1, 2]])
        let client = try Self.connect(to: cluster)
        var first = Self.request(0)
        first.topicData += ProduceRequest(ByteSlice("waits"), to: "stalled", 0).topicData
        (first.acks, first.timeoutMs) = (-1, 30_000)
        let frame = try TestClient.frame(first, version: 9, correlationID: 0)
        cluster.machine(2).kill()
        try cluster.perform { _ in try await client.send(frame) }
        try cluster.createTopic("late", on: [[1]])
        let second = try TestClient.frame(Self.request(1), version: 9, correlationID: 1)
        let responses = try cluster.perform { _ in
            defer { client.socket.close() }
            try await client.send(second)
            return [try await client.receive(), try await client.receive()]
        }
        let codes = try responses.map { frame in
            var reader = ByteReader(try unwrap(frame))
            _ = try ResponseHeader(from: &reader, version: 1)
            let response = try ProduceResponse(from: &reader, version: 9)
            return response.responses[0].partitionResponses[0].errorCode
        }
        expectEqual(codes, [ErrorCode.unknownTopicOrPartition.rawValue, Self.retry])
    }
}
