import HTTP
import Security
import TLS

/// One address of a registry, and the logins that may be sent there.
struct RegistryEndpoint {
    enum Login {
        /// A password or the admin token, as the value of the Authorization header.
        case header(String)
        case oauth(any TokenSource)
        /// The certificate, if there is one.
        case noHeader
    }

    let url: HTTPURL
    /// The client's certificate and key.
    private(set) var identity: MemoryFile?
    private let header: Login?
    private var application: Login?
    /// A registry may refuse the brokers' login, and serve the client without it.
    private var isApplicationRefused = false

    init(_ endpoint: AdminEndpoint) {
        url = endpoint.url
        header = endpoint.authorization.map(Login.header)
    }

    /// Adds what the client shows the brokers; `isExplicit` accepts a token without encryption.
    mutating func lend(token: (any TokenSource)?, identity: MemoryFile?, isExplicit: Bool) {
        if url.isSecure { self.identity = identity }
        if let token, url.isSecure || url.isLoopback || isExplicit {
            application = .oauth(token)
        } else if self.identity != nil {
            application = .noHeader
        }
    }

    /// The admin token reads every schema and changes none, and a password does both.
    func login(for method: HTTPRequest.Method) -> Login {
        if case .header(let value) = header, method == .get || !value.hasPrefix("Bearer ") {
            return .header(value)
        }
        return (isApplicationRefused ? nil : application) ?? header ?? .noHeader
    }

    /// After a 401; false if there is no other login to try.
    mutating func giveUp(_ login: Login) -> Bool {
        if case .header = login { return false }
        guard !isApplicationRefused, application != nil else { return false }
        if case .noHeader = login, header == nil { return false }
        isApplicationRefused = true
        return true
    }
}
