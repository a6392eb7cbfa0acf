import Authentication
import Cryptography
import KafkaWire
import Platform
import Security

/// The console's files and settings, which do not depend on the node.
package struct ConsoleSettings: Sendable {
    /// The page and its files, by path.
    let files: [String: AdminResponse]
    let version: String
    let usesTLS: Bool
    let clock: any Clock
    let random: SecureRandom

    package init(
        files: [String: (contentType: String, text: String)],
        version: String,
        usesTLS: Bool,
        clock: any Clock,
        random: SecureRandom
    ) {
        self.files = files.mapValues { AdminResponse(status: 200, contentType: $0, body: $1) }
        self.version = version
        self.usesTLS = usesTLS
        self.clock = clock
        self.random = random
    }
}

/// Serves `/`, `/console/…` and `/api/…`: identifies the caller, and passes the request to the
/// node.
final class ConsoleRoutes: Sendable {
    struct Node: Sendable {
        let backend: any ConsoleBackend
        let access: any AdminAccess
    }

    private static let prefix = "/api/v1/"
    private static let sessionPath = prefix + "session"
    private static let mechanism = "Console"

    private let settings: ConsoleSettings
    private let authentication: AdminAuthentication
    private let crossSite: CrossSiteGuard
    private let logins: PendingLogins
    private let sessions: ConsoleSessions

    init(
        _ settings: ConsoleSettings,
        authentication: AdminAuthentication,
        hosts: AllowedHosts,
        logins: PendingLogins
    ) {
        self.settings = settings
        self.authentication = authentication
        self.logins = logins
        crossSite = CrossSiteGuard(hosts: hosts, usesTLS: settings.usesTLS)
        sessions = ConsoleSessions(random: settings.random)
    }

    static func serves(_ path: String) -> Bool {
        path == "/" || path.hasPrefix("/console/") || path.hasPrefix("/api/")
    }

    /// `node` is `nil` while the node starts or stops.
    func respond(_ request: AdminRequest, _ node: Node?) -> AdminOutcome {
        do throws(ConsoleError) {
            try crossSite.checkHost(request)
            guard request.path.hasPrefix("/api/") else { return .now(Self.finish(file(request))) }
            try crossSite.checkOrigin(request)
            let found = try Self.operation(at: request.path)
            let methods = found.map { [$0.operation.method] } ?? ["GET", "POST", "DELETE"]
            if let refusal = Self.refusal(of: request, unless: methods) {
                return .now(Self.finish(refusal))
            }
            guard let node else { throw ConsoleError(503, "the node is starting or stopping") }
            let ask: @Sendable () async -> @Sendable () -> AdminResponse = { [self] in
                do throws(ConsoleError) {
                    guard let found else {
                        let response = try await session(request, node)
                        return { Self.finish(response) }
                    }
                    let value = try await perform(found.operation, found.topic, request, node)
                    return { Self.finish(.json(value)) }
                } catch {
                    return { Self.finish(error.response) }
                }
            }
            return found?.operation.mayTakeLong == true ? .askingStore(ask) : .asking(ask)
        } catch {
            return .now(Self.finish(error.response))
        }
    }

    private static func finish(_ response: AdminResponse) -> AdminResponse {
        var response = response
        response.headers += CrossSiteGuard.responseHeaders
        // With the scheme Basic, browsers would show a dialog of their own.
        return response.status == 401 ? response.adding("WWW-Authenticate", "Session") : response
    }

    private func file(_ request: AdminRequest) -> AdminResponse {
        guard let file = settings.files[request.path] else {
            return .error(404, "the console has no such file")
        }
        return Self.refusal(of: request, unless: ["GET"]) ?? file
    }

    private static func refusal(
        of request: AdminRequest,
        unless methods: [String]
    ) -> AdminResponse? {
        let allowed = methods.contains("GET") ? methods + ["HEAD"] : methods
        guard !allowed.contains(request.method) else { return nil }
        let list = allowed.joined(separator: ", ")
        return .error(405, "\(request.method) is not allowed here; expected \(list)")
            .adding("Allow", list)
    }

    /// `nil` for the session's own path.
    private static func operation(
        at path: String
    ) throws(ConsoleError) -> (operation: ConsoleOperation, topic: String?)? {
        if path == sessionPath { return nil }
        if path.hasPrefix(prefix), let found = ConsoleOperation.find(path.dropFirst(prefix.count)) {
            return found
        }
        let known = [sessionPath] + ConsoleOperation.allCases.map { prefix + $0.rawValue }
        throw ConsoleError(404, "no such path; expected one of \(known.joined(separator: ", "))")
    }

    private func perform(
        _ operation: ConsoleOperation,
        _ topic: String?,
        _ request: AdminRequest,
        _ node: Node
    ) async throws(ConsoleError) -> JSONValue {
        guard let caller = try await identify(request, node).caller else {
            throw ConsoleError(401, "log in first: POST \(Self.sessionPath)")
        }
        var parameters = try Self.parameters(of: request, allowed: operation.parameterNames)
        if let topic { try parameters.add("topic", .string(topic), ["topic"]) }
        return try await node.backend.respond(to: operation, parameters, from: caller)
    }

    static func parameters(
        of request: AdminRequest,
        allowed: [String]
    ) throws(ConsoleError) -> ConsoleParameters {
        let hasBody = request.method == "POST"
        let query = try ConsoleParameters(query: request.query, allowed: hasBody ? [] : allowed)
        return hasBody ? try ConsoleParameters(body: request.body, allowed: allowed) : query
    }

    // MARK: Callers

    private func identify(
        _ request: AdminRequest,
        _ node: Node
    ) async throws(ConsoleError) -> (caller: ConsoleCaller?, session: ConsoleSessions.Session?) {
        let now = settings.clock.monotonicNanoseconds
        if let secrets = Self.secrets(in: request),
            let session = sessions.use(
                secrets,
                now: now,
                fingerprint: node.backend.credentialFingerprint
            )
        {
            return (
                ConsoleCaller(session.kind, request.identity(session.principal), node.access),
                session
            )
        }
        let credentials = authentication.credentials(in: request.authorization)
        return (try await check(credentials, request, node), nil)
    }

    /// The caller; `nil` if credentials are required but missing.
    private func check(
        _ credentials: AdminAuthentication.Credentials,
        _ request: AdminRequest,
        _ node: Node
    ) async throws(ConsoleError) -> ConsoleCaller? {
        let anonymous = ConsoleCaller(.anonymous, request.identity(.anonymous), node.access)
        switch credentials {
        case .missing: return nil
        case .anonymous: return anonymous
        case .token:
            return ConsoleCaller(
                .token,
                request.identity(AdminAuthentication.tokenPrincipal),
                node.access
            )
        case .invalid(let mechanism, let reason):
            node.access.audit.loginFailed(
                anonymous.identity,
                user: nil,
                mechanism: mechanism,
                reason: reason
            )
            guard await logins.delayRejection(of: anonymous.identity, with: node.access) else {
                throw ConsoleError(503, PendingLogins.tooManyFailures)
            }
            throw ConsoleError(401, "the credentials are not accepted")
        case .password(let user, let password):
            switch await logins.check(user, password, of: anonymous.identity, with: node.access) {
            case .accepted(let principal):
                return ConsoleCaller(.user, request.identity(principal), node.access)
            case .rejected: throw ConsoleError(401, "wrong user name or password")
            case .busy: throw ConsoleError(503, "too many passwords are being checked; retry")
            case .unconfirmed: throw ConsoleError(503, AdminLogin.unconfirmedMessage)
            }
        }
    }

    // MARK: The session

    private func session(
        _ request: AdminRequest,
        _ node: Node
    ) async throws(ConsoleError) -> AdminResponse {
        let parameters = try Self.parameters(
            of: request,
            allowed: request.method == "POST" ? ["user", "password", "token"] : []
        )
        if request.method == "POST" { return try await logIn(parameters, request, node) }
        let endsSession = request.method == "DELETE"
        if endsSession, let secrets = Self.secrets(in: request) { sessions.end(secrets) }
        let (caller, session) = try await identify(request, node)
        let response = AdminResponse.json(.object(describe(caller, session, node)))
        return endsSession ? response.adding("Set-Cookie", cookie(nil, request)) : response
    }

    private func logIn(
        _ parameters: ConsoleParameters,
        _ request: AdminRequest,
        _ node: Node
    ) async throws(ConsoleError) -> AdminResponse {
        var credentials = AdminAuthentication.Credentials.token
        if !parameters.has("token") {
            let user = Array(try parameters.text("user").utf8)
            credentials = .password(
                user: user,
                password: Array(try parameters.text("password").utf8)
            )
        } else if authentication.token?.admits("Bearer " + (try parameters.text("token"))) != true {
            credentials = .invalid(mechanism: Self.mechanism, reason: "wrong token")
        }
        func currentFingerprint() -> [UInt8] {
            guard case .password(let user, _) = credentials else { return [] }
            return node.backend.credentialFingerprint(of: String(wireBytes: user))
        }
        var fingerprint = currentFingerprint()
        var checked = try await check(credentials, request, node)
        // The node may have learned of the password during the check. A session with the earlier
        // fingerprint would end at once, and the later one may be of yet another password.
        if case let later = currentFingerprint(), later != fingerprint {
            fingerprint = later
            checked = try await check(credentials, request, node)
        }
        guard let caller = checked else { preconditionFailure("a login without credentials") }
        node.access.audit.login(caller.identity, mechanism: Self.mechanism)
        if let earlier = Self.secrets(in: request) { sessions.end(earlier) }
        let session = ConsoleSessions.Session(
            caller.kind,
            caller.identity.principal,
            fingerprint: fingerprint,
            now: settings.clock.monotonicNanoseconds
        )
        let secrets = sessions.begin(session)
        return .json(.object(describe(caller, session, node) + [("key", .string(secrets.key))]))
            .adding("Set-Cookie", cookie(secrets.cookie, request))
    }

    private func describe(
        _ caller: ConsoleCaller?,
        _ session: ConsoleSessions.Session?,
        _ node: Node
    ) -> [(name: String, value: JSONValue)] {
        let clock = settings.clock
        let left = session.map { $0.began + ConsoleSessions.lifetime - clock.monotonicNanoseconds }
        let who = caller.map { caller in
            let rights = node.backend.rights(of: caller)
            return JSONValue.object([
                "kind": .string(caller.kind.rawValue),
                "principal": .string(caller.identity.principal.description.wireText),
                "expires_ms": .optional(left.map { clock.wallMilliseconds + $0 / 1_000_000 }),
                "may": rights.json, "read_only": .optional(rights.readOnlyReason),
            ])
        }
        let login = JSONValue.object([
            "password": .bool(authentication.users != .none),
            "token": .bool(authentication.token != nil),
        ])
        return [
            ("cluster_id", .string(node.backend.clusterID)),
            ("node_id", .integer(node.backend.nodeID)), ("version", .string(settings.version)),
            ("login", login), ("caller", who ?? .null),
        ]
    }

    /// The name includes the port, or the nodes on one host would overwrite each other's cookie.
    private static func cookieName(_ request: AdminRequest) -> String {
        let port = request.host?.split(separator: ":").dropFirst().last.flatMap { UInt16($0) }
        return "chronik_session" + (port.map { "_\($0)" } ?? "")
    }

    /// The `Set-Cookie` value; a `value` of `nil` deletes the cookie.
    private func cookie(_ value: String?, _ request: AdminRequest) -> String {
        let seconds = value == nil ? 0 : ConsoleSessions.lifetime / .seconds(1)
        return "\(Self.cookieName(request))=\(value ?? ""); Max-Age=\(seconds); HttpOnly; "
            + "SameSite=Strict" + (settings.usesTLS ? "; Secure" : "")
    }

    private static func secrets(in request: AdminRequest) -> ConsoleSessions.Secrets? {
        let start = cookieName(request) + "="
        let cookies = request.cookies?.split { $0 == ";" || $0 == " " }
        guard let cookie = cookies?.first(where: { $0.hasPrefix(start) }),
            let key = request.consoleKey
        else { return nil }
        return ConsoleSessions.Secrets(cookie: String(cookie.dropFirst(start.count)), key: key)
    }
}
