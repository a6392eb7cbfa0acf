import Platform
import Security
import Synchronization

/// Routes a request and decides how it gets its response, independently of connections.
///
/// | route | method | needs, on the cluster |
/// |---|---|---|
/// | `/livez`, `/readyz`, `/readyz/replicas` | GET | no credentials |
/// | `/metrics`, `/admin/cluster/members`, `…/partitions`, `…/health` | GET | Describe |
/// | `/admin/cluster/transfer-leader/{topic}/{partition}/{to_node}` | POST | Alter |
/// | `/admin/cluster/survivors`, `…/cached-writes`, `…/connections`, `…/usage` | GET | Describe |
/// | `/admin/cluster/elect-survivor/…`, `…/elect-unclean/…`, with the parts of a transfer | POST | Alter |
/// | `/admin/cluster/replace-node/{node}`, `…/remove-node/{node}` | POST | Alter |
/// | `/admin/cluster/drain-node/{node}`, `…/undrain-node/{node}` | POST | Alter |
/// | `/admin/cluster/start-checks` | GET | Describe |
/// | `/admin/cluster/recovery-points` | GET | Describe |
/// | `/admin/cluster/recovery-point`, `…/verify-recovery-point/{id}/{position}` | POST | Alter |
/// | `/admin/cluster/take-over-bucket` | POST | Alter |
/// | `/admin/cluster/balancer`, `…/balancer/traffic` | GET | Describe |
/// | `/admin/cluster/balancer/pin/{topic}`, `…/unpin/{topic}` | POST | Alter |
/// | `/admin/links`, `/admin/links/{name}` | GET | Describe |
/// | `/admin/links/{name}/compare` | POST | Describe |
/// | `/admin/links/{name}/{action}` | POST | Alter |
/// | `/admin/undo` | GET | Describe |
/// | `/admin/undo/restore`, `…/purge` | POST | Describe; the node checks the topic or group |
/// | `/admin/tables`, `/admin/table` | GET | Describe |
/// | `/admin/table/delete` | POST | Describe; the node checks the topic |
package final class AdminRoutes: Sendable {
    private enum Route {
        case live
        case ready(withReplicas: Bool)
        case query(ClusterQuery)
        case change(ClusterChange)
        case report(ClusterReport)
        case link(LinkRoute)
        case undo(UndoRoute)
        case table(TableRoute)
        case balancer(BalancerRoute)

        /// The operation on the cluster that a caller must be allowed; `nil` for a probe.
        var needs: AclOperation? {
            switch self {
            case .live, .ready: nil
            case .change, .link(.change), .balancer(.pin): .alter
            case .query, .report, .link(.list), .link(.status), .link(.compare), .undo, .table,
                .balancer:
                .describe
            }
        }

        var isPosted: Bool {
            switch self {
            case .undo(let route): route != .list
            case .table(let route): route == .delete
            case .link(.compare): true
            default: needs == .alter
            }
        }

        var waitsForStore: Bool {
            switch self {
            case .query(.recoveryPoints), .change(.takeRecoveryPoint): true
            case .change(.verifyRecoveryPoint), .change(.takeOverBucket): true
            case .link(.change), .link(.compare), .undo, .table, .balancer: true
            default: false
            }
        }

        /// The resource that the route changes, for the audit log.
        var resource: String {
            switch self {
            case .change(.transfer(let topic, _, _)), .change(.elect(let topic, _, _, _)):
                "topic:\(topic)"
            case .change(.replace(let id)), .change(.remove(let id)), .change(.drain(let id, _)):
                "node:\(id)"
            case .balancer(.pin(let topic, _)): "topic:\(topic)"
            case .link(.change(let name, _)): "link:\(name)"
            default: "cluster:\(ResourceType.clusterName)"
            }
        }
    }

    private struct Published {
        let view: any AdminView
        let access: (any AdminAccess)?
        let console: ConsoleRoutes.Node?
        let links: (any LinkBackend)?
        let undo: (any UndoBackend)?
        let tables: (any TableBackend)?
        let balancer: (any BalancerBackend)?
        let reports: (any ClusterReports)?
    }

    private static let fixed: [(path: String, route: Route)] =
        [
            ("/livez", .live), ("/readyz", .ready(withReplicas: false)),
            ("/readyz/replicas", .ready(withReplicas: true)), ("/metrics", .query(.metrics)),
            ("/admin/cluster/members", .query(.members)),
            ("/admin/cluster/partitions", .query(.partitions)),
            ("/admin/cluster/start-checks", .query(.startChecks)),
            ("/admin/cluster/survivors", .query(.survivors)),
            ("/admin/cluster/cached-writes", .query(.cachedWrites)),
            ("/admin/cluster/health", .query(.health)),
            ("/admin/cluster/recovery-points", .query(.recoveryPoints)),
            ("/admin/cluster/recovery-point", .change(.takeRecoveryPoint)),
            ("/admin/cluster/take-over-bucket", .change(.takeOverBucket)),
        ] + UndoRoute.allCases.map { ($0.adminPath, .undo($0)) } + reports + tables
    private static let tables: [(path: String, route: Route)] = TableRoute.allCases.map {
        ("/admin/\($0.rawValue)", .table($0))
    }
    private static let reports: [(path: String, route: Route)] = ClusterReport.allCases.map {
        ("/admin/cluster/\($0.rawValue)", .report($0))
    }
    private static let verifyPrefix = "/admin/cluster/verify-recovery-point/"
    private static let verifyPath = verifyPrefix + "{id}/{position}"
    private static let partitionSuffix = "/{topic}/{partition}/{to_node}"
    private static let ofPartition:
        [(prefix: String, route: @Sendable (String, Int32, Int32) -> ClusterChange)] = [
            ("/admin/cluster/transfer-leader", { .transfer(topic: $0, partition: $1, to: $2) }),
            (
                "/admin/cluster/elect-survivor",
                { .elect(topic: $0, partition: $1, to: $2, isUnclean: false) }
            ),
            (
                "/admin/cluster/elect-unclean",
                { .elect(topic: $0, partition: $1, to: $2, isUnclean: true) }
            ),
        ]
    private static let ofNode: [(prefix: String, route: @Sendable (Int32) -> ClusterChange)] = [
        ("/admin/cluster/replace-node/", { .replace(node: $0) }),
        ("/admin/cluster/remove-node/", { .remove(node: $0) }),
        ("/admin/cluster/drain-node/", { .drain(node: $0, isDraining: true) }),
        ("/admin/cluster/undrain-node/", { .drain(node: $0, isDraining: false) }),
    ]

    private static let notServing = AdminResponse.error(503, "the node is starting or stopping")

    private let logins: PortLogins
    private let hosts: AllowedHosts
    private let console: ConsoleRoutes?
    private let published = Mutex<Published?>(nil)
    private let startup = Mutex<(any StartupView)?>(nil)

    /// `hosts` restricts only a server that serves requests without credentials; others accept any
    /// name.
    package init(
        _ logins: PortLogins,
        hosts: AllowedHosts = AllowedHosts(),
        console: ConsoleSettings? = nil
    ) {
        self.logins = logins
        self.hosts = hosts
        self.console = console.map { ConsoleRoutes($0, logins: logins, hosts: hosts) }
    }

    /// Makes the node serve requests; before this call, and after ``withdraw()``, it is not ready.
    package func publish(
        _ node: any AdminView,
        access: (any AdminAccess)? = nil,
        console backend: (any ConsoleBackend)? = nil,
        links: (any LinkBackend)? = nil,
        undo: (any UndoBackend)? = nil,
        tables: (any TableBackend)? = nil,
        balancer: (any BalancerBackend)? = nil,
        reports: (any ClusterReports)? = nil
    ) {
        precondition(access != nil || logins.users == .none, "users, and none to check")
        let console = access.flatMap { access in
            backend.map { ConsoleRoutes.Node(backend: $0, access: access) }
        }
        published.withLock {
            $0 = Published(
                view: node,
                access: access,
                console: console,
                links: links,
                undo: undo,
                tables: tables,
                balancer: balancer,
                reports: reports
            )
        }
    }

    /// Makes `/readyz` report what the node's start waits for, until the node is published.
    package func follow(_ view: any StartupView) { startup.withLock { $0 = view } }

    package func withdraw() {
        startup.withLock { $0 = nil }
        published.withLock { $0 = nil }
    }

    package func respond(_ request: AdminRequest) -> AdminOutcome {
        if let console, ConsoleRoutes.serves(request.path) {
            return console.respond(request, published.withLock { $0?.console })
        }
        if logins.admitsAnonymous, !hosts.allows(request.host) {
            let message =
                "the Host '\(request.host?.prefix(256) ?? "")' is not a name of this node; use its "
                + "IP address, add the name to admin.allowed.hosts, or set admin.token.file"
            return .now(.error(403, message))
        }
        let node = published.withLock { $0 }
        let route = Self.route(request.path)
        if node == nil, case .success(.ready) = route, request.method == "GET",
            let view = startup.withLock({ $0 })
        {
            return .now(.error(503, view.waitsFor))
        }
        if (try? route.get().needs == nil) == true {
            let probe = logins.identity(.anonymous, of: request)
            return respond(request, route, AdminCaller(identity: probe, acls: node?.access), node)
        }
        let serve: @Sendable (PortLogins.Verdict) -> AdminOutcome = { [self] verdict in
            switch verdict {
            case .success(let caller):
                respond(request, route, AdminCaller(caller, node?.access), node)
            case .failure(let refusal): .now(logins.response(to: refusal, node?.access, in: error))
            }
        }
        let credentials = logins.credentials(of: request)
        if let access = node?.access {
            return logins.admit(credentials, of: request, access, then: serve)
        }
        if let verdict = logins.verdict(on: credentials, of: request, nil) { return serve(verdict) }
        return logins.users == .none ? serve(.failure(.rejected)) : .now(unpublished)
    }

    private var unpublished: AdminResponse {
        startup.withLock { $0 }.map { .error(503, "the node is starting: \($0.waitsFor)") }
            ?? Self.notServing
    }

    private func respond(
        _ request: AdminRequest,
        _ found: Result<Route, RouteError>,
        _ caller: AdminCaller,
        _ node: Published?
    ) -> AdminOutcome {
        let route: Route
        do {
            route = try found.get()
        } catch {
            return .now(error.response)
        }
        let method = route.isPosted ? "POST" : "GET"
        guard request.method == method || (method == "GET" && request.method == "HEAD") else {
            let allowed = method == "GET" ? "GET, HEAD" : method
            return .now(
                .error(405, "\(request.method) is not allowed here; expected \(method)")
                    .adding("Allow", allowed)
            )
        }
        // A web page in a browser on this machine must not be able to control the node.
        if method == "POST", request.origin != nil {
            return .now(.error(403, "requests of web pages are refused"))
        }
        if case .live = route {
            return .now(node?.view.reasonToRestart.map { .error(503, $0) } ?? .plain("live\n"))
        }
        guard let node else { return .now(unpublished) }
        let (audit, name) = (node.access?.audit, "\(request.method) \(request.path)")
        if let operation = route.needs, !caller.may(operation) {
            let cluster = ResourceType.clusterName
            audit?.refused(caller.identity, request: name, operation, on: .cluster, cluster)
            let needed = operation == .alter ? "Alter" : "Describe"
            let message =
                "\(caller.identity.principal) needs an ACL that allows \(needed) on the cluster"
            return .now(.error(403, message))
        }
        let ask: @Sendable () async -> @Sendable () -> AdminResponse = {
            await Self.ask(node, route, request, caller) { response in
                // Audited for every status, because a change that timed out may still take effect.
                let (resource, detail) = (route.resource, "status \(response.status)")
                audit?.changed(caller.identity, request: name, resource: resource, detail: detail)
            }
        }
        return route.waitsForStore ? .askingStore(ask) : .asking(ask)
    }

    /// `audit` gets the response to a change, even if the client no longer waits for it.
    private static func ask(
        _ node: Published,
        _ route: Route,
        _ request: AdminRequest,
        _ caller: AdminCaller,
        audit: (AdminResponse) -> Void
    ) async -> @Sendable () -> AdminResponse {
        let response: AdminResponse
        switch route {
        case .live: response = .plain("live\n")
        case .ready(let withReplicas):
            switch withReplicas ? await node.view.replicaReadiness() : await node.view.readiness() {
            case .ready: response = .plain("ready\n")
            case .notReady(let reason): response = .error(503, reason)
            }
        case .query(let query): return await query.ask(node.view, for: caller)
        case .change(let change): response = await change.response(from: node.view, to: caller)
        case .report(let report): response = await respond(node.reports, report, request, caller)
        case .link(let link): response = await respond(node.links, link, request.body, caller)
        case .undo(let undo): response = await respond(node.undo, undo, request, caller)
        case .table(let table): response = await respond(node.tables, table, request, caller)
        case .balancer(let asked):
            guard let balancer = node.balancer else { return { notServing } }
            response = await asked.response(from: balancer, to: caller)
        }
        if route.needs == .alter { audit(response) }
        return { response }
    }

    private static func respond(
        _ links: (any LinkBackend)?,
        _ route: LinkRoute,
        _ body: [UInt8],
        _ caller: AdminCaller
    ) async -> AdminResponse {
        guard let links else { return notServing }
        do {
            let request = try route.request(body: body)
            return .json(try await links.respond(to: request, for: caller.linkAudience))
        } catch {
            return error.response
        }
    }

    private static func respond(
        _ undo: (any UndoBackend)?,
        _ route: UndoRoute,
        _ request: AdminRequest,
        _ caller: AdminCaller
    ) async -> AdminResponse {
        guard let undo else { return notServing }
        let caller = UndoCaller(caller, request: "\(request.method) \(request.path)")
        do {
            let parameters = try ConsoleRoutes.parameters(
                of: request,
                allowed: route.parameterNames
            )
            return .json(try await undo.respond(to: route, parameters, from: caller))
        } catch {
            return error.response
        }
    }

    private static func respond(
        _ tables: (any TableBackend)?,
        _ route: TableRoute,
        _ request: AdminRequest,
        _ caller: AdminCaller
    ) async -> AdminResponse {
        guard let tables else { return notServing }
        let caller = UndoCaller(caller, request: "\(request.method) \(request.path)")
        do {
            let names = route.parameterNames
            let parameters = try ConsoleRoutes.parameters(of: request, allowed: names)
            return .json(try await tables.respond(to: route, parameters, from: caller))
        } catch {
            return error.response
        }
    }

    private static func respond(
        _ reports: (any ClusterReports)?,
        _ report: ClusterReport,
        _ request: AdminRequest,
        _ caller: AdminCaller
    ) async -> AdminResponse {
        guard let reports else { return notServing }
        do {
            let names = report.parameterNames
            let parameters = try ConsoleRoutes.parameters(of: request, allowed: names)
            return .json(try await reports.report(report, parameters, for: ConsoleCaller(caller)))
        } catch {
            return error.response
        }
    }

    // MARK: Paths

    private struct RouteError: Error {
        let response: AdminResponse
    }

    private static func route(_ path: String) -> Result<Route, RouteError> {
        if let found = fixed.first(where: { $0.path == path }) { return .success(found.route) }
        if let link = LinkRoute(path) { return .success(.link(link)) }
        if let balancer = BalancerRoute(path) { return .success(.balancer(balancer)) }
        if path.hasPrefix(verifyPrefix) { return verification(path) }
        if let (prefix, route) = ofNode.first(where: { path.hasPrefix($0.prefix) }) {
            let text = path.dropFirst(prefix.count)
            return number(text).map { .success(.change(route($0))) } ?? .failure(bad("node", text))
        }
        guard
            let (prefix, route) = ofPartition.first(where: {
                (path + "/").hasPrefix($0.prefix + "/")
            })
        else { return .failure(RouteError(response: unknown(path))) }
        let names = path.dropFirst(prefix.count + 1).split(
            separator: "/",
            omittingEmptySubsequences: false
        )
        guard names.count == 3, let topic = names.first, !topic.isEmpty else {
            let message = "\(path) is not \(prefix)\(partitionSuffix)"
            return .failure(RouteError(response: .error(400, message)))
        }
        let numbers = names.dropFirst().map { number($0) }
        guard let partition = numbers[0] else {
            return .failure(bad("partition", names.dropFirst().first ?? ""))
        }
        guard let node = numbers[1] else { return .failure(bad("to_node", names.last ?? "")) }
        return .success(.change(route(String(topic), partition, node)))
    }

    private static func verification(_ path: String) -> Result<Route, RouteError> {
        let names = path.dropFirst(verifyPrefix.count).split(separator: "/")
        guard names.count == 2 else {
            return .failure(RouteError(response: .error(400, "\(path) is not \(verifyPath)")))
        }
        guard let position = number(names[1]) else { return .failure(bad("position", names[1])) }
        return .success(.change(.verifyRecoveryPoint(String(names[0]), position: position)))
    }

    private static func number(_ text: Substring) -> Int32? {
        guard text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
        return Int32(text)
    }

    private static func bad(_ name: String, _ text: Substring) -> RouteError {
        RouteError(
            response: .error(
                400,
                "\(name) is '\(text.prefix(64))'; expected a whole number 0 to \(Int32.max)"
            )
        )
    }

    private static func unknown(_ path: String) -> AdminResponse {
        var known = fixed.map(\.path) + [verifyPath] + LinkRoute.templates + BalancerRoute.templates
        known += ofPartition.map { $0.prefix + partitionSuffix }
        known += ofNode.map { $0.prefix + "{node}" }
        let shown = String(path.prefix(256))
        let near = Spelling.suggestion(for: shown, among: known)
        return .error(
            404,
            near.isEmpty
                ? "no such path; expected one of \(known.joined(separator: ", "))"
                : "no such path \(shown)\(near)",
            code: .unknownRoute
        )
    }
}
