import Arguments
import Platform

/// The topic or group that an act applies to, by name.
enum UndoSubject: Hashable {
    case topic(String)
    case group(String)

    /// `nil` if neither option is given.
    init?(_ arguments: ParsedArguments) throws(CommandError) {
        let named =
            arguments.all(UndoCommands.topic).map(Self.topic)
            + arguments.all(UndoCommands.group).map(Self.group)
        guard named.count <= 1 else { throw .usage("give one --topic or one --group") }
        guard let first = named.first else { return nil }
        self = first
    }

    /// The subject as the routes and the commands name it.
    var parameter: (kind: String, name: String) {
        switch self {
        case .topic(let name): ("topic", name)
        case .group(let name): ("group", name)
        }
    }
}

/// The acts that an admin port lists, newest first.
struct UndoListing {
    /// The node has no routes of undo.
    struct Unsupported: CommandErrorConvertible {
        var commandError: CommandError {
            CommandError("the node's release has no undo", remedy: "upgrade it to 0.4.0 or later")
        }
    }

    struct Act {
        let id: String
        let subject: UndoSubject
        let state: String
        let json: JSONValue
    }

    /// 0 if undo is off.
    let retention: Milliseconds
    let isComplete: Bool
    let acts: [Act]
    /// What the purges among the acts wait for.
    let awaited: [String]
    /// Whether it lacks older acts by which undos have rewound groups.
    let omitsRewinds: Bool

    /// A brief listing has no sizes and no ``awaited``, which take requests to other nodes.
    init(
        of subject: UndoSubject?,
        isBrief: Bool = false,
        withAllRewinds: Bool = false,
        from admin: AdminClient
    ) async throws {
        var query = ["brief": "\(isBrief)"]
        if let (kind, name) = subject?.parameter { query[kind] = name }
        let listing: AdminDocument
        do {
            listing = try await Self.get(
                query,
                limitsRewinds: subject == nil && !withAllRewinds,
                admin
            )
        } catch let refusal as AdminClient.Refusal where refusal.status == 404 {
            throw Unsupported()
        }
        retention = Milliseconds(try listing.integer("retention_ms"))
        isComplete = try listing.flag("complete")
        omitsRewinds = listing.json["rewinds_omitted"]?.boolValue ?? false
        awaited = try listing.list("waiting_for").compactMap(\.json.stringValue)
        acts = try listing.list("acts").map {
            let subject: UndoSubject =
                try $0.json["group"]?.stringValue.map { .group($0) } ?? .topic($0.text("topic"))
            return Act(
                id: try $0.text("id"),
                subject: subject,
                state: try $0.text("state"),
                json: $0.json
            )
        }
    }

    private static func get(
        _ query: [String: String],
        limitsRewinds: Bool,
        _ admin: AdminClient
    ) async throws -> AdminDocument {
        guard limitsRewinds else { return try await admin.get("admin/undo", query: query) }
        var limited = query
        limited["limit_rewinds"] = "true"
        do {
            return try await admin.get("admin/undo", query: limited)
        } catch let refusal as AdminClient.Refusal where refusal.status == 400 {
            // A node before 0.6.0 refuses the parameter.
            return try await admin.get("admin/undo", query: query)
        }
    }
}
