import KafkaHistory
import Platform
import RaftRuntime
import Simulator

/// One run in which a random subset of all features meets: docs/internals/swarm-simulation.md.
package enum SwarmRun {
    private static let storyLength = 60

    /// Plays a run until its end or its first violation; `narrate` receives each event.
    package static func play(
        _ run: ClusterPlan,
        narrate: ((String) -> Void)? = nil
    ) -> ClusterOutcome {
        Logger.configure(level: narrate == nil ? .error : .warning, format: .text)
        PlantedClusterBug.plant(run.plant)
        CoverageMark.startCounting()
        let plan = SwarmPlan(run)
        let clients = SimulatedPlatform(plan.simulation, host: "clients")
        let swarm = Swarm(plan)
        let sites = (1...(plan.has(.link) ? 2 : 1)).map {
            SwarmSite(plan.drawCluster($0, clients: clients), of: swarm)
        }
        swarm.worlds = sites.map(\.world)
        var story: [String] = []
        for site in sites {
            site.world.onNarrate = { [name = site.world.shape.site ?? ""] in
                narrate?("\(name) \($0)")
                story = story.suffix(storyLength - 1) + ["\(name) \($0)"]
            }
        }
        CoverageMark.watch { mark, a, b in
            for site in sites {
                site.injectors.last?.met(mark, a, b)
                site.tables?.watch.met(mark)
            }
        }
        defer { CoverageMark.watch(nil) }
        narrate?("features: \(SwarmFeature.allCases.filter(plan.has).map(\.rawValue))")
        let (script, isDone) = (SwarmScript(sites), Flag())
        Task(executorPreference: clients.loops[0]) {
            // A step that fails has reported its violation.
            try? await script.play()
            isDone.isSet = true
        }
        for watch in sites.compactMap(\.tables?.watch) {
            Task(executorPreference: clients.loops[0]) { await watch.run() }
        }
        while !isDone.isSet, sites.allSatisfy(\.world.violations.isEmpty) {
            _ = plan.simulation.run(for: .milliseconds(50))
            for site in sites { site.balancer?.check() }
        }
        for node in sites.flatMap(\.world.nodes) { node.platform?.end() }
        var outcome = summarize(sites, of: swarm)
        (outcome.lastEvents, outcome.dailyUsage) = (story, script.usage.lines)
        return outcome
    }

    private static func summarize(_ sites: [SwarmSite], of swarm: Swarm) -> ClusterOutcome {
        var outcome = ClusterOutcome()
        for site in sites {
            var part = ClusterOutcome()
            let counts = site.world.counts
            part.violations = site.world.violations.map(\.description)
            (part.acknowledged, part.polled) = (counts.acknowledged, counts.polled)
            (part.commits, part.deliveries) = (counts.commits, counts.deliveries)
            (part.responseCount, part.episodes) = (counts.responseCount, site.injectors.count - 1)
            (part.transactions, part.topics) = (counts.transactions, counts.topics)
            part.faultCounts = site.injectors.flatMap(\.counts)
            outcome.add(earlier: part)
        }
        let simulation = swarm.plan.simulation
        (outcome.faults, outcome.produced) = (swarm.plan.faults, swarm.ledger.nextID)
        (outcome.time, outcome.steps) = (simulation.clock.now, simulation.steps)
        (outcome.trace, outcome.leaders) = ("\(simulation.trace)", CoverageMark.electionWon.count)
        outcome.marks = CoverageMark.tally + CoverageMark.swarmMarks.map { ($0, $0.count) }
        return outcome
    }
}
