import Arguments
import ClusterMetadata
import Platform

/// The commands for links to other clusters.
enum LinkCommands {
    static let all: [CommandNode] = [
        .group(
            CommandSpec(
                "link",
                "Mirrors another cluster at the same offsets, to move in or as a standby.",
                details: "Run these commands against the cluster that receives the records."
            ),
            [
                .command(LinkCheck.self), .command(LinkCreate.self), .command(LinkAlter.self),
                .command(LinkList.self), .command(LinkStatus.self), .command(LinkPause.self),
                .command(LinkResume.self), .command(LinkVerify.self), .command(LinkPromote.self),
                .command(LinkFailover.self), .command(LinkSwitch.self), .command(LinkCopyBack.self),
                .command(LinkDelete.self),
            ]
        )
    ]
}

/// The admin API of the link that the command line names.
struct LinkClient {
    /// The link's name, which is checked here because it becomes part of a path.
    static let name = Positional(
        ValueKind<String>(
            "NAME",
            expected: "up to 64 letters, digits, dots, underscores and hyphens"
        ) {
            (try? ClusterLink.checkName($0, of: "a link")) == nil ? nil : $0
        },
        "The link."
    )
    static let topics = Option(
        "--topic",
        short: "-t",
        ValueKind<String>.name("PATTERN").list,
        "Only these topics; * matches any characters; repeatable [all]."
    )

    let name: String
    let admin: AdminClient
    let context: CommandContext
    /// The patterns of `--topic`; empty for all topics.
    let patterns: [String]

    init(_ context: CommandContext, name: String? = nil) throws {
        self.name = name ?? context.arguments[Self.name]
        self.context = context
        admin = try AdminClient(context)
        patterns = context.arguments.all(Self.topics).flatMap(\.self)
    }

    func read() async throws -> LinkView {
        do {
            return try LinkView(await admin.get("admin/links/\(name)"))
        } catch let refusal as AdminClient.Refusal
            where refusal.status == 404 && refusal.code != .unknownRoute
        {
            throw CommandError(refusal.message, remedy: "see `chronik link list`")
        }
    }

    func path(_ action: String) -> String { "admin/links/\(name)/\(action)" }

    @discardableResult
    func post(_ action: String, _ fields: JSONFields = []) async throws -> AdminDocument {
        try await admin.post(path(action), body: .object(fields))
    }

    /// The node's comparison of the selected topics; release 0.3.0 has none, and gives `null`.
    func compare(isBack: Bool = false) async throws -> JSONValue {
        do {
            return try await post(
                "compare",
                selection + (isBack ? [("direction", .string("back"))] : [])
            ).json
        } catch let refusal as AdminClient.Refusal where refusal.status == 404 {
            // The 404 may be about the link or a topic, rather than the route.
            guard try await !read().hasComparison else { throw refusal }
            return .null
        } catch let refusal as AdminClient.Refusal where refusal.status == 502 {
            // Failing back uses the operator's login, and must work without the link's.
            let unknown = Difference(
                .link,
                Difference.wholeKind,
                .loses,
                .decision,
                "nothing was compared: \(refusal.message)",
                remedy: "let the link log in to the source again"
            )
            return .object(["differences": .array([unknown.json])])
        }
    }

    /// The field that limits a request to the topics of `--topic`.
    var selection: JSONFields { patterns.isEmpty ? [] : [("topics", .strings(patterns))] }

    /// Reads the link, and fails if the user may not describe all of its topics.
    func readWhole() async throws -> LinkView {
        let link = try await read()
        let hidden = link.json["hidden_topics"]?.integerValue ?? 0
        guard hidden == 0 else {
            throw CommandError(
                "this user may not describe \(counted(hidden, "topic")) of link \(name)",
                remedy: "log in as a user with Describe on all of them",
                exitCode: .denied
            )
        }
        return link
    }

    /// The topics of `--topic`; a pattern that matches none is probably misspelt.
    func selectedTopics(of link: LinkView) throws(CommandError) -> [LinkView.Topic] {
        for pattern in patterns
        where !link.topics.contains(where: { NameFilter(include: [pattern]).matches($0.name) }) {
            throw CommandError(
                "link \(name) has no topic that matches \(pattern)",
                remedy: "see `chronik link status \(name)`"
            )
        }
        return link.topics.filter {
            patterns.isEmpty || NameFilter(include: patterns).matches($0.name)
        }
    }
}

typealias JSONFields = [(name: String, value: JSONValue)]

extension JSONValue {
    static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }
}
