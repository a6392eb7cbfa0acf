import HTTP
import Security
import TLS

/// One address of a registry, and the logins that may be sent there.
struct RegistryEndpoint {
    enum Login {
        /// A password or a token of the options, as the value of the Authorization header.
        case header(String)
        case oauth(any TokenSource)
        /// No Authorization header: only the certificate, if there is one.
        case noHeader
    }

    /// The credentials that the command uses at the brokers, besides a password.
    struct BrokerCredentials {
        var token: (any TokenSource)?
        /// The client's certificate and key.
        var identity: MemoryFile?
        /// The trust store of a client.properties.
        var authorities: MemoryFile?

        var hasLogin: Bool { token != nil || identity != nil }
    }

    let url: HTTPURL
    private(set) var credentials = BrokerCredentials()
    /// Why the brokers' login is not sent, for the remedy of a 401.
    private(set) var reasonForNoLogin: String?
    private let header: String?
    /// The header has the admin token, which reads every schema and changes none.
    private let headerOnlyReads: Bool

    init(_ endpoint: AdminEndpoint, isClusterLogin: Bool = false, reasonForNoLogin: String? = nil) {
        url = endpoint.url
        header = endpoint.authorization
        headerOnlyReads = isClusterLogin && header?.hasPrefix("Bearer ") == true
        self.reasonForNoLogin = reasonForNoLogin
    }

    /// `isExplicit` accepts a token without encryption.
    mutating func use(_ brokers: BrokerCredentials, isExplicit: Bool) {
        if url.isSecure {
            credentials = brokers
        } else if url.isLoopback || isExplicit {
            credentials.token = brokers.token
        }
    }

    func login(onlyReads: Bool, withToken: Bool = true) -> Login {
        if let header, onlyReads || !headerOnlyReads { return .header(header) }
        if withToken, let token = credentials.token { return .oauth(token) }
        return credentials.identity == nil ? header.map(Login.header) ?? .noHeader : .noHeader
    }

    /// For a registry that takes no tokens.
    mutating func dropToken() { credentials.token = nil }

    /// For a registry that the brokers' trust store does not cover, though the system's may.
    mutating func dropCredentials() {
        if credentials.hasLogin {
            reasonForNoLogin = "the trust store of --command-config lacks the registry's authority"
        }
        credentials = BrokerCredentials()
    }
}
