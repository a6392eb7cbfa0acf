import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import Broker
@testable import KafkaServer
@testable import RecordAPIs

/// What a fetch returns, beside Kafka's behaviour.
struct FetchResponseTests {
    /// The lengths of the values in each partition; the partitions alternate between two loops.
    private static let values: [[Int]] = [
        [], [], [5_000, 10], [5_000, 10], [10, 10], [10, 10], [400, 400, 400], [400, 400, 400],
    ]

    /// A node with those partitions, and the lengths of their batches.
    private static func filled(isInSegments: Bool = false) throws -> (NodeCluster, [[Int]]) {
        let cluster = try NodeCluster(1, seed: 7)
        try cluster.createTopic("t", on: values.map { _ in [1] })
        let batches = try values.enumerated().map { index, lengths in
            try lengths.map { length in
                let value = ByteSlice([UInt8](repeating: 1, count: length))
                let request = ProduceRequest(value, to: "t", Int32(index))
                let response = try cluster.ask(request, version: 9)
                try #require(response.responses[0].partitionResponses[0].errorCode == 0)
                return request.topicData[0].partitionData[0].records?.count ?? 0
            }
        }
        if isInSegments {
            let machine = cluster.machine(1)
            try machine.stop()
            machine.start()
            try machine.waitReady()
            let all = FetchRequest("t", partitions: Array(0..<8), maxBytes: 1, perPartition: 1)
            try cluster.eventually("the partitions can be read") {
                (try? cluster.ask(all, version: 11).partitions.allSatisfy { $0.errorCode == 0 })
                    ?? false
            }
        }
        return (cluster, batches)
    }

    /// KIP-74 with whole batches, one partition after the other.
    private static func expected(_ partitions: [[Int]], maxBytes: Int, perPartition: Int) -> [Int] {
        var (left, isFirst) = (maxBytes, true)
        return partitions.map { batches in
            var size = 0
            for batch in batches {
                guard size + batch <= min(left, perPartition) || isFirst else { break }
                size += batch
                isFirst = false
            }
            let isCutByResponse = size == 0 && !batches.isEmpty && left < perPartition
            left = isCutByResponse ? 0 : max(0, left - size)
            return size
        }
    }

    @Test(arguments: [false, true])
    func `partitions are served in the order of the request, on whichever loop they are`(
        isInSegments: Bool
    ) throws {
        let (cluster, batches) = try Self.filled(isInSegments: isInSegments)
        var generator = SeededGenerator(seed: 74)
        for maxBytes in [0, 100, 1_000, 2_500, 6_000, 1 << 20] {
            for perPartition in [0, 100, 1_000, 1 << 20] {
                for _ in 0..<8 {
                    let order = Array(0..<8).shuffled(using: &generator).prefix(
                        2 + generator.below(7)
                    )
                    let request = FetchRequest(
                        "t",
                        partitions: order.map { Int32($0) },
                        maxBytes: Int32(maxBytes),
                        perPartition: Int32(perPartition)
                    )
                    let response = try cluster.ask(request, version: 11)
                    let sizes = Self.expected(
                        order.map { batches[$0] },
                        maxBytes: maxBytes,
                        perPartition: perPartition
                    )
                    expectEqual(response.partitions.map { Int($0.partitionIndex) }, Array(order))
                    expectEqual(response.sizes, sizes, "\(order), \(maxBytes), \(perPartition)")
                }
            }
        }
    }

    @Test func `a partition that is named many times is read once`() throws {
        let (cluster, batches) = try Self.filled()
        let many = [Int32](repeating: 2, count: 1_000)
        let request = FetchRequest("t", partitions: many, maxBytes: .max, perPartition: .max)
        try expectEqual(cluster.ask(request, version: 11).sizes, [batches[2].reduce(0, +)])
    }

    @Test func `an offset is out of range also where the response is full`() throws {
        let (cluster, _) = try Self.filled()
        var request = FetchRequest("t", partitions: [2, 4, 5], maxBytes: 1, perPartition: 1_000)
        request.topics[0].partitions[1].fetchOffset = 3
        request.topics[0].partitions[2].fetchOffset = -1
        try expectEqual(cluster.ask(request, version: 11).partitions.map(\.errorCode), [0, 1, 1])
    }

    @Test func `a last fetched epoch that the leader does not know is out of range`() throws {
        let (cluster, _) = try Self.filled()
        var request = FetchRequest("t", 4, from: 1)
        request.topics[0].partitions[0].lastFetchedEpoch = 1_000
        let found = try cluster.ask(request, version: 12).partitions[0]
        expectEqual(found.errorCode, ErrorCode.offsetOutOfRange.rawValue)
        expectEqual(found.records?.count, 0)
    }

    @Test func `unknown partitions come last and do not end the wait for the others`() throws {
        let (cluster, _) = try Self.filled()
        func ask(_ partitions: [Int32]) throws -> (codes: [Int16], hasWaited: Bool) {
            var request = FetchRequest(
                "t",
                partitions: partitions,
                maxBytes: 100,
                perPartition: 100
            )
            (request.minBytes, request.maxWaitMs) = (1, 3_000)
            let began = cluster.simulation.clock.monotonicNanoseconds
            let codes = try cluster.ask(request, version: 11).partitions.map(\.errorCode)
            return (codes, cluster.simulation.clock.monotonicNanoseconds - began >= .seconds(3))
        }
        expectTrue(try ask([99, 0]) == ([0, 3], true))
        expectTrue(try ask([99, -1]) == ([3, 3], false))
    }

    @Test func `aborted transactions are listed for read_committed only`() throws {
        let (cluster, _) = try Self.filled()
        var request = FetchRequest("t", 4, from: 0)
        try expectNil(cluster.ask(request, version: 4).partitions[0].abortedTransactions)
        request.isolationLevel = 1
        let committed = try cluster.ask(request, version: 4).partitions[0]
        expectEqual(committed.abortedTransactions, [])
        expectEqual(committed.lastStableOffset, 2)
        request.isolationLevel = 2
        let refused = try cluster.ask(request, version: 11)
        expectEqual(refused.errorCode, -1)
        expectEqual(refused.partitions.map(\.errorCode), [-1])
    }

    @Test(arguments: 13...18 as ClosedRange<Int16>)
    func `from version 13 topics are found by their id alone`(version: Int16) throws {
        let (cluster, batches) = try Self.filled()
        var request = FetchRequest("t", 4, from: 0)
        let unknown = try cluster.ask(request, version: version)
        expectEqual(unknown.partitions.map(\.errorCode), [ErrorCode.unknownTopicId.rawValue])
        request.topics[0].topicId = try unwrap(cluster.machine(1).topic("t")).id
        request.topics[0].partitions[0].highWatermark = 1
        try expectEqual(cluster.ask(request, version: version).sizes, [batches[4].reduce(0, +)])
    }

    @Test func `a node without a replica names the leader, from version 16`() throws {
        let cluster = try NodeCluster(3, seed: 8)
        try cluster.createTopic("t", on: [[2]])
        var request = FetchRequest("t", 0, from: 0)
        request.topics[0].topicId = try unwrap(cluster.machine(1).topic("t")).id
        let new = try cluster.ask(request, version: 16, of: cluster.machine(1))
        expectEqual(new.partitions.map(\.errorCode), [ErrorCode.notLeaderOrFollower.rawValue])
        expectEqual(new.partitions[0].currentLeader.leaderId, 2)
        expectEqual(new.nodeEndpoints.map(\.nodeId), [2])
        let old = try cluster.ask(request, version: 15, of: cluster.machine(1))
        expectEqual(old.partitions[0].currentLeader.leaderId, -1)
    }

    @Test func `a session serves the connection that opened it and no other`() throws {
        let (cluster, _) = try Self.filled()
        let address = cluster.machine(1).address
        let codes = try cluster.perform { loop in
            var request = FetchRequest("t", 0, from: 0)
            request.sessionEpoch = 0
            let owner = try await TestClient.open(address, on: loop)
            request.sessionId = try await owner.call(request, version: 11).sessionId
            request.sessionEpoch = 1
            var codes: [Int16] = []
            // One on each loop.
            for _ in 0..<2 {
                let other = try await TestClient.open(address, on: loop)
                codes.append(try await other.call(request, version: 11).errorCode)
            }
            codes.append(try await owner.call(request, version: 11).errorCode)
            return codes
        }
        let notFound = ErrorCode.fetchSessionIdNotFound.rawValue
        expectEqual(codes, [notFound, notFound, 0])
    }

    @Test func `a session in use is refused to a connection that once had its id`() throws {
        let cluster = try NodeCluster(1, seed: 7)
        try cluster.createTopic("t", on: [[1]])
        let address = cluster.machine(1).address
        let server = try unwrap(cluster.machine(1).node).clients.server
        let codes = try cluster.perform { loop in
            var request = FetchRequest("t", 0, from: 0)
            let owner = try await TestClient.open(address, on: loop)
            var others: [TestClient] = []
            // One on each loop.
            for _ in 0..<2 {
                let other = try await TestClient.open(address, on: loop)
                _ = try await other.call(request, version: 11)
                others.append(other)
            }
            request.sessionEpoch = 0
            let id = try await owner.call(request, version: 11).sessionId
            try #require(id != 0)
            (request.sessionId, request.sessionEpoch) = (id, 1)
            (request.minBytes, request.maxWaitMs) = (1, 5_000)
            try await owner.send(TestClient.frame(request, version: 11, correlationID: 1))
            while await server.reports().allSatisfy({ $0.requestsInProgress == 0 }) {
                await loop.sleep(nanoseconds: .milliseconds(1))
            }
            // Ids are random, so the collision is planted.
            for client in await server.reports().map(\.client) {
                await Task(executorPreference: client.loop) {
                    client.state(FetchInbox.self).session.store(id, ordering: .relaxed)
                }.value
            }
            (request.sessionEpoch, request.maxWaitMs) = (2, 0)
            var codes: [Int16] = []
            for other in others {
                codes.append(try await other.call(request, version: 11).errorCode)
            }
            _ = try await owner.receive()
            return codes
        }
        let notFound = ErrorCode.fetchSessionIdNotFound.rawValue
        expectEqual(codes, [notFound, notFound])
    }
}
