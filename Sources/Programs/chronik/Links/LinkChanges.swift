import Arguments
import ClusterMetadata
import Platform

/// What a link mirrors and from where, as `check`, `create` and `alter` take it.
enum LinkOptions {
    static let from = Option(
        "--from",
        ValueKind<SocketAddress>.address.list,
        "Brokers of the source cluster."
    )
    static let credentials = Option<String>(
        "--credentials",
        .name(),
        "A client.properties in every node's link.credentials.dir, for TLS and SASL."
    )
    static let topics = patterns(
        "--topic",
        short: "-t",
        "Mirror these topics; * matches any characters [*]."
    )
    static let excludedTopics = patterns("--exclude-topic", "Leave these topics out.")
    static let groups = patterns("--group", short: "-g", "Copy the offsets of these groups [*].")
    static let excludedGroups = patterns("--exclude-group", "Leave these groups out.")
    static let acls = Option("--acls", yesOrNo, "Whether ACLs are copied [yes].")
    static let quotas = Option("--quotas", yesOrNo, "Whether quotas are copied [yes].")
    static let users = Option(
        "--users",
        yesOrNo,
        "Whether a Chronik source's users are copied [yes]."
    )
    static let throttle = Option(
        "--throttle",
        MoveRun.rateKind,
        "Bytes per second that all nodes together fetch [none]."
    )
    static let retention = Option(
        "--retention",
        ValueKind<Int>("TIME|forever", expected: "a duration such as 7d, or forever") {
            $0 == "forever"
                ? -1
                : ValueKind<Milliseconds>.duration(1...315_360_000_000).parse($0).map {
                    Int($0.rawValue)
                }
        },
        "The mirrors' retention, for a source that does not give its configurations."
    )
    static let parameters: [any Parameter] = [
        from, credentials, topics, excludedTopics, groups, excludedGroups, acls, quotas, users,
        throttle, retention,
    ]

    private static let yesOrNo = ValueKind<Bool>.choice(["yes": true, "no": false])

    private static func patterns(
        _ name: String,
        short: String? = nil,
        _ help: String
    ) -> Option<[String]> {
        Option(name, short: short, ValueKind<String>.name("PATTERN").list, help)
    }

    static func bootstrap(_ arguments: ParsedArguments) throws(CommandError) -> [String] {
        guard let addresses = arguments[from] else {
            throw .usage("--from is missing", remedy: "give HOST:PORT of a broker of the source")
        }
        return addresses.map(\.description)
    }

    static func filter(
        _ included: Option<[String]>,
        _ excluded: Option<[String]>,
        in arguments: ParsedArguments
    ) -> NameFilter {
        let patterns = arguments.all(included).flatMap(\.self)
        return NameFilter(
            include: patterns.isEmpty ? ["*"] : patterns,
            exclude: arguments.all(excluded).flatMap(\.self)
        )
    }

    /// The options that the command line gives, as fields for the admin API.
    static func fields(_ arguments: ParsedArguments) -> JSONFields {
        func list(_ option: Option<[String]>) -> JSONValue? {
            arguments.contains(option) ? .strings(arguments.all(option).flatMap(\.self)) : nil
        }
        let all: KeyValuePairs<String, JSONValue?> = [
            "bootstrap": arguments[from].map { .strings($0.map(\.description)) },
            "credentials": arguments[credentials].map { .string($0) },
            "topics": list(topics), "exclude_topics": list(excludedTopics),
            "groups": list(groups), "exclude_groups": list(excludedGroups),
            "acls": arguments[acls].map { .bool($0) },
            "quotas": arguments[quotas].map { .bool($0) },
            "users": arguments[users].map { .bool($0) },
            "retention_ms": arguments[retention].map { .integer($0) },
            "bytes_per_second": arguments[throttle].map { .integer($0 ?? 0) },
        ]
        return all.compactMap { name, value in value.map { (name, $0) } }
    }
}

enum LinkCreate: Command {
    static let since = Option(
        "--since",
        PointInTime.kind,
        "Leave out the records before this time."
    )
    static let ifNotExists = Flag(
        "--if-not-exists",
        "Leave an existing link as it is, and name the given settings that differ."
    )
    static let spec = CommandSpec(
        "create",
        "Creates a link, which starts to mirror the source's topics.",
        details: """
            The topics are read-only until they are promoted. New topics and partitions, \
            configurations, ACLs, quotas and the positions of groups follow, and from Chronik also \
            users and delivery state. The source is not changed.
            """,
        parameters: [LinkClient.name] + LinkOptions.parameters + [since, ifNotExists, Plan.dryRun]
    )

    static func run(_ context: CommandContext) async throws {
        _ = try LinkOptions.bootstrap(context.arguments)
        let isDryRun = context.arguments[Plan.dryRun]
        var fields = LinkOptions.fields(context.arguments)
        if let time = try context.time(since) { fields.append(("start_time_ms", .integer(time))) }
        let client = try LinkClient(context)
        let result: AdminDocument
        do {
            result = try await client.post("create", fields + [("dry_run", .bool(isDryRun))])
        } catch let refusal as AdminClient.Refusal where refusal.status == 409 {
            // The conflict may be about a topic, rather than the link.
            guard let link = try? await client.read() else { throw refusal }
            return try leave(link, asked: fields, context)
        }
        let topics = try result.list("topics")
        let rows: [[Cell]] = try topics.map {
            [
                .text(try $0.text("name")), .integer(try $0.integer("partitions")),
                .list(try $0.texts("skipped_configs").map(Cell.text)),
            ]
        }
        let table = Table(["topic", "partitions", "skipped_configs"], rows: rows)
        let source = try result.text("source_cluster_id")
        guard !isDryRun else {
            let summary = "Mirror \(counted(topics.count, "topic")) of cluster \(source)."
            return context.output.print(
                Differences(in: result.json).below(Plan(summary, steps: table))
            )
        }
        let details = Details(
            ["link": .text(client.name), "source_cluster_id": .text(source)],
            tables: ["topics": table]
        )
        // The link already exists, so a failed comparison is ignored here and shows in its status.
        let compared = (try? await client.post("compare").json) ?? .null
        let creation =
            "Created link \(client.name), which mirrors \(counted(topics.count, "topic")) of cluster \(source)."
        let text = [creation].escapedLines + (topics.isEmpty ? "" : table.text)
        context.output.print(
            Differences(in: compared).lasting.below(Rendered(text: text, json: details.json))
        )
        if topics.isEmpty {
            context.output.warn("the source shows no topic that matches; later ones will follow")
        }
        context.output.note("To follow the copy: chronik link status \(client.name)")
    }

    private static func leave(
        _ link: LinkView,
        asked: JSONFields,
        _ context: CommandContext
    ) throws(CommandError) {
        guard context.arguments[ifNotExists] else {
            throw CommandError(
                "link '\(link.name)' already exists",
                remedy: "change it with `chronik link alter`, or add --if-not-exists"
            )
        }
        let differences = asked.compactMap { name, value -> DifferingSetting? in
            guard let present = link.json["filters"]?[name] ?? link.json[name] else {
                context.output.note(
                    "note: \(name) was not compared, since the node does not show it"
                )
                return nil
            }
            let (old, new) = (TerminalText.json(present), TerminalText.json(value))
            return old == new ? nil : DifferingSetting(name: name, present: old, wanted: new)
        }
        differences.warn(
            about: "link \(link.name)",
            remedy: "See `chronik link alter`.",
            context.output
        )
        guard !context.arguments[Plan.dryRun] else {
            return context.output.print(Plan("Leave link \(link.name) as it is.", steps: Table([])))
        }
        let details = Details([
            "link": .text(link.name), "source_cluster_id": .text(link.sourceClusterID),
            "status": "exists", "differs": differences.names,
        ])
        context.output.print(
            differences.sentence(about: "Link \(link.name) from cluster \(link.sourceClusterID)"),
            json: details.json
        )
    }
}

enum LinkAlter: Command {
    static let spec = CommandSpec(
        "alter",
        "Changes a link's addresses, credentials, filters or throttle.",
        details: "A given list replaces the link's. Topics that are mirrored already stay.",
        parameters: [LinkClient.name] + LinkOptions.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let fields = LinkOptions.fields(context.arguments)
        guard !fields.isEmpty else {
            throw CommandError.usage("nothing to change; give at least one option")
        }
        let link = try LinkView(await LinkClient(context).post("alter", fields))
        context.output.print(LinkStatus.details(of: link, topics: link.topics))
    }
}

enum LinkPause: Command {
    static let spec = CommandSpec(
        "pause",
        "Stops mirroring, for the whole link or some topics.",
        details: "What the source's retention deletes meanwhile is never copied.",
        parameters: [LinkClient.name, LinkClient.topics]
    )

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let link = try LinkView(await client.post("pause", client.selection))
        context.output.print(
            LinkStatus.details(of: link, topics: try client.selectedTopics(of: link))
        )
    }
}

enum LinkResume: Command {
    static let allowsWriters = Flag(
        "--allow-writers",
        "Delete the ACLs that `promote --stop-writers` added to the source, except for promoted topics."
    )
    static let spec = CommandSpec(
        "resume",
        "Resumes mirroring, retries failed topics, and cancels a promotion that still waits.",
        parameters: [LinkClient.name, LinkClient.topics, allowsWriters] + LinkSource.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let link = try LinkView(await client.post("resume", client.selection))
        // The node has checked the patterns; a topic that is to be copied anew is not listed yet.
        let filter = NameFilter(include: client.patterns.isEmpty ? ["*"] : client.patterns)
        let topics = link.topics.filter { filter.matches($0.name) }
        if context.arguments[allowsWriters] {
            let fence = WriteFence(try await LinkSource.connect(to: link, context))
            let open = topics.filter(\.isLeftToSource).map(\.name)
            fence.warn(ofDenials: try await fence.lift(from: open))
        }
        context.output.print(LinkStatus.details(of: link, topics: topics))
    }
}

enum LinkDelete: Command {
    static let spec = CommandSpec(
        "delete",
        "Deletes a link whose topics are all promoted or deleted.",
        parameters: [LinkClient.name] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let link = try await client.readWhole()
        let mirrored = link.topics.filter { !$0.isPromoted }.map(\.name)
        guard mirrored.isEmpty else {
            throw CommandError(
                "link \(link.name) still mirrors \(abridged(mirrored))",
                remedy: "promote these topics, or pause the link and delete them"
            )
        }
        let summary =
            "Delete link \(link.name). Promoted topics stay, but can no longer be verified, copied "
            + "back or switched."
        let names = link.topics.map(\.name)
        let items = names.isEmpty ? [] : [listItem("It has promoted " + named("topic", names))]
        let plan = Plan(summary, steps: Table(["topic"], rows: names.map { [.text($0)] }))
            .worded(as: [summary] + items)
        guard try await plan.confirm(context) else { return }
        try await client.post("delete")
        context.output.print(
            "Deleted link \(link.name).",
            json: .object(["link": .string(link.name), "status": .string("deleted")])
        )
    }
}
