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
import TLS

/// The admin server of the process: it listens before the node starts, and reports not ready until
/// the node is.
struct AdminEndpoint: Sendable {
    /// Unlike a `ConfigurationError` it may be temporary, so a service manager should try again.
    struct ListenError: Error, CustomStringConvertible {
        let description: String
    }

    let routes: AdminRoutes
    let server: AdminServer
    let tls: (any TLSAcceptor)?
    private let passwordWorker: Worker?
    private let plainUsers: [PlainUsers]
    /// `nil` if the console is turned off.
    private let consoleWorker: Worker?
    private let consoleOptions: NodeConsole.Options

    var url: String { "\(tls == nil ? "http" : "https")://\(server.address)" }

    /// `nil` if the admin port is turned off.
    static func open(
        _ configuration: ServerConfiguration,
        on platform: RealPlatform
    ) async throws -> AdminEndpoint? {
        guard case .at(let address) = configuration.adminAddress else { return nil }
        let routes = AdminRoutes(
            token: try configuration.readAdminToken().flatMap(AdminToken.init),
            users: users(configuration),
            hosts: AllowedHosts(configuration.adminHostNames),
            console: console(configuration, on: platform)
        )
        let tls = try makeTLS(configuration, on: platform)
        do {
            let server = try await serve(routes, at: address, tls, .init(), on: platform)
            let worker =
                configuration.adminTakesPasswords
                ? platform.makeWorker(name: "admin-passwords") : nil
            return AdminEndpoint(
                routes: routes,
                server: server,
                tls: tls,
                passwordWorker: worker,
                plainUsers: configuration.adminPlainUsers,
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

    static func serve(
        _ routes: any HTTPRoutes,
        at address: SocketAddress,
        _ tls: (any TLSAcceptor)?,
        _ limits: AdminServer.Limits,
        on platform: RealPlatform
    ) async throws -> AdminServer {
        let loop = platform.loops[0]
        guard let tls else {
            return try .start(routes, on: address, loop: loop, platform: platform, limits: limits)
        }
        return try await .start(
            routes,
            on: address,
            tls: tls,
            tlsLoop: RealPlatform(loopCount: 1).loops[0],
            loop: loop,
            platform: platform,
            limits: limits
        )
    }

    /// Makes requests reach `node`.
    func publish(_ node: Node, loop: EventLoop) {
        if let tls { Self.registerExpiry(of: tls, in: node.metrics) }
        let access = NodeAdminAccess(
            authorizer: node.authorizer,
            audit: node.audit,
            passwordWorker: passwordWorker,
            catchUp: node.loginCatchUp,
            listed: plainUsers,
            loop: loop
        )
        let console = consoleWorker.map { NodeConsole(node.console, consoleOptions, worker: $0) }
        routes.publish(
            node.admin,
            access: access,
            console: console,
            links: node.links,
            undo: node.console.undo,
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
    ) -> ConsoleSettings? {
        guard configuration.consoleIsEnabled else { return nil }
        return ConsoleSettings(
            files: ConsoleAssets.files.mapValues { ($0.contentType, $0.text) },
            version: ChronikServer.version,
            usesTLS: configuration.adminTLSOptions.tls != nil,
            clock: platform.clock,
            random: SecureRandom(platform)
        )
    }

    private static func users(_ configuration: ServerConfiguration) -> AdminUsers {
        guard configuration.authenticationIsOn else { return .none }
        return configuration.adminAdmitsAnonymous ? .optional : .required
    }

    static func makeTLS(
        _ configuration: ServerConfiguration,
        verifiers: [any TLSAcceptor] = [],
        on platform: RealPlatform
    ) throws(ConfigurationError) -> (any TLSAcceptor)? {
        guard let settings = configuration.adminTLSOptions.tls else { return nil }
        do {
            return try ServerTLS(
                settings,
                verifiers: verifiers.compactMap { $0 as? ServerTLS },
                fileSystem: platform.files,
                worker: platform.makeWorker(name: "admin-tls"),
                clock: platform.clock
            )
        } catch {
            throw ConfigurationError("admin.tls: \(error)")
        }
    }
}
