/// `inspect` or `repair`: work on the data directory of a stopped node.
package struct DirectoryCommand: Sendable {
    package enum Action: Sendable {
        case inspect
        case planRepair
        case applyRepair
    }

    static let names = ["inspect", "repair"]
    static let jsonOption = "--json"
    static let applyOption = "--apply"

    package let action: Action
    package let printsJSON: Bool
    /// The node's own, from the same file, variables and options as for a start.
    package let configuration: ServerConfiguration
    /// Whether the configuration names other nodes.
    package let hasPeers: Bool

    /// The options without a value that a command takes.
    static func options(of command: String?) -> [String] {
        switch command {
        case "inspect": [jsonOption]
        case "repair": [jsonOption, applyOption]
        default: []
        }
    }

    static func help(_ command: String) -> String {
        let isRepair = command == "repair"
        let purpose =
            isRepair
            ? """
            Shows how the data directory of a stopped standalone node can be salvaged, and what would
            be lost. Changes nothing without --apply.
            """
            : "Verifies every file in the data directory of a stopped node. Changes nothing."
        let apply = "  --apply               carry out the plan; originals go to the quarantine\n"
        return """
            Usage: \(CommandLineParser.program) \(command) [options]

            \(purpose)

            Options:
              --data-dir PATH       the directory; every other setting of a start is accepted too
              --config FILE         read settings from a TOML or .properties file (CHRONIK_CONFIG)
              --json                print the report as JSON
            \(isRepair ? apply : "")  --help                print this

            Exit codes: 0 no damage\(isRepair ? ", or repaired" : ""); 1 damage; 2 could not run;\
            \(isRepair ? " 3 a node of a cluster;" : "") 78 invalid options.

            """
    }
}
