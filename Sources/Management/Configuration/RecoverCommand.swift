import Arguments

/// `recover`: lets the stopped survivors of a lost majority continue by themselves.
package struct RecoverCommand: Sendable {
    private static let save = Option(
        "--save",
        .text("FILE").completing(.path),
        "Write this node's state for the other survivors, and do nothing else."
    )
    private static let with = Option(
        "--with",
        .text("FILE,…").completing(.path),
        "The saved states of the other survivors; every node not named counts as lost."
    )
    private static let reset = Flag(
        "--reset-lost-partitions",
        "Let partitions without a surviving replica begin again empty, instead of staying offline."
    )
    private static let apply = Option(
        "--apply",
        .text("PLAN"),
        "Carry out the plan with this id; replaced files go to the quarantine."
    )

    static let spec = CommandSpec(
        "recover",
        "Let stopped survivors continue after a majority of the nodes is permanently lost.",
        details: """
            Shows for each partition what may be lost, what the bucket at object.store.url has of it,
            and the plan's id. Changes nothing without --apply.

            Exit codes: 0 done; 1 failed; 78 invalid options.
            """,
        parameters: [ServerCommands.dataDirectory, save, with, reset, apply]
    )

    /// The node's configuration, from the same file, variables and options as for a start.
    package let configuration: ServerConfiguration
    package let savePath: String?
    package let stateFiles: [String]
    package let resetsLostPartitions: Bool
    package let confirmedPlan: String?

    init(
        _ arguments: ParsedArguments,
        configuration: ServerConfiguration
    ) throws(ConfigurationError) {
        self.configuration = configuration
        savePath = arguments[Self.save]
        // Every --with is used: a survivor that was skipped would be removed permanently.
        stateFiles = arguments.entries.filter { $0.name == Self.with.spec.name }
            .flatMap { $0.text.split(separator: ",").map(String.init) }
        resetsLostPartitions = arguments[Self.reset]
        confirmedPlan = arguments[Self.apply]
        guard savePath == nil || confirmedPlan == nil else {
            throw ConfigurationError("--save and --apply are separate steps; give one of them")
        }
    }
}
