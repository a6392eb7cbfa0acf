import Authentication
import KafkaWire
import Platform
import Security

/// Begins, finds and ends the sessions of the console.
final class ConsoleLogins: Sendable {
    /// The routes below `/api/v1/`.
    enum Route: String, CaseIterable {
        case session
        case beginSignOn = "session/sign-on"

        var methods: [String] { self == .session ? ["GET", "POST", "DELETE"] : ["POST"] }
    }

    private typealias Node = ConsoleRoutes.Node

    private static let mechanism = "Console"
    private static let credentialNames = ["user", "password", "token", "kerberos"]

    private let settings: ConsoleSettings
    private let port: PortLogins
    private let signOn: SingleSignOn?
    private let sessions: ConsoleSessions

    init(_ settings: ConsoleSettings, _ port: PortLogins) {
        self.settings = settings
        self.port = port
        sessions = ConsoleSessions(random: settings.random)
        signOn = settings.signOn.map {
            SingleSignOn($0, port: port, random: settings.random, clock: settings.clock)
        }
    }

    /// Goes on with the caller of a session, or else of the request's own credentials.
    ///
    /// The caller is `nil` if credentials are required but missing.
    func identify(
        _ request: AdminRequest,
        _ node: ConsoleRoutes.Node,
        then serve: @escaping @Sendable (PortCaller?) -> AdminOutcome
    ) -> AdminOutcome {
        if let session = session(of: request, node) {
            let known = session.caller.identity
            let identity = port.identity(known.principal, groups: known.groups, of: request)
            return serve(PortCaller(login: session.caller.login, identity: identity))
        }
        let credentials = port.credentials(of: request)
        let message = Self.message(rejecting: credentials)
        return port.admit(credentials, of: request, node.access) { verdict in
            switch verdict {
            case .success(let caller): serve(caller)
            case .failure(.missing): serve(nil)
            case .failure(.rejected): Self.now(.error(401, message))
            case .failure(.unavailable(let message)): Self.now(.error(503, message))
            }
        }
    }

    func respond(
        to request: AdminRequest,
        at route: Route,
        _ node: ConsoleRoutes.Node
    ) throws(ConsoleError) -> AdminOutcome {
        guard route == .session else {
            let parameters = try ConsoleRoutes.parameters(of: request, allowed: ["return_to"])
            let (signOn, page) = (
                try requireSignOn(), try parameters.text("return_to", maxBytes: 1_024)
            )
            return Self.loggingIn { () throws(ConsoleError) in
                .json(try await signOn.begin(returningTo: page, request, node.access))
            }
        }
        let isPost = request.method == "POST"
        let names = isPost ? Self.credentialNames + SingleSignOn.parameterNames : []
        let parameters = try ConsoleRoutes.parameters(of: request, allowed: names)
        if isPost { return try logIn(parameters, request, node) }
        let endsSession = request.method == "DELETE"
        if endsSession, let secrets = Self.secrets(in: request) { sessions.end(secrets) }
        return identify(request, node) { [self] caller in
            let response = AdminResponse.json(
                .object(describe(caller, session(of: request, node), node))
            )
            return Self.now(
                endsSession ? response.adding("Set-Cookie", cookie(nil, request)) : response
            )
        }
    }

    // MARK: Logging in

    private func logIn(
        _ parameters: ConsoleParameters,
        _ request: AdminRequest,
        _ node: Node
    ) throws(ConsoleError) -> AdminOutcome {
        if SingleSignOn.parameterNames.contains(where: parameters.has) {
            let signOn = try requireSignOn()
            return Self.loggingIn { [self] () throws(ConsoleError) in
                let (caller, page) = try await signOn.finish(parameters, request, node.access)
                return begin(
                    caller,
                    by: SingleSignOn.mechanism,
                    request,
                    node,
                    adding: [("return_to", .string(page))]
                )
            }
        }
        let credentials: PortCredentials
        if parameters.has("kerberos") {
            credentials = port.credentials(of: request)
            guard case .ticket = credentials else {
                // A browser that trusts this host then repeats the request with its ticket.
                let message =
                    "the browser sent no Kerberos ticket; it needs one, and must trust this host"
                return Self.now(.error(401, message).adding("WWW-Authenticate", "Negotiate"))
            }
        } else if parameters.has("token") {
            let header = "Bearer " + (try parameters.text("token"))
            credentials = PortCredentials(header: header, adminToken: port.token)
        } else {
            credentials = .password(
                user: Array(try parameters.text("user").utf8),
                password: Array(try parameters.text("password").utf8)
            )
        }
        let message = Self.message(rejecting: credentials)
        return port.admit(credentials, of: request, node.access) { [self] verdict in
            switch verdict {
            case .success(let caller): Self.now(begin(caller, by: Self.mechanism, request, node))
            case .failure(.missing), .failure(.rejected): Self.now(.error(401, message))
            case .failure(.unavailable(let message)): Self.now(.error(503, message))
            }
        }
    }

    private func begin(
        _ caller: PortCaller,
        by mechanism: String,
        _ request: AdminRequest,
        _ node: Node,
        adding more: [(name: String, value: JSONValue)] = []
    ) -> AdminResponse {
        node.access.audit.login(caller.identity, mechanism: mechanism)
        if let earlier = Self.secrets(in: request) { sessions.end(earlier) }
        let clock = settings.clock
        let session = ConsoleSessions.Session(
            caller,
            now: clock.monotonic,
            wallMilliseconds: clock.wallMilliseconds
        )
        let secrets = sessions.begin(session)
        return .json(
            .object(describe(caller, session, node) + [("key", .string(secrets.key))] + more)
        )
        .adding("Set-Cookie", cookie(secrets.cookie, request))
    }

    private func requireSignOn() throws(ConsoleError) -> SingleSignOn {
        guard let signOn else {
            throw ConsoleError(
                404,
                "this node has no single sign-on; set admin.console.oidc.issuer"
            )
        }
        return signOn
    }

    private static func message(rejecting credentials: PortCredentials) -> String {
        if case .password = credentials {
            "wrong user name or password"
        } else {
            "the credentials are not accepted"
        }
    }

    private static func now(_ response: AdminResponse) -> AdminOutcome {
        .now(ConsoleRoutes.finish(response))
    }

    private static func loggingIn(
        _ respond: @escaping @Sendable () async throws(ConsoleError) -> AdminResponse
    ) -> AdminOutcome {
        .loggingIn {
            do throws(ConsoleError) {
                let response = try await respond()
                return { now(response) }
            } catch {
                return { now(error.response) }
            }
        }
    }

    // MARK: Sessions

    private func session(of request: AdminRequest, _ node: Node) -> ConsoleSessions.Session? {
        Self.secrets(in: request).flatMap {
            sessions.use(
                $0,
                now: settings.clock.monotonic,
                fingerprint: node.access.credentialFingerprint
            )
        }
    }

    private func describe(
        _ caller: PortCaller?,
        _ session: ConsoleSessions.Session?,
        _ node: Node
    ) -> [(name: String, value: JSONValue)] {
        let clock = settings.clock
        let left = session.map { $0.end - clock.monotonic }
        let who = caller.map { ConsoleCaller($0, node.access) }.map { caller in
            let rights = node.backend.rights(of: caller)
            return JSONValue.object([
                "kind": .string(caller.kind.rawValue),
                "principal": .string(caller.identity.principal.description.wireText),
                "groups": .array(caller.identity.groups.map { .string($0.name.wireText) }),
                "expires_ms": .optional(left.map { (clock.wall + $0.inMilliseconds).rawValue }),
                "may": rights.json, "read_only": .optional(rights.readOnlyReason),
            ])
        }
        let applications = node.access.applications
        let login = JSONValue.object([
            "password": .bool(port.users != .none), "token": .bool(port.token != nil),
            "oauth": .bool(applications.demand(for: .token) != nil),
            "kerberos": .bool(applications.demand(for: .ticket) != nil),
            "sign_on": .bool(signOn != nil),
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
        let seconds = value == nil ? 0 : ConsoleSessions.lifetime.wholeSeconds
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
