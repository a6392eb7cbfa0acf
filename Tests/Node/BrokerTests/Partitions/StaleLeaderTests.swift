import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Partitions

/// What a node says that led and does not know yet that another does.
struct StaleLeaderTests {
    @Test func `who hands its leadership over sends nobody back to itself`() throws {
        let cluster = try NodeCluster(seed: 21)
        try cluster.createTopic("t", on: [[1, 2, 3]])
        let leader = cluster.machine(1)
        try cluster.eventually("it leads") { leader.partition("t")?.leadership.leader == 1 }
        // The transfer's target receives nothing from the leader.
        cluster.simulation.network.partition("node1", "node2")
        let shards = try unwrap(leader.node).admin.shards
        let response = try cluster.perform { loop in
            for shard in shards {
                _ = await shard.readEach { partition in
                    guard partition.id.topic == "t" else { return }
                    try? partition.replica.transferLeadership(to: ReplicaID(2))
                }
            }
            let client = try await TestClient.open(leader.address, on: loop)
            defer { client.socket.close() }
            return try await client.call(ProduceRequest(ByteSlice("x"), to: "t", 0), version: 10)
        }
        let found = try unwrap(response.responses.first?.partitionResponses.first)
        expectEqual(found.errorCode, ErrorCode.notLeaderOrFollower.rawValue)
        expectTrue(found.currentLeader.leaderId == -1)
        expectTrue(response.nodeEndpoints.isEmpty)
    }

    @Test func `one that is cut off does not name a log start that another may have moved`() throws
    {
        let cluster = try PartitionCluster(seed: 1)
        let leader = try cluster.leader()
        func earliest() throws -> ErrorCode {
            try leader.on { shard in
                await shard.offset(
                    of: PartitionCluster.topic,
                    group: PartitionCluster.group,
                    .earliest,
                    clientEpoch: -1
                ).error
            }
        }
        try expectEqual(leader.produce(.of("0")).baseOffset, 0)
        try expectEqual(earliest(), .none)
        cluster.wire.isolate(leader.replicaID, from: cluster.ids)
        try expectEqual(earliest(), .notLeaderOrFollower)
    }

    @Test(arguments: 1...sized(3, full: 8) as ClosedRange<UInt64>)
    func `one that is cut off does not call an offset out of range`(seed: UInt64) throws {
        let cluster = try PartitionCluster(seed: seed)
        let leader = try cluster.leader()
        try expectEqual(leader.produce(.of("0")).baseOffset, 0)
        try cluster.settle()
        cluster.wire.isolate(leader.replicaID, from: cluster.ids)
        let epoch = try unwrap(leader.epoch)
        let end = try leader.on { shard in
            await shard.endOffset(
                of: PartitionCluster.topic,
                group: PartitionCluster.group,
                epoch: epoch,
                clientEpoch: epoch
            )
        }
        expectEqual(end.error, .notLeaderOrFollower, "nor where an epoch ends")
        // Others may lead by now; this one believes that it does.
        let outcome = try leader.read(from: 2, mayFollow: false)
        expectEqual(outcome.error, .notLeaderOrFollower)
        let next = try cluster.leader(besides: leader)
        try expectEqual(next.produce(.of("1")).baseOffset, 1)
        cluster.wire.heal()
        try cluster.settle()
        let current = try cluster.leader()
        try expectEqual(current.read(from: 2, mayFollow: false).error, .none)
        try expectEqual(current.read(from: 3, mayFollow: false).error, .offsetOutOfRange)
    }
}

struct DiskFullStepDownTests {
    @Test func `a group is tried again later each time, and at once after space was freed`() {
        var stepDown = DiskFullStepDown()
        let tried = (0..<100).filter { stepDown.isDue(7, at: $0) }
        expectEqual(tried, [0, 10, 30, 70])
        let other = stepDown.isDue(8, at: 100)
        expectTrue(other)
        stepDown.end()
        let again = stepDown.isDue(7, at: 101)
        expectTrue(again)
    }

    /// Its WAL has free space in the existing files, so that it keeps up as a follower.
    @Test func `the preferred leader is given nothing while its disk is full`() throws {
        let cluster = try NodeCluster(seed: 12)
        try cluster.createTopic("orders", on: [[1, 2, 3]])
        let preferred = cluster.machine(1)
        let leader = { preferred.partition("orders")?.leadership.leader }
        try cluster.eventually("it leads", seconds: 20) { leader() == 1 }
        preferred.disk.failure = { operation, path in
            operation == .write && path.hasPrefix("/data/topics/") ? .noSpace : nil
        }
        // Until the log wants its files back.
        let large = ByteSlice([UInt8](repeating: 7, count: 64 << 10))
        var isRefused = false
        for _ in 0..<100 where !isRefused {
            let request = ProduceRequest(large, to: "orders", 0)
            let response = try cluster.ask(request, version: 9, of: preferred)
            isRefused = response.responses.first?.partitionResponses.first?.errorCode != 0
        }
        try #require(isRefused)
        let load = NodeLoad(cluster, "orders", pause: .seconds(1))
        var (count, silence, longest) = (0, 0, 0)
        for _ in 0..<sized(900, full: 3_000) {
            _ = cluster.simulation.run(for: .milliseconds(100))
            silence = load.acknowledged.count > count ? 0 : silence + 1
            count = load.acknowledged.count
            longest = max(longest, silence)
        }
        #expect(longest < 50, "nothing was acknowledged for \(longest / 10) s")
        #expect(leader() != 1)
        preferred.disk.failure = nil
        try cluster.eventually("it leads again") { leader() == 1 }
        try load.finish()
    }
}
