import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import NodeCore
@testable import Partitions

/// Checks and what depends on them, while other work runs at every `await`.
struct PartitionWaitTests {
    private let cluster: PartitionCluster

    init() throws {
        try #require(Scheduling(seed: 1) == .interleaving)
        cluster = try PartitionCluster(seed: 1)
    }

    @Test func `of the appends that expect one end offset, only the first is taken`() throws {
        let (leader, id) = (try cluster.leader(), cluster.partition)
        try leader.produce(.of("before"))
        let results = try leader.on { shard in
            let tasks = (0..<3).map { number in
                Task(executorPreference: shard.loop) {
                    await shard.appendSchemas(.of("schema \(number)"), to: id, at: 1)
                }
            }
            var results: [Offset?] = []
            for task in tasks { results.append(await task.value) }
            return results
        }
        expectEqual(results, [1, nil, nil])
        expectEqual(leader.partition?.nextOffset, 2)
    }

    @Test func `a proposal ends although its replica stops before the wait begins`() throws {
        let id = cluster.partition
        expectTrue(try cluster.leader().on { await $0.proposeWhileStopping(id) } != nil)
    }
}

extension PartitionShard {
    fileprivate func appendSchemas(
        _ batch: RecordBatch,
        to id: TopicPartition,
        at end: Offset
    ) async -> Offset? {
        guard let partition = partition(id) else { return nil }
        return await appendSchemas(batch, to: partition, at: end, timeoutMilliseconds: 5_000)?
            .baseOffset
    }

    fileprivate func proposeWhileStopping(_ id: TopicPartition) async -> RaftError? {
        guard let replica = partition(id)?.replica else { return nil }
        loop.execute { self.onLoop { $0.abandon(PartitionCluster.group) } }
        do {
            _ = try await replica.proposeAndWait(.empty)
            return nil
        } catch {
            return error
        }
    }
}
