import Admin
import AdminHTTP
import Broker
import Configuration
import KafkaServer
import NodeCore
import Operations
import Platform
import Security
import TLS

/// What the admin port, the registry's and the HTTP port share: their TLS, and the logins that they take.
struct HTTPPort: Sendable {
    /// The port's own TLS, which its clients must use.
    let tls: (any TLSAcceptor)?
    /// Without that, the TLS of the first listener whose logins need a certificate.
    private let borrowedTLS: (any TLSAcceptor)?
    private let name: String
    private let lenders: [ListenerSettings]
    private let lendsPasswords: Bool
    private let takesPasswords: Bool
    private let plainUsers: [PlainUsers]
    private let platform: RealPlatform

    /// `name` begins the names of its threads.
    init(
        _ name: String,
        _ options: PortLoginOptions,
        _ settings: Node.Settings,
        on platform: RealPlatform
    ) throws(ConfigurationError) {
        let configuration = options.configuration
        let lenders = options.listeners.flatMap { name in
            settings.broker.listeners.filter { $0.name == name }
        }
        self.name = name
        self.lenders = lenders
        self.platform = platform
        lendsPasswords = options.lendsPasswords
        takesPasswords = configuration.adminTakesPasswords || lendsPasswords
        plainUsers = configuration.adminPlainUsers
        let verifiers = lenders.filter(\.checksCertificates)
        func makeTLS(_ own: ListenerTLSSettings) throws(ConfigurationError) -> ServerTLS {
            do {
                return try ServerTLS(
                    own,
                    verifiers: verifiers.compactMap { $0.tlsAcceptor as? ServerTLS },
                    fileSystem: platform.files,
                    worker: platform.makeWorker(name: "admin-tls"),
                    clock: platform.clock
                )
            } catch {
                throw ConfigurationError("admin.tls: \(error)")
            }
        }
        tls = try configuration.adminTLSOptions.tls.map(makeTLS)
        guard tls == nil, let lender = verifiers.first,
            let stores = settings.broker.stores as? ListenerStores,
            let lent = stores.settings(of: lender)
        else {
            borrowedTLS = nil
            return
        }
        let borrowed = try makeTLS(lent)
        stores.attach(borrowed, to: lender.name)
        borrowedTLS = borrowed
    }

    /// Under TLS a connection also has both ends of its relay.
    var filesPerConnection: Int { (tls ?? borrowedTLS) == nil ? 1 : 3 }

    func url(of server: AdminServer) -> String {
        "\(tls == nil ? "http" : "https")://\(server.address)"
    }

    func serve(
        _ routes: any HTTPRoutes,
        at address: SocketAddress,
        _ limits: AdminServer.Limits
    ) async throws -> AdminServer {
        var limits = limits
        if lenders.contains(where: \.securityProtocol.usesSASL) {
            limits.connectionBytes = limits.connectionBytesWithTokens
        }
        let loop = platform.loops[0]
        guard let acceptor = tls ?? borrowedTLS else {
            return try .start(routes, on: address, loop: loop, platform: platform, limits: limits)
        }
        return try await .start(
            routes,
            on: address,
            tls: acceptor,
            use: tls == nil ? .optional : .required,
            tlsLoop: RealPlatform(loopCount: 1).loops[0],
            loop: loop,
            platform: platform,
            limits: limits
        )
    }

    func access(to node: Node, loop: EventLoop) throws -> NodeAdminAccess {
        NodeAdminAccess(
            authorizer: node.authorizer,
            audit: node.audit,
            applications: try ListenerLogins(
                lenders,
                lendsPasswords: lendsPasswords,
                authenticator: node.authenticator,
                on: platform
            ),
            passwordWorker: takesPasswords ? platform.makeWorker(name: "\(name)-passwords") : nil,
            catchUp: node.loginCatchUp,
            listed: plainUsers,
            loop: loop
        )
    }
}
