import Arguments

/// Parses the arguments into a command.
enum SimCommandLine {
    enum Command: Equatable {
        case help(String)
        case script(path: String)
        case groups(GroupSettings)
        case cluster(ClusterSettings)
        case check(path: String)
        case planted(GroupSettings)
    }

    private static let file = Positional(.path(), "A file, or - for standard input.")

    private static let program = CommandSpec(
        "chronik-sim",
        "Simulates Chronik under faults, and checks what happens.",
        details: """
            Exit code: 0 when it ran and nothing was wrong, 1 when something did not hold (the last
            line is the command that plays that run again), 64 for a wrong command line, 65 for a
            malformed script or history (with the line), 66 when the file cannot be read.
            """,
        subcommands: [
            CommandSpec(
                "cluster",
                "Runs whole clusters, from the clients to the disks, under faults drawn from a "
                    + "seed; then checks that they recover, and that clients saw nothing they "
                    + "must not see: docs/internals/cluster-simulation.md.",
                parameters: ClusterSettings.parameters
            ),
            CommandSpec(
                "link",
                "Runs two such clusters with a link between them, and cuts over to the second: "
                    + "docs/internals/link-simulation.md.",
                parameters: ClusterSettings.linkParameters
            ),
            CommandSpec(
                "swarm",
                "Runs a random subset of all features and of an operator's mistakes together, and "
                    + "checks that no loss goes unnamed: docs/internals/swarm-simulation.md.",
                parameters: ClusterSettings.swarmParameters
            ),
            CommandSpec(
                "check",
                "Checks what clients saw of a cluster, real or simulated: docs/internals/history-format.md.",
                parameters: [file]
            ),
            CommandSpec(
                "groups",
                "Runs Raft groups under faults drawn from a seed, and checks the invariants of "
                    + "Raft after every event: docs/raft/raft-simulation.md.",
                parameters: GroupSettings.parameters
            ),
            CommandSpec(
                "planted",
                "Counts in how many seeds each bug planted in those groups is found.",
                parameters: GroupSettings.parameters
            ),
            CommandSpec(
                "raft",
                "Runs a script that drives a small group of replicas directive by directive, and "
                    + "prints the whole state after each as a line of JSON: docs/raft/raft-scripts.md.",
                parameters: [file]
            ),
        ]
    )

    static func parse(_ words: [String]) throws(SimError) -> Command {
        let arguments: ParsedArguments
        do {
            switch try Program(program, values: .anyWord).parse(words) {
            case .print(let text): return .help(text)
            case .run(let parsed): arguments = parsed
            }
        } catch {
            throw .usage(error.description)
        }
        switch arguments.command.first {
        case "raft": return .script(path: arguments[file])
        case "check": return .check(path: arguments[file])
        case "cluster": return .cluster(try ClusterSettings(arguments))
        case "link": return .cluster(try ClusterSettings(link: arguments))
        case "swarm": return .cluster(try ClusterSettings(swarm: arguments))
        case "groups":
            let settings = try GroupSettings(arguments)
            guard settings.seeds != nil else { throw .usage("--seed or --seeds is missing") }
            return .groups(settings)
        default:
            let settings = try GroupSettings(arguments)
            guard !settings.isVerbose else { throw .usage("--verbose is for groups") }
            return .planted(settings)
        }
    }
}

/// The options that choose and show runs, for groups and clusters alike.
enum SeedOptions {
    private static let expected = "a number, or a range such as 1-1000"
    static let seed = Option(
        "--seed",
        ValueKind("N", expected: expected, parse: range),
        "The run to play; the same seed is the same run, bit by bit."
    )
    static let seeds = Option(
        "--seeds",
        ValueKind("A-B", expected: expected, parse: range),
        "All runs from A to B."
    )
    static let verbose = Flag(
        "--verbose",
        hiddenAliases: ["--tell"],
        "Prints every event of a single seed."
    )

    /// The seeds of whichever of the two options comes last.
    static func chosen(in arguments: ParsedArguments) -> ClosedRange<UInt64>? {
        arguments.entries.last { [seed.spec.name, seeds.spec.name].contains($0.name) }
            .flatMap { range($0.text) }
    }

    private static func range(_ text: String) -> ClosedRange<UInt64>? {
        let bounds = text.split(separator: "-", omittingEmptySubsequences: false)
            .map { UInt64($0) }
        guard let first = bounds.first, let lower = first, bounds.count <= 2,
            let upper = bounds.count == 2 ? bounds[1] : lower, lower <= upper, upper < .max
        else { return nil }
        return lower...upper
    }
}

extension Option {
    /// `--faults`, with the kinds that `parse` knows.
    static func faults(_ names: [String], parse: @escaping @Sendable (String) -> Value?) -> Self {
        Option(
            "--faults",
            ValueKind(
                "LIST",
                expected: "all, none, or of " + names.joined(separator: ","),
                parse: parse
            ),
            "all, none, or kinds with commas between them; without it the seed chooses. Kinds: "
                + names.joined(separator: " ")
        )
    }
}

extension Option where Value: CaseIterable & RawRepresentable<String> {
    static func plant(_ help: String) -> Self {
        let names = Value.allCases.map(\.rawValue).joined(separator: ", ")
        return Option(
            "--plant",
            ValueKind("BUG", expected: "one of \(names)") { .init(rawValue: $0) },
            help
        )
    }
}
