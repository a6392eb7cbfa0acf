import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import TestSupport
import Testing

@testable import NodeCore
@testable import Partitions

struct ReplicationTests {
    @Test func `what the leader acknowledges, every replica has byte for byte`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<20 {
            let result = try leader.produce(.of("record \(number)"))
            expectEqual(result.error, .none)
            expectEqual(result.baseOffset, Offset(Int64(number)))
        }
        try cluster.settle()
        let wanted = try leader.content()
        #expect(!wanted.isEmpty)
        for follower in cluster.followers(of: leader) {
            try expectEqual(follower.content(), wanted)
            expectEqual(follower.leaders.leader(of: PartitionCluster.group)?.id, leader.id)
        }
    }

    @Test func `a produce with acks=all fires the watches before it is acknowledged`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        try leader.produce(.of("first"))
        try cluster.settle()
        let (shard, partition) = (try unwrap(leader.shard), try unwrap(leader.partition))
        let (watch, changed) = (PartitionWatch(slot: 0, serial: 1), ChangedPartitions())
        let item = AppendItem(
            partition: cluster.partition,
            groupID: PartitionCluster.group,
            batch: .of("second")
        )
        let acknowledged = Box<(error: ErrorCode, fired: [PartitionWatch])>()
        shard.loop.execute {
            partition.fetches.add(watch, for: changed, after: partition.fetches.changeCount)
            // On the shard's own loop, a call reports in the step that acknowledges its batch.
            let call = AppendCall([item], from: shard.loop, to: shard)
            call.start(until: .committed, timeoutMilliseconds: 30_000) { call in
                var fired: [PartitionWatch] = []
                changed.take(into: &fired)
                acknowledged.value = (call.results[0].error, fired)
            }
        }
        cluster.run(60_000) { acknowledged.value != nil }
        let (error, fired) = try unwrap(acknowledged.value)
        expectEqual(error, .none)
        expectEqual(fired, [watch])
    }

    @Test func `the first replica of a new group is its first leader`() throws {
        for seed in 1...sized(2, full: 5) as ClosedRange<UInt64> {
            let cluster = try PartitionCluster(seed: seed)
            try expectEqual(cluster.leader().id, 1)
        }
    }

    @Test func `a follower refuses produces and names the leader`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        try leader.produce(.of("first"))
        try cluster.settle()
        let follower = try unwrap(cluster.followers(of: leader).first)
        let refused = try follower.produce(.of("second"))
        expectEqual(refused.error, .notLeaderOrFollower)
        expectEqual(refused.leader, KnownLeader(id: leader.id, epoch: leader.epoch ?? -1))
    }

    @Test(arguments: sized([1, 2], full: [1, 2, 3, 4]) as [UInt64])
    func `a leader that dies loses nothing that was acknowledged`(seed: UInt64) throws {
        let cluster = try PartitionCluster(seed: seed)
        var acknowledged: [Offset: String] = [:]
        for round in 0..<3 {
            let leader = try cluster.leader()
            for number in 0..<10 {
                let text = "round \(round) record \(number)"
                let result = try leader.produce(.of(text))
                guard result.error == .none else { continue }
                expectNil(acknowledged.updateValue(text, forKey: result.baseOffset))
            }
            let lost = (0..<5).map { leader.beginProduce(.of("under way \(round) \($0)")) }
            cluster.run(Int64(seed % 2))
            if round == 1 { leader.kill() } else { leader.cutPower() }
            let next = try cluster.leader()
            #expect(next !== leader)
            expectTrue(lost.allSatisfy { $0.value == nil || $0.value?.error == ErrorCode.none })
            try leader.start()
        }
        try cluster.settle()
        let leader = try cluster.leader()
        let content = try leader.content()
        var rest = ByteSlice(content)
        var expected: Offset = 0
        while !rest.isEmpty {
            let length = Int(rest.loadBigEndian(at: 8) as Int32) + 12
            let batch = RecordBatch(committed: rest.prefix(length))
            expectEqual(batch.baseOffset, expected)
            expected = batch.nextOffset
            let value = try batch.records().first?.value
            if let text = acknowledged.removeValue(forKey: batch.baseOffset) {
                expectEqual(value, ByteSlice(text))
            }
            rest = rest.dropFirst(length)
        }
        #expect(acknowledged.isEmpty)
        for follower in cluster.followers(of: leader) {
            try expectEqual(follower.content(), content)
        }
    }

    @Test func `a batch the old leader left behind is not appended again`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<3 as Range<Int32> {
            try expectEqual(
                leader.produce(.of("\(number)", producer: 5, sequence: number)).error,
                .none
            )
        }
        // The followers get the batch, but the leader never gets their responses.
        cluster.wire.passes = { message in
            if case .appendResponse = message.message.body { return false }
            return true
        }
        let response = leader.beginProduce(.of("3", producer: 5, sequence: 3))
        cluster.run(20)
        expectNil(response.value)
        leader.cutPower()
        cluster.wire.passes = nil
        let next = try cluster.leader()
        let again = try next.produce(.of("3", producer: 5, sequence: 3))
        expectEqual(again.error, .none)
        expectEqual(again.baseOffset, 3)
        expectEqual(next.logEnd, 4)
        try expectEqual(next.produce(.of("4", producer: 5, sequence: 4)).baseOffset, 4)
        try expectEqual(
            next.produce(.of("6", producer: 5, sequence: 6)).error,
            .outOfOrderSequenceNumber
        )
    }

    @Test func `a deposed leader responds to waiting produces, and forgets what it numbered`()
        throws
    {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        try expectEqual(leader.produce(.of("0", producer: 5, sequence: 0)).error, .none)
        cluster.wire.isolate(leader.replicaID, from: cluster.ids)
        let lost = leader.beginProduce(.of("lost", producer: 5, sequence: 1))
        let written = leader.beginProduce(
            .of("lost too", producer: 5, sequence: 2),
            until: .written
        )
        let next = try cluster.leader(besides: leader)
        try expectEqual(next.produce(.of("1", producer: 5, sequence: 1)).baseOffset, 1)
        cluster.run(5_000) { lost.value != nil }
        expectEqual(lost.value?.error, .notLeaderOrFollower)
        // What one disk has was asked for, and is lost as was agreed.
        expectEqual(written.value?.error, ErrorCode.none)
        cluster.wire.heal()
        try cluster.settle()
        try expectEqual(leader.content(), next.content())
        expectEqual(leader.logEnd, 2)
        let id = cluster.partition
        let successor = leader.replicaID
        try next.on { try await $0.partition(id)?.replica.transferLeadership(to: successor) }
        cluster.run(10_000) { leader.epoch != nil }
        try expectEqual(leader.produce(.of("2", producer: 5, sequence: 2)).baseOffset, 2)
    }

    @Test func `while leadership is handed over, no batch of a producer is out of order`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        try expectEqual(leader.produce(.of("0", producer: 5, sequence: 0)).error, .none)
        let successor = try unwrap(cluster.followers(of: leader).first)
        cluster.wire.passes = { [to = successor.replicaID] message in message.message.to != to }
        let (id, target) = (cluster.partition, successor.replicaID)
        try leader.on { try await $0.partition(id)?.replica.transferLeadership(to: target) }
        for sequence in 1...3 as ClosedRange<Int32> {
            let response = try leader.produce(.of("x", producer: 5, sequence: sequence))
            expectEqual(response.error, .notLeaderOrFollower, "sequence \(sequence)")
        }
        cluster.wire.passes = nil
        // It succeeds or is given up.
        cluster.run(5_000)
        let next = try cluster.leader()
        try expectEqual(next.produce(.of("1", producer: 5, sequence: 1)).baseOffset, 1)
    }

    @Test func `acks of the leader alone do not wait for the others`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        cluster.wire.passes = { message in
            if case .appendResponse = message.message.body { return false }
            return true
        }
        let all = leader.beginProduce(.of("all"))
        let own = leader.beginProduce(.of("own"), until: .written)
        cluster.run(100) { own.value != nil }
        expectEqual(own.value?.error, ErrorCode.none)
        expectNil(all.value)
        cluster.wire.passes = nil
        cluster.run(5_000) { all.value != nil }
        expectEqual(all.value?.error, ErrorCode.none)
    }

    @Test func `deleted records are gone on every replica`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<10 { try leader.produce(.of("\(number)")) }
        let id = cluster.partition
        let done = try leader.on {
            await $0.deleteRecords(of: id, group: PartitionCluster.group, before: 6)
        }
        expectEqual(done.error, .none)
        expectEqual(done.lowWatermark, 6)
        cluster.run(5_000) {
            cluster.nodes.allSatisfy { $0.partition?.log.logStartOffset.rawValue == 6 }
        }
        expectEqual(cluster.nodes.map { $0.partition?.log.logStartOffset.rawValue }, [6, 6, 6])
    }

    @Test func `when all records are too old, none is left anywhere, and offsets go on`() throws {
        let cluster = try PartitionCluster(configs: ["retention.ms": "1"])
        let leader = try cluster.leader()
        var next: Offset = 0
        for count in [10, 1] {
            for _ in 0..<count {
                try expectEqual(leader.produce(.of("\(next)")).baseOffset, next)
                next += 1
            }
            let isGone = cluster.run(10_000) {
                cluster.nodes.allSatisfy { node in
                    guard let log = node.partition?.log else { return false }
                    return log.logStartOffset == next && log.unflushedBytes == 0
                }
            }
            expectTrue(isGone)
        }
        let id = cluster.partition
        for query in [.earliest, .latest] as [OffsetQuery] {
            let found = try leader.on {
                await $0.offset(
                    of: id,
                    group: PartitionCluster.group,
                    query,
                    clientEpoch: -1
                )
            }
            expectEqual(found.error, .none)
            expectEqual(found.offset, 11)
        }
        for node in cluster.nodes { node.cutPower() }
        for node in cluster.nodes {
            try node.start()
            expectEqual(node.partition?.log.logStartOffset.rawValue, 11)
        }
        try expectEqual(cluster.leader().produce(.of("11")).baseOffset, 11)
    }

    @Test func `a consumer may read from a follower what that has`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<3 { try leader.produce(.of("\(number)")) }
        try cluster.settle()
        let follower = try unwrap(cluster.followers(of: leader).first)
        let epoch = try unwrap(leader.epoch)
        func read(
            _ offset: Offset,
            epoch: LeaderEpoch,
            mayFollow: Bool = true
        ) throws -> ReadOutcome {
            try follower.read(from: offset, epoch: epoch, mayFollow: mayFollow)
        }
        let found = try read(1, epoch: epoch)
        expectEqual(found.error, .none)
        expectEqual(found.highWatermark, 3)
        #expect(!found.records.isEmpty)
        try expectEqual(read(3, epoch: epoch).error, .none)
        try expectEqual(read(4, epoch: epoch).error, .offsetNotAvailable)
        try expectEqual(read(1, epoch: LeaderEpoch(epoch.rawValue - 1)).error, .fencedLeaderEpoch)
        try expectEqual(read(1, epoch: LeaderEpoch(epoch.rawValue + 1)).error, .unknownLeaderEpoch)
        let refused = try read(1, epoch: epoch, mayFollow: false)
        expectEqual(refused.error, .notLeaderOrFollower)
        expectEqual(refused.leader, KnownLeader(id: leader.id, epoch: epoch))
    }

    @Test func `a consumer is not sent where nobody is, nor for an offset that is out of range`()
        throws
    {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<10 { try leader.produce(.of("\(number)")) }
        try cluster.settle()
        let id = cluster.partition
        _ = try leader.on {
            await $0.deleteRecords(of: id, group: PartitionCluster.group, before: 5)
        }
        // Long enough for the group to quiesce.
        cluster.run(5_000)
        let near = try unwrap(cluster.followers(of: leader).first)
        func read(_ offset: Offset) throws -> ReadOutcome {
            try leader.read(from: offset, nearNodes: [near.id])
        }
        try expectEqual(read(5).preferredReplica, near.id)
        try expectEqual(read(2).error, .offsetOutOfRange)
        try expectEqual(read(200).error, .offsetOutOfRange)
        near.kill()
        cluster.run(5_000)
        try expectEqual(read(5).records.isEmpty, false)
    }

    @Test func `a read that retention overtakes is out of range, and the leader stays`() throws {
        let cluster = try PartitionCluster()
        let leader = try cluster.leader()
        for number in 0..<10 { try leader.produce(.of("\(number)")) }
        try cluster.settle()
        let id = cluster.partition
        let error = FileError(.notFound, operation: "open", path: "00000000000000000000.log")
        let code = try leader.on { shard in
            _ = await shard.deleteRecords(of: id, group: PartitionCluster.group, before: 5)
            return await shard.refusal(of: id, from: Offset(2), error)
        }
        expectEqual(code, .offsetOutOfRange)
        cluster.run(2_000)
        expectTrue(try cluster.leader() === leader)
    }

    @Test func `a replica that does not know a command stops there, and its node goes on`() throws {
        let cluster = try PartitionCluster(1)
        let only = try cluster.leader()
        try only.produce(.of("before"))
        let id = cluster.partition
        let command = RaftPayload(copying: [2, 0, 0, 0, 0, 0, 0, 0, 1])
        #expect(throws: RaftError.outcomeUnknown) {
            try only.on { try await $0.propose(command, to: id) }
        }
        expectEqual(only.partition?.hasFailed, true)
        expectEqual(only.logEnd, 1)
        expectTrue(try only.produce(.of("after")).error != .none)
    }

    @Test func `retention that comes during a flush is made up for after it`() throws {
        let cluster = try PartitionCluster(1, configs: ["retention.ms": "300"])
        let only = try cluster.leader()
        for number in 0..<10 { try only.produce(.of("\(number)")) }
        try only.flush()
        cluster.run(400)
        try #require(only.partition?.log.logStartOffset == .zero)
        try only.produce(.of("new"))
        let id = cluster.partition
        let start = try only.on { await $0.flushWhileRetaining(id) }
        expectEqual(start, 11)
    }

    @Test func `a stop without time leaves what it does not write to the log`() throws {
        let cluster = try PartitionCluster(1)
        let only = try cluster.leader()
        for number in 0..<10 { try only.produce(.of("\(number)")) }
        let content = try only.content()
        try only.on { await $0.flushAll(within: 0) }
        #expect(only.partition?.log.unflushedBytes ?? 0 > 0)
        only.cutPower()
        try only.start()
        try expectEqual(cluster.leader().content(), content)
        try only.on { await $0.flushAll(within: .seconds(1)) }
        expectEqual(only.partition?.log.unflushedBytes, 0)
    }
}

extension PartitionShard {
    func propose(_ payload: RaftPayload, to id: TopicPartition) async throws {
        _ = try await partition(id)?.replica.proposeAndWait(payload)
    }

    /// Where the log begins after a flush, while which retention was looked at.
    fileprivate func flushWhileRetaining(_ id: TopicPartition) async -> Int64? {
        guard let partition = partition(id) else { return nil }
        flusher.requestFlush(partition)
        loop.execute {
            self.assumeIsolated {
                _ = partition.log.applyRetention(now: ClusterTime($0.loop.clock.wallMilliseconds))
            }
        }
        await flusher.flushAndWait(partition)
        await loop.sleep(nanoseconds: .milliseconds(10))
        return partition.log.logStartOffset.rawValue
    }

    fileprivate func refusal(
        of id: TopicPartition,
        from offset: Offset,
        _ error: FileError
    ) -> ErrorCode? {
        partition(id).map { reader.cannotRead($0, from: offset, error) }
    }
}
