import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import Partitions

/// What a standalone node's disk has to do for a thousand written partitions.
struct ManyPartitionsTests {
    private static let count = 1_000

    /// Writes one record to each partition, in one request.
    private func produce(_ cluster: NodeCluster, _ value: String) throws {
        var request = ProduceRequest(ByteSlice(value), to: "t", 0)
        request.topicData[0].partitionData = (0..<Self.count).map {
            ProduceRequest(ByteSlice(value), to: "t", Int32($0)).topicData[0].partitionData[0]
        }
        let responses = try cluster.ask(request, version: 9).responses.flatMap(\.partitionResponses)
        try #require(responses.map(\.errorCode) == Array(repeating: 0, count: Self.count))
    }

    @Test func `a round of flushes costs far less than a sync per partition`() throws {
        let cluster = try NodeCluster(1, seed: 1) {
            $0.cluster = nil
            $0.wal = WALConfiguration(
                directory: "/data/wal",
                fileBytes: 1 << 20,
                totalBytes: 16 << 20
            )
        }
        let machine = cluster.machine(1)
        try cluster.makeTopics(["t"], on: Array(repeating: [1], count: Self.count))
        _ = cluster.simulation.run(for: .seconds(2))
        // The first round also makes the directories.
        for value in ["first", "second"] {
            try produce(cluster, value)
            let before = machine.disk.syncs + machine.disk.directorySyncs
            try cluster.flush(machine)
            let syncs = machine.disk.syncs + machine.disk.directorySyncs - before
            #expect((1...Self.count / 50).contains(syncs), "\(syncs) syncs")
        }
        let shards = try unwrap(machine.node).admin.shards
        let flushed = try cluster.perform { _ in
            var count = 0
            for shard in shards {
                count += await shard.readEach { $0.log.flushedOffset }
                    .count { $0.key.topic == "t" && $0.value == Offset(2) }
            }
            return count
        }
        expectEqual(flushed, Self.count)
    }
}
