import Authentication
import Cryptography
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
    let signOn: (any SignOnProvider)?

    package init(
        files: [String: (contentType: String, text: String)],
        version: String,
        usesTLS: Bool,
        clock: any Clock,
        random: SecureRandom,
        signOn: (any SignOnProvider)? = nil
    ) {
        self.files = files.mapValues { AdminResponse(status: 200, contentType: $0, body: $1) }
        self.version = version
        self.usesTLS = usesTLS
        self.clock = clock
        self.random = random
        self.signOn = signOn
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
    private static let notServing = ConsoleError(503, "the node is starting or stopping")

    private let files: [String: AdminResponse]
    private let crossSite: CrossSiteGuard
    private let logins: ConsoleLogins

    init(_ settings: ConsoleSettings, logins: PortLogins, hosts: AllowedHosts) {
        files = settings.files
        self.logins = ConsoleLogins(settings, logins)
        crossSite = CrossSiteGuard(hosts: hosts, usesTLS: settings.usesTLS)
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
            if let route = ConsoleLogins.Route(
                rawValue: String(request.path.dropFirst(Self.prefix.count))
            ),
                request.path.hasPrefix(Self.prefix)
            {
                if let refusal = Self.refusal(of: request, unless: route.methods) {
                    return .now(Self.finish(refusal))
                }
                guard let node else { throw Self.notServing }
                return try logins.respond(to: request, at: route, node)
            }
            let (operation, topic) = try Self.operation(at: request.path)
            if let refusal = Self.refusal(of: request, unless: [operation.method]) {
                return .now(Self.finish(refusal))
            }
            guard let node else { throw Self.notServing }
            return logins.identify(request, node) { caller in
                let ask: @Sendable () async -> @Sendable () -> AdminResponse = {
                    do throws(ConsoleError) {
                        let value = try await Self.perform(operation, topic, request, caller, node)
                        return { Self.finish(.json(value)) }
                    } catch {
                        return { Self.finish(error.response) }
                    }
                }
                return operation.mayTakeLong ? .askingStore(ask) : .asking(ask)
            }
        } catch {
            return .now(Self.finish(error.response))
        }
    }

    /// Adds the headers that every response of the console has.
    static func finish(_ response: AdminResponse) -> AdminResponse {
        var response = response
        response.headers += CrossSiteGuard.responseHeaders
        // With the scheme Basic, browsers would show a dialog of their own.
        return response.status == 401 ? response.adding("WWW-Authenticate", "Session") : response
    }

    private func file(_ request: AdminRequest) -> AdminResponse {
        guard let file = files[request.path] else {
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

    private static func operation(
        at path: String
    ) throws(ConsoleError) -> (operation: ConsoleOperation, topic: String?) {
        if path.hasPrefix(prefix), let found = ConsoleOperation.find(path.dropFirst(prefix.count)) {
            return found
        }
        let known =
            ConsoleLogins.Route.allCases.map(\.rawValue) + ConsoleOperation.allCases.map(\.rawValue)
        let list = known.map { prefix + $0 }.joined(separator: ", ")
        throw ConsoleError(404, "no such path; expected one of \(list)", code: .unknownRoute)
    }

    private static func perform(
        _ operation: ConsoleOperation,
        _ topic: String?,
        _ request: AdminRequest,
        _ caller: PortCaller?,
        _ node: Node
    ) async throws(ConsoleError) -> JSONValue {
        guard let caller else { throw ConsoleError(401, "log in first: POST \(prefix)session") }
        var parameters = try parameters(of: request, allowed: operation.parameterNames)
        if let topic { try parameters.add("topic", .string(topic), ["topic"]) }
        return try await node.backend.respond(
            to: operation,
            parameters,
            from: ConsoleCaller(caller, node.access)
        )
    }

    static func parameters(
        of request: AdminRequest,
        allowed: [String]
    ) throws(ConsoleError) -> ConsoleParameters {
        let hasBody = request.method == "POST"
        let query = try ConsoleParameters(query: request.query, allowed: hasBody ? [] : allowed)
        return hasBody ? try ConsoleParameters(body: request.body, allowed: allowed) : query
    }
}
