import Bytes
import KafkaProtocol
import LogStorage
import Platform
import TestSupport
import Testing

@testable import Partitions

struct FollowerCacheTests {
    @Test func `a follower keeps flushed batches only while consumers fetch from it`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        let nodes = [leader] + cluster.followers(of: leader)
        /// Which nodes have the new batch in memory after their flush.
        func produceAndFlush() throws -> [Bool] {
            let offset = try leader.produce(.of("record")).baseOffset
            try cluster.settle()
            return try nodes.map { node in
                try node.flush()
                return try unwrap(node.partition).log.isInMemory(offset)
            }
        }
        try expectEqual(produceAndFlush(), [true, false, false])
        let served = try nodes[1].read(from: 0)
        try unwrap(served.source).traffic.fetched(records: 1, bytes: served.records.count)
        try expectEqual(produceAndFlush(), [true, true, false])
        try expectEqual(produceAndFlush(), [true, false, false])
        try expectEqual(nodes[2].content(), leader.content())
    }
}
