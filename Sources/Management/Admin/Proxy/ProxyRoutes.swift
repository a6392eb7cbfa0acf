import JSONParsing
import Platform
import Security
import Synchronization

/// The HTTP port: keeps other web pages out, logs the client in, and passes its request on.
package final class ProxyRoutes: HTTPRoutes {
    package static let contentType = "application/vnd.kafka.v2+json"

    private typealias Node = (backend: any ProxyBackend, access: any AdminAccess)

    private let logins: PortLogins
    private let hosts: AllowedHosts
    private let origins: AllowedOrigins
    private let alwaysAdmitsAnonymous: Bool
    private let published = Mutex<Node?>(nil)
    /// Until the node has started, the port only refuses requests, and needs little.
    private let share = Mutex(PortMemory(limit: ProxyLimits.bodyBytes))

    /// Without `alwaysAdmitsAnonymous`, a login that another node demands is needed here too.
    package init(
        _ logins: PortLogins,
        hosts: AllowedHosts,
        origins: AllowedOrigins,
        alwaysAdmitsAnonymous: Bool
    ) {
        self.logins = logins
        self.hosts = hosts
        self.origins = origins
        self.alwaysAdmitsAnonymous = alwaysAdmitsAnonymous
    }

    package func publish(_ backend: any ProxyBackend, access: any AdminAccess, memory: PortMemory) {
        share.withLock { $0 = memory }
        published.withLock { $0 = (backend, access) }
    }

    package func withdraw() { published.withLock { $0 = nil } }

    package var memory: PortMemory? { share.withLock { $0 } }

    package func maxBodyBytes(of path: String) -> Int? { ProxyLimits.bodyBytes }

    package func error(_ status: Int, _ message: String) -> AdminResponse {
        let code = [401, 403].contains(status) ? status * 100 + 1 : status
        let body = JSONValue.object(["error_code": .integer(code), "message": .string(message)])
        return AdminResponse(status: status, contentType: Self.contentType, body: body.text)
    }

    package func respond(_ request: AdminRequest) -> AdminOutcome {
        var request = request
        request.isPortOpen = alwaysAdmitsAnonymous
        switch origins.sender(of: request) {
        case .refusedPage:
            return .now(error(403, "this web page is refused; name it in http.allowed.origins"))
        case .namedPage where request.method == "OPTIONS",
            .anyPage where request.method == "OPTIONS":
            return .now(AllowedOrigins.preflight)
        case .program, .namedPage: break
        // A browser adds stored passwords, tickets and certificates by itself, but never a token.
        case .anyPage where request.authorization == nil: request.certificate = nil
        case .anyPage where AuthorizationHeader(request.authorization).scheme == "bearer": break
        case .anyPage:
            let message = "with *, a page logs in only by token; name it in http.allowed.origins"
            return .now(error(403, message))
        }
        if logins.admitsAnonymous, let refusal = hosts.refusal(of: request.host) {
            return .now(error(403, refusal))
        }
        guard let node = published.withLock({ $0 }) else {
            return .now(error(503, "the node is starting or stopping"))
        }
        return logins.admit(logins.credentials(of: request), of: request, node.access) {
            [self, request] in serve(request, $0, node)
        }
    }

    private func serve(
        _ request: AdminRequest,
        _ verdict: PortLogins.Verdict,
        _ node: Node
    ) -> AdminOutcome {
        switch verdict {
        case .failure(let refusal):
            return .now(logins.response(to: refusal, node.access, in: error))
        case .success(let caller):
            if caller.login == .anonymous, !alwaysAdmitsAnonymous, node.access.clusterDemandsLogin {
                let message =
                    "a Kafka listener of the cluster demands a login; log in on a node that has "
                    + "that listener, or set http.allow.anonymous"
                return .now(error(401, message))
            }
            return .serving {
                await node.backend.respond(to: request, from: caller.identity, in: $0)
            }
        }
    }

    package func finish(_ response: AdminResponse, to request: AdminRequest) -> AdminResponse {
        var response = response
        let isCatalog = request.segments.first == CatalogError.pathRoot
        if isCatalog, response.contentType == Self.contentType,
            let message = (try? JSONReader.parse(response.body[...]))?["message"]?.stringValue
        {
            // The server, the logins and the port's limits have one form of error for all paths.
            let headers = response.headers
            response = CatalogError(response.status, message).response
            response.headers += headers
        }
        if response.status == 503, request.method == "GET", request.segments.last == "events",
            !isCatalog
        {
            // EventSource gives up for good after any other status. Without an empty line there is
            // no event, which could reset the last event's id.
            let text = ": \(response.body.filter { !$0.isNewline })\nretry: 1000\n"
            response = AdminResponse(status: 200, contentType: "text/event-stream", body: text)
        } else if response.status == 503,
            !response.headers.contains(where: { $0.name == "Retry-After" })
        {
            response = response.adding("Retry-After", "1")
        }
        return origins.addingHeaders(to: response, for: request)
    }
}
