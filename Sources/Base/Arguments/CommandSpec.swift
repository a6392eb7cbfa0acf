/// A program or one of its commands; parsing, help, manual pages and completion all read this.
package struct CommandSpec: Sendable {
    /// Options that help lists under a heading of their own.
    package struct Section: Sendable {
        package let heading: String
        package let parameters: [ParameterSpec]
        /// Whether the options are accepted without being listed.
        package let isHidden: Bool

        package init(_ heading: String, _ parameters: [any Parameter], isHidden: Bool = false) {
            self.heading = heading
            self.parameters = parameters.map(\.spec)
            self.isHidden = isHidden
        }
    }

    package let name: String
    /// Alternative command names, as in `topic consume`, which help omits.
    package let aliases: [String]
    /// One sentence, for the list of commands.
    package let summary: String
    /// Paragraphs, separated by empty lines; one that begins with a space is not wrapped.
    package let details: String
    package let parameters: [ParameterSpec]
    package var sections: [Section]
    package var subcommands: [CommandSpec]

    /// The options of a command apply to its subcommands too.
    package init(
        _ name: String,
        _ summary: String,
        aliases: [String] = [],
        details: String = "",
        parameters: [any Parameter] = [],
        sections: [Section] = [],
        subcommands: [CommandSpec] = []
    ) {
        self.name = name
        self.aliases = aliases
        self.summary = summary
        self.details = details
        self.parameters = parameters.map(\.spec)
        self.sections = sections
        self.subcommands = subcommands
    }

    var positionals: [ParameterSpec] { parameters.filter { $0.count != nil } }

    var ownOptions: [ParameterSpec] { parameters.filter { $0.count == nil } }

    var options: [ParameterSpec] { ownOptions + sections.flatMap(\.parameters) }
}

/// A command and its parents, starting with the program.
struct CommandPath {
    let commands: [CommandSpec]

    var command: CommandSpec { commands[commands.count - 1] }

    /// The words after the program's name.
    var words: [String] { commands.dropFirst().map(\.name) }

    var fullName: String { commands.map(\.name).joined(separator: " ") }

    /// The command's own options first, since they hide an inherited option of the same name.
    var options: [ParameterSpec] { commands.reversed().flatMap(\.options) }

    /// These options, and then those of the commands below.
    var optionsInTree: [ParameterSpec] { options + tree.dropFirst().flatMap { $0.command.options } }

    var children: [CommandPath] {
        command.subcommands.map { CommandPath(commands: commands + [$0]) }
    }

    /// This command and all below it, each before its subcommands.
    var tree: [CommandPath] { [self] + children.flatMap(\.tree) }
}
