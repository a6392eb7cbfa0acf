import Authentication
import Bytes
import Cryptography
import KafkaWire
import Platform
import Security
import Synchronization

/// Whether the callers of a port log in, apart from the admin token.
package enum AdminUsers: Sendable, Equatable {
    /// Clients do not authenticate on this node. Without a token every request is served.
    case none
    /// Requests without credentials are served too.
    case optional
    case required
}

/// Identifies the callers of one HTTP port, by every kind of login that the Kafka listeners take.
///
/// The Authorization header decides, as SASL does on a listener; a certificate counts only without it.
package final class PortLogins: Sendable {
    typealias Verdict = Result<PortCaller, LoginRefusal>

    /// The limit on the logins of a port that wait or are being checked.
    static let limit = 512
    /// Beyond so many, a rejection is not delayed, since each holds a connection.
    static let maxDelayed = 64
    /// The most connections that the logins of a port hold, including single sign-on.
    package static let maxConnections = limit + maxDelayed + SingleSignOn.limit
    /// The principal of the token's holder in the audit log; no ACL applies to it.
    static let tokenPrincipal = Principal("Token:admin") ?? .anonymous
    static let busyMessage = "too many logins wait to be checked; check the credentials, and retry"
    private static let bodyBytesPerPlace = 64 << 10

    let token: AdminToken?
    let users: AdminUsers
    let admitsAnonymous: Bool
    private let listener: String
    /// Whether a 401 names the admin token as a way in.
    private let namesToken: Bool
    private let pending: PendingLogins
    private let passwords: RememberedPasswords
    private let delayed = Atomic(0)

    private init(
        listener: String,
        token: AdminToken?,
        users: AdminUsers,
        admitsAnonymous: Bool,
        namesToken: Bool,
        openFiles: Int,
        _ platform: any HostPlatform
    ) {
        self.listener = listener
        self.token = token
        self.users = users
        self.namesToken = namesToken
        // Under TLS each login holds three descriptors, which the node's files must not lack.
        pending = PendingLogins(limit: min(Self.limit, max(48, openFiles / 32)))
        self.admitsAnonymous = admitsAnonymous
        passwords = RememberedPasswords(random: SecureRandom(platform), clock: platform.clock)
    }

    // The names of the ports are in lower case, so they differ from those of all Kafka listeners.

    /// The admin port, where a token keeps anonymous callers out.
    package static func admin(
        token: AdminToken?,
        users: AdminUsers,
        openFiles: Int = .max,
        on platform: any HostPlatform
    ) -> PortLogins {
        PortLogins(
            listener: "admin",
            token: token,
            users: users,
            admitsAnonymous: token == nil && users != .required,
            namesToken: token != nil,
            openFiles: openFiles,
            platform
        )
    }

    /// The registry's port, where a token neither locks clients out nor reduces their rights.
    package static func registry(
        token: AdminToken?,
        users: AdminUsers,
        openFiles: Int = .max,
        on platform: any HostPlatform
    ) -> PortLogins {
        PortLogins(
            listener: "schema-registry",
            token: users == .none ? nil : token,
            users: users,
            admitsAnonymous: users != .required,
            namesToken: false,
            openFiles: openFiles,
            platform
        )
    }

    /// The HTTP port, where the admin token is no login.
    package static func proxy(
        users: AdminUsers,
        openFiles: Int = .max,
        on platform: any HostPlatform
    ) -> PortLogins {
        PortLogins(
            listener: "http",
            token: nil,
            users: users,
            admitsAnonymous: users != .required,
            namesToken: false,
            openFiles: openFiles,
            platform
        )
    }

    func identity(
        _ principal: Principal,
        groups: [Principal] = [],
        of request: AdminRequest
    ) -> ClientIdentity {
        ClientIdentity(
            principal: principal,
            groups: groups,
            host: request.clientHost,
            listener: listener
        )
    }

    func credentials(of request: AdminRequest) -> PortCredentials {
        // A proxy may add a header that a node without any authentication has no use for.
        guard token != nil || users != .none else { return .none }
        return PortCredentials(header: request.authorization, adminToken: token)
    }

    /// The verdict, if it needs no slow check; `access` is `nil` while the node starts or stops.
    func verdict(
        on credentials: PortCredentials,
        of request: AdminRequest,
        _ access: (any AdminAccess)?
    ) -> Verdict? {
        switch credentials {
        case .adminToken:
            return .success(
                PortCaller(login: .adminToken, identity: identity(Self.tokenPrincipal, of: request))
            )
        case .none where request.certificate == nil: return withoutLogin(request)
        case .password(let user, let password) where users != .none:
            guard let access, access.applications.demand(for: .password) == nil else { return nil }
            let fingerprint = access.credentialFingerprint(of: String(wireBytes: user))
            let digest = passwords.digest(of: password, fingerprint: fingerprint)
            guard passwords.matches(digest, of: .init(host: request.clientHost, user: user)) else {
                return nil
            }
            return .success(caller(user, fingerprint, hasCertificate: false, request))
        case .invalid, .password, .token, .ticket, .none: return nil
        }
    }

    /// Identifies the caller, and goes on with `serve`, which runs on the server's thread.
    func admit(
        _ credentials: PortCredentials,
        of request: AdminRequest,
        _ access: any AdminAccess,
        then serve: @escaping @Sendable (Verdict) -> AdminOutcome
    ) -> AdminOutcome {
        if let verdict = verdict(on: credentials, of: request, access) { return serve(verdict) }
        return .loggingIn { [self] in
            let (verdict, reply) = await check(credentials, request, access)
            return {
                guard !reply.isEmpty else { return serve(verdict) }
                let proof = "Negotiate " + Base64.standard.encode(reply)
                return serve(verdict).adding("WWW-Authenticate", proof)
            }
        }
    }

    /// A 401 is the same for missing and wrong credentials, and for known and unknown users.
    func response(
        to refusal: LoginRefusal,
        _ access: (any AdminAccess)?,
        in format: (Int, String) -> AdminResponse
    ) -> AdminResponse {
        if case .unavailable(let message) = refusal { return format(503, message) }
        func demand(_ kind: LoginKind) -> LoginDemand? { access?.applications.demand(for: kind) }
        let texts: [(LoginKind, String)] = [
            (.password, "a user's name and password (HTTP Basic)"),
            (.token, "a valid OAuth token (Authorization: Bearer)"),
            (.ticket, "a Kerberos ticket (Negotiate)"),
            (.certificate, "a trusted client certificate"),
        ]
        var ways = texts.filter { $0.0 == .password ? users != .none : demand($0.0) != nil }.map {
            $1 + (demand($0) == .withCertificate ? " with a trusted client certificate" : "")
        }
        if namesToken { ways.append("the header 'Authorization: Bearer TOKEN'") }
        let schemes = [
            users != .none ? "Basic realm=\"chronik\", charset=\"UTF-8\"" : nil,
            namesToken || demand(.token) != nil ? "Bearer" : nil,
            demand(.ticket) != nil ? "Negotiate" : nil,
        ]
        return schemes.compactMap(\.self).reduce(
            format(401, "this needs " + ways.joined(separator: ", or "))
        ) {
            $0.adding("WWW-Authenticate", $1)
        }
    }

    /// Audits a failed login, and returns after the delay that precedes its rejection.
    func reject(
        user: String? = nil,
        _ mechanism: String,
        _ reason: String,
        of request: AdminRequest,
        _ access: any AdminAccess
    ) async {
        let client = identity(.anonymous, of: request)
        access.audit.loginFailed(client, user: user, mechanism: mechanism, reason: reason)
        defer { delayed.subtract(1, ordering: .relaxed) }
        guard delayed.add(1, ordering: .relaxed).newValue <= Self.maxDelayed else { return }
        await access.delayRejection()
    }

    // MARK: Checks

    private func withoutLogin(_ request: AdminRequest) -> Verdict {
        guard admitsAnonymous else { return .failure(.missing) }
        return .success(PortCaller(login: .anonymous, identity: identity(.anonymous, of: request)))
    }

    private func caller(
        _ user: [UInt8],
        _ fingerprint: [UInt8],
        hasCertificate: Bool,
        _ request: AdminRequest
    ) -> PortCaller {
        PortCaller(
            login: .password(fingerprint: fingerprint, hasCertificate: hasCertificate),
            identity: identity(Principal(user: String(wireBytes: user)), of: request)
        )
    }

    private func claim(_ request: AdminRequest, user: [UInt8] = [], secret: [UInt8]) -> LoginClaim {
        LoginClaim(
            source: .init(host: request.clientHost, user: user),
            secret: passwords.digest(of: secret, fingerprint: []),
            places: 1 + request.body.count / Self.bodyBytesPerPlace
        )
    }

    private func check(
        _ credentials: PortCredentials,
        _ request: AdminRequest,
        _ access: any AdminAccess
    ) async -> (Verdict, reply: [UInt8]) {
        let (kind, credential): (LoginKind, [UInt8])
        switch credentials {
        case .adminToken: preconditionFailure("the admin token needs no slow check")
        case .invalid(let mechanism, let reason):
            await reject(mechanism, reason, of: request, access)
            return (.failure(.rejected), [])
        case .password(let user, let password) where users != .none:
            return (await check(user, password, request, access), [])
        case .password: (kind, credential) = (.password, [])
        case .token(let bytes): (kind, credential) = (.token, bytes)
        case .ticket(let bytes): (kind, credential) = (.ticket, bytes)
        case .none: (kind, credential) = (.certificate, [])
        }
        let result: ApplicationLogin?
        if access.applications.demand(for: kind) != nil {
            result = await pending.run(claim(request, secret: credential)) {
                await access.applications.logIn(kind, credential, certificate: request.certificate)
            }
        } else if kind == .certificate {
            return (withoutLogin(request), [])
        } else {
            let isWrongToken = kind == .token && token != nil
            result = .rejected(
                user: nil,
                reason: isWrongToken ? "wrong token" : "the port takes no such login"
            )
        }
        switch result {
        case nil: return (.failure(.unavailable(Self.busyMessage)), [])
        case .accepted(let principal, let groups, let expiresAt, let reply)?:
            let identity = identity(principal, groups: groups, of: request)
            return (
                .success(PortCaller(login: .application(expiresAt: expiresAt), identity: identity)),
                reply
            )
        case .unavailable(let reason)?:
            return (.failure(.unavailable("the login cannot be checked now: \(reason); retry")), [])
        case .rejected(let user, let reason)? where kind == .certificate && admitsAnonymous:
            // A client presents whatever certificate it has, and would be served without it.
            let client = identity(.anonymous, of: request)
            access.audit.loginFailed(client, user: user, mechanism: kind.rawValue, reason: reason)
            return (withoutLogin(request), [])
        case .rejected(let user, let reason)?:
            await reject(user: user, kind.rawValue, reason, of: request, access)
            return (.failure(kind == .certificate ? .missing : .rejected), [])
        }
    }

    private func check(
        _ user: [UInt8],
        _ password: [UInt8],
        _ request: AdminRequest,
        _ access: any AdminAccess
    ) async -> Verdict {
        let claim = claim(request, user: user, secret: password)
        let needsCertificate = access.applications.demand(for: .password) != nil
        let name = String(wireBytes: user)
        let result = await pending.run(claim) { () -> (PasswordVerifier.Verdict, [UInt8]) in
            if needsCertificate {
                switch await access.applications.logIn(
                    .password,
                    [],
                    certificate: request.certificate
                ) {
                case .accepted: break
                case .rejected(_, let reason), .unavailable(let reason):
                    return (.rejected(reason: reason), [])
                }
            }
            return await passwords.verify(password, of: claim.source, with: access)
        }
        switch result {
        case nil, (.abandoned, _)?: return .failure(.unavailable(Self.busyMessage))
        case (.accepted, let fingerprint)?:
            return .success(caller(user, fingerprint, hasCertificate: needsCertificate, request))
        case (.rejected(let reason), _)?:
            await reject(user: name, LoginKind.password.rawValue, reason, of: request, access)
            return .failure(.rejected)
        case (.unconfirmed(let reason), _)?:
            await reject(user: name, LoginKind.password.rawValue, reason, of: request, access)
            return .failure(
                .unavailable(
                    "the password is wrong or very new, and this node cannot reach the metadata's leader; retry"
                )
            )
        }
    }
}
