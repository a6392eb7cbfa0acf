/// The reference of a whole program, as blocks that Markdown and roff both render.
struct Reference {
    private enum Block {
        case command(String)
        case usage(String)
        case paragraph(String)
        case verbatim(String)
        case terms(heading: String, [(term: String, text: String)])
    }

    private let program: Program
    private var blocks: [Block] = []

    init(_ program: Program) {
        self.program = program
        // Commands share sections. Each section is printed once, and only referenced afterwards.
        var printed: [[String]: String] = [:]
        for path in CommandPath(commands: [program.root]).tree {
            let command = path.command
            if !path.words.isEmpty { blocks.append(.command(path.fullName)) }
            blocks += [.usage(path.usage), .paragraph(command.summary)]
            blocks += command.paragraphs.map { $0.hasPrefix(" ") ? .verbatim($0) : .paragraph($0) }
            add("Commands", command.subcommands.map { ($0.name, $0.summary) })
            add("Arguments", command.positionals.map { ($0.name, $0.help) })
            add("Options", command.ownOptions.map { ($0.term, $0.help) })
            var shared: [(heading: String, owner: String)] = []
            for section in command.sections where !section.isHidden {
                let key = [section.heading] + section.parameters.map(\.name)
                if let owner = printed[key] {
                    shared.append((section.heading, owner))
                } else {
                    printed[key] = path.fullName
                    add(section.heading, section.parameters.map { ($0.term, $0.help) })
                }
            }
            for (owner, sections) in Dictionary(grouping: shared, by: \.owner)
                .sorted(by: { $0.key < $1.key })
            {
                let headings = sections.map(\.heading).joined(separator: "; ")
                blocks.append(.paragraph("As for \(owner): \(headings)."))
            }
        }
    }

    private mutating func add(_ heading: String, _ rows: [(term: String, text: String)]) {
        if !rows.isEmpty { blocks.append(.terms(heading: heading, rows)) }
    }

    var markdown: String {
        let name = program.root.name
        let head = [
            "# Reference of `\(name)`",
            "`\(name) --generate markdown` writes this page. The options of a command apply to its "
                + "subcommands too.",
        ]
        let body = blocks.map { block in
            switch block {
            case .command(let name): "## \(name)"
            case .usage(let usage): "`\(usage)`"
            case .paragraph(let text): text.escaping(["<": "\\<", "*": "\\*"])
            case .verbatim(let text): "```\n\(text)\n```"
            case .terms(let heading, let rows):
                "| \(heading) | |\n|---|---|"
                    + rows.map {
                        let text = $0.text.escaping(["|": "\\|", "<": "\\<", "*": "\\*", "\n": " "])
                        return "\n| `\($0.term.escaping(["|": "\\|"]))` | \(text) |"
                    }.joined()
            }
        }
        return (head + body).joined(separator: "\n\n") + "\n"
    }

    /// A page of section 1, without a date, so that builds are reproducible.
    var manualPage: String {
        let (name, summary) = (program.root.name, program.root.summary)
        var lines = [
            ".TH \(name.uppercased()) 1 \"\" \"\(name) \(program.version)\" \"Chronik\"", ".nh",
            ".ad l", ".SH NAME", "\(Self.roff(name)) \\- \(Self.roff(summary))", ".SH DESCRIPTION",
        ]
        var hasCommands = false
        for block in blocks {
            switch block {
            case .command(let name):
                lines += (hasCommands ? [] : [".SH COMMANDS"]) + [".SS \(Self.roff(name))"]
                hasCommands = true
            case .usage(let usage): lines.append("\\fB\(Self.roff(usage))\\fR")
            case .paragraph(let text): lines += [".PP", Self.roff(text)]
            case .verbatim(let text): lines += [".PP", ".nf", Self.roff(text), ".fi"]
            case .terms(let heading, let rows):
                lines += [".PP", "\\fI\(Self.roff(heading))\\fR"]
                lines += rows.flatMap {
                    [".TP", "\\fB\(Self.roff($0.term))\\fR", Self.roff($0.text)]
                }
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func roff(_ text: String) -> String {
        text.escaping(["\\": "\\e", "-": "\\-", "'": "\\(aq", "`": "\\(ga"])
            .split(separator: "\n").map { $0.hasPrefix(".") ? "\\&\($0)" : String($0) }
            .joined(separator: "\n")
    }
}

extension String {
    func escaping(_ replacements: [Character: String]) -> String {
        map { replacements[$0] ?? String($0) }.joined()
    }
}
