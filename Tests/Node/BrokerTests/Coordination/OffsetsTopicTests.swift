import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker

struct OffsetsTopicTests {
    private static func request(
        _ partition: Int32,
        _ offset: Int64,
        of group: String = "g",
        note: Int = 4_000
    ) -> OffsetCommitRequest {
        var part = OffsetCommitRequest.OffsetCommitRequestPartition()
        part.partitionIndex = partition
        part.committedOffset = offset
        part.committedMetadata = String(repeating: "x", count: note)
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = "t"
        topic.partitions = [part]
        var request = OffsetCommitRequest()
        request.groupId = group
        request.topics = [topic]
        return request
    }

    private static func question(_ partition: Int32, of group: String = "g") -> OffsetFetchRequest {
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        topic.name = "t"
        topic.partitionIndexes = [partition]
        var request = OffsetFetchRequest()
        request.groupId = group
        request.topics = [topic]
        return request
    }

    private static func committed(
        _ partition: Int32,
        of group: String = "g",
        in cluster: NodeCluster
    ) throws -> Int64? {
        let response = try cluster.ask(question(partition, of: group), version: 5)
        guard response.errorCode == ErrorCode.none.rawValue else { return nil }
        return response.topics.first?.partitions.first?.committedOffset
    }

    @Test(arguments: [false, true])
    func `committed offsets stay, however little the broker keeps of other topics`(
        madeByClient: Bool
    ) throws {
        let cluster = try NodeCluster(
            1,
            seed: 31,
            brokerConfigs: [
                "log.retention.bytes": "20000", "log.retention.ms": "10000",
                "log.segment.bytes": "16384",
            ],
            retentionCheckMilliseconds: 1_000
        )
        try cluster.createTopic("t", on: [[1], [1]])
        if madeByClient { try cluster.createTopic("__consumer_offsets", on: [[1]]) }
        try Self.findCoordinator(cluster)
        for number in 0...100 {
            // One that is written once, and after it a hundred of another.
            let request = Self.request(number == 0 ? 0 : 1, Int64(7 + number))
            let response = try cluster.ask(request, version: 6)
            expectEqual(response.topics.flatMap(\.partitions).map(\.errorCode), [0])
        }
        let machine = cluster.machine(1)
        // A stop writes the segments, retention comes by afterwards.
        for _ in 0..<2 {
            try machine.stop()
            machine.start()
            try machine.waitReady()
            _ = cluster.simulation.run(for: .seconds(30))
        }
        try cluster.eventually("offsets are read again") {
            (try? Self.committed(1, in: cluster)) == 107
        }
        try expectEqual(Self.committed(0, in: cluster), 7)
        let configs = try unwrap(machine.topic("__consumer_offsets")).configs
        let shown = configs.filter { $0.key.hasPrefix("retention.") }
        expectEqual(shown, (madeByClient ? [:] : ["retention.bytes": "-1", "retention.ms": "-1"]))
    }

    private static func findCoordinator(
        _ cluster: NodeCluster,
        of group: String = "g"
    ) throws {
        var request = FindCoordinatorRequest()
        request.key = group
        let asked = request
        try cluster.eventually("the group has a coordinator") {
            (try? cluster.ask(asked, version: 2).errorCode) == ErrorCode.none.rawValue
        }
    }

    /// Where the log begins that a group is in.
    private static func logStart(
        of group: String = "g",
        in cluster: NodeCluster
    ) throws -> Int64 {
        var part = ListOffsetsRequest.ListOffsetsPartition()
        part.timestamp = -2
        part.partitionIndex = OffsetsPartitioner.partition(of: group, count: 2)
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = "__consumer_offsets"
        topic.partitions = [part]
        var request = ListOffsetsRequest()
        request.topics = [topic]
        let response = try cluster.ask(request, version: 5).topics.first?.partitions.first
        return try unwrap(response).offset
    }

    @Test func `offsets of a topic that was made again outlive the files of the first`() throws {
        let cluster = try NodeCluster(seed: 48)
        try cluster.keepNothingForUndo()
        let machine = cluster.machine(1)
        try cluster.createTopic("__consumer_offsets", on: [[1]])
        try cluster.createTopic("t", on: [[1]])
        try Self.findCoordinator(cluster)
        func commit(_ offset: Int64) throws {
            let response = try cluster.ask(Self.request(0, offset), version: 6)
            expectEqual(response.topics.flatMap(\.partitions).map(\.errorCode), [0])
        }
        try commit(7)
        try expectEqual(Self.committed(0, in: cluster), 7)
        try cluster.flush(machine)
        expectTrue(machine.hasFiles(of: "t"))
        machine.delayRemoval(of: "t", by: .seconds(10))
        try cluster.deleteTopic("t")
        try cluster.createTopic("t", on: [[2]])
        try expectEqual(Self.committed(0, in: cluster), -1)
        try commit(3)
        _ = cluster.simulation.run(for: .seconds(90))
        expectTrue(!machine.hasFiles(of: "t"))
        try expectEqual(Self.committed(0, in: cluster), 3)
    }

    /// Commits rising offsets, one after the other; the last that was acknowledged.
    private static func commit(
        _ partition: Int32,
        of group: String = "g",
        times: Int64,
        at address: SocketAddress,
        on loop: EventLoop
    ) async throws -> Int64 {
        let client = try await TestClient.open(address, on: loop)
        defer { client.socket.close() }
        var last: Int64 = -1
        for offset in 0..<times {
            let response = try await client.call(
                request(partition, offset, of: group, note: 10),
                version: 6
            )
            guard response.topics.first?.partitions.first?.errorCode == 0 else { continue }
            last = offset
        }
        return last
    }

    @Test(arguments: 1...sized(1, full: 5) as ClosedRange<UInt64>)
    func `the log of groups is cut while commits go on, and none of them is undone`(
        seed: UInt64
    ) throws {
        let cluster = try NodeCluster(1, seed: seed, groupSnapshotRecords: 20)
        let places = 0..<40 as Range<Int32>
        try cluster.createTopic("t", on: places.map { _ in [1] })
        try Self.findCoordinator(cluster)
        let machine = cluster.machine(1)
        let address = machine.address
        // Each is committed once more often than the one before, so that some commit is the last of
        // its partition whenever a snapshot is written.
        let last = try cluster.perform { loop in
            try await withThrowingTaskGroup(of: Int64.self) { tasks in
                for partition in places {
                    tasks.addTask(executorPreference: loop) {
                        let times = Int64(partition + 1)
                        return try await Self.commit(partition, times: times, at: address, on: loop)
                    }
                }
                return try await tasks.reduce(into: [Int64]()) { $0.append($1) }
            }
        }
        expectEqual(last.sorted(), places.map { Int64($0) })
        // Of 820 records.
        expectTrue(try Self.logStart(in: cluster) > 400)
        machine.kill()
        machine.start()
        try machine.waitReady()
        try cluster.eventually("offsets are read again") {
            (try? Self.committed(0, in: cluster)) == 0
        }
        for partition in places {
            try expectEqual(Self.committed(partition, in: cluster), Int64(partition))
        }
    }

    @Test(arguments: 1...sized(2, full: 5) as ClosedRange<UInt64>)
    func `a group whose first commit is under way when the log is to be cut is not lost`(
        seed: UInt64
    ) throws {
        let cluster = try NodeCluster(1, seed: seed, groupSnapshotRecords: 200)
        // So each commit is one record.
        try cluster.keepNothingForUndo()
        try cluster.createTopic("t", on: [[1]])
        try Self.findCoordinator(cluster)
        let machine = cluster.machine(1)
        let address = machine.address
        // With the next record the groups are to be written again.
        let before = try cluster.perform { loop in
            try await Self.commit(0, times: 199, at: address, on: loop)
        }
        expectEqual(before, 198)
        let home = OffsetsPartitioner.partition(of: "g", count: 2)
        let groups = (0..<80).map { "g\($0)" }.filter {
            OffsetsPartitioner.partition(of: $0, count: 2) == home
        }
        let first = try cluster.perform { loop in
            try await withThrowingTaskGroup(of: Int64.self) { tasks in
                for group in groups {
                    tasks.addTask(executorPreference: loop) {
                        try await Self.commit(0, of: group, times: 1, at: address, on: loop)
                    }
                }
                return try await tasks.reduce(into: [Int64]()) { $0.append($1) }
            }
        }
        expectEqual(first, groups.map { _ in 0 })
        try cluster.eventually("the log is cut") {
            ((try? Self.logStart(in: cluster)) ?? 0) > 0
        }
        try machine.stop()
        machine.start()
        try machine.waitReady()
        try cluster.eventually("offsets are read again") {
            (try? Self.committed(0, in: cluster)) == 198
        }
        let lost = try groups.filter { try Self.committed(0, of: $0, in: cluster) != 0 }
        expectEqual(lost, [])
    }

    @Test func `who follows the log of groups may be a little behind when it is cut`() throws {
        let cluster = try NodeCluster(1, seed: 2, groupSnapshotRecords: 200) {
            $0.groups.keptRecords = 150
        }
        // So each commit is one record.
        try cluster.keepNothingForUndo()
        try cluster.createTopic("t", on: [[1]])
        try Self.findCoordinator(cluster)
        let address = cluster.machine(1).address
        _ = try cluster.perform { loop in
            try await Self.commit(0, times: 250, at: address, on: loop)
        }
        try cluster.eventually("the log is cut") {
            ((try? Self.logStart(in: cluster)) ?? 0) > 0
        }
        #expect((50...60).contains(try Self.logStart(in: cluster)))
    }

    @Test func `what producers may send at most is no limit for groups`() throws {
        let cluster = try NodeCluster(
            1,
            seed: 1,
            brokerConfigs: ["message.max.bytes": "65536"],
            groupSnapshotRecords: 20
        )
        let places = 0..<40 as Range<Int32>
        try cluster.createTopic("t", on: places.map { _ in [1] })
        // All its offsets have more, and what deletes them.
        let group = String(repeating: "g", count: 2_000)
        try Self.findCoordinator(cluster, of: group)
        let address = cluster.machine(1).address
        let codes = try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            var codes: Set<Int16> = []
            for offset in 0..<9 as Range<Int64> {
                for partition in places {
                    let response = try await client.call(
                        Self.request(partition, offset, of: group, note: 0),
                        version: 6
                    )
                    codes.formUnion(response.topics.flatMap(\.partitions).map(\.errorCode))
                }
            }
            return codes
        }
        expectEqual(codes, [0])
        // With 40 offsets and as many saved ones, it was worth it after 320 of some 400 records.
        expectTrue(try Self.logStart(of: group, in: cluster) > 0)
        try expectEqual(Self.committed(0, of: group, in: cluster), 8)
        var request = DeleteGroupsRequest()
        request.groupsNames = [group]
        try expectEqual(cluster.ask(request, version: 1).results.map(\.errorCode), [0])
        try expectEqual(Self.committed(0, of: group, in: cluster), -1)
    }

    @Test(arguments: 1...sized(1, full: 3) as ClosedRange<UInt64>)
    func `an offset fetch right behind its commit returns the new offset`(
        seed: UInt64
    ) throws {
        let cluster = try NodeCluster(1, seed: seed)
        try cluster.createTopic("t", on: [[1]])
        try Self.findCoordinator(cluster)
        let address = cluster.machine(1).address
        let found = try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            var found: [Int64] = []
            for offset in 0..<10 as Range<Int64> {
                let commit = Self.request(0, offset, note: 0)
                try await client.send(TestClient.frame(commit, version: 6, correlationID: 1))
                try await client.send(
                    TestClient.frame(Self.question(0), version: 5, correlationID: 2)
                )
                _ = try await client.receive()
                var reader = ByteReader(try unwrap(try await client.receive()))
                let header = OffsetFetchRequest.apiKey.responseHeaderVersion(for: 5)
                _ = try ResponseHeader(from: &reader, version: header)
                let response = try OffsetFetchResponse(from: &reader, version: 5)
                found += response.topics.flatMap(\.partitions).map(\.committedOffset)
            }
            return found
        }
        expectEqual(found, Array(0..<10))
    }
}
