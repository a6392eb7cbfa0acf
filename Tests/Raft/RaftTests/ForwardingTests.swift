import RaftScript
import TestSupport
import Testing

@testable import Raft

/// Changes of membership that are proposed at a follower.
struct ForwardingTests {
    private let addFour = ConfigurationChange([.init(.addVoter, ReplicaID(4))])

    private func cluster(forwards: Bool = true) throws -> SimulatedCluster {
        try SimulatedCluster(voters: 3, spare: 2) { $0.disableProposalForwarding = !forwards }
    }

    @Test func `a follower forwards a change, and every replica applies it`() throws {
        let cluster = try cluster()
        cluster.elect(1)
        try cluster.with(2) { try $0.forwardProposal(addFour) }
        cluster.run(ticks: 5)
        let expected = Membership(voters: [1, 2, 3, 4].map { ReplicaID($0) })
        for id in 1...3 { expectEqual(cluster.node(id).membership, expected, "replica \(id)") }
        expectEqual(cluster.invariants.violations, [])
    }

    @Test func `of two changes forwarded at once the leader takes one`() throws {
        let cluster = try cluster()
        cluster.elect(1)
        try cluster.with(2) { try $0.forwardProposal(addFour) }
        try cluster.with(3) {
            try $0.forwardProposal(ConfigurationChange([.init(.addVoter, ReplicaID(5))]))
        }
        cluster.run(ticks: 5)
        expectEqual(cluster.node(1).membership.voters, [1, 2, 3, 4].map { ReplicaID($0) })
    }

    @Test func `a follower that cannot forward a change says so`() throws {
        let leaderless = try cluster()
        #expect(throws: RaftProposalError.notLeader(leader: nil)) {
            try leaderless.with(2) { try $0.forwardProposal(addFour) }
        }
        let disabled = try cluster(forwards: false)
        disabled.elect(1)
        #expect(throws: RaftProposalError.notLeader(leader: ReplicaID(1))) {
            try disabled.with(2) { try $0.forwardProposal(addFour) }
        }
    }

    /// The second change is refused, as there is no joint configuration to leave.
    @Test(arguments: ["\nr3", ""])
    func `a script's change ends the same at a follower as at the leader`(change: String) throws {
        func lastState(_ proposal: String) throws -> String {
            let script = try Script(
                parsing: "add-nodes 3 voters=(1,2,3) index=10\n\ncampaign 1\n\nstabilize\n\n"
                    + "\(proposal)\n\nstabilize\n"
            )
            var cluster = ScriptCluster()
            for directive in script.directives { try cluster.run(directive) }
            // The same position for all scripts.
            return cluster.state(after: try unwrap(script.directives.first), file: "script")
        }
        let atFollower = try lastState("propose-conf-change 2" + change)
        expectEqual(atFollower, (try lastState("propose-conf-change 1" + change)))
        #expect(atFollower != (try lastState("stabilize")))
    }
}
