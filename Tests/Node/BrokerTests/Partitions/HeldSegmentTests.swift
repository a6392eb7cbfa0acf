import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// A segment with batches beyond its checkpoint is released, also when the disk fails.
struct HeldSegmentTests {
    /// Partition 0 has a megabyte in its only segment, and the others a small batch in memory.
    private static func makeCluster(partitions: Int) throws -> DirectWriteCluster {
        let cluster = try DirectWriteCluster(1, partitions: partitions) {
            $0.broker.options.retentionCheckMilliseconds = 1_000
        }
        try cluster.produce(20, bytes: 50_000)
        try cluster.nodes.flush(cluster[1])
        try cluster.produceToAll(batches: 1, bytes: 300)
        try cluster.produce()
        try #require(try cluster.read(on: cluster[1]) { $0.log.hasWrittenAhead } == true)
        // Enough for checkpoints, and too little for a flush that writes a batch.
        cluster[1].disk.capacity = cluster[1].disk.usedBytes + 400 << 10
        return cluster
    }

    private static func expectDeletionFreesSegment(_ cluster: DirectWriteCluster) throws {
        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = -1
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        topic.name = DirectWriteCluster.topic
        topic.partitions = [partition]
        var request = DeleteRecordsRequest()
        request.topics = [topic]
        request.timeoutMs = 10_000
        let response = try cluster.nodes.ask(request, version: 2)
        expectEqual(response.topics.first?.partitions.first?.errorCode, 0)
        try cluster.nodes.eventually("the segment is gone", seconds: 20) {
            cluster.segmentFiles(on: cluster[1]).isEmpty
        }
    }

    @Test func `deletion frees it after later batches found no space`() throws {
        let cluster = try Self.makeCluster(partitions: 1)
        cluster.awaitSpaceCheck()
        try cluster.produce(2)
        expectEqual(cluster.count(\.fallbacks, on: cluster[1]), 1)
        try Self.expectDeletionFreesSegment(cluster)
    }

    @Test func `deletion frees it while other partitions wait for space`() throws {
        let cluster = try Self.makeCluster(partitions: 5)
        let shards = try unwrap(cluster[1].node).admin.shards
        try cluster.nodes.perform { _ in
            for shard in shards {
                for index in Int32(1)..<5 {
                    let id = TopicPartition(topic: DirectWriteCluster.topic, partition: index)
                    if let other = await shard.partition(id) { await shard.requestFlush(other) }
                }
            }
        }
        try Self.expectDeletionFreesSegment(cluster)
    }

    @Test func `a directory that is deleted before its first checkpoint is written again`() throws {
        let cluster = try DirectWriteCluster(1)
        let machine = cluster[1]
        try cluster.produce(3)
        try machine.disk.removeTree("/data/topics/t-0")
        try cluster.nodes.flush(machine)
        machine.disk.cutPower()
        try cluster.restart(machine)
        try cluster.expectAllStored()
    }
}
