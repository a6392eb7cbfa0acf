import KafkaProtocol
import KafkaWire
import Platform
import ReplicaPlanning
import TestSupport
import Testing

@testable import Balancing
@testable import ClusterMetadata

/// Failed disks, and what an operator leaves in the balancer's way.
struct ObstacleTests {
    private let rotated: [[NodeID]] = [[0, 1, 2], [1, 2, 0], [2, 0, 1]]
    private let cordon = MetadataCommand.ConfigAlteration("cordoned.log.dirs", .set("*"))

    private func create(
        _ name: String,
        replicas: Int16,
        in cluster: inout ModelCluster
    ) -> [NodeID]? {
        let id = KafkaUUID(high: 2, low: UInt64(cluster.partitions.count))
        cluster.send(
            .createTopics(
                [.init(id: id, name: name, replicationFactor: replicas)],
                validateOnly: false
            )
        )
        return cluster.image.topic(name)?.partitions.first?.replicas.sorted()
    }

    @Test func `a failed disk is no target, and is healed after the same delay`() {
        var cluster = ModelCluster(racks: "-----", [[0, 1, 2], [0, 1, 3]])
        cluster.failDisk(of: 2, forMinutes: 14)
        cluster.fence(3, forMinutes: 15)
        expectEqual(cluster.play().map(\.move.to), [[0, 1, 4]])
        expectEqual(cluster.play().map(\.move.to), [[0, 1, 4]])
        cluster.finishMoves()
        cluster.play(forecasts: true)
        expectContains(cluster.warnings[0], "node 2 has a failed disk and has no replicas left")
        expectEqual(create("new", replicas: 3, in: &cluster), [0, 1, 4])
        let refusal = cluster.send(
            .reassign([.init(topic: "t", partition: 0, replicas: [0, 1, 2])])
        )
        expectContains("\(refusal)", "the disk of broker 2 has failed")
    }

    @Test func `a paused move neither throttles a heal nor stops the evening out`() {
        var cluster = ModelCluster(racks: "----", [[0], [0], [0], [0], [0, 1, 2]])
        cluster.pauseMove(of: 0, to: [3])
        var healing = cluster
        healing.fence(2, forMinutes: 15)
        expectEqual(healing.play().map(\.move.to), [[0, 1, 3]])
        expectEqual(
            ThrottlePlan(moving: [1, 5], on: 0, in: healing.image).partitions.keys.sorted(),
            [1]
        )
        expectEqual(
            ThrottlePlan(withinBudget: [1, 5], on: 0, in: healing.image).followerRates,
            [3: 32 << 20]
        )
        let reasons = (0..<5).flatMap { _ in cluster.play().map(\.move.reason) }
        expectContains(reasons, .bytes)
        expectContains(cluster.activity.reason, "1 move is stalled: the throttle is 0")
    }

    @Test func `a paused move off a lost node goes on as a heal`() {
        var cluster = ModelCluster(racks: "----", [[0, 1, 2]])
        cluster.pauseMove(of: 0, to: [0, 1, 3])
        cluster.fence(2, forMinutes: 15)
        expectEqual(cluster.play(forecasts: true).map(\.move.reason), [.heal])
        expectEqual(cluster.warnings, [])
        expectEqual(ThrottlePlan(moving: [1], on: 0, in: cluster.image).pauses(1), false)
        cluster.fence(2, forMinutes: nil)
        expectEqual(cluster.play().count, 0)
        expectEqual(cluster.targets, [[0, 1, 3]])
    }

    @Test func `the health names a stalled heal`() {
        var cluster = ModelCluster(racks: "----", [[0, 1, 2]])
        cluster.fence(2, forMinutes: 15)
        cluster.play()
        cluster.failDisk(of: 3, forMinutes: 0)
        cluster.play(forecasts: true)
        expectContains(
            cluster.warnings.joined(),
            "cannot_heal: the replicas of node 2 are not replaced: 1 move is stalled"
        )
    }

    @Test func `a heal ends the moves that only even out`() {
        var cluster = ModelCluster(racks: "-----", [[0], [0], [0], [0], [1, 2, 3]])
        for _ in 0..<5 { cluster.play() }
        expectContains(cluster.image.balancer.moves.values.map(\.reason), .bytes)
        cluster.fence(3, forMinutes: 15)
        cluster.play()
        expectEqual(cluster.image.balancer.moves.values.map(\.reason), [.heal])
    }

    @Test func `a move that never ends is waited for only until it is overdue`() {
        var cluster = ModelCluster(racks: "--", [[0], [1]])
        cluster.send(.reassignByPlan([.init(topic: "t", partition: 0, replicas: [1])]))
        // Five minutes, and four times the 320 seconds that 10 GiB take.
        for _ in 0..<53 { cluster.play() }
        expectContains(
            cluster.activity.reason,
            "1 other reassignment must end first; `chronik cluster moves`"
        )
        cluster.play()
        expectContains(cluster.activity.reason, "1 move is stalled: the copy takes far longer")
    }

    @Test(arguments: ["drain", "heal", "absence", "pause"])
    func `a full disk is relieved beside anything else`(obstacle: String) {
        var cluster = ModelCluster(racks: "-----", [[0], [0], [1, 2, 3]])
        switch obstacle {
        case "drain": cluster.send(.setBrokerStatus(id: 0, .draining))
        case "heal": cluster.fence(3, forMinutes: 15)
        case "absence": cluster.fence(3, forMinutes: 1)
        default: cluster.pauseMove(of: 1, to: [4])
        }
        cluster.play()
        cluster.given.nodes[0].disk?.used = 62 << 30
        expectEqual(cluster.play().map(\.move.reason), [.disk])
    }

    @Test func `the heal of an internal partition has no limit`() {
        var cluster = ModelCluster(racks: "----", [])
        let id = KafkaUUID(high: 3, low: 3)
        cluster.add([
            .topic(id: id, name: "__consumer_offsets"),
            .partition(topicID: id, index: 0, groupID: 1, replicas: [0, 1, 2]),
            .assignment(groupID: 1, ReplicaAssignment(replicas: [0, 1, 2]).retargeted([0, 1, 3])),
            .balancer(
                .move(
                    groupID: 1,
                    .init(reason: .heal, from: [0, 1, 2], to: [0, 1, 3], produceRate: 0)
                )
            ),
        ])
        expectEqual(cluster.image.balancer.moves.count, 1)
        expectEqual(ThrottlePlan(withinBudget: [1], on: 0, in: cluster.image), ThrottlePlan())
    }

    @Test func `deleting a topic cancels its moves`() {
        var cluster = ModelCluster(racks: "--", [[0], [1]])
        cluster.pauseMove(of: 0, to: [1])
        cluster.add([.balancer(.emptied(0))])
        _ = try? cluster.controller.decide {
            try TopicManager.delete(ModelCluster.topicID, isRetry: false, in: &$0)
        }
        expectEqual(KeptTopics(cluster.image).all.count, 1)
        expectEqual(cluster.targets, [[0], [1]])
        expectEqual(cluster.image.balancer.emptied, [0])
        // As an earlier release may have left it.
        cluster.add([.assignment(groupID: 1, cluster.partitions[0].assignment.retargeted([1]))])
        cluster.play()
        expectEqual(cluster.activity.state, .balanced)
        expectEqual(ThrottlePlan(moving: [1], on: 0, in: cluster.image).pauses(1), false)
    }

    @Test func `the health names a deleted topic whose move keeps a replica on a lost node`() {
        var cluster = ModelCluster(racks: "---", [[0, 1]])
        _ = try? cluster.controller.decide {
            try TopicManager.delete(ModelCluster.topicID, isRetry: false, in: &$0)
        }
        cluster.add([.assignment(groupID: 1, cluster.partitions[0].assignment.retargeted([0, 2]))])
        cluster.fence(1, forMinutes: 15)
        cluster.play(forecasts: true)
        expectContains(cluster.warnings.joined(), "1 partition of deleted topics cannot end a move")
    }

    @Test func `a reassignment pins a topic that it does not change`() {
        var cluster = ModelCluster(racks: "--", [[0]])
        cluster.send(.reassign([.init(topic: "t", partition: 0, replicas: [0])]))
        expectTrue(cluster.image.balancer.isPinned(ModelCluster.topicID))
    }

    @Test func `a node that a reassignment has emptied gets only what no other node can take`()
        throws
    {
        var cluster = ModelCluster(racks: "----", [[0, 1, 2], [1, 2, 0], [3, 0, 1]])
        cluster.send(.reassign([.init(topic: "t", partition: 2, replicas: [2, 0, 1])]))
        cluster.send(.pin(topic: "t", false))
        cluster.finishMoves()
        let records = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        cluster.controller.reset(to: try MetadataImage(log: records))
        expectEqual(cluster.play(rounds: 20), 0)
        expectContains(
            cluster.activity.reason,
            "it moves nothing to node 3 (emptied by a reassignment"
        )
        var created = cluster
        expectEqual(create("three", replicas: 3, in: &created), [0, 1, 2])
        expectEqual(create("four", replicas: 4, in: &created), [0, 1, 2, 3])
        expectEqual(created.image.balancer.emptied, [])
        cluster.fence(2, forMinutes: 15)
        expectEqual(
            cluster.play().map { $0.move.to.sorted() },
            [[NodeID]](repeating: [0, 1, 3], count: 3)
        )
    }

    @Test func `a cordoned node gets no replica in any way`() {
        var cluster = ModelCluster(racks: "----", rotated + [[0, 1, 2]])
        for _ in 0..<5 { cluster.play() }
        cluster.send(.alterEntityConfigs(.broker(3), [cordon], validateOnly: false))
        expectEqual(cluster.play().map(\.kind), [.cancel, .cancel, .cancel])
        expectEqual(cluster.play(rounds: 20), 0)
        let refusal = cluster.send(.reassign([.init(topic: "t", partition: 0, replicas: [3])]))
        expectContains("\(refusal)", "broker 3 is cordoned")
        var created = cluster
        expectEqual(create("four", replicas: 4, in: &created), nil)
        expectEqual(create("three", replicas: 3, in: &created), [0, 1, 2])
        cluster.fence(2, forMinutes: 15)
        expectEqual(cluster.play(forecasts: true).count, 0)
        expectContains(cluster.warnings.joined(), "uncordon")
    }

    @Test func `the sentence agrees with the figures`() {
        var cluster = ModelCluster(racks: "abc", [[0, 1, 2]])
        cluster.play(rounds: 2)
        expectEqual(
            cluster.activity.reason,
            "no node has more than 1.2 times the mean of bytes or traffic"
        )
        var small = cluster
        small.given.partitions[0].traffic = 1_000
        small.play(rounds: 2)
        expectContains(
            small.activity.reason,
            "node 0 has 3.0 times the mean of traffic, but the difference is within"
        )
        cluster.add([
            .topicConfig(topicID: ModelCluster.topicID, key: "preferred.leader.rack", value: "a")
        ])
        cluster.given.partitions[0].traffic = 10 << 20
        cluster.play(rounds: 10)
        expectContains(
            cluster.activity.reason,
            "node 0 has 3.0 times the mean of traffic, but preferred.leader.rack"
        )
    }

    @Test func `the health warns of a node that would turn the balancer off`() {
        var cluster = ModelCluster(racks: "----", rotated)
        cluster.settings[2] = ["auto.balance.enable": "false"]
        cluster.play(forecasts: true)
        expectContains(
            cluster.warnings.joined(),
            "unequal_settings: auto.balance.enable is true on node 0 and false on node 2"
        )
        cluster.add([.brokerConfig(key: "auto.balance.enable", value: "true")])
        cluster.play(forecasts: true)
        expectEqual(cluster.warnings, [])
    }

    @Test func `one survey serves a series of requests, and counts their copies`() {
        let cluster = ModelCluster(racks: "--", [[0], [0]])
        let replicas: [LoadReport.Replica] = [
            .init(group: 1, bytes: 60 << 30), .init(group: 2, bytes: 60 << 30),
        ]
        var ledger = SpaceLedger(
            ClusterSurvey(
                cluster.image,
                [
                    0: LoadReport(totalBytes: 200 << 30, freeBytes: 80 << 30, replicas: replicas),
                    1: LoadReport(totalBytes: 100 << 30, freeBytes: 100 << 30, replicas: []),
                ]
            )
        )
        let admitted = [2, 0, 1].map {
            ledger.admit([(TopicPartition(topic: "t", partition: $0), [1])])
        }
        expectEqual(admitted, [false, true, false])
    }
}
