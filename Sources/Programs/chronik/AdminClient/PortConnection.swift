import HTTP
import Platform
import Security
import TLS

/// One address of an admin port or a registry, and the logins that may be sent there.
final class PortConnection {
    /// A port may have TLS for certificates besides its plain HTTP, and then refuses with this header.
    private static let optionalTLSHeader = "x-chronik-tls"

    private let name: String
    let url: HTTPURL
    /// Set once a plain port's TLS is in use: the name that its certificate has.
    private var tlsName: String?
    /// Why the brokers' login has not let the command in, for the remedy of a 401.
    private(set) var loginRemedy: String?
    private var credentials: BrokerCredentials
    /// The value of the Authorization header, from a password or a token of the options.
    private let header: String?
    /// The header has the admin token, which reads every schema and changes none.
    private let headerOnlyReads: Bool
    private let output: Output
    private var hasWarned = false

    init(
        _ endpoint: AdminEndpoint,
        _ credentials: BrokerCredentials = BrokerCredentials(),
        headerOnlyReads: Bool = false,
        reasonForNoLogin: String? = nil,
        output: Output
    ) {
        (name, url) = (endpoint.name, endpoint.url)
        header = endpoint.authorization
        self.credentials = credentials
        self.headerOnlyReads = headerOnlyReads
        self.output = output
        loginRemedy = reasonForNoLogin.map(Self.notSent)
    }

    /// Sends a request for `url`, and again with another login only after a refusal of the first.
    func send(
        _ request: HTTPRequest,
        with http: any HTTPClient,
        onlyReads: Bool = true
    ) async throws(HTTPError) -> HTTPResponse {
        if let header, onlyReads || !headerOnlyReads || !credentials.hasLogin {
            return try await transfer(request, header, http)
        }
        let authorization: String?
        do {
            authorization = try await credentials.authorization(for: url)
        } catch {
            (credentials.login, loginRemedy) = (nil, Self.notSent(error.message ?? ""))
            return try await send(request, with: http, onlyReads: onlyReads)
        }
        let response = try await transfer(request, authorization, http)
        guard [401, 403].contains(response.status), credentials.hasLogin else { return response }
        return try await fallBack(
            from: response,
            to: request,
            sent: authorization,
            http
        )
    }

    /// A port may serve callers without a login, and its node may be older than this kind of login.
    private func fallBack(
        from refusal: HTTPResponse,
        to request: HTTPRequest,
        sent authorization: String?,
        _ http: any HTTPClient
    ) async throws(HTTPError) -> HTTPResponse {
        let scheme = String(authorization?.prefix { $0 != " " } ?? "")
        // A lack of rights is final, except where earlier releases sent no login, and were served.
        let wasAnonymous = name == AdminEndpoint.Service.admin.name || scheme == "Negotiate"
        let hasLoggedIn = authorization != nil || url.isSecure
        guard refusal.status == 401 ? authorization != nil : wasAnonymous && hasLoggedIn else {
            return refusal
        }
        let isUnknown =
            refusal.status == 401 && refusal.headers["www-authenticate"]?.contains(scheme) != true
        if isUnknown { credentials.login = nil }
        // A certificate may be a login by itself, but must not stand in for one that lacks rights.
        let second = try await transfer(request, nil, http, withCertificate: refusal.status == 401)
        guard [401, 403].contains(second.status) else {
            if !isUnknown, !exchange(&hasWarned, with: true) {
                output.warn(
                    "\(name) refuses the brokers' login, and serves the command without it"
                )
            }
            return second
        }
        let kind = scheme == "Bearer" ? "token" : "ticket"
        loginRemedy =
            isUnknown
            ? "it takes no \(kind); upgrade the node, or see the warnings of its start"
            : "it refused the brokers' \(kind); the node's audit log has the reason"
        return isUnknown ? second : refusal
    }

    private func transfer(
        _ request: HTTPRequest,
        _ authorization: String?,
        _ http: any HTTPClient,
        withCertificate: Bool = true
    ) async throws(HTTPError) -> HTTPResponse {
        let response: HTTPResponse
        do {
            response = try await sendOnce(
                request,
                authorization,
                http,
                withCertificate: withCertificate
            )
        } catch {
            // Only a failed handshake shows that nothing was sent. The port's certificate need not be
            // from the brokers' authority, so `--tls-ca` or the system's authorities are tried next.
            guard error.isUntrusted, url.isSecure, credentials.authorities != nil else {
                throw error
            }
            if credentials.hasLogin {
                loginRemedy = Self.notSent(
                    "the trust store of --command-config lacks \(name)'s authority"
                )
            }
            credentials = BrokerCredentials()
            return try await sendOnce(request, header, http, withCertificate: false)
        }
        guard withCertificate, credentials.identity != nil,
            response.headers[Self.optionalTLSHeader] != nil
        else { return response }
        for candidate in credentials.names(of: url) {
            tlsName = candidate
            do {
                // A ticket is still unused: the port checks for the certificate first.
                let secured = try await sendOnce(
                    request,
                    authorization,
                    http,
                    withCertificate: true
                )
                loginRemedy = nil
                return secured
            } catch {
                guard error.isUntrusted else { throw error }
                (tlsName, loginRemedy) = (
                    nil, Self.notSent("its TLS is not trusted at \(error.detail)")
                )
            }
        }
        return response
    }

    private func sendOnce(
        _ plain: HTTPRequest,
        _ authorization: String?,
        _ http: any HTTPClient,
        withCertificate: Bool
    ) async throws(HTTPError) -> HTTPResponse {
        // A copy, which keeps the files open during the transfer.
        let files = credentials
        defer { withExtendedLifetime(files) {} }
        var request = plain
        request.url = tlsName.map { HTTPURL(isSecure: true, host: $0, port: url.port ?? 80) } ?? url
        request.connectHost = tlsName == nil ? nil : url.host
        (request.url.path, request.url.query) = (plain.url.path, plain.url.query)
        request.headers["authorization"] = authorization
        request.identityFile = withCertificate ? files.identity?.path : nil
        request.authorityFile = files.authorities?.path
        // A proxy could read the credentials of a plain request.
        request.allowsProxy = plain.allowsProxy && url.isSecure
        return try await http.send(request)
    }

    private static func notSent(_ reason: String) -> String {
        "it did not get the brokers' login, since \(reason)"
    }
}
