import Bytes
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing
import Undo

@testable import Broker
@testable import NodeCore

/// The group `g` on the topic `t`, on three simulated nodes.
struct SavedPositionsTests {
    private func start(change: (inout Node.Settings) -> Void = { _ in }) throws -> NodeCluster {
        let cluster = try NodeCluster(3, seed: 56) {
            $0.broker.options.offsetsPartitions = 2
            change(&$0)
        }
        try cluster.waitForUndoLevel()
        try cluster.createTopic("t", on: [[1, 2, 3]])
        _ = try cluster.ask(FindCoordinatorRequest(), version: 0)
        _ = try cluster.coordinator()
        return cluster
    }

    @Test func `a reset and a deletion are undone through any node, after a failover`() throws {
        let cluster = try start()
        for offset: Int64 in [10, 90] { try cluster.commit(offset) }
        var deletion = DeleteGroupsRequest()
        deletion.groupsNames = ["g"]
        let old = try cluster.coordinator()
        try expectEqual(cluster.ask(deletion, version: 2, of: old).results.map(\.errorCode), [0])
        old.kill()
        let new = try cluster.coordinator()
        let undo = try unwrap(cluster.up.first { $0 !== new }?.node).undo
        let (acts, isComplete) = try cluster.perform { _ in await undo.list(of: .group("g")) }
        expectTrue(isComplete)
        expectTrue(acts.map(\.kind) == [.resetOffsets, .deleteGroup])
        expectTrue(acts.allSatisfy { $0.principal == "User:ANONYMOUS" })
        for (act, before) in zip(acts, [10, 90] as [Int64]).reversed() {
            try cluster.undo(.group("g"), act: act.id, through: undo)
            try expectEqual(cluster.committed(), before)
        }
    }

    @Test(arguments: [false, true])
    func `an undo after a recovery brings back no offset beyond the log`(ofTopic: Bool) throws {
        let cluster = try start()
        try fill(cluster)
        try cluster.commit(10)
        if ofTopic { try cluster.deleteAndKeep("t") } else { try cluster.commit(0) }
        _ = cluster.simulation.run(for: .seconds(2))
        try cluster.recoverAndStart([1])
        _ = try cluster.coordinator()
        try cluster.undo(ofTopic ? .topic("t") : .group("g"))
        try expectEqual(cluster.committed(), 3)
    }

    @Test func `a topic's offsets are back before it is, though its coordinator failed`() throws {
        let cluster = try start()
        try cluster.commit(10)
        try cluster.coordinator().kill()
        _ = try cluster.coordinator()
        try cluster.deleteAndKeep("t")
        try cluster.eventually("the offset is gone") { (try? cluster.committed()) == -1 }
        try cluster.undo(.topic("t"), as: "u")
        try expectEqual(cluster.committed(in: "u"), 10)
    }

    @Test func `one node's short retention expires no offset, and that of all does`() throws {
        for short in [[1], [1, 2, 3]] as [[NodeID]] {
            let cluster = try start {
                $0.groups.options.retentionCheckInterval = 500
                // So that node 1 coordinates some group.
                $0.broker.options.offsetsPartitions = 3
                if short.contains($0.broker.nodeID) { $0.groups.options.offsetsRetention = 1_500 }
            }
            let groups = ["a", "b", "c"]
            expectTrue(try groups.map { try cluster.coordinator(of: $0).id }.contains(1))
            for group in groups { try cluster.commit(10, group: group) }
            _ = cluster.simulation.run(for: .seconds(4)) { false }
            for group in groups {
                try expectEqual(cluster.committed(group: group), (short.count == 1 ? 10 : -1))
            }
        }
    }

    private func set(_ key: String, to value: String, in cluster: NodeCluster) throws {
        var config = IncrementalAlterConfigsRequest.AlterableConfig()
        (config.name, config.value) = (key, value)
        var request = IncrementalAlterConfigsRequest()
        request.resources = [.init()]
        (request.resources[0].resourceType, request.resources[0].configs) = (2, [config])
        request.resources[0].resourceName = "t"
        try expectEqual(cluster.ask(request, version: 1).responses.map(\.errorCode), [0])
    }

    private func fill(_ cluster: NodeCluster) throws {
        for value in ["a", "b", "c"] {
            let produce = ProduceRequest(ByteSlice(value), to: "t", 0)
            try expectEqual(
                cluster.ask(produce, version: 9, of: cluster.partitionLeader("t")).errors,
                []
            )
        }
    }

    @Test func `a group that jumped goes back, though its coordinator dies before the plan`() throws
    {
        let cluster = try start()
        try fill(cluster)
        try cluster.commit(1)
        try cluster.truncate("t", before: 3, on: cluster.partitionLeader("t"))
        try cluster.commit(3)
        try cluster.coordinator().kill()
        try cluster.undo(.topic("t"))
        try expectEqual(cluster.committed(), 1)
    }

    @Test func `a deletion after an opt-out saves positions with the earlier act`() throws {
        let cluster = try start()
        try fill(cluster)
        try cluster.commit(2)
        try cluster.truncate("t", before: 1, on: cluster.partitionLeader("t"))
        try set("undo.enable", to: "false", in: cluster)
        try cluster.truncate("t", before: 3, on: cluster.partitionLeader("t"))
        try cluster.commit(3)
        try cluster.undo(.topic("t"))
        try expectEqual(cluster.committed(), 2)
    }

    @Test func `a coordinator that is down stops no deletion, and the plan names its groups`()
        throws
    {
        let cluster = try start {
            $0.cluster?.defaultReplicationFactor = 1
            $0.broker.protection.offsetsReplicas = 1
        }
        try fill(cluster)
        try cluster.commit(1)
        let coordinator = try cluster.coordinator()
        coordinator.kill()
        _ = cluster.simulation.run(for: .seconds(3)) { false }
        let results = try cluster.truncate("t", before: 3, on: cluster.partitionLeader("t"))
        expectEqual(results.map(\.lowWatermark), [3])
        coordinator.start()
        try coordinator.waitReady()
        try cluster.commit(3)
        let undo = try unwrap(cluster.up[0].node).undo
        for mayName in [true, false] {
            let plan = try cluster.perform { _ in
                try await undo.planUndo(of: .topic("t")) { _ in mayName }
            }
            expectEqual(plan.missing.map { $0.contains("group 'g'") }, [mayName])
        }
    }

    enum ShareAct: CaseIterable {
        case reset, offsetDeletion, groupDeletion, topicDeletion, compaction
    }

    @Test(arguments: ShareAct.allCases)
    func `accepted jobs are not repeated after an undo`(act: ShareAct) throws {
        let cluster = try start()
        try cluster.resetShares(to: 0)
        try fill(cluster)
        try expectEqual(cluster.acquire(from: "t", accepting: 1), [0, 1, 2])
        let coordinator = try cluster.coordinator()
        switch act {
        case .reset: try cluster.resetShares(to: 3)
        case .offsetDeletion:
            var request = DeleteShareGroupOffsetsRequest()
            (request.groupId, request.topics) = ("g", [.init()])
            request.topics[0].topicName = "t"
            let response = try cluster.ask(request, version: 0, of: coordinator)
            expectEqual(response.responses.map(\.errorCode), [0])
        case .groupDeletion:
            var request = DeleteGroupsRequest()
            request.groupsNames = ["g"]
            try expectEqual(
                cluster.ask(request, version: 2, of: coordinator).results[0].errorCode,
                0
            )
        case .topicDeletion: try cluster.deleteAndKeep("t")
        case .compaction:
            try set("cleanup.policy", to: "compact", in: cluster)
            // The copy's partition elects a leader.
            _ = cluster.simulation.run(for: .seconds(2)) { false }
        }
        let name = act == .topicDeletion || act == .compaction ? "u" : "t"
        if name == "u" {
            try cluster.undo(.topic("t"), as: name)
            try cluster.waitUntilBack(name)
        } else {
            try cluster.undo(.group("g"))
        }
        try expectEqual(cluster.acquire(from: name), [0, 2])
        var describe = DescribeShareGroupOffsetsRequest()
        describe.groups = [.init()]
        (describe.groups[0].groupId, describe.groups[0].topics) = ("g", nil)
        let names: [String] = act == .compaction ? ["t", "u"] : [name]
        let described = try cluster.ask(describe, version: 0, of: cluster.coordinator())
        expectEqual(described.groups[0].topics.map(\.topicName).sorted(), names)
    }
}

extension NodeCluster {
    fileprivate func coordinator(of group: String = "g") throws -> Machine {
        var found: Machine?
        try eventually("\(group) has a coordinator") {
            found = up.first {
                (try? fetchOffset(in: "t", of: group, from: $0))?.errorCode == 0
            }
            return found != nil
        }
        return try unwrap(found)
    }

    fileprivate func partitionLeader(_ topic: String) throws -> Machine {
        try unwrap(up.first { $0.partition(topic)?.leadership.leader == $0.id })
    }

    fileprivate func commit(_ offset: Int64, group: String = "g") throws {
        let request = OffsetCommitRequest(group, offset, partitions: [0])
        let response = try ask(request, version: 9, of: coordinator(of: group))
        try #require(response.topics[0].partitions[0].errorCode == 0)
    }

    fileprivate func committed(in topic: String = "t", group: String = "g") throws -> Int64 {
        try fetchOffset(in: topic, of: group, from: coordinator(of: group))
            .topics[0].partitions[0].committedOffset
    }

    private func fetchOffset(
        in name: String,
        of group: String,
        from machine: Machine
    ) throws -> OffsetFetchResponse {
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        (topic.name, topic.partitionIndexes) = (name, [0])
        var request = OffsetFetchRequest()
        (request.groupId, request.topics) = (group, [topic])
        return try ask(request, version: 7, of: machine)
    }

    fileprivate func undo(
        _ subject: ActSummary.Subject,
        act: String? = nil,
        as name: String? = nil,
        through service: UndoService? = nil
    ) throws {
        let undo = try service ?? unwrap(up[0].node).undo
        let progress = try perform { _ in
            try await undo.undo(try await undo.planUndo(of: subject, act: act, as: name))
        }
        try #require(progress == .done)
    }

    fileprivate func resetShares(to offset: Int64) throws {
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicName, request.topics[0].partitions) = ("t", [.init()])
        request.topics[0].partitions[0].startOffset = offset
        let response = try ask(request, version: 0, of: coordinator())
        try #require(response.responses.flatMap(\.partitions).map(\.errorCode) == [0])
    }

    /// One session, which releases what it does not accept.
    fileprivate func acquire(from topic: String, accepting offset: Int64? = nil) throws -> [Int64] {
        let leader = try partitionLeader(topic)
        var fetch = ShareFetchRequest(opening: "g", topics: [try unwrap(leader.topic(topic)).id])
        fetch.maxWaitMs = 2_000
        return try perform { [fetch, address = leader.address] loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            let response = try await client.call(fetch, version: 2)
            if let offset {
                let accept = ShareAcknowledgeRequest(fetch, epoch: 1, offset...offset, [1])
                try await expectEqual(client.call(accept, version: 2).errors, [])
            }
            return response.responses.flatMap(\.partitions).flatMap(\.acquiredRecords)
                .flatMap { $0.firstOffset...$0.lastOffset }
        }
    }
}
