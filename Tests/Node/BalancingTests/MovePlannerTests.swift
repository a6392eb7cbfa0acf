import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ReplicaPlanning

struct MovePlannerTests {
    /// Topics on the first `used` nodes, each replica set drawn at random.
    private func layout(
        seed: UInt64,
        racks: [String?],
        used: Int,
        topics: [(partitions: Int, replicas: Int)]
    ) -> ReplicaLayout {
        var random = SeededGenerator(seed: seed)
        let nodes = racks.enumerated().map {
            ReplicaLayout.Node(id: NodeID(Int32($0 + 1)), rack: $1)
        }
        let holders = nodes.prefix(used).map(\.id)
        let partitions = topics.enumerated().flatMap { number, topic in
            (0..<Int32(topic.partitions)).map {
                ReplicaLayout.Partition(
                    id: TopicPartition(topic: "t\(number)", partition: $0),
                    replicas: Array(holders.shuffled(using: &random).prefix(topic.replicas))
                )
            }
        }
        return ReplicaLayout(nodes: nodes, partitions: partitions)
    }

    private func anyLayout(seed: UInt64, racks: Int, replicas: ClosedRange<Int>) -> ReplicaLayout {
        var random = SeededGenerator(seed: seed)
        let count = Int.random(in: 4...9, using: &random)
        return layout(
            seed: seed,
            racks: (0..<count).map { _ in
                racks == 0 ? nil : "r\(Int.random(in: 0..<racks, using: &random))"
            },
            used: .random(in: 3...count, using: &random),
            topics: (0..<Int.random(in: 1...6, using: &random)).map { _ in
                (.random(in: 1...20, using: &random), .random(in: replicas, using: &random))
            }
        )
    }

    private func spread(_ counts: [Int]) -> Int { (counts.max() ?? 0) - (counts.min() ?? 0) }
    private func copies(_ moves: [PartitionMove]) -> Int { moves.reduce(0) { $0 + $1.added.count } }

    private func expectValid(_ moves: [PartitionMove], seed: UInt64) {
        expectEqual(Set(moves.map(\.partition)).count, moves.count, "seed \(seed)")
        for move in moves {
            #expect(move.to != move.from, "seed \(seed)")
            expectEqual(move.to.count, move.from.count, "seed \(seed)")
            expectEqual(Set(move.to).count, move.to.count, "seed \(seed)")
        }
    }

    @Test func `without racks a rebalance is even, with the fewest copies`() {
        for seed in UInt64(0)..<sized(50, full: 200) {
            let before = anyLayout(seed: seed, racks: 0, replicas: 3...3)
            let moves = MovePlanner.rebalance(before)
            let after = before.applying(moves)
            expectValid(moves, seed: seed)
            let ids = before.nodes.map(\.id)
            #expect(spread(ids.map(after.replicaCount)) <= 1, "seed \(seed)")
            #expect(spread(ids.map(after.leaderCount)) <= 1, "seed \(seed)")
            // The fullest nodes keep the remainder.
            let total = before.partitions.count * 3
            let surplus = ids.map(before.replicaCount).sorted(by: >).enumerated().map {
                max(0, $1 - total / ids.count - ($0 < total % ids.count ? 1 : 0))
            }
            expectEqual(copies(moves), surplus.reduce(0, +), "seed \(seed)")
        }
    }

    /// Six nodes in three racks, and the topic `t0`, which prefers the rack of nodes 1 and 2.
    private func preferringRack(seed: UInt64, replicas: Int) -> ReplicaLayout {
        let racks: [String?] = ["a", "a", "b", "b", "c", "c"]
        var layout = layout(seed: seed, racks: racks, used: 6, topics: [(24, replicas), (12, 3)])
        for index in layout.partitions.indices {
            layout.partitions[index].bytes = 1 << 30
            layout.partitions[index].traffic = 1 << 24
            if index < 24 { layout.partitions[index].preferredRack = "a" }
        }
        return layout
    }

    @Test func `a preferred rack gets a replica of each partition, and shares its traffic`() {
        for seed in UInt64(0)..<sized(6, full: 60) {
            let before = preferringRack(seed: seed, replicas: 1 + Int(seed % 3))
            let moves = MovePlanner.rebalance(before)
            expectValid(moves, seed: seed)
            let after = before.applying(moves)
            let leaders = after.partitions.prefix(24).compactMap { $0.replicas.first { $0 <= 2 } }
            expectEqual(leaders.count, 24, "seed \(seed)")
            let planner = MovePlanner(after)
            let traffic = (1...6).map { planner.loads[NodeID($0)]?.traffic ?? 0 }
            expectEqual(traffic.reduce(0, +), 36 << 24, "seed \(seed)")
            #expect(abs(traffic[0] - traffic[1]) <= 4 << 24, "seed \(seed)")
            // With fewer replicas than racks, the rack also holds more than its share of the bytes.
            if seed % 3 == 2 { expectEqual(planner.overloaded, [], "seed \(seed)") }
            expectEqual(MovePlanner.rebalance(after), [], "seed \(seed)")
        }
    }

    @Test func `a lost replica is replaced in the preferred rack, or elsewhere if that is gone`() {
        let scattered = preferringRack(seed: 1, replicas: 2)
        let before = scattered.applying(MovePlanner.rebalance(scattered))
        for (lost, inRack) in [([NodeID(1)], 24), ([1, 2], 0)] {
            var planner = MovePlanner(before)
            let refusals = planner.evacuate(lost) { $0.preferredRack != nil }
            expectEqual(refusals, [])
            let healed = before.applying(planner.moves).partitions.prefix(24)
            expectEqual(healed.count { $0.replicas.contains(2) }, inRack)
        }
    }

    @Test func `a rebalance uses every rack it can, and a second one moves nothing`() {
        for seed in UInt64(0)..<sized(50, full: 200) {
            let before = anyLayout(seed: seed, racks: Int(seed % 5), replicas: 1...3)
            let moves = MovePlanner.rebalance(before)
            let after = before.applying(moves)
            expectValid(moves, seed: seed)
            let racks = before.rackCount(of: before.nodes.map(\.id))
            for partition in after.partitions {
                let expected = min(racks, partition.replicas.count)
                expectEqual(after.rackCount(of: partition.replicas), expected, "seed \(seed)")
            }
            for rack in Set(after.nodes.map(\.rack)) {
                let counts = after.nodes.filter { $0.rack == rack }.map {
                    after.replicaCount(on: $0.id)
                }
                #expect(spread(counts) <= 1, "seed \(seed)")
            }
            expectEqual(MovePlanner.rebalance(before), moves, "seed \(seed)")
            #expect(MovePlanner.rebalance(after).isEmpty, "seed \(seed)")
        }
    }

    @Test func `an interrupted rebalance goes on with the copies that were left`() {
        for seed in UInt64(0)..<sized(25, full: 100) {
            let before = anyLayout(seed: seed, racks: 0, replicas: 3...3)
            let moves = MovePlanner.rebalance(before)
            let done = Array(moves.prefix(moves.count / 2))
            let rest = MovePlanner.rebalance(before.applying(done))
            #expect(copies(done) + copies(rest) <= copies(moves), "seed \(seed)")
        }
    }

    @Test func `new nodes get their share of every topic`() {
        let topics = [(50, 3)] + Array(repeating: (10, 3), count: 8)
        let before = layout(seed: 1, racks: [nil, nil, nil, nil, nil], used: 3, topics: topics)
        let after = before.applying(MovePlanner.rebalance(before))
        for topic in Set(after.partitions.map(\.id.topic)) {
            var one = after
            one.partitions.removeAll { $0.id.topic != topic }
            #expect(spread(one.nodes.map { one.replicaCount(on: $0.id) }) <= 1, "\(topic)")
        }
    }

    @Test(arguments: [ReplicaLayout.Node.State.down, .draining])
    func `a rebalance leaves an unavailable node as it is`(state: ReplicaLayout.Node.State) {
        for seed in UInt64(0)..<sized(20, full: 50) {
            var before = anyLayout(seed: seed, racks: Int(seed % 4), replicas: 1...3)
            let index = Int(seed) % before.nodes.count
            before.nodes[index].state = state
            let id = before.nodes[index].id
            for move in MovePlanner.rebalance(before) {
                expectEqual(move.from.contains(id), move.to.contains(id), "seed \(seed)")
            }
        }
    }

    @Test func `a decommission copies the node's replicas and no others`() throws {
        for seed in UInt64(0)..<sized(50, full: 200) {
            let before = anyLayout(seed: seed, racks: Int(seed % 5), replicas: 1...3)
            let leaving: [NodeID] = before.nodes.count > 4 ? [1, 3] : [2]
            let moves = try MovePlanner.decommission(leaving, in: before)
            let after = before.applying(moves)
            expectValid(moves, seed: seed)
            expectTrue(leaving.map(after.replicaCount).allSatisfy { $0 == 0 }, "seed \(seed)")
            expectEqual(
                copies(moves),
                leaving.map(before.replicaCount).reduce(0, +),
                "seed \(seed)"
            )
            let racks = before.rackCount(
                of: before.nodes.map(\.id).filter { !leaving.contains($0) }
            )
            for move in moves {
                #expect(move.from.contains(where: leaving.contains), "seed \(seed)")
                let expected = min(racks, before.rackCount(of: move.from))
                #expect(before.rackCount(of: move.to) >= expected, "seed \(seed)")
            }
        }
    }

    @Test func `a decommission keeps an even cluster even`() throws {
        let racks = [String?](repeating: nil, count: 6)
        var before = layout(seed: 3, racks: racks, used: 6, topics: [(50, 3), (30, 3)])
        before = before.applying(MovePlanner.rebalance(before))
        let after = before.applying(try MovePlanner.decommission([2], in: before))
        let rest: [NodeID] = [1, 3, 4, 5, 6]
        #expect(spread(rest.map(after.replicaCount)) <= 1)
        #expect(spread(rest.map(after.leaderCount)) <= 1)
    }

    @Test func `a decommission is refused if too few nodes would remain or are up`() {
        var before = layout(seed: 1, racks: [nil, nil, nil, nil], used: 3, topics: [(1, 3)])
        let id = before.partitions[0].id
        #expect(throws: MovePlanner.Refusal.tooFewNodes(id, replicas: 3, remaining: 2)) {
            try MovePlanner.decommission([1, 4], in: before)
        }
        before.nodes[3].state = .down
        #expect(throws: MovePlanner.Refusal.noNodeAvailable(id, unavailable: [4])) {
            try MovePlanner.decommission([1], in: before)
        }
    }

    @Test func `a rebalance evens out bytes although the numbers are even`() {
        var before = layout(seed: 1, racks: [nil, nil, nil, nil], used: 4, topics: [(32, 1)])
        for index in 0..<32 {
            before.partitions[index].replicas = [NodeID(Int32(1 + index % 4))]
            before.partitions[index].bytes = [136, 133, 132, 10][index % 4] << 17
        }
        let after = before.applying(MovePlanner.rebalance(before))
        expectTrue(before.skew > 1.3)
        expectTrue(after.skew < 1.2)
        expectEqual(MovePlanner.rebalance(after), [])
    }

    @Test func `a decommission puts a replica where it fits, or is refused`() throws {
        var before = layout(seed: 1, racks: [nil, nil, nil], used: 1, topics: [(1, 1)])
        before.partitions[0].bytes = 70 << 20
        before.nodes[1].disk = DiskCapacity(total: 80 << 20, free: 75 << 20)
        expectEqual(try MovePlanner.decommission([1], in: before).map(\.to), [[3]])
        before.nodes[2].disk = before.nodes[1].disk
        let refusal = MovePlanner.Refusal.noSpace(
            before.partitions[0].id,
            bytes: 70 << 20,
            nodes: [2, 3]
        )
        #expect(throws: refusal) { try MovePlanner.decommission([1], in: before) }
    }

    @Test func `a disk without its headroom gets no empty replica`() throws {
        var before = layout(seed: 1, racks: [nil, nil, nil], used: 1, topics: [(4, 1)])
        let full = try unwrap(DiskCapacity(total: 100 << 30, free: 4 << 30))
        before.nodes[1].disk = full
        expectEqual(try MovePlanner.decommission([1], in: before).flatMap(\.to), [3, 3, 3, 3])
        expectEqual(SpaceShortage(copying: [(0, [2])], disks: [2: full])?.node, 2)
    }

    @Test func `ten thousand partitions are rebalanced`() {
        let racks: [String?] = (0..<9).map { "r\($0 % 3)" }
        let topics = Array(repeating: (10, 3), count: 1_000)
        let before = layout(seed: 1, racks: racks, used: 3, topics: topics)
        let moves = MovePlanner.rebalance(before)
        #expect(copies(moves) <= 20_000)
        let after = before.applying(moves)
        #expect(spread(after.nodes.map { after.replicaCount(on: $0.id) }) <= 1)
    }
}

extension ReplicaLayout {
    fileprivate func replicaCount(on node: NodeID) -> Int {
        partitions.count { $0.replicas.contains(node) }
    }
    fileprivate func leaderCount(on node: NodeID) -> Int {
        partitions.count { $0.replicas.first == node }
    }
}
