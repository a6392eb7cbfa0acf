import Arguments

/// An executable command, such as `topic create`.
///
/// Its parameters are static constants, named in ``spec`` and read from `context.arguments`.
protocol Command: SendableMetatype {
    static var spec: CommandSpec { get }

    /// Runs on `context.loop`; it returns on success, and throws ``CommandError`` to fail.
    static func run(_ context: CommandContext) async throws
}

/// A node in the tree of commands.
enum CommandNode: Sendable {
    case command(any Command.Type)
    /// The spec's options apply to every member.
    case group(CommandSpec, [CommandNode])

    var spec: CommandSpec {
        switch self {
        case .command(let command): return command.spec
        case .group(var spec, let members):
            spec.subcommands = members.map(\.spec)
            return spec
        }
    }

    /// The command that `words` name below this node.
    func command(at words: ArraySlice<String>) -> (any Command.Type)? {
        switch self {
        case .command(let command): command
        case .group(_, let members):
            members.first { $0.spec.name == words.first }?.command(at: words.dropFirst())
        }
    }
}
