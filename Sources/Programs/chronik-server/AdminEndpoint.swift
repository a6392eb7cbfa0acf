import Admin
import AdminHTTP
import Broker
import Configuration
import ConsoleAssets
import Cryptography
import Links
import Operations
import Platform
import Security

/// The admin server of the process: it listens before the node starts, and reports not ready until
/// the node is.
struct AdminEndpoint: Sendable {
    /// Unlike a `ConfigurationError` it may be temporary, so a service manager should try again.
    struct ListenError: Error, CustomStringConvertible {
        let description: String
    }

    let routes: AdminRoutes
    let server: AdminServer
    let port: HTTPPort
    /// `nil` if the console is turned off.
    private let consoleWorker: Worker?
    private let consoleOptions: NodeConsole.Options

    var url: String { port.url(of: server) }

    /// `nil` if the admin port is turned off.
    static func open(
        _ configuration: ServerConfiguration,
        _ settings: Node.Settings,
        on platform: RealPlatform
    ) async throws -> AdminEndpoint? {
        guard case .at(let address) = configuration.adminAddress else { return nil }
        let token = try configuration.readAdminToken().flatMap(AdminToken.init)
        let routes = AdminRoutes(
            .admin(
                token: token,
                users: users(configuration),
                openFiles: RealPlatform.raiseFileLimit(),
                on: platform
            ),
            hosts: AllowedHosts(configuration.adminHostNames),
            console: try console(configuration, on: platform)
        )
        let port = try HTTPPort("admin", configuration.adminLogins, settings, on: platform)
        do {
            let server = try await port.serve(routes, at: address, .init())
            return AdminEndpoint(
                routes: routes,
                server: server,
                port: port,
                consoleWorker: configuration.consoleIsEnabled
                    ? platform.makeWorker(name: "console") : nil,
                consoleOptions: .init(
                    writers: ConsoleWriters(rawValue: configuration.consoleWriters) ?? .none,
                    random: SecureRandom(platform)
                )
            )
        } catch {
            throw ListenError(
                description:
                    "the admin server cannot listen on \(error); set admin.addr to another address, "
                    + "to port 0 for any free one, or to none"
            )
        }
    }

    /// Makes requests reach `node`.
    func publish(_ node: Node, loop: EventLoop) throws {
        if let tls = port.tls { Self.registerExpiry(of: tls, in: node.metrics) }
        let console = consoleWorker.map { NodeConsole(node.console, consoleOptions, worker: $0) }
        routes.publish(
            node.admin,
            access: try port.access(to: node, loop: loop),
            console: console,
            links: node.links,
            undo: node.console.undo,
            tables: node.console.tables,
            balancer: node.balancer,
            reports: node.console
        )
    }

    private static func registerExpiry(of tls: any TLSAcceptor, in metrics: MetricsRegistry) {
        metrics.sampled(
            "chronik_admin_tls_certificate_expiry_timestamp_seconds",
            "The earliest expiry in the admin port's certificate chain, in seconds since 1970.",
            kind: .gauge
        ) { Double(tls.certificateExpiry) }
    }

    private static func console(
        _ configuration: ServerConfiguration,
        on platform: RealPlatform
    ) throws(ConfigurationError) -> ConsoleSettings? {
        guard configuration.consoleIsEnabled else { return nil }
        return ConsoleSettings(
            files: ConsoleAssets.files.mapValues { ($0.contentType, $0.text) },
            version: ChronikServer.version,
            usesTLS: configuration.adminTLSOptions.tls != nil,
            clock: platform.clock,
            random: SecureRandom(platform),
            signOn: try TokenValidators.makeSignOn(configuration, on: platform)
        )
    }

    private static func users(_ configuration: ServerConfiguration) -> AdminUsers {
        guard configuration.authenticationIsOn else { return .none }
        return configuration.adminAdmitsAnonymous ? .optional : .required
    }
}
