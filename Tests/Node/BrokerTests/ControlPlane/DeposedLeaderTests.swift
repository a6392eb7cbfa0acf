import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Partitions

/// Requests that change nothing in the state of a leader that is cut off.
///
/// Such a leader cannot know whether a successor has committed what the request is meant to reverse.
struct DeposedLeaderTests {
    private static let partition = TopicPartition(topic: "t", partition: 0)
    private let cluster: NodeCluster

    init() throws {
        cluster = try NodeCluster(seed: 25)
        try cluster.createTopic("t", on: [[1, 2, 3]])
    }

    @Test func `a change of the metadata needs a majority even if it changes nothing`() throws {
        let controller = try cluster.metadata(of: [], by: cluster.machine(1)).controllerId
        let leader = cluster.machine(NodeID(controller))
        let request = IncrementalAlterConfigsRequest(.topic, "t", [("retention.ms", "-1")])
        for _ in 0..<2 {
            try expectEqual(cluster.ask(request, version: 1, of: leader).errors, [])
        }
        cluster.cutOff(leader.id)
        try expectEqual(
            cluster.ask(request, version: 1, of: leader).errors,
            [.coordinatorNotAvailable]
        )
    }

    @Test func `a deletion of records needs a majority even if there are none`() throws {
        let leader = cluster.machine(
            try unwrap(cluster.machine(1).partition("t")).leadership.leader
        )
        let request = DeleteRecordsRequest(before: [Self.partition: -1], timeoutMs: 30_000)
        try expectEqual(cluster.ask(request, version: 2, of: leader).errors, [])
        cluster.cutOff(leader.id)
        try expectEqual(cluster.ask(request, version: 2, of: leader).errors, [.notLeaderOrFollower])
    }

    @Test func `a deletion of offsets needs a majority even if there are none`() throws {
        try cluster.createTopic("other", on: [[1, 2, 3]])
        var find = FindCoordinatorRequest()
        find.key = "g"
        let commit = OffsetCommitRequest(offset: 0, of: ["other"], in: "g")
        var coordinator = cluster.machine(1)
        try cluster.eventually("the group has an offset") {
            guard let found = try? cluster.ask(find, version: 2), found.errorCode == 0 else {
                return false
            }
            coordinator = cluster.machine(NodeID(found.nodeId))
            return (try? cluster.ask(commit, version: 7, of: coordinator).errors) == []
        }
        let request = OffsetDeleteRequest(group: "g", [Self.partition])
        try expectEqual(cluster.ask(request, version: 0, of: coordinator).errors, [])
        cluster.cutOff(coordinator.id)
        try expectEqual(cluster.ask(request, version: 0, of: coordinator).errors, [.notCoordinator])
    }

    @Test func `a successor's read index does not confirm the former leader`() throws {
        let cluster = try PartitionCluster()
        let former = try cluster.leader()
        cluster.wire.isolate(former.replicaID, from: cluster.ids)
        let confirmation = Box<Bool>()
        let loop = try unwrap(former.shard?.loop)
        let partition = try unwrap(former.partition)
        Task(executorPreference: loop) { confirmation.value = await partition.confirmsLead() }
        _ = try cluster.leader(besides: former)
        expectNil(confirmation.value)
        cluster.wire.heal()
        cluster.run(20_000) { confirmation.value != nil }
        expectEqual(confirmation.value, false)
    }
}
