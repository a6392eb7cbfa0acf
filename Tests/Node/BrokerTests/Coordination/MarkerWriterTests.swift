import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import Coordination
@testable import NodeCore
@testable import Partitions

/// Markers from node 1 to the leaders of partitions, and from an operator.
struct MarkerWriterTests {
    private typealias World = ScriptedCoordinator
    private static let written = ErrorCode.none

    @Test func `a marker reaches every leader, whatever the topic asks of records`() throws {
        let world = try World(on: [[1, 2], [2, 3], [3, 1], [2, 3]]) {
            $0.broker.brokerConfigs = ["compression.type": "gzip"]
        }
        let leaders: [NodeID] = [1, 2, 3, 2]
        for (index, node) in leaders.enumerated() {
            let request = World.request(partitions: [Int32(index)])
            try expectEqual(world.produce(request, node: node), [.appended(0)])
        }
        expectTrue(try world.write(to: [0, 1, 2, 3, 3]).allSatisfy { $0 == Self.written })
        for (index, node) in leaders.enumerated() {
            try expectEqual(world.offsets(of: Int32(index), node: node), [2, 2])
        }
    }

    // KAFKA-19999
    @Test(arguments: [false, true])
    func `a marker sent again succeeds, also after a failover`(bumpsEpoch: Bool) throws {
        let world = try World()
        try expectEqual(world.produce(World.request()), [.appended(0)])
        let epoch: Int16 = bumpsEpoch ? 1 : 0
        for _ in 0..<2 {
            try expectEqual(
                world.write(World.marker(epoch: epoch), bumpsEpoch: bumpsEpoch),
                [
                    Self.written
                ]
            )
        }
        world.cluster.machine(2).kill()
        let resumed = World.marker(epoch: epoch, coordinatorEpoch: 2)
        try expectEqual(world.write(resumed, bumpsEpoch: bumpsEpoch), [.requestTimedOut])
        try world.cluster.eventually("another node leads") {
            [1, 3].contains(world.cluster.machine(1).partition("t")?.leadership.leader ?? -1)
        }
        try expectEqual(world.write(resumed, bumpsEpoch: bumpsEpoch), [Self.written])
        try expectEqual(world.write(World.marker(epoch: epoch)), [.transactionCoordinatorFenced])
    }

    // KAFKA-5202
    @Test func `a partition counts as deleted only when the current metadata says so`() throws {
        let world = try World()
        try expectEqual(world.produce(World.request()), [.appended(0)])
        try world.cluster.deleteTopic("t")
        try expectEqual(world.write(), [.unknownTopicOrPartition])
        world.cluster.cutOff(1)
        try expectEqual(world.write(), [.notLeaderOrFollower])
    }

    @Test func `a marker that was delayed into another leader epoch is refused`() throws {
        let world = try World()
        try expectEqual(world.produce(World.request()), [.appended(0)])
        let partition = try unwrap(world.cluster.machine(2).partition("t"))
        let reference = PartitionReference(
            TopicPartition(topic: "t", partition: 0),
            groupID: partition.groupID
        )
        let request = MarkerRequest(
            marker: World.marker(),
            bumpsEpoch: false,
            partitions: [
                .init(
                    partition: reference,
                    leaderEpoch: LeaderEpoch(partition.leadership.epoch.rawValue - 1)
                )
            ]
        )
        let appender = MarkerAppender(
            shards: try unwrap(world.cluster.machine(2).node).admin.shards
        )
        let errors = try world.cluster.perform { _ in await appender.append([request]) }
        expectEqual(errors, [.notLeaderOrFollower])
        try expectEqual(world.offsets(), [0, 1])
    }

    @Test func `more markers at once than a node serves calls are all written`() throws {
        let world = try World()
        let writer = try world.writer(on: 1)
        let id = TopicPartition(topic: "t", partition: 0)
        let written = try world.cluster.perform { _ in
            await withTaskGroup(of: Bool.self) { group in
                for producer in 0..<400 as Range<Int64> {
                    group.addTask {
                        await writer.write(World.marker(producer: producer), to: [id])[id]
                            == Self.written
                    }
                }
                var count = 0
                for await isWritten in group where isWritten { count += 1 }
                return count
            }
        }
        expectEqual(written, 400)
        try expectEqual(world.offsets(), [400, 400])
    }

    @Test func `a marker is written while produces wait at the WAL's limit`() throws {
        let world = try World(on: [[1]], nodes: 1) {
            $0.cluster = nil
            $0.broker.directWrites = .never
        }
        try expectEqual(world.produce(World.request(), node: 1), [.appended(0)])
        let machine = world.cluster.machine(1)
        let wal = try unwrap(machine.node).admin.shards[0].dataDisk.wal
        try unwrap(machine.platform).holdUp(workers: "segments", for: .seconds(60))
        let filler = ProduceRequest(ByteSlice([UInt8](repeating: 7, count: 32 << 10)), to: "t", 0)
        // One at a time: a burst that passes the gate within one sync takes the WAL over its limit.
        for _ in 0..<100 { _ = world.start([filler], version: 9, node: 1) }
        try world.cluster.eventually("the WAL is at its limit", seconds: 40) {
            wal.pressure == .walAtLimit
        }
        try expectEqual(world.write(), [Self.written])
        expectEqual(wal.pressure, .walAtLimit)
        let offsets = try world.offsets(node: 1)
        expectEqual(offsets[0], offsets[1])
    }

    private static func abort(
        in world: World,
        node: NodeID = 2,
        topic name: String = "t",
        producer: Int64 = 7,
        epoch: Int16 = 1,
        transactionVersion: Int8 = 0
    ) throws -> ErrorCode? {
        var topic = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
        (topic.name, topic.partitionIndexes) = (name, [0])
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        (marker.producerId, marker.producerEpoch, marker.topics) = (producer, epoch, [topic])
        marker.transactionVersion = transactionVersion
        var request = WriteTxnMarkersRequest()
        request.markers = [marker]
        let response = try world.cluster.ask(request, version: 2, of: world.cluster.machine(node))
        try #require(response.markers.map(\.producerId) == [producer])
        try #require(response.markers[0].topics.map(\.name) == [name])
        return response.markers[0].topics[0].partitions.first.flatMap {
            ErrorCode(rawValue: $0.errorCode)
        }
    }

    @Test func `an operator aborts a hanging transaction at the partition's leader`() throws {
        let world = try World()
        try world.cluster.createTopic("__transaction_state", on: [[2]])
        try expectEqual(world.produce(World.request(epoch: 1)), [.appended(0)])
        try expectEqual(Self.abort(in: world, node: 3), .notLeaderOrFollower)
        try expectEqual(Self.abort(in: world, topic: "other"), .unknownTopicOrPartition)
        try expectEqual(Self.abort(in: world, topic: "__transaction_state"), .invalidTopicException)
        try expectEqual(Self.abort(in: world, producer: -1), .invalidRequest)
        try expectEqual(Self.abort(in: world, epoch: 0), .invalidProducerEpoch)
        try expectEqual(Self.abort(in: world, transactionVersion: 2), .invalidProducerEpoch)
        try expectEqual(world.offsets(), [0, 1])
        try expectEqual(Self.abort(in: world), Self.written)
        try expectEqual(world.offsets(), [2, 2])

        let held = try World { $0.broker.maxFeatureLevel = .initial }
        try expectEqual(Self.abort(in: held), .unsupportedForMessageFormat)
        try expectEqual(held.offsets(), [0, 0])
    }

    @Test func `a node call that is cut short or changed is refused or read as sent`() throws {
        let reference = PartitionReference(TopicPartition(topic: "té", partition: 3), groupID: 9)
        try Self.checkCoding(
            MarkerRequest(
                marker: World.marker(),
                bumpsEpoch: true,
                partitions: [.init(partition: reference, leaderEpoch: 5)]
            )
        )
        try Self.checkCoding(
            VerificationRequest(
                transaction: TransactionContext(id: "id", addsPartition: true),
                producer: ProducerIdentity(id: 7, epoch: 2),
                partitions: [reference, reference]
            )
        )
    }

    private static func checkCoding<Request: PartitionsRequest & Equatable>(
        _ request: Request
    ) throws {
        let bytes = Request.call.request.encode([request])
        let two = Request.call.request.encode([request, request])
        try expectEqual(Request.call.request.decode(two), [request, request])
        for index in 1..<bytes.count {
            expectNil((try? Request.call.request.decode(bytes.prefix(index))))
            var changed = bytes.array
            changed[index] ^= 0xFF
            guard let read = try? Request.call.request.decode(ByteSlice(changed))
            else { continue }
            expectEqual(Request.call.request.encode(read).array, changed)
        }
    }
}
