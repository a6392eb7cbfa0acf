import Authentication
import Bytes
import Configuration
import HTTP
import Platform

/// The address of an admin port or a registry, and the credentials for it.
///
/// An address without a scheme means HTTPS if the brokers use TLS and the address is not on
/// loopback.
struct AdminEndpoint {
    /// The settings that hold a login.
    struct Login {
        static let cluster = Login(token: .adminToken, user: .saslUser, password: .saslPassword)
        static let registry = Login(
            token: .registryToken,
            user: .registryUser,
            password: .registryPassword
        )

        let token: ConnectionKey
        let user: ConnectionKey
        let password: ConnectionKey
    }

    struct Service {
        static let admin = Service(name: "the admin port", address: .admin, login: .cluster)

        let name: String
        let address: ConnectionKey
        let login: Login
    }

    private static let defaultPort: UInt16 = 9644

    /// As in `the registry`.
    let name: String
    let url: HTTPURL
    /// The value of the Authorization header: the token if there is one, else the user.
    let authorization: String?

    /// The candidate addresses for the admin port of the broker that was reached at `broker`.
    static func addresses(
        of port: TargetCluster.AdminPort,
        at broker: SocketAddress,
        sendsCredentials: Bool
    ) -> [String] {
        switch port {
        case .disabled: return []
        case .unknown: return ["\(SocketAddress(host: broker.host, port: defaultPort))"]
        case .bound(let url):
            // Never "http://": only the operator can accept credentials without encryption.
            let (scheme, number) =
                url.isSecure ? ("https://", url.port ?? 443) : ("", url.port ?? 80)
            let named = "\(scheme)\(SocketAddress(host: broker.host, port: number))"
            let bound = "\(scheme)\(url.host):\(number)"
            if ["0.0.0.0", "[::]"].contains(url.host) { return [named] }
            // This machine may not be that node, in which case any process may listen on its
            // loopback.
            let isLocal = HTTPURL("http://\(broker)")?.isLoopback == true
            if url.isLoopback && !isLocal { return sendsCredentials ? [named] : [bound, named] }
            return [named, bound].distinct
        }
    }

    init(withoutLoginAt url: HTTPURL) {
        (name, self.url, authorization) = (Service.admin.name, url, nil)
    }

    init(
        _ text: String,
        _ options: ConnectionOptions,
        of service: Service = .admin
    ) throws(CommandError) {
        let login = service.login
        let explicit = HTTPURL(text)
        let bare = SocketAddress(text).flatMap { _ in HTTPURL("http://" + text) }
        let isSecure = try options.usesTLS() && bare?.isLoopback == false
        guard let url = explicit ?? (isSecure ? HTTPURL("https://" + text) : bare) else {
            throw .usage("\(service.name) is '\(text)'; expected HOST:PORT, or \(HTTPURL.expected)")
        }
        (name, self.url) = (service.name, url)
        if let token = try options.secret(login.token) {
            guard token.isHeaderValue else {
                throw .usage(
                    "the \(login.token.rawValue.replacing("-", with: " ")) is not one line of printable ASCII"
                )
            }
            authorization = "Bearer \(token)"
        } else if let user = options[login.user], let password = try options.secret(login.password)
        {
            // SCRAM keeps the password off the network; HTTP Basic does not.
            guard url.isSecure || url.isLoopback || explicit != nil else {
                throw .usage(
                    "the password would reach \(url.authority) unencrypted",
                    remedy:
                        "give \(service.address.option) https://\(url.authority), or http:// to accept that"
                )
            }
            let encoded = Base64.standard.encode(Array("\(user):\(password)".utf8))
            authorization = "Basic " + encoded
        } else {
            authorization = nil
        }
    }
}
