import TestSupport
import Testing

@testable import Raft

/// Elections among replicas that have lost entries which they acknowledged from memory.
struct CachedEntryScenarios {
    private static let notice = RaftPayload(copying: [7])

    /// Replica 1 has led, and all voters have acknowledged its entries through index 6.
    private func written(voters: Int) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(voters: voters)
        cluster.elect(1)
        for _ in 0..<4 { cluster.propose(1) }
        cluster.stabilize()
        for id in 1...voters { cluster.node(id).raft.lossNotice = Self.notice }
        return cluster
    }

    private func restart(_ id: Int, of cluster: SimulatedCluster, keeping last: UInt64) throws {
        let fence = cluster[id].durableTerm.next
        cluster.crash(id)
        cluster[id].disk.lose(from: LogIndex(last + 1))
        try cluster[id].start(abstainUntilTerm: fence)
        cluster.invariants.forget(cluster[id])
        cluster.node(id).raft.voteForLongestLog()
        cluster.node(id).raft.lossNotice = Self.notice
    }

    private func notices(of replica: SimulatedReplica) -> [UInt64] {
        replica.disk.entries.filter { $0.payload == Self.notice }.map(\.index.rawValue)
    }

    @Test(arguments: [2, 3, 5])
    func `a minority that lost entries gets them back, and no loss is announced`(voters: Int) throws
    {
        let cluster = try written(voters: voters)
        for id in 1...max(1, voters / 2) { try restart(id, of: cluster, keeping: 2) }
        cluster.run(ticks: 300)
        expectEqual(notices(of: try unwrap(cluster.leader)), [])
        expectTrue(!cluster.node(1).isAbstaining)
        expectTrue(cluster.terms(1) == cluster.terms(voters))
        cluster.checkClients()
        expectEqual(cluster.invariants.violations, [])
    }

    @Test(arguments: 1...3)
    func `a majority that lost entries waits for all voters, and takes the longest log`(
        longest: Int
    ) throws {
        let cluster = try written(voters: 3)
        for id in 1...3 { try restart(id, of: cluster, keeping: id == longest ? 5 : 3) }
        cluster.isolate(longest)
        cluster.run(ticks: 200)
        expectNil(cluster.leader)
        cluster.heal()
        cluster.run(ticks: 200)
        expectEqual(cluster.leader?.id, cluster[longest].id)
        for id in 1...3 {
            expectTrue(notices(of: cluster[id]) == [6])
            expectTrue(!cluster.node(id).isAbstaining)
        }
    }

    @Test func `an intact replica leads a majority that lost entries, and announces that`() throws {
        let cluster = try written(voters: 3)
        for id in 1...2 { try restart(id, of: cluster, keeping: 3) }
        cluster.run(ticks: 300)
        expectTrue(cluster.leader?.id == cluster[3].id && notices(of: cluster[1]) == [7])
    }

    @Test func `a replica that lost entries makes no majority with one that may lack them`() throws
    {
        let cluster = try written(voters: 3)
        cluster.crash(1)
        try restart(2, of: cluster, keeping: 3)
        cluster.run(ticks: 200)
        expectNil(cluster.leader)
    }

    @Test func `a sole voter announces what it may have lost`() throws {
        let cluster = try written(voters: 1)
        try restart(1, of: cluster, keeping: 4)
        cluster.elect(1)
        expectTrue(notices(of: cluster[1]) == [5])
        expectTrue(!cluster.node(1).isAbstaining)
    }

    @Test func `of two voters the one that lost only cached entries announces the other's damage`()
        throws
    {
        let cluster = try written(voters: 2)
        try restart(1, of: cluster, keeping: 4)
        cluster.crash(2)
        cluster[2].disk.lose(from: LogIndex(3))
        try cluster[2].start(abstainUntilTerm: cluster.node(1).term, votingFor: ReplicaID(1))
        cluster.run(ticks: 200)
        expectEqual(notices(of: cluster[2]), [5])
    }
}
