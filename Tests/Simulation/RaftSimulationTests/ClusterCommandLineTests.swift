import ClusterSimulation
import TestSupport
import Testing

@testable import chronik_sim

/// The command line of `chronik-sim cluster`, `chronik-sim link` and `chronik-sim check`.
struct ClusterCommandLineTests {
    private static func parse(_ line: String) throws(SimError) -> SimCommandLine.Command {
        try SimCommandLine.parse(line.split(separator: " ").map(String.init))
    }

    @Test func `a plan is parsed`() throws {
        let command = try Self.parse(
            "cluster --seed 7 --nodes=5 --minutes 2 --faults kills,clogs --verbose"
        )
        guard case .cluster(let settings) = command else {
            Issue.record("\(command)")
            return
        }
        expectEqual(
            settings.plan,
            ClusterPlan(seed: 7, nodes: 5, seconds: 120, faults: [.kills, .clogs])
        )
        expectTrue(settings.isVerbose)
    }

    @Test func `what plays a run again is parsed to the same plan`() throws {
        var plan = ClusterPlan(seed: 3, nodes: 4, seconds: 5, faults: [], plant: .lyingSync)
        (plan.hasShareGroups, plan.hasRegistry, plan.hasStreamsGroup) = (true, false, true)
        plan.hasUndo = true
        let line = String(plan.command.dropFirst("chronik-sim ".count))
        guard case .cluster(let settings) = try Self.parse(line) else { return }
        expectEqual(settings.plan, plan)
    }

    @Test func `a run with a link is played again by its command`() throws {
        let line =
            "link --seed 3 --seconds 5 --faults kills --registry no --cut-over failover"
            + " --reverse yes --setback never"
        guard case .cluster(let settings) = try Self.parse(line) else {
            Issue.record("\(line) is no run of clusters")
            return
        }
        expectEqual(
            settings.plan.link,
            LinkChoices(cutOver: .failover, reverses: true, setback: .never)
        )
        expectEqual(settings.plan.command, "chronik-sim " + line)
    }

    @Test func `a history is named`() throws {
        try expectEqual(Self.parse("check history.jsonl"), .check(path: "history.jsonl"))
    }

    @Test(arguments: [
        "cluster", "cluster --seed", "cluster --seed x", "cluster --seed 1 --nodes 8",
        "cluster --seed 1 --minutes 0", "cluster --seed 1 --faults rain",
        "cluster --seed 1 --plant tree", "cluster --seeds 1-5 --verbose",
        "cluster --seeds 1-5 --history x", "cluster --seed 1 --speed 3", "check", "check -x",
        "check a b", "link --seed 1 --faults wipes", "link --seed 1 --seconds 101",
        "link --seed 1 --reverse yes --setback restore",
    ])
    func `what is wrong is said`(line: String) {
        #expect(throws: SimError.self) { try Self.parse(line) }
    }
}
