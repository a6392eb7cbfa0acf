import Arguments
import RaftSimulation

/// The options of `chronik-sim groups` and `chronik-sim planted`.
struct GroupSettings: Equatable {
    var seeds: ClosedRange<UInt64>?
    var replicas: Int?
    var events = 1_000
    var faults: Faults?
    var plant: PlantedBug?
    var isVerbose = false
    var isTallied = false

    func plan(seed: UInt64) -> SimulationPlan {
        SimulationPlan(
            seed: seed,
            replicas: replicas,
            events: events,
            faults: faults,
            plant: plant
        )
    }
}

extension GroupSettings {
    private static let replicas = Option(
        "--replicas",
        .integer(1...7),
        "Voters the group starts with; without it the seed chooses."
    )
    private static let events = Option(
        "--events",
        .integer(1...1_000_000_000),
        "Events before all faults end [\(GroupSettings().events)]."
    )
    private static let faults = Option.faults(Faults.names.map(\.name)) { Faults($0) }
    private static let plant = Option<PlantedBug>.plant(
        "Makes a mistake on purpose, one of those that planted counts."
    )
    private static let tally = Flag(
        "--tally",
        "Prints a line for every seed: the seed, its trace, and `ok` or the first invariant that "
            + "did not hold. The exit code is 0 in any case."
    )

    static let parameters: [any Parameter] = [
        SeedOptions.seed, SeedOptions.seeds, replicas, events, faults, plant, SeedOptions.verbose,
        tally,
    ]

    init(_ arguments: ParsedArguments) throws(SimError) {
        seeds = SeedOptions.chosen(in: arguments)
        replicas = arguments[Self.replicas]
        events = arguments[Self.events] ?? events
        faults = arguments[Self.faults]
        plant = arguments[Self.plant]
        (isVerbose, isTallied) = (arguments[SeedOptions.verbose], arguments[Self.tally])
        if let plant, !plant.isAvailable {
            throw .usage("--plant \(plant.rawValue) needs a build with -Xswiftc -DCHRONIK_PLANT")
        }
        if isVerbose && seeds.map({ $0.count > 1 }) ?? false {
            throw .usage("--verbose takes a single seed")
        }
    }
}
