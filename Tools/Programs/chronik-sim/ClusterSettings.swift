import Arguments
import ClusterSimulation

/// The options of `chronik-sim cluster`, `link` and `swarm`.
struct ClusterSettings: Equatable {
    /// Its seed is that of the first run.
    var plan = ClusterPlan(seed: 0)
    var seeds: ClosedRange<UInt64>?
    var isEndless = false
    var processes = 1
    var isVerbose = false
    /// Prints one line per run, for the process that collects them.
    var isTallied = false
    var historyPath: String?

    private static let yesOrNo = ValueKind.choice(["yes": true, "no": false])
    private static let endless = Flag(
        "--endless",
        "One seed after the other, from --seed on, until something is found."
    )
    private static let nodes = Option(
        "--nodes",
        .integer(1...7),
        "Nodes of the cluster [\(ClusterPlan.defaultNodes)]."
    )
    private static let minutes = Option<Int64>(
        "--minutes",
        .integer(1...100_000),
        "Minutes of faults, in virtual time."
    )
    private static let seconds = Option<Int64>(
        "--seconds",
        .integer(1...100_000),
        "The same in seconds [\(ClusterPlan.defaultSeconds)]."
    )
    private static let faults = Option.faults(ClusterFaults.names.map(\.name)) { ClusterFaults($0) }
    private static let store = Option(
        "--store",
        yesOrNo,
        "Whether the nodes have an object store; without it they have one if --faults needs one, "
            + "or else in a quarter of the seeds."
    )
    private static let security = Option(
        "--security",
        yesOrNo,
        "Whether the nodes have SASL and ACLs; without it they have them in a quarter of the "
            + "seeds, unless --faults is given."
    )
    private static let shareGroups = Option(
        "--share-groups",
        yesOrNo,
        "Whether share groups consume; without it they do in a third of the seeds, unless "
            + "--faults is given."
    )
    private static let registry = Option(
        "--registry",
        yesOrNo,
        "Whether schemas are registered; without it they are in a third of the seeds, unless "
            + "--faults is given."
    )
    private static let streamsGroup = Option(
        "--streams-group",
        yesOrNo,
        "Whether a streams group runs; without it one does in a third of the seeds, unless "
            + "--faults is given."
    )
    private static let undo = Option(
        "--undo",
        yesOrNo,
        "Whether an operator destroys data and undoes that; without it one does in half of the "
            + "seeds, unless --faults is given."
    )
    private static let writeCaching = Option(
        "--write-caching",
        yesOrNo,
        "Whether some topics have write.caching; without it they do in a third of the seeds, "
            + "unless --faults is given."
    )
    private static let plant = Option<PlantedClusterBug>.plant(
        "Makes a mistake on purpose: docs/internals/cluster-simulation.md."
    )
    private static let processes = Option(
        "--processes",
        .integer(1...256),
        "Runs at the same time, each in a process of its own, with --seeds or --endless [1]."
    )
    private static let tally = Flag("--tally", "Prints one line for every seed.")
    private static let history = Option(
        "--history",
        .path(),
        "Writes down what clients saw (a single seed)."
    )

    static let parameters: [any Parameter] = [
        SeedOptions.seed, SeedOptions.seeds, endless, nodes, minutes, seconds, faults, store,
        security, shareGroups, registry, streamsGroup, undo, writeCaching, plant, processes,
        SeedOptions.verbose, tally, history,
    ]

    private static let cutOver = Option(
        "--cut-over",
        ValueKind.choice(["promotion": LinkChoices.CutOver.promotion, "failover": .failover]),
        "How the target takes over; without it the seed chooses."
    )
    private static let reverse = Option(
        "--reverse",
        yesOrNo,
        "Whether the source then becomes the target's mirror; without it the seed chooses."
    )
    private static let setback = Option(
        "--setback",
        ValueKind.choice([
            "never": LinkChoices.Setback.never, "old-disks": .oldDisks, "restore": .restore,
        ]),
        "Whether the source goes back to a backup before the cut-over; without it the seed chooses."
    )
    private static let linkWorkloads = [
        (shareGroups, "share groups consume"), (registry, "schemas are registered"),
        (security, "ACLs, quotas and users change"),
    ].map { Option($0.spec.name, yesOrNo, "Whether \($1); without it the seed chooses.") }
    private static let linkSeconds = Option<Int64>(
        "--seconds",
        .integer(1...100),
        "Seconds of faults before the cut-over, in virtual time [\(ClusterPlan.defaultSeconds)]."
    )
    private static let linkFaults = Option.faults(ClusterFaults.ofLink.list.map(\.text)) {
        ClusterFaults($0).flatMap { $0 == .all || $0.isSubset(of: .ofLink) ? $0 : nil }
    }

    static let linkParameters: [any Parameter] =
        [
            SeedOptions.seed, SeedOptions.seeds, endless, linkSeconds, linkFaults, cutOver, reverse,
            setback,
        ] + linkWorkloads + [plant, processes, SeedOptions.verbose, tally]

    private static let featureNames = SwarmFeature.allCases.map(\.rawValue)
    private static let featureList = ValueKind<[SwarmFeature]>(
        "LIST",
        expected: "all, or of " + featureNames.joined(separator: ",")
    ) { text in
        guard text != "all" else { return SwarmFeature.allCases }
        let words = text.split(separator: ",", omittingEmptySubsequences: false)
        let named = words.compactMap { SwarmFeature(rawValue: String($0)) }
        return named.count == words.count ? named : nil
    }
    private static let forced = Option(
        "--with",
        featureList,
        "Features to add to those that the seed chooses."
    )
    private static let features = Option<[SwarmFeature]>(
        "--features",
        featureList,
        "all, or features with commas between them; without it the seed chooses. Features: "
            + featureNames.joined(separator: " ")
    )
    private static let days = Option<Int>(
        "--days",
        .integer(1...365),
        "Plays so many days first; from 28 on, memory and disk must level off."
    )
    private static let swarmSeconds = Option<Int64>(
        "--seconds",
        .integer(1...100),
        "Seconds of faults in each round, in virtual time [\(SwarmChoices.defaultSeconds)]."
    )
    private static let swarmFaults = Option.faults(ClusterFaults.ofSwarm.list.map(\.text)) {
        ClusterFaults($0).flatMap { $0 == .all || $0.isSubset(of: .ofSwarm) ? $0 : nil }
    }

    static let swarmParameters: [any Parameter] = [
        SeedOptions.seed, SeedOptions.seeds, endless, features, forced, days, swarmSeconds,
        swarmFaults,
        plant, processes, SeedOptions.verbose, tally,
    ]

    init(swarm arguments: ParsedArguments) throws(SimError) {
        try self.init(arguments)
        plan.seconds = arguments[Self.swarmSeconds] ?? SwarmChoices.defaultSeconds
        plan.swarm = SwarmChoices(features: arguments[Self.features], days: arguments[Self.days])
        plan.swarm?.forced = arguments[Self.forced] ?? []
    }

    init(link arguments: ParsedArguments) throws(SimError) {
        try self.init(arguments)
        plan.link = LinkChoices(
            cutOver: arguments[Self.cutOver],
            reverses: arguments[Self.reverse],
            setback: arguments[Self.setback]
        )
        if plan.link?.reverses == true, plan.link?.setback ?? .never != .never {
            throw .usage("a source that goes back to a backup is not reversed; omit --reverse yes")
        }
    }

    init(_ arguments: ParsedArguments) throws(SimError) {
        seeds = SeedOptions.chosen(in: arguments)
        (isEndless, isVerbose) = (arguments[Self.endless], arguments[SeedOptions.verbose])
        isTallied = arguments[Self.tally]
        processes = arguments[Self.processes] ?? processes
        historyPath = arguments[Self.history]
        plan.nodes = arguments[Self.nodes] ?? plan.nodes
        let durations = [Self.minutes.spec.name, Self.seconds.spec.name]
        let isInMinutes =
            arguments.entries.last { durations.contains($0.name) }?.name == durations[0]
        let duration =
            isInMinutes ? arguments[Self.minutes].map { $0 * 60 } : arguments[Self.seconds]
        plan.seconds = duration ?? plan.seconds
        plan.faults = arguments[Self.faults]
        plan.hasStore = arguments[Self.store]
        plan.isSecured = arguments[Self.security]
        plan.hasShareGroups = arguments[Self.shareGroups]
        plan.hasRegistry = arguments[Self.registry]
        plan.hasStreamsGroup = arguments[Self.streamsGroup]
        plan.hasUndo = arguments[Self.undo]
        plan.hasWriteCaching = arguments[Self.writeCaching]
        plan.plant = arguments[Self.plant]
        if let plant = plan.plant, !plant.isAvailable {
            throw .usage("--plant \(plant.rawValue) needs a build with -Xswiftc -DCHRONIK_PLANT")
        }
        guard let seeds else { throw .usage("--seed or --seeds is missing") }
        plan.seed = seeds.lowerBound
        if (isVerbose || historyPath != nil) && (seeds.count > 1 || isEndless) {
            throw .usage("--verbose and --history take a single seed")
        }
    }

    /// The arguments that play one run and print its tally line.
    func arguments(seed: UInt64) -> [String] {
        var plan = plan
        plan.seed = seed
        return plan.command.split(separator: " ").dropFirst().map(String.init) + ["--tally"]
    }
}
