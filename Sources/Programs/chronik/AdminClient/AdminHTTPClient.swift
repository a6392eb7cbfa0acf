import Configuration
import HTTP
import TLS

/// An HTTP client for admin ports, which also trusts the store of `--command-config`.
///
/// The port's certificate need not be from the brokers' authority, so `--tls-ca` or the system's
/// authorities are tried next.
struct AdminHTTPClient {
    private let http: any HTTPClient
    private let trustStore: MemoryFile?

    init(name: String, timeoutMilliseconds: Int, _ options: ConnectionOptions) throws(CommandError)
    {
        http = try options.httpClient(name: name, timeoutMilliseconds: timeoutMilliseconds)
        // An unreadable store also fails the connection to the brokers, which reports the reason.
        trustStore = options[.commandConfig] == nil ? nil : try? options.tls().authorityFile()
    }

    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
        guard let trustStore, request.url.isSecure else { return try await http.send(request) }
        defer { withExtendedLifetime(trustStore) {} }
        var verified = request
        verified.authorityFile = trustStore.path
        do {
            return try await http.send(verified)
        } catch {
            // Only a failed handshake shows that nothing was sent.
            guard error.isUntrusted else { throw error }
            return try await http.send(request)
        }
    }
}
