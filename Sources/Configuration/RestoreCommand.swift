/// `restore`: lists the recovery points of an object store, or prepares a data directory from one.
package struct RestoreCommand: Sendable {
    package enum Action: Sendable, Equatable {
        case list
        /// Shows and verifies a point; `nil` is the newest.
        case plan(point: String?)
        case prepare(point: String?)
    }

    static let name = "restore"
    static let fromOption = "--from"
    static let pointOption = "--point"
    static let listOption = "--list"
    static let dryRunOption = "--dry-run"
    static let options = [fromOption, pointOption, listOption, dryRunOption]

    package let action: Action
    /// The node's own, from the same file, variables and options as for a start.
    package let configuration: ServerConfiguration

    /// `given` has those of ``options`` that the command line names.
    init(
        given: [String],
        point: String?,
        configuration: ServerConfiguration
    ) throws(ConfigurationError) {
        guard configuration.objectStore.url != nil else {
            throw ConfigurationError(
                "restore needs \(Self.fromOption) URL, as in s3://bucket/prefix or file:///path"
            )
        }
        self.configuration = configuration
        guard given.contains(Self.listOption) else {
            action =
                given.contains(Self.dryRunOption) ? .plan(point: point) : .prepare(point: point)
            return
        }
        guard point == nil else {
            throw ConfigurationError(
                "\(Self.listOption) shows all recovery points; to see one, use"
                    + " \(Self.pointOption) ID \(Self.dryRunOption)"
            )
        }
        action = .list
    }

    static let help = """
        Usage: \(CommandLineParser.program) restore --from URL --data-dir PATH [options]

        Prepares an empty data directory from a recovery point. Run it for each node of the new
        cluster, with the same point, and start the nodes with object.store.url = URL. The command
        only reads the object store; the nodes take its prefix over when they start.

        Options:
          --from URL            s3://bucket/prefix or file:///path; the default is object.store.url
          --data-dir PATH       the directory; every other setting of a start is accepted too,
                                such as --object-store-endpoint
          --config FILE         read settings from a TOML or .properties file (CHRONIK_CONFIG)
          --list                list the recovery points, newest first
          --point ID            restore this point instead of the newest
          --dry-run             show and verify the point, and prepare nothing
          --help                print this

        Exit codes: 0 done; 1 failed; 78 invalid options.

        """
}
