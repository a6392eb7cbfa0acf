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

    private typealias Node = (backend: any RegistryBackend, access: any AdminAccess)

    private let logins: PortLogins
    private let hosts: AllowedHosts
    private let published = Mutex<Node?>(nil)

    package init(_ logins: PortLogins, hosts: AllowedHosts) {
        self.logins = logins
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
        if logins.admitsAnonymous, let refusal = hosts.refusal(of: request.host) {
            return .now(error(403, refusal))
        }
        guard let node = published.withLock({ $0 }) else {
            return .now(error(503, "the node is starting or stopping"))
        }
        return logins.admit(logins.credentials(of: request), of: request, node.access) { [self] in
            switch $0 {
            case .failure(let refusal): .now(logins.response(to: refusal, node.access, in: error))
            case .success(let caller):
                .asking {
                    await node.backend.respond(
                        to: request,
                        from: caller.identity,
                        holdsToken: caller.login == .adminToken
                    )
                }
            }
        }
    }
}
