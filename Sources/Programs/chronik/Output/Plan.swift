import Arguments
import ClusterMetadata
import KafkaMessages
import Platform

/// What a destructive command is about to do.
struct Plan: Printable {
    static let yes = Flag("--yes", short: "-y", "Carry out the plan without asking.")
    static let dryRun = Flag("--dry-run", "Print the plan and change nothing.")
    /// For the spec of every command that calls ``confirm(_:)``.
    static let parameters: [any Parameter] = [yes, dryRun]

    /// One sentence that says what will happen.
    let summary: String
    let steps: Table
    /// The state that the command would not carry over.
    let differences: [Difference]

    /// The lines that a person reads in place of the summary and the steps, which JSON keeps.
    private var prose: [String]?
    /// The differences that the text lists.
    private var listed: [Difference]

    init(_ summary: String, steps: Table, differences: [Difference] = []) {
        self.summary = summary
        self.steps = steps
        self.differences = differences
        listed = differences
    }

    /// The same plan, whose text has these lines in place of the summary and the table.
    func worded(as lines: [String]) -> Plan {
        var plan = self
        plan.prose = lines
        return plan
    }

    /// The same plan, whose text omits the differences that its other lines state already.
    func omitting(where isStated: (Difference) -> Bool) -> Plan {
        var plan = self
        plan.listed.removeAll(where: isStated)
        return plan
    }

    var text: String {
        let table = prose == nil && !steps.rows.isEmpty ? steps.text : ""
        return ((prose ?? [summary]) + listed.lines.map(\.wireText)).escapedLines + table
    }

    var json: JSONValue {
        var members: [(name: String, value: JSONValue)] = [
            ("plan", .string(summary)), ("steps", steps.json),
        ]
        if !differences.isEmpty { members.append(("differences", .array(differences.map(\.json)))) }
        return .object(members)
    }

    /// Shows the plan and asks; false after a dry run, and an error unless the user confirms.
    ///
    /// The plan is a dry run's result; otherwise it goes to standard error, with the question.
    func confirm(_ context: CommandContext) async throws(CommandError) -> Bool {
        let output = context.output
        if context.arguments[Self.dryRun] {
            output.print(self)
            return false
        }
        output.writeError(text)
        if context.arguments[Self.yes] { return true }
        guard output.terminal.isInteractive else {
            throw CommandError(
                "nothing was changed: there is no terminal to confirm the plan on",
                remedy: "add --yes to carry it out, or --dry-run to only print it"
            )
        }
        output.writeError("Proceed? [y/N] ")
        // Reads on a worker, because the loop must stay free to handle Ctrl-C.
        let worker = context.platform.makeWorker(name: "prompt")
        let response = await worker.run { output.terminal.readLine() }
        worker.stop()
        guard ["y", "yes"].contains(response?.trimmed.lowercased()) else {
            throw CommandError("nothing was changed: the plan was not confirmed")
        }
        return true
    }
}
