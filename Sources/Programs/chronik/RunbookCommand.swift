import Arguments
import ConsoleAssets
import Platform

struct RunbookCommand: Command {
    static let name = Positional<String>(
        .name("NAME"),
        count: .optional,
        "An alert, or a kind in the health, as in ChronikNodeDown and disk_full [list them]."
    )
    static let spec = CommandSpec(
        "runbook",
        "Explains an alert or a cause in the health, and gives its remedy.",
        details: "It needs no cluster. Its links lead to the installed guides.",
        parameters: [name]
    )

    /// A section of docs/operate/runbooks.md.
    private struct Runbook: Printable {
        let title: String
        /// The alerts and kinds with which the items of its list begin.
        let names: [String]
        let text: String

        init(_ lines: [Substring]) {
            title = String(lines[0].dropFirst(3))
            names = lines.filter { $0.hasPrefix("- `") }
                .map { String($0.dropFirst(3).prefix { $0 != "`" }) }
            text = lines.joined(separator: "\n")
        }

        var json: JSONValue { .object(["title": .string(title), "text": .string(text)]) }
    }

    static func run(_ context: CommandContext) async throws {
        let runbooks = read()
        guard let wanted = context.arguments.all(name).first else {
            let rows: [[Cell]] = runbooks.flatMap { runbook in
                runbook.names.map { [.text($0), .text(runbook.title)] }
            }
            return context.output.print(Table(["name", "runbook"], rows: rows))
        }
        guard let runbook = runbooks.first(where: { $0.names.contains(wanted) }) else {
            throw CommandError(
                "this release has no runbook for '\(wanted)'",
                remedy: "`chronik runbook` lists the names; a newer node's console has its own"
            )
        }
        context.output.print(runbook)
    }

    private static func read() -> [Runbook] {
        var sections: [[Substring]] = [[]]
        for line in ConsoleAssets.runbooks.split(separator: "\n", omittingEmptySubsequences: false)
        {
            if line.hasPrefix("## ") { sections.append([]) }
            sections[sections.count - 1].append(line)
        }
        return sections.dropFirst().map(Runbook.init)
    }
}
