import Platform
import Security
import Synchronization

/// The schema registry of a running node.
package protocol RegistryBackend: Sendable {
    /// Authorizes and audits the request; a client that `holdsToken` may read everything but change
    /// nothing.
    func respond(
        to request: AdminRequest,
        from client: ClientIdentity,
        holdsToken: Bool
    ) async -> @Sendable () -> AdminResponse
}

/// The schema registry's port: keeps web pages out, logs the client in, and passes its request on.
package final class RegistryRoutes: HTTPRoutes {
    package static let contentType = "application/vnd.schemaregistry.v1+json"
    /// The listener name is in lower case, so it differs from that of every Kafka listener.
    private static let listener = "schema-registry"

    private typealias Node = (backend: any RegistryBackend, access: any AdminAccess)

    private let authentication: AdminAuthentication
    /// Independent of the token: setting one must not lock out clients that a listener admits.
    private let admitsAnonymous: Bool
    private let applications: any ApplicationLogins
    private let hosts: AllowedHosts
    private let logins = PendingLogins()
    private let checks = LoginQueue()
    private let published = Mutex<Node?>(nil)

    package init(
        token: AdminToken?,
        users: AdminUsers,
        applications: any ApplicationLogins,
        hosts: AllowedHosts
    ) {
        // On a node without logins, sending the token must not reduce a client's rights.
        authentication = AdminAuthentication(token: users == .none ? nil : token, users: users)
        admitsAnonymous = users != .required
        self.applications = applications
        self.hosts = hosts
    }

    package func publish(_ backend: any RegistryBackend, access: any AdminAccess) {
        published.withLock { $0 = (backend, access) }
    }

    package func withdraw() { published.withLock { $0 = nil } }

    /// Fits a schema of the largest size, with its quotes escaped.
    package func maxBodyBytes(of path: String) -> Int? { 2 << 20 }

    package static func response(_ status: Int, json: String) -> AdminResponse {
        AdminResponse(status: status, contentType: contentType, body: json)
    }

    package func error(_ status: Int, _ message: String) -> AdminResponse {
        let body = JSONValue.object(["error_code": .integer(status), "message": .string(message)])
        return Self.response(status, json: body.text)
    }

    package func respond(_ request: AdminRequest) -> AdminOutcome {
        // A browser sends stored passwords along, whichever site makes the request.
        guard request.origin == nil, request.fetchSite ?? "none" == "none" else {
            return .now(error(403, "requests of web pages are refused"))
        }
        if admitsAnonymous, !hosts.allows(request.host) {
            let message =
                "the Host '\(request.host?.prefix(256) ?? "")' is not a name of this node; use its "
                + "IP address, or add the name to the nodes' setting admin.allowed.hosts "
                + "(CHRONIK_ADMIN_ALLOWED_HOSTS in a container)"
            return .now(error(403, message))
        }
        guard let node = published.withLock({ $0 }) else {
            return .now(error(503, "the node is starting or stopping"))
        }
        return .asking { [self] in
            switch await logIn(request, with: node.access) {
            case .refused(let response): return { response }
            case .token:
                let client = Self.client(AdminAuthentication.tokenPrincipal, of: request)
                return await node.backend.respond(to: request, from: client, holdsToken: true)
            case .user(let principal):
                let client = Self.client(principal, of: request)
                return await node.backend.respond(to: request, from: client, holdsToken: false)
            }
        }
    }

    // MARK: Logins

    private enum Login {
        case token
        case user(Principal)
        case refused(AdminResponse)
    }

    private static func client(_ principal: Principal, of request: AdminRequest) -> ClientIdentity {
        ClientIdentity(principal: principal, host: request.clientHost, listener: listener)
    }

    /// The Authorization header decides, as SASL does on a listener; a certificate counts only
    /// without it.
    private func logIn(_ request: AdminRequest, with access: any AdminAccess) async -> Login {
        let client = Self.client(.anonymous, of: request)
        let (mechanism, result): (String, ApplicationLogin)
        switch authentication.credentials(in: request.authorization) {
        case .token: return .token
        case .password(let user, let password):
            return switch await logins.check(user, password, of: client, with: access) {
            case .busy: .refused(busy)
            case .unconfirmed: .refused(error(503, AdminLogin.unconfirmedMessage))
            case .rejected: .refused(challenge)
            case .accepted(let user): .user(user)
            }
        case .anonymous, .missing:
            guard applications.takesCertificates, let chain = request.certificate else {
                return admitsAnonymous ? .user(.anonymous) : .refused(challenge)
            }
            mechanism = "certificate"
            result = await checks.run(for: client.host) {
                await applications.logIn(certificate: chain)
            }
        case .invalid("Bearer", _) where applications.takesTokens:
            let token = AuthorizationHeader(request.authorization).credentials
            mechanism = "Bearer"
            result = await checks.run(for: client.host) {
                await applications.logIn(token: token, certificate: request.certificate)
            }
        case .invalid(let scheme, let reason):
            (mechanism, result) = (scheme, .rejected(user: nil, reason: reason))
        }
        switch result {
        case .accepted(let principal): return .user(principal)
        case .unavailable(let reason):
            return .refused(error(503, "the login cannot be checked now: \(reason); retry"))
        case .rejected(let user, let reason):
            access.audit.loginFailed(client, user: user, mechanism: mechanism, reason: reason)
            // A client presents whatever certificate it has, and would be served without it.
            if request.authorization == nil, admitsAnonymous {
                return .user(.anonymous)
            }
            let isDelayed = await logins.delayRejection(of: client, with: access)
            return .refused(isDelayed ? challenge : busy)
        }
    }

    private var busy: AdminResponse { error(503, PendingLogins.tooManyFailures) }

    /// The 401 response, which is the same for missing and for wrong credentials.
    private var challenge: AdminResponse {
        var ways = ["a user's name and password (HTTP Basic)"]
        if applications.takesTokens {
            let also =
                applications.tokensNeedCertificate ? " with a trusted client certificate" : ""
            ways.append("a valid OAuth token (Authorization: Bearer)" + also)
        }
        if applications.takesCertificates { ways.append("a trusted client certificate") }
        let response = error(401, "this needs " + ways.joined(separator: ", or "))
            .adding("WWW-Authenticate", "Basic realm=\"chronik\", charset=\"UTF-8\"")
        return applications.takesTokens ? response.adding("WWW-Authenticate", "Bearer") : response
    }
}
