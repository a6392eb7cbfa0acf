import Admin
import AdminHTTP
import Broker
import Configuration
import NodeCore
import Operations
import Platform
import Registry

/// The schema registry's port: it listens before the node starts, and refuses requests until then.
struct RegistryServer: Sendable {
    let routes: RegistryRoutes
    let server: AdminServer
    let port: HTTPPort

    var url: String { port.url(of: server) }

    /// `nil` without `schema.registry.addr`.
    static func open(
        _ whole: ServerConfiguration,
        _ settings: Node.Settings,
        on platform: RealPlatform
    ) async throws -> RegistryServer? {
        let configuration = whole.forRegistryPort
        guard case .at(let address) = configuration.adminAddress else { return nil }
        let logins = PortLogins.registry(
            token: try configuration.readAdminToken().flatMap(AdminToken.init),
            users: !configuration.authenticationIsOn
                ? .none : configuration.registryAdmitsAnonymous ? .optional : .required,
            openFiles: RealPlatform.raiseFileLimit(),
            on: platform
        )
        let routes = RegistryRoutes(logins, hosts: AllowedHosts(configuration.adminHostNames))
        let port = try HTTPPort("registry", whole.registryLogins, settings, on: platform)
        var limits = AdminServer.Limits()
        // Longer than the registry waits for a leader, so that its own error is the one that is sent.
        limits.deadlineNanoseconds = .seconds(60)
        limits.waitingRequests = limits.connections + RegistryService.maxRequestsWithSlowJobs
        limits.connectionBytes = 80 << 10
        do {
            let server = try await port.serve(routes, at: address, limits)
            return RegistryServer(routes: routes, server: server, port: port)
        } catch {
            throw AdminEndpoint.ListenError(
                description: "the schema registry cannot listen on \(error); set "
                    + "schema.registry.addr to another address, or to none"
            )
        }
    }

    func publish(_ node: Node, loop: EventLoop) throws {
        routes.publish(node.registry, access: try port.access(to: node, loop: loop))
    }
}
