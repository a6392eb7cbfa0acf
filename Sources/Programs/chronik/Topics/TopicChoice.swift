import Arguments
import KafkaClient
import Patterns
import Platform

/// The topics that a command line names, and those that its patterns match.
struct TopicChoice {
    /// Which topics a pattern may match.
    enum Scope {
        case all
        /// All but the brokers' internal topics.
        case users
        /// Also without those of registries and other tools, which begin with `_`, unless the
        /// pattern does.
        case deletable
    }

    static let pattern = patternOption(
        "Also the topics whose whole name matches, in RE2's syntax; repeatable."
    )

    private let names: [String]
    private let patterns: [Pattern]

    var isEmpty: Bool { names.isEmpty && patterns.isEmpty }

    init(_ names: Positional<String>, in arguments: ParsedArguments) throws {
        self.names = arguments.all(names)
        patterns = try arguments.all(Self.pattern).map(Self.compile)
    }

    static func patternOption(_ help: String) -> Option<String> {
        Option("--pattern", short: "-r", hiddenAliases: ["--regex"], .name("REGEX"), help)
    }

    static func compile(_ text: String) throws(CommandError) -> Pattern {
        do {
            return try Pattern(text)
        } catch {
            throw .usage("--pattern: \(error)")
        }
    }

    func requireSome() throws(CommandError) {
        if isEmpty { throw .usage("TOPIC is missing", remedy: "name topics, or add --pattern") }
    }

    /// The topics, sorted; a name that fails is reported, and a pattern without a match goes to
    /// `unmatched`.
    func topics(
        in scope: Scope,
        with client: BatchClient,
        unmatched: (CommandError) -> Void
    ) async throws(ClientError) -> [TopicInfo] {
        let queries = TopicQueries(client: client)
        for name in names where name.contains("*") {
            let remedy = "give a regular expression with --pattern, as in --pattern 'orders.*'"
            client.failures.add(CommandError("\(name) is not a topic's name", remedy: remedy))
        }
        let plain = names.filter { !$0.contains("*") }
        var found = plain.isEmpty ? [] : try await queries.topics(plain)
        let all = patterns.isEmpty ? [] : try await queries.topics(nil)
        for pattern in patterns {
            var matches = all.filter {
                (scope == .all || !$0.isInternal) && pattern.matchesWhole($0.name)
            }
            if scope == .deletable, !pattern.text.hasPrefix("_"), !pattern.text.hasPrefix("^_") {
                let spared = matches.map(\.name).filter { $0.hasPrefix("_") }
                matches.removeAll { $0.name.hasPrefix("_") }
                if !spared.isEmpty {
                    client.context.output.note(
                        "note: only a pattern that begins with _ deletes \(abridged(spared))"
                    )
                }
            }
            if matches.isEmpty {
                unmatched(
                    CommandError(
                        "no topic matches the pattern \(pattern.text)",
                        remedy:
                            "it must match a whole name, as orders.* does; see `chronik topic list`"
                    )
                )
            }
            found += matches
        }
        return Dictionary(found.map { ($0.name, $0) }) { $1 }.values.sorted { $0.name < $1.name }
    }
}
