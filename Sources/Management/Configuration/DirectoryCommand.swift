import Arguments

/// `inspect` or `repair`: work on the data directory of a stopped node.
package struct DirectoryCommand: Sendable {
    package enum Action: Sendable {
        case inspect
        case planRepair
        case applyRepair
    }

    static let json = Flag("--json", "Print the report as JSON.")
    static let apply = Flag("--apply", "Carry out the plan; originals go to the quarantine.")

    static let inspect = CommandSpec(
        "inspect",
        "Verify every file in the data directory of a stopped node.",
        details: """
            Changes nothing.

            Exit codes: 0 no damage; 1 damage; 2 could not run; 78 invalid options.
            """,
        parameters: [ServerCommands.dataDirectory, json]
    )
    static let repair = CommandSpec(
        "repair",
        "Salvage the data directory of a stopped standalone node.",
        details: """
            Shows how it can be salvaged, and what would be lost. Changes nothing without --apply.

            Exit codes: 0 no damage, or repaired; 1 damage; 2 could not run; 3 a node of a cluster;
            78 invalid options.
            """,
        parameters: [ServerCommands.dataDirectory, json, apply]
    )

    package let action: Action
    package let printsJSON: Bool
    /// The node's configuration, from the same file, variables and options as for a start.
    package let configuration: ServerConfiguration
    /// Whether the configuration names other nodes.
    package let hasPeers: Bool
}
