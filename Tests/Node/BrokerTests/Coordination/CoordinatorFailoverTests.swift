import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Coordination
@testable import Partitions

struct CoordinatorFailoverTests {
    private static let offsets = TopicPartition(topic: "__consumer_offsets", partition: 0)

    private static func request(
        _ node: PartitionNode,
        _ body: @escaping @Sendable (GroupCoordinatorShard, ReplyToken, Uptime) -> GroupEffects
    ) throws -> GroupReply? {
        let coordinators = try unwrap(node.coordinators)
        return try node.on { _ in await coordinators.request(partition: 0, body) }
    }

    private static func joinRequest(
        _ member: String,
        session: Int32,
        rebalance: Int32
    ) -> JoinGroupRequest {
        var request = JoinGroupRequest()
        request.groupId = "g"
        request.memberId = member
        request.sessionTimeoutMs = session
        request.rebalanceTimeoutMs = rebalance
        request.protocolType = "consumer"
        var offered = JoinGroupRequest.JoinGroupRequestProtocol()
        offered.name = "range"
        request.protocols = [offered]
        return request
    }

    private static func join(_ node: PartitionNode, member: String) throws -> JoinGroupResponse {
        let request = Self.joinRequest(member, session: 10_000, rebalance: 10_000)
        let client = GroupClient(clientID: "c", host: "/h", version: 5)
        let reply = try Self.request(node) { coordinator, token, now in
            coordinator.join(request, client, token: token, now: now)
        }
        guard case .join(let response) = reply else {
            throw PartitionClusterError.unreadable(.none, 0)
        }
        return response
    }

    private static func heartbeat(
        _ node: PartitionNode,
        _ member: String,
        _ generation: Int32
    ) throws -> Int16? {
        var asked = HeartbeatRequest()
        asked.groupId = "g"
        asked.memberId = member
        asked.generationId = generation
        let request = asked
        let reply = try Self.request(node) { coordinator, token, now in
            coordinator.heartbeat(request, token: token, now: now)
        }
        if case .heartbeat(let response) = reply { return response.errorCode }
        return nil
    }

    private static func commit(
        _ node: PartitionNode,
        _ member: String,
        _ generation: Int32,
        offset: Int64
    ) throws -> Int16? {
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        partition.committedOffset = offset
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = "orders"
        topic.partitions = [partition]
        var asked = OffsetCommitRequest()
        asked.groupId = "g"
        asked.memberId = member
        asked.generationIdOrMemberEpoch = generation
        asked.topics = [topic]
        let request = asked
        let reply = try Self.request(node) { coordinator, token, now in
            coordinator.commitOffsets(request, refused: [:], token: token, now: now)
        }
        guard case .offsetCommit(let response) = reply else { return nil }
        return response.topics.first?.partitions.first?.errorCode
    }

    private static func committed(_ node: PartitionNode) throws -> Int64? {
        let coordinators = try unwrap(node.coordinators)
        return try node.on { _ in
            await coordinators.read(partition: 0) { coordinator in
                coordinator.committedOffset(group: "g", topic: "orders", partition: 0)?.offset
                    .rawValue
            } ?? nil
        }
    }

    /// A group of one member, stable.
    private static func form(on leader: PartitionNode) throws -> (member: String, generation: Int32)
    {
        let refused = try join(leader, member: "")
        expectEqual(refused.errorCode, ErrorCode.memberIdRequired.rawValue)
        let joined = try join(leader, member: refused.memberId)
        expectEqual(joined.errorCode, 0)
        var asked = SyncGroupRequest()
        asked.groupId = "g"
        asked.memberId = joined.memberId
        asked.generationId = joined.generationId
        var assignment = SyncGroupRequest.SyncGroupRequestAssignment()
        assignment.memberId = joined.memberId
        assignment.assignment = ByteSlice("all")
        asked.assignments = [assignment]
        let request = asked
        let reply = try Self.request(leader) { coordinator, token, now in
            coordinator.sync(request, token: token, now: now)
        }
        guard case .sync(let response) = reply else {
            throw PartitionClusterError.unreadable(.none, 0)
        }
        expectEqual(response.errorCode, 0)
        return (joined.memberId, joined.generationId)
    }

    @Test(arguments: sized([1], full: [1, 2, 3]) as [UInt64])
    func `a group goes on with another coordinator`(seed: UInt64) throws {
        let cluster = try PartitionCluster(seed: seed, partition: Self.offsets)
        let leader = try cluster.leader()
        let (member, generation) = try Self.form(on: leader)
        try expectEqual(Self.commit(leader, member, generation, offset: 41), 0)
        let follower = try unwrap(cluster.followers(of: leader).first)
        try expectNil(Self.heartbeat(follower, member, generation))
        let coordinators = try unwrap(follower.coordinators)
        let refusal = try follower.on { _ in await coordinators.refusal(partition: 0) }
        expectEqual(refusal, .notCoordinator)
        leader.cutPower()
        let next = try cluster.leader()
        try expectEqual(Self.heartbeat(next, member, generation), 0)
        try expectEqual(Self.committed(next), 41)
        try expectEqual(Self.commit(next, member, generation, offset: 42), 0)
        // Its session began anew, and ends.
        cluster.run(15_000)
        try expectEqual(
            Self.heartbeat(next, member, generation),
            ErrorCode.unknownMemberId.rawValue
        )
        try expectEqual(Self.committed(next), 42)
    }

    @Test(arguments: 1...sized(3, full: 8) as ClosedRange<UInt64>)
    func `what is committed while a coordinator reads its segments is not missed`(
        seed: UInt64
    ) throws {
        let cluster = try PartitionCluster(seed: seed, partition: Self.offsets)
        let leader = try cluster.leader()
        let (member, generation) = try Self.form(on: leader)
        for offset in 0..<20 as Range<Int64> {
            try expectEqual(Self.commit(leader, member, generation, offset: offset), 0)
        }
        try cluster.settle()
        let follower = try unwrap(cluster.followers(of: leader).first)
        try follower.flush()
        follower.cutPower()
        try expectEqual(Self.commit(leader, member, generation, offset: 41), 0)
        try follower.start()
        try cluster.settle()
        let (id, successor) = (cluster.partition, follower.replicaID)
        try leader.on { try await $0.partition(id)?.replica.transferLeadership(to: successor) }
        cluster.run(10_000) { follower.epoch != nil }
        try expectEqual(Self.committed(follower), 41)
    }

    @Test func `a member that waits for a rebalance learns that the coordinator has moved`() throws
    {
        let cluster = try PartitionCluster(partition: Self.offsets)
        let leader = try cluster.leader()
        let (member, generation) = try Self.form(on: leader)
        let coordinators = try unwrap(leader.coordinators)
        let loop = try unwrap(leader.shard?.loop)
        let second = try Self.joinID(leader)
        let reply = Box<GroupReply?>()
        Task(executorPreference: loop) {
            let request = Self.joinRequest(second, session: 30_000, rebalance: 60_000)
            let client = GroupClient(clientID: "c", host: "/h", version: 5)
            reply.value = await coordinators.request(partition: 0) { coordinator, token, now in
                coordinator.join(request, client, token: token, now: now)
            }
        }
        cluster.run(100)
        expectNil(reply.value)
        cluster.wire.isolate(leader.replicaID, from: cluster.ids)
        cluster.run(10_000) { reply.value != nil }
        guard case .join(let response)? = reply.value ?? nil else {
            Issue.record("no response")
            return
        }
        expectEqual(response.errorCode, ErrorCode.notCoordinator.rawValue)
        let next = try cluster.leader(besides: leader)
        try expectEqual(Self.heartbeat(next, member, generation), 0)
    }

    private static func joinID(_ node: PartitionNode) throws -> String {
        try join(node, member: "").memberId
    }

    @Test func `members get no error while their next coordinator is loading`() throws {
        let cluster = try NodeCluster(seed: 1)
        var find = FindCoordinatorRequest()
        find.key = "g"
        let asked = find
        try cluster.eventually("the group has a coordinator") {
            (try? cluster.ask(asked, version: 2).errorCode) == 0
        }
        let index = OffsetsPartitioner.partition(of: "g", count: 2)
        let place = try unwrap(cluster.machine(1).partition(Self.offsets.topic, index))
        let leads = { (machine: Machine) in
            let managers = machine.node?.admin.shards.map(\.manager) ?? []
            return managers.contains { $0.replica(place.groupID)?.info.isLeader == true }
        }
        try cluster.eventually("it leads") { cluster.up.contains(where: leads) }
        try unwrap(cluster.up.first(where: leads)).kill()
        let left = cluster.up
        _ = cluster.simulation.run(for: .seconds(20)) { left.contains(where: leads) }
        // Elected this very moment; nobody acknowledges its first entry.
        cluster.simulation.network.partition("node\(left[0].id)", "node\(left[1].id)")
        let next = try unwrap(left.first(where: leads))

        var describe = DescribeGroupsRequest()
        describe.groups = ["g"]
        var heartbeat = HeartbeatRequest()
        heartbeat.groupId = "g"
        var sync = SyncGroupRequest()
        sync.groupId = "g"
        let loading = ErrorCode.coordinatorLoadInProgress.rawValue
        let list = try cluster.ask(ListGroupsRequest(), version: 2, of: next)
        expectEqual(list.errorCode, loading)
        try expectEqual(cluster.ask(heartbeat, version: 3, of: next).errorCode, 0)
        let synced = try cluster.ask(sync, version: 3, of: next)
        expectEqual(synced.errorCode, ErrorCode.rebalanceInProgress.rawValue)
        // It was loading all the time.
        let described = try cluster.ask(describe, version: 2, of: next)
        expectEqual(described.groups.map(\.errorCode), [loading])
    }

    @Test(arguments: [false, true])
    func `a coordinator brought by a snapshot knows the groups`(isReadTwice: Bool) throws {
        let cluster = try PartitionCluster(partition: Self.offsets)
        let leader = try cluster.leader()
        let late = try unwrap(cluster.followers(of: leader).last)
        late.cutPower()
        let (member, generation) = try Self.form(on: leader)
        try expectEqual(Self.commit(leader, member, generation, offset: 7), 0)
        try leader.flush()
        // What has arrived is read back, which may fail.
        var mustFail = isReadTwice
        late.disk.failure = { operation, path in
            guard mustFail, operation == .read, path.contains("/snapshot-") else { return nil }
            mustFail = false
            return .inputOutput
        }
        try late.start()
        try cluster.settle()
        expectTrue(cluster.wire.snapshotBytes > 0)
        expectTrue(!mustFail)
        // The other follower goes, so that nobody else can take over.
        let other = try unwrap(cluster.followers(of: leader).first { $0 !== late })
        let id = Self.offsets
        let successor = late.replicaID
        try leader.on { shard in
            try await shard.partition(id)?.replica.transferLeadership(to: successor)
        }
        cluster.run(10_000) { late.epoch != nil }
        expectNil(other.epoch)
        try expectEqual(Self.heartbeat(late, member, generation), 0)
        try expectEqual(Self.committed(late), 7)
    }

    @Test func `a snapshot that the disk damages before it is loaded comes again after a restart`()
        throws
    {
        let cluster = try PartitionCluster(partition: Self.offsets)
        let leader = try cluster.leader()
        let late = try unwrap(cluster.followers(of: leader).last)
        late.cutPower()
        let (member, generation) = try Self.form(on: leader)
        try expectEqual(Self.commit(leader, member, generation, offset: 7), 0)
        try leader.flush()
        late.disk.failure = { [unowned disk = late.disk] operation, path in
            guard operation == .read, path.contains("/snapshot-") else { return nil }
            disk.damage(path) { $0[RecordBatch.headerBytes] ^= 1 }
            disk.failure = nil
            return nil
        }
        try late.start()
        cluster.run(5_000)
        expectTrue(late.disk.failure == nil)
        expectEqual(late.logEnd, 0)

        late.cutPower()
        try late.start()
        try cluster.settle()
    }
}
