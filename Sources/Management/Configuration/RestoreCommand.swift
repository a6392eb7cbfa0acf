import Arguments

/// `restore`: lists the recovery points of an object store, or prepares a data directory from one.
package struct RestoreCommand: Sendable {
    package enum Action: Sendable, Equatable {
        case list
        /// Shows and verifies a point; `nil` is the newest.
        case plan(point: String?)
        case prepare(point: String?)
    }

    static let from = Option(
        "--from",
        .text("URL"),
        "s3://bucket/prefix or file:///path; the default is object.store.url."
    )
    private static let list = Flag("--list", "List the recovery points, newest first.")
    private static let point = Option(
        "--point",
        .text("ID"),
        "Restore this point instead of the newest."
    )
    private static let dryRun = Flag("--dry-run", "Show and verify the point, and prepare nothing.")

    static let spec = CommandSpec(
        "restore",
        "Prepare an empty data directory from a recovery point.",
        details: """
            Run it for each node of the new cluster, with the same point, and start the nodes with
            object.store.url = URL. The command only reads the object store. The new cluster takes
            the prefix over when you run `chronik backup take-over`, or after its predecessor has
            been inactive for object.store.takeover.silence.ms.

            Exit codes: 0 done; 1 failed; 78 invalid options.
            """,
        parameters: [from, ServerCommands.dataDirectory, list, point, dryRun]
    )

    package let action: Action
    /// The node's configuration, from the same file, variables and options as for a start.
    package let configuration: ServerConfiguration

    init(
        _ arguments: ParsedArguments,
        configuration: ServerConfiguration
    ) throws(ConfigurationError) {
        guard configuration.objectStore.url != nil else {
            throw ConfigurationError(
                "restore needs --from URL, as in s3://bucket/prefix or file:///path"
            )
        }
        self.configuration = configuration
        let point = arguments[Self.point]
        guard arguments[Self.list] else {
            action = arguments[Self.dryRun] ? .plan(point: point) : .prepare(point: point)
            return
        }
        guard point == nil else {
            throw ConfigurationError(
                "--list shows all recovery points; to see one, use --point ID --dry-run"
            )
        }
        action = .list
    }
}
