import TestSupport
import Testing

@testable import Raft

/// Idle groups quiesce, and wake up when they must.
struct QuiescenceTests {
    private func quiesced(dead: [Int] = []) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(voters: 3)
        cluster.elect(1)
        cluster.propose(1)
        cluster.stabilize()
        for id in dead { cluster.crash(id) }
        cluster.with(1) { node in
            let isQuiesced = node.quiesce(ignoring: dead.map { ReplicaID(UInt64($0)) })
            expectTrue(isQuiesced)
        }
        cluster.stabilize()
        return cluster
    }

    @Test(arguments: [[], [3]])
    func `an idle group sends nothing and elects nobody`(dead: [Int]) throws {
        let cluster = try quiesced(dead: dead)
        for _ in 0..<500 { for id in 1...3 { cluster.tick(id) } }
        #expect(cluster.network.isEmpty)
        expectEqual(cluster.node(1).role, .leader)
        for id in 1...3 where !dead.contains(id) { expectTrue(cluster.node(id).isQuiescent) }
        expectEqual(cluster.invariants.violations, [])
    }

    @Test func `a proposal wakes everybody`() throws {
        let cluster = try quiesced()
        let content = try unwrap(cluster.propose(1))
        cluster.stabilize()
        #expect(cluster.acknowledged[content] != nil)
        for id in 1...3 { expectTrue(!cluster.node(id).isQuiescent) }
        cluster.run(ticks: 40)
        expectEqual(cluster.node(1).role, .leader)
        expectEqual(cluster.invariants.violations, [])
    }

    @Test func `a dead leader is replaced once its followers are woken`() throws {
        let cluster = try quiesced()
        cluster.crash(1)
        cluster.run(ticks: 100)
        expectNil(cluster.leader, "nobody counts ticks")
        for id in 2...3 { cluster.with(id) { $0.wake() } }
        cluster.run(ticks: 60)
        #expect(cluster.leader != nil)
        expectEqual(cluster.invariants.violations, [])
    }

    @Test func `a group with work left stays active`() throws {
        let cluster = try SimulatedCluster(voters: 3)
        cluster.elect(1)
        cluster.isolate(3)
        cluster.propose(1)
        cluster.stabilize()
        cluster.with(1) { node in
            let isQuiesced = node.quiesce()
            expectTrue(!isQuiesced, "3 lags")
            let isQuiescedWithout = node.quiesce(ignoring: [ReplicaID(3)])
            expectTrue(isQuiescedWithout)
        }
    }

    @Test func `a replica the group left behind wakes it`() throws {
        let cluster = try SimulatedCluster(voters: 3)
        cluster.elect(1)
        cluster.crash(3)
        cluster.propose(1)
        cluster.stabilize()
        cluster.with(1) { node in
            let isQuiesced = node.quiesce(ignoring: [ReplicaID(3)])
            expectTrue(isQuiesced)
        }
        cluster.stabilize()
        try cluster.restart(3)
        cluster.run(ticks: 60)
        #expect(cluster.leader != nil)
        expectEqual(cluster.terms(3), cluster.terms(1))
        expectEqual(cluster.invariants.violations, [])
    }
}
