import Admin
import AdminHTTP
import Authentication
import Broker
import Configuration
import KafkaServer
import NodeCore
import Operations
import Platform
import Registry
import Security

/// The schema registry's port: it listens before the node starts, and refuses requests until then.
struct RegistryServer: Sendable {
    let routes: RegistryRoutes
    let server: AdminServer
    let url: String
    let tls: (any TLSAcceptor)?
    private let passwordWorker: Worker?
    private let plainUsers: [PlainUsers]

    /// `nil` without `schema.registry.addr`.
    static func open(
        _ whole: ServerConfiguration,
        _ settings: Node.Settings,
        on platform: RealPlatform
    ) async throws -> RegistryServer? {
        let configuration = whole.forRegistryPort
        guard case .at(let address) = configuration.adminAddress else { return nil }
        let applications = try ListenerLogins(
            whole.registryLoginListeners.flatMap { name in
                settings.broker.listeners.filter { $0.name == name }
            },
            tokens: settings.tokenValidator,
            on: platform
        )
        let routes = RegistryRoutes(
            token: try configuration.readAdminToken().flatMap(AdminToken.init),
            users: !configuration.authenticationIsOn
                ? .none : configuration.registryAdmitsAnonymous ? .optional : .required,
            applications: applications,
            hosts: AllowedHosts(configuration.adminHostNames)
        )
        let tls = try AdminEndpoint.makeTLS(
            configuration,
            verifiers: applications.verifiers,
            on: platform
        )
        var limits = AdminServer.Limits()
        // Longer than the registry waits for a leader, so that its own error is the one that is sent.
        limits.deadlineNanoseconds = .seconds(60)
        limits.waitingRequests = limits.connections + RegistryService.maxRequestsWithSlowJobs
        // The request head must hold a token of the size that listeners accept by default.
        limits.connectionBytes = 80 << 10
        do {
            let server = try await AdminEndpoint.serve(
                routes,
                at: address,
                tls,
                limits,
                on: platform
            )
            return RegistryServer(
                routes: routes,
                server: server,
                url: "\(tls == nil ? "http" : "https")://\(server.address)",
                tls: tls,
                passwordWorker: configuration.adminTakesPasswords
                    ? platform.makeWorker(name: "registry-passwords") : nil,
                plainUsers: configuration.adminPlainUsers
            )
        } catch {
            throw AdminEndpoint.ListenError(
                description: "the schema registry cannot listen on \(error); set "
                    + "schema.registry.addr to another address, or to none"
            )
        }
    }

    func publish(_ node: Node, loop: EventLoop) {
        let access = NodeAdminAccess(
            authorizer: node.authorizer,
            audit: node.audit,
            passwordWorker: passwordWorker,
            catchUp: node.loginCatchUp,
            listed: plainUsers,
            loop: loop
        )
        routes.publish(node.registry, access: access)
    }
}
