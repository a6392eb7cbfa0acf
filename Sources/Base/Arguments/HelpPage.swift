/// The text of `--help` for one command.
struct HelpPage {
    private static let width = 96
    /// A longer term has its description on the next line.
    private static let maxTermWidth = 26

    private let path: CommandPath

    init(_ path: CommandPath) { self.path = path }

    var text: String {
        let command = path.command
        var blocks = ["Usage: \(path.usage)\n", Self.wrapped(command.summary, indent: 0)]
        blocks += Self.table("Commands", command.subcommands.map { ($0.name, $0.summary) })
        blocks += Self.table("Arguments", command.positionals.map { ($0.name, $0.help) })
        blocks += Self.options("Options", path.commands.reversed().flatMap(\.ownOptions))
        blocks += command.paragraphs.map {
            $0.hasPrefix(" ") ? $0 + "\n" : Self.wrapped($0, indent: 0)
        }
        for section in path.commands.reversed().flatMap(\.sections) where !section.isHidden {
            blocks += Self.options(section.heading, section.parameters)
        }
        if !command.subcommands.isEmpty {
            blocks.append("\(path.fullName) COMMAND --help lists the options of a command.\n")
        }
        return blocks.joined(separator: "\n")
    }

    private static func options(_ heading: String, _ options: [ParameterSpec]) -> [String] {
        table(heading, options.map { ($0.term, $0.help) })
    }

    /// Formats a table as one block, or as no block if it has no rows.
    private static func table(_ heading: String, _ rows: [(term: String, text: String)]) -> [String]
    {
        guard !rows.isEmpty else { return [] }
        let indent = min(rows.map(\.term.count).max() ?? 0, maxTermWidth) + 4
        let lines = rows.map { term, text in
            let body = wrapped(text, indent: indent)
            return term.count > maxTermWidth
                ? "  \(term)\n\(body)" : "  \(term)\(body.dropFirst(term.count + 2))"
        }
        return ["\(heading):\n" + lines.joined()]
    }

    private static func wrapped(_ text: String, indent: Int) -> String {
        let margin = String(repeating: " ", count: indent)
        var (lines, line) = ("", margin)
        for word in text.split(whereSeparator: { $0 == " " || $0 == "\n" }) {
            if line.count > indent && line.count + 1 + word.count > width {
                lines += line + "\n"
                line = margin
            }
            line += (line.count > indent ? " " : "") + word
        }
        return lines + line + "\n"
    }
}

extension CommandPath {
    var usage: String {
        let words = command.positionals.map { positional in
            switch positional.count {
            case .optional: "[\(positional.name)]"
            case .oneOrMore: "\(positional.name)..."
            case .any: "[\(positional.name)...]"
            case .one, nil: positional.name
            }
        }
        let operands = command.subcommands.isEmpty ? words : ["COMMAND"]
        return ([fullName] + operands + ["[options]"]).joined(separator: " ")
    }
}

extension CommandSpec {
    var paragraphs: [String] { details.split(separator: "\n\n").map(String.init) }
}

extension ParameterSpec {
    /// As in `--nodes, -n N`.
    var term: String {
        let names = ([name] + aliases).joined(separator: ", ")
        return form == .flag || count != nil ? names : "\(names) \(placeholder)"
    }
}
