import Admin
import AdminHTTP
import Broker
import Configuration
import NodeCore
import Operations
import Platform
import Registry

typealias RegistryServer = ServiceServer<RegistryRoutes>
typealias ProxyServer = ServiceServer<ProxyRoutes>

/// A port for applications: it listens before the node starts, and refuses requests until then.
struct ServiceServer<Routes: HTTPRoutes>: Sendable {
    let routes: Routes
    let server: AdminServer
    let port: HTTPPort

    var url: String { port.url(of: server) }

    private init(
        _ routes: Routes,
        _ service: ServicePort,
        _ port: HTTPPort,
        at address: SocketAddress,
        _ limits: AdminServer.Limits
    ) async throws {
        (self.routes, self.port) = (routes, port)
        do {
            server = try await port.serve(routes, at: address, limits)
        } catch {
            throw AdminEndpoint.ListenError(
                description: "\(service.name) cannot listen on \(error); set \(service.key) to "
                    + "another address, or to none"
            )
        }
    }
}

extension ServicePort {
    fileprivate var users: AdminUsers {
        !logins.configuration.authenticationIsOn ? .none : admitsAnonymous ? .optional : .required
    }

    fileprivate var hosts: AllowedHosts { AllowedHosts(logins.configuration.adminHostNames) }
}

extension RegistryServer {
    /// `nil` without `schema.registry.addr`.
    static func open(
        _ configuration: ServerConfiguration,
        _ settings: Node.Settings,
        on platform: RealPlatform
    ) async throws -> RegistryServer? {
        guard case .at(let address) = configuration.registry.address else { return nil }
        let service = configuration.registryPort
        let logins = PortLogins.registry(
            token: try configuration.readAdminToken().flatMap(AdminToken.init),
            users: service.users,
            openFiles: RealPlatform.raiseFileLimit(),
            on: platform
        )
        let routes = RegistryRoutes(logins, hosts: service.hosts)
        let port = try HTTPPort("registry", service.logins, settings, on: platform)
        var limits = AdminServer.Limits()
        // Longer than the registry waits for a leader, so that its own error is the one that is sent.
        limits.deadlineNanoseconds = .seconds(60)
        limits.waitingRequests = limits.connections + RegistryService.maxRequestsWithSlowJobs
        limits.connectionBytes = 80 << 10
        return try await RegistryServer(routes, service, port, at: address, limits)
    }

    func publish(_ node: Node, loop: EventLoop) throws {
        routes.publish(node.registry, access: try port.access(to: node, loop: loop))
    }
}

extension ProxyServer {
    /// `nil` without `http.addr`.
    static func open(
        _ configuration: ServerConfiguration,
        _ settings: Node.Settings,
        on platform: RealPlatform
    ) async throws -> ProxyServer? {
        guard case .at(let address) = configuration.proxy.address else { return nil }
        let (service, files) = (configuration.proxyPort, RealPlatform.raiseFileLimit())
        let routes = ProxyRoutes(
            .proxy(users: service.users, openFiles: files, on: platform),
            hosts: service.hosts,
            origins: AllowedOrigins(configuration.proxy.allowedOrigins ?? []),
            alwaysAdmitsAnonymous: configuration.proxy.allowsAnonymous
        )
        let port = try HTTPPort("http", service.logins, settings, on: platform)
        // Kafka's clients have half of the files, and this port a quarter.
        let third = max(1, files / 4 / port.filesPerConnection / 3)
        var limits = AdminServer.Limits()
        limits.waitingRequests = min(ProxyLimits.waitingRequests, 2 * third)
        limits.connections = min(ProxyLimits.waitingRequests / 2, third)
        limits.deadlineNanoseconds = .seconds(ProxyLimits.deadlineSeconds)
        // Longer than the usual 60 seconds of a load balancer, which must be the one that closes.
        limits.idleSeconds = 75
        // A thousand waiting requests must fit the default share of the memory, also with TLS.
        limits.connectionBytesWithTokens = 48 << 10
        return try await ProxyServer(routes, service, port, at: address, limits)
    }

    func publish(_ node: Node, loop: EventLoop) throws {
        let access = try port.access(to: node, loop: loop)
        routes.publish(node.proxy, access: access, memory: node.proxyMemory)
    }
}
