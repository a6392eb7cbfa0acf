import Arguments
import Configuration
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// The command's own connection to a link's source.
///
/// No option, variable or default profile applies to it: those hold this cluster's credentials.
enum LinkSource {
    static let config = Option(
        "--source-config",
        .path(),
        "A client.properties with which this command connects to the source."
    )
    static let profile = Option("--source-profile", .name(), "A profile for the same purpose.")
    static let admin = Option("--source-admin", .name("URL"), "An admin port of the source.")
    static let parameters: [any Parameter] = [config, profile]

    /// Whether the command line has a login for the source.
    static func isConfigured(_ context: CommandContext) -> Bool {
        context.arguments[config] ?? context.arguments[profile] != nil
    }

    /// With `prefersConfigured`, brokers in the file or the profile override `bootstrap`.
    static func connect(
        to bootstrap: [String],
        prefersConfigured: Bool = false,
        _ context: CommandContext
    ) async throws -> BatchClient {
        var options: [String: String] = [:]
        options[ConnectionKey.commandConfig.option] = context.arguments[config]
        options[ConnectionKey.profileOption.spec.name] = context.arguments[profile]
        options[ConnectionKey.admin.option] = context.arguments[admin]
        var source = CommandContext(
            arguments: context.arguments,
            environment: context.environment.filter { !$0.key.hasPrefix("CHRONIK_") },
            platform: context.platform,
            output: context.output,
            interrupt: context.interrupt,
            connection: options
        )
        if try !prefersConfigured || !isConfigured(context)
            || ConnectionOptions(source)[.brokers] == nil
        {
            source.connection?[ConnectionKey.brokers.option] = bootstrap.joined(separator: ",")
        }
        do {
            return BatchClient(source, try await source.connect())
        } catch {
            throw CommandError(
                "the source: \(error.message ?? "")",
                remedy: "this command connects to the source itself; give its addresses, TLS and "
                    + "login with --source-config or --source-profile",
                exitCode: error.exitCode
            )
        }
    }

    /// Refuses any cluster but the link's source.
    static func connect(to link: LinkView, _ context: CommandContext) async throws -> BatchClient {
        let source = try await connect(to: link.bootstrap, prefersConfigured: true, context)
        let found = source.context.target.fingerprint
        let id = try await source.cluster.metadata().clusterId
        let isThisCluster = found.flatMap { context.target.fingerprint?.difference(of: $0) } == nil
        guard [id, found?.uuid].contains(link.sourceClusterID), found == nil || !isThisCluster
        else {
            throw CommandError(
                "\(source.cluster.bootstrap[0]) is not of cluster \(link.sourceClusterID), the "
                    + "source of link \(link.name)",
                remedy: "check the brokers in --source-config or --source-profile"
            )
        }
        return source
    }
}
