import Security
import TestSupport
import Testing

@testable import Admin

extension AdminResponse {
    fileprivate subscript(name: String) -> String? { headers.first { $0.name == name }?.value }

    /// The principal, or the status of a refusal.
    fileprivate var verdict: String { status == 200 ? body : "\(status)" }
}

struct `The routes of the HTTP port` {
    private static let page = "https://app.example"
    private static let password = "Basic dTpwYXNzOndvcmQ="
    private let backend = ScriptedProxy()

    private func started(_ routes: ProxyRoutes, clusterDemandsLogin: Bool = false) -> ProxyRoutes {
        let access = ScriptedAccess(ScriptedLogins(), clusterDemandsLogin: clusterDemandsLogin)
        routes.publish(backend, access: access, memory: PortMemory(limit: 0))
        return routes
    }

    private func ask(
        _ routes: ProxyRoutes,
        _ method: String = "GET",
        _ path: String = "/topics",
        login: String? = nil,
        origin: String? = nil,
        _ change: (inout AdminRequest) -> Void = { _ in }
    ) async -> AdminResponse {
        var request = AdminRequest(method: method, path: path, authorization: login, origin: origin)
        request.segments = path.split(separator: "/").map(String.init)
        change(&request)
        return routes.finish(await routes.respond(request).response(), to: request)
    }

    @Test func `take every login of a listener, and none from the URL`() async {
        let routes = started(ProxyRoutes(users: .required))
        await expectEqual(ask(routes, login: Self.password).verdict, "User:u")
        await expectEqual(ask(routes, login: "Bearer good").verdict, "User:app")
        await expectEqual(ask(routes, login: "Negotiate Z29vZA==").verdict, "User:app")
        let machine = await ask(routes) { $0.certificate = NumberedChain(number: 1) }
        expectEqual(machine.verdict, "User:machine")
        let refused = await ask(routes) { $0.query = [("access_token", "good")] }
        expectEqual(refused.status, 401)
        expectEqual(refused.contentType, "application/vnd.kafka.v2+json")
        expectContains(refused.body, "40101")
        expectEqual(backend.requestCount, 4)
    }

    @Test(arguments: [AdminUsers.none, .optional])
    func `are no way past the login of another node`(_ users: AdminUsers) async {
        await expectEqual(ask(started(ProxyRoutes(users: users))).verdict, "User:ANONYMOUS")
        let refused = await ask(started(ProxyRoutes(users: users), clusterDemandsLogin: true))
        expectEqual(refused.status, 401)
        expectContains(refused.body, "http.allow.anonymous")
        let open = ProxyRoutes(users: users, alwaysAdmitsAnonymous: true)
        await expectEqual(ask(started(open, clusterDemandsLogin: true)).verdict, "User:ANONYMOUS")
    }

    @Test(arguments: ["https://other.example", "http://app.example", "null", "*", ""])
    func `refuse a page that is not named`(_ origin: String) async {
        for method in ["GET", "POST", "OPTIONS"] {
            let response = await ask(started(ProxyRoutes()), method, origin: origin)
            expectEqual(response.status, 403)
            expectContains(response.body, "40301")
            expectEqual(response["Access-Control-Allow-Origin"], nil)
        }
        expectEqual(backend.requestCount, 0)
    }

    @Test(arguments: [("cross-site", 403), ("same-site", 403), ("same-origin", 200), ("none", 200)])
    func `judge a browser without an origin by its site`(_ site: String, _ status: Int) async {
        let response = await ask(started(ProxyRoutes(origins: ["*"]))) { $0.fetchSite = site }
        expectEqual(response.status, status)
    }

    @Test func `let a named page read every response`() async {
        let routes = ProxyRoutes(users: .required)
        let responses = [
            await ask(routes, origin: Self.page),
            await ask(routes, "OPTIONS", origin: Self.page),
            await ask(started(routes), origin: Self.page),
            await ask(routes, login: Self.password, origin: Self.page),
        ]
        expectEqual(responses.map(\.status), [503, 204, 401, 200])
        for response in responses {
            expectEqual(response["Access-Control-Allow-Origin"], Self.page)
            expectEqual(response["Access-Control-Allow-Credentials"], "true")
            expectEqual(response["Vary"], "Origin")
        }
        expectEqual(responses[0]["Retry-After"], "1")
        expectContains(responses[1]["Access-Control-Allow-Headers"] ?? "", "Last-Event-ID")
    }

    @Test func `give any other page nothing that a browser sends by itself`() async {
        let routes = started(ProxyRoutes(users: .required, origins: ["*"]))
        let token = await ask(routes, login: "Bearer good", origin: Self.page)
        expectEqual(token.verdict, "User:app")
        expectEqual(token["Access-Control-Allow-Origin"], "*")
        expectEqual(token["Access-Control-Allow-Credentials"], nil)
        await expectEqual(ask(routes, login: Self.password, origin: Self.page).status, 403)
        await expectEqual(ask(routes, login: "Negotiate Z29vZA==", origin: Self.page).status, 403)
        let machine = await ask(routes, origin: Self.page) {
            $0.certificate = NumberedChain(number: 1)
        }
        expectEqual(machine.status, 401)
    }

    @Test func `refuse a foreign host name where no login is needed`() async {
        let open = await ask(started(ProxyRoutes())) { $0.host = "other.example" }
        expectEqual(open.status, 403)
        expectContains(open.body, "admin.allowed.hosts")
        let secured = await ask(started(ProxyRoutes(users: .required)), login: Self.password) {
            $0.host = "other.example"
        }
        expectEqual(secured.status, 200)
    }

    @Test func `keep a page listening to events through passing faults only`() async {
        let (routes, path) = (ProxyRoutes(users: .required), "/topics/t/events")
        for response in [
            await ask(routes, "GET", path),
            await ask(started(routes), "GET", path, login: "Bearer later"),
        ] {
            expectEqual(response.status, 200)
            expectEqual(response.contentType, "text/event-stream")
            let lines = response.body.split(separator: "\n", omittingEmptySubsequences: false)
            expectEqual(lines.map { String($0.prefix(6)) }, [": {\"er", "retry:", ""])
        }
        await expectEqual(ask(routes, "GET", path).status, 401)
        await expectEqual(ask(routes, "POST", path, login: "Bearer later").status, 503)
    }
}
