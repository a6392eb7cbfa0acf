import RaftScript
import TestSupport
import Testing

/// Scripts of our own, for checkouts that have no transcripts to compare with.
///
/// The expected states are worked out from the rules of Raft, not recorded from a run.
struct ScriptTests {
    /// The replicas' states after each `raft-state` of a script whose directives end with `;`.
    private func states(_ directives: String, _ keys: [String]) throws -> [[String]] {
        let text = directives.split(separator: ";").map { $0.drop(while: \.isWhitespace) }
        var cluster = ScriptCluster()
        var states: [[String]] = []
        for directive in try Script(parsing: text.joined(separator: "\n\n")).directives {
            try cluster.run(directive)
            let state = try Transcripts.parse(cluster.state(after: directive, file: "own"))
            guard state["Cmd"] as? String == "raft-state" else { continue }
            let nodes = try unwrap(state["Nodes"] as? [Transcripts.State])
            states.append(
                nodes.map { node in keys.map { "\(node[$0] ?? "none")" }.joined(separator: " ") }
            )
        }
        return states
    }

    @Test func `an entry is committed once a majority has it, and a laggard catches up`() throws {
        let states = try states(
            """
            add-nodes 3 voters=(1,2,3) index=10; campaign 1; stabilize; raft-state;
            propose 1 a; stabilize 1; raft-state;
            stabilize 1 2; raft-state;
            deliver-msgs drop=(3); tick-heartbeat 1; stabilize; raft-state
            """,
            ["Role", "Term", "Last", "Commit"]
        )
        expectEqual(
            states,
            [
                ["Leader 1 11 11", "Follower 1 11 11", "Follower 1 11 11"],
                ["Leader 1 12 11", "Follower 1 11 11", "Follower 1 11 11"],
                ["Leader 1 12 12", "Follower 1 12 12", "Follower 1 11 11"],
                ["Leader 1 12 12", "Follower 1 12 12", "Follower 1 12 12"],
            ]
        )
    }

    @Test func `a replica that lacks a committed entry is not elected`() throws {
        let states = try states(
            """
            add-nodes 3 voters=(1,2,3) index=10; campaign 1; stabilize;
            propose 1 a; stabilize 1 2; deliver-msgs drop=(3);
            campaign 3; stabilize; raft-state;
            campaign 2; stabilize; raft-state
            """,
            ["Role", "Term", "Commit"]
        )
        expectEqual(
            states,
            [
                ["Follower 2 12", "Follower 2 12", "Follower 2 11"],
                ["Follower 3 13", "Leader 3 13", "Follower 3 13"],
            ]
        )
    }

    @Test func `a new leader replaces the entries that only the old one had`() throws {
        let states = try states(
            """
            add-nodes 3 voters=(1,2,3) index=10; campaign 1; stabilize;
            propose 1 a; propose 1 b; stabilize 1; deliver-msgs drop=(2,3);
            campaign 2; stabilize 2 3; raft-state;
            stabilize; raft-state
            """,
            ["Role", "Term", "Last", "Commit"]
        )
        expectEqual(
            states,
            [
                ["Leader 1 13 11", "Leader 2 12 12", "Follower 2 12 12"],
                ["Follower 2 12 12", "Leader 2 12 12", "Follower 2 12 12"],
            ]
        )
    }

    @Test func `two voters join through a joint membership, which is left by itself`() throws {
        let states = try states(
            """
            add-nodes 1 voters=(1) index=10; campaign 1; stabilize; add-nodes 2;
            propose-conf-change 1
            v2 v3; stabilize; raft-state
            """,
            ["Voters", "Commit"]
        )
        // The leader's empty entry, the change, and the entry that leaves it.
        expectEqual(states, [["(1 2 3) 13", "(1 2 3) 13", "(1 2 3) 13"]])
    }
}
