import Arguments
import ClusterMetadata
import Platform

/// The comparison of a link's two clusters, as every command prints it.
struct Differences: Printable {
    /// Kept as JSON, since a later release may have kinds and effects that this one does not know.
    struct Entry {
        let json: JSONValue

        var id: String { text("id") }
        var kind: StateKind? { StateKind(rawValue: text("kind")) }
        var name: String { text("name") }
        var resolution: Difference.Resolution { .init(rawValue: text("resolution")) ?? .decision }
        var stops: Bool { json["stops"]?.boolValue ?? true }
        var detail: String { text("detail") }
        var remedy: String? { text("remedy").isEmpty ? nil : text("remedy") }

        fileprivate func text(_ name: String) -> String { json[name]?.stringValue ?? "" }
    }

    /// What a difference means for a cut-over, in the order of the text.
    private enum Verdict: CaseIterable {
        case stops, waits, accepted, passes, listed

        var heading: String {
            switch self {
            case .stops: "These differences stop a cut-over:"
            case .waits:
                "These differences stop a cut-over until the link has caught up, or the source's clients have stopped:"
            case .accepted: "You have accepted these differences:"
            case .passes: "These differences do not stop a cut-over:"
            case .listed: "These differences remain:"
            }
        }
    }

    static let accept = Option<String>(
        "--accept",
        .name("ID"),
        "Go on despite the difference with this id, such as topic:orders; repeatable."
    )

    private(set) var all: [Entry]
    /// False if the response had no comparison, like the responses of release 0.3.0.
    let isCompared: Bool
    /// Set for a failover and after a promotion, when the differences cannot stop anything.
    var areOnlyListed = false
    /// The ids that the operator has accepted.
    private var accepted: Set<String> = []

    /// Reads any response of the admin API that has `differences`.
    init(in response: JSONValue, accepting ids: [String] = []) {
        accepted = Set(ids)
        let listed = response["differences"]?.arrayValue
        (all, isCompared) = ((listed ?? []).map(Entry.init), listed != nil)
    }

    /// Also adds the state that is hidden from the link's login, and the ids of `--accept`.
    init(in response: JSONValue, with hidden: HiddenState?, _ context: CommandContext) async throws
    {
        self.init(in: response, accepting: context.arguments.all(Self.accept))
        add(try await hidden?.differences(from: response) ?? [])
    }

    /// Adds differences that only the command can find.
    mutating func add(_ differences: [Difference]) {
        all += differences.map { Entry(json: $0.json) }
    }

    /// The differences that stop a planned cut-over now.
    var stopping: [Entry] { all.filter { $0.stops && !isAccepted($0) } }

    /// The differences that stop a planned cut-over, and that waiting does not resolve.
    var obstacles: [Entry] { all.filter(isObstacle) }

    func isObstacle(_ entry: Entry) -> Bool {
        entry.stops && entry.resolution != .waiting && !isAccepted(entry)
    }

    /// The differences that remain once the link has caught up.
    var lasting: Differences {
        var copy = self
        copy.all.removeAll { $0.resolution == .waiting }
        return copy
    }

    /// Removes the differences of other topics, which a node adds if the selected ones are the
    /// link's last mirrors.
    mutating func restrict(toTopics filter: NameFilter) {
        all.removeAll { entry in
            let topic = String(entry.name.prefix { $0 != "/" })
            return [.records, .topic].contains(entry.kind) && !filter.matches(topic)
                && ![Difference.wholeKind, "*"].contains(topic)
        }
    }

    /// Removes the entries for these topics being paused, which says nothing about their records.
    mutating func passPauses(of topics: Set<String>) {
        all.removeAll {
            $0.kind == .records && $0.resolution == .failover && topics.contains($0.name)
        }
    }

    /// `nil` without obstacles; the remedy has the options that accept them.
    func refusal(_ outcome: String) -> CommandError? {
        let obstacles = obstacles
        guard !obstacles.isEmpty else { return nil }
        let message = "\(outcome): \(abridged(obstacles.map(\.detail), separator: "; "))"
        let final = obstacles.count { $0.resolution == .failover }
        guard final == 0 else {
            return CommandError(
                message,
                remedy:
                    "\(counted(final, "difference")) cannot be accepted; follow the remedies above"
            )
        }
        let options = obstacles.map(\.id).distinct.map { "--accept \(Self.shellWord($0))" }
        return CommandError(
            message,
            remedy: "follow the remedies above, or add \(options.joined(separator: " "))"
        )
    }

    /// Quotes text for a shell, since a group or a principal may have any name.
    private static func shellWord(_ text: String) -> String {
        let isPlain = text.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "._-:/@=,+".contains($0))
        }
        return isPlain ? text : "'" + text.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }

    /// Warns if nothing was compared, and of accepted ids that are probably misspelt.
    func warn(_ output: Output) {
        guard isCompared else {
            return output.warn(
                "nothing was compared but topics and records: the node runs release 0.3.0, so "
                    + "groups, ACLs and users may differ unnoticed"
            )
        }
        for id in accepted.subtracting(all.map(\.id)).sorted() {
            output.warn("no difference has the id \(id)")
        }
    }

    /// Shows the differences with the plan, and asks for confirmation.
    func confirm(_ plan: Plan, _ context: CommandContext) async throws -> Bool {
        guard !context.arguments[Plan.dryRun] else {
            context.output.print(below(plan))
            return false
        }
        if !all.isEmpty { context.output.writeError(text + "\n") }
        return try await plan.confirm(context)
    }

    /// Prints the result of a command that refuses; a dry run still shows its plan.
    func print(refusing plan: Plan?, _ context: CommandContext) {
        if let plan, context.arguments[Plan.dryRun] { return context.output.print(below(plan)) }
        context.output.print(below(Details([:])))
    }

    /// The result of a command that has shown the differences with its plan; only JSON repeats them.
    func added(to result: some Printable) -> some Printable {
        Rendered(text: result.text, json: below(result).json)
    }

    private func isAccepted(_ entry: Entry) -> Bool {
        entry.resolution == .decision && accepted.contains(entry.id)
    }

    var json: JSONValue { isCompared || !all.isEmpty ? .array(all.map(\.json)) : .null }

    /// A list for each verdict, with the differences that stop a cut-over first.
    var text: String {
        let lists = Verdict.allCases.flatMap { verdict -> [String] in
            let entries = (all.filter(\.stops) + all.filter { !$0.stops })
                .filter { self.verdict(on: $0) == verdict }
            return entries.isEmpty ? [] : [verdict.heading] + entries.flatMap(lines)
        }
        return lists.escapedLines
    }

    private func lines(of entry: Entry) -> [String] {
        // The effect of a later release is shown by its name.
        let effect = entry.text("effect")
        let warning =
            Difference.Effect(rawValue: effect).map(\.warning) ?? "Its effect is '\(effect)'."
        let detail = Difference.punctuated(entry.detail, about: entry.name)
        var lines = [listItem(detail + (warning.map { " " + $0 } ?? ""))]
        if let remedy = entry.remedy { lines.append("    remedy: \(remedy)") }
        guard verdict(on: entry) == .stops else { return lines }
        let option = "--accept \(Self.shellWord(entry.id))"
        let isFinal = entry.resolution == .failover
        return lines + [
            "    "
                + (isFinal
                    ? "It cannot be accepted." : "A cut-over with \(option) goes on despite it.")
        ]
    }

    private func verdict(on entry: Entry) -> Verdict {
        guard !areOnlyListed else { return .listed }
        guard entry.stops else { return .passes }
        return isAccepted(entry) ? .accepted : entry.resolution == .waiting ? .waits : .stops
    }

    /// A result whose JSON is an object, with the differences below it or in its field `differences`.
    func below(_ result: some Printable) -> some Printable {
        let members = (result.json.members ?? []) + [(name: "differences", value: json)]
        return below(result.text, json: .object(members))
    }

    /// For a result that places the differences in its JSON itself.
    func below(_ result: String, json: JSONValue) -> some Printable {
        Rendered(text: [result, text].filter { !$0.isEmpty }.joined(separator: "\n"), json: json)
    }

}
