import Authentication
import Bytes
import Platform
import Security
import Synchronization
import TestSupport
import Testing

@testable import Admin

/// Responds with whether its caller may see every topic.
private struct ScriptedLinks: LinkBackend {
    func respond(to request: LinkRequest, for audience: LinkAudience) -> JSONValue {
        if case .unrestricted = audience { .string("all") } else { .string("some") }
    }
}

private let token = "0123456789abcdef"
private let reads = ["members", "partitions", "health", "survivors", "recovery-points"].map {
    ("GET", "/admin/cluster/" + $0)
}
private let changes = [
    "elect-survivor/t/0/1", "elect-unclean/t/0/1",
    "transfer-leader/t/0/1", "replace-node/3", "remove-node/3", "recovery-point",
    "take-over-bucket",
]
.map { ("POST", "/admin/cluster/" + $0) }

private func basic(_ pair: String) -> String {
    "Basic " + Base64.standard.encode(Array(pair.utf8))
}

private func login(_ user: String) -> String { basic(user + ":pass:word") }

struct `The admin routes with users` {
    private let view = ScriptedView()
    private let access = ScriptedAccess()

    private func ask(
        _ path: String,
        _ authorization: String?,
        method: String = "GET",
        users: AdminUsers = .required,
        hasToken: Bool = false,
        isPublished: Bool = true
    ) async -> AdminResponse {
        let routes = AdminRoutes(token: hasToken ? AdminToken(token) : nil, users: users)
        if isPublished { routes.publish(view, access: access, links: ScriptedLinks()) }
        let request = AdminRequest(
            method: method,
            path: path,
            authorization: authorization,
            clientHost: "192.0.2.1"
        )
        return await routes.respond(request).response()
    }

    // CVE-2026-82266: a request without credentials was a super user's.
    @Test(arguments: reads + changes + [("GET", "/metrics")])
    func `every route needs a login and its ACL`(method: String, path: String) async {
        view.point = .failed(reason: "reached")
        let status = { (header: String?) in await ask(path, header, method: method).status }
        await expectEqual(status(nil), 401)
        await expectEqual(status(basic("operator:wrong")), 401)
        await expectEqual(status(login("nobody")), 403)
        await expectEqual(ask(path, nil, method: method, users: .optional).status, 403)
        expectEqual((await status(login("reader")) == 403), (method == "POST"))
        expectTrue(view.asked == nil)
        expectTrue(!access.events.contains { "\($0)".contains(".changed") })
        let served = path.contains("recovery-point") ? 503 : 200
        await expectEqual(status(login("operator")), served)
        await expectEqual(
            ask(path, "Bearer \(token)", method: method, hasToken: true).status,
            served
        )
    }

    @Test(arguments: [
        "", "Basic", "Basic !!!!", basic("operator"), "Bearer \(token)", "Digest x", "pass:word",
    ])
    func `credentials that are not valid never count as none`(_ header: String) async {
        let response = await ask("/metrics", header, users: .optional)
        expectEqual(response.status, 401)
        expectEqual(response.headers.first?.value.hasPrefix("Basic "), true)
        let delays = access.delays.load(ordering: .relaxed)
        expectEqual(delays, 1)
        expectTrue(access.events.count == 1)
        expectTrue(!"\(access.events)".contains("pass:word"))
    }

    @Test(arguments: LinkRoute.Action.allCases)
    func `changing a link needs Alter on the cluster, and is audited`(
        action: LinkRoute.Action
    ) async {
        let path = "/admin/links/move/\(action)"
        await expectEqual(ask(path, nil, method: "POST").status, 401)
        await expectEqual(ask(path, login("reader"), method: "POST").status, 403)
        await expectEqual(ask(path, login("operator")).status, 405)
        expectTrue(!access.events.contains { "\($0)".contains("link:move") })
        let status = await ask(path, login("operator"), method: "POST").status
        expectEqual(status, (action == .rejoin ? 400 : 200))
        expectTrue(access.events.contains { "\($0)".contains("link:move") })
    }

    @Test(arguments: ["/admin/links", "/admin/links/move"])
    func `a link's status needs Describe, and goes by the ACLs of topics and groups`(
        path: String
    ) async {
        await expectEqual(ask(path, login("nobody")).status, 403)
        await expectEqual(ask(path, login("reader")).body, "\"some\"\n")
        await expectEqual(ask(path, login("watcher")).body, "\"some\"\n")
        await expectEqual(ask(path, login("operator")).body, "\"all\"\n")
    }

    @Test func `comparing a link needs only Describe, and is no change`() async {
        let path = "/admin/links/move/compare"
        await expectEqual(ask(path, login("nobody"), method: "POST").status, 403)
        await expectEqual(ask(path, login("reader"), method: "POST").body, "\"some\"\n")
        await expectEqual(ask(path, login("reader")).status, 405)
        expectTrue(!access.events.contains { "\($0)".contains("link:move") })
    }

    @Test func `with a token nobody is anonymous`() async {
        let response = await ask("/metrics", nil, users: .optional, hasToken: true)
        expectEqual(response.status, 401)
        expectEqual(response.headers.count, 2)
    }

    @Test func `a node without authentication takes no password for its token`() async {
        await expectEqual(
            ask("/metrics", login("operator"), users: .none, hasToken: true).status,
            401
        )
    }

    @Test func `probes need nothing, and nothing else is served before the node is`() async {
        for path in ["/livez", "/readyz", "/readyz/replicas"] {
            await expectEqual(ask(path, nil).status, 200)
            await expectEqual(ask(path, basic("a:b")).status, 200)
        }
        for header in [login("operator"), "Bearer other", "Digest x"] {
            await expectEqual(ask("/metrics", header, isPublished: false).status, 503)
        }
        await expectEqual(ask("/metrics", nil, users: .optional, isPublished: false).status, 503)
        await expectEqual(ask("/unknown", basic("a:b")).status, 401)
    }

    @Test func `topics that the caller may not describe are not named`() async {
        view.health = ClusterHealth([
            .leaderless(topic: "open", partition: 0), .leaderless(topic: "hidden", partition: 0),
            .underReplicated(topic: "hidden", partition: 0, missing: [2]),
            .offline(node: 1, topic: "hidden", partition: 0),
            .damaged(node: 1, .init(topic: "hidden", partition: 0, file: "f", offsets: 0..<1)),
            .objectStore(node: 1, "hidden-0 does not upload"),
        ])
        for topic in ["open", "hidden"] {
            _ = view.metrics.gauge("first", "", labels: ["topic": topic, "partition": "0"])
            _ = view.metrics.gauge("second", "", labels: ["node_id": "1", "topic": topic])
        }
        for (group, topic) in [("open", "hidden"), ("hidden", "open"), ("hidden\",topic=", "open")]
        {
            _ = view.metrics.gauge("lag", "", labels: ["consumergroup": group, "topic": topic])
        }
        _ = view.metrics.gauge("lag", "", labels: ["consumergroup": "open", "topic": "open"])
        expectTrue(
            await ask("/metrics", login("reader")).body.contains("lag{consumergroup=\"open\"")
        )
        for path in ["/metrics", "/admin/cluster/health"] {
            let body = await ask(path, login("reader")).body
            expectContains(body, "\"open\"", "\(body)")
            expectTrue(!body.contains("hidden"), "\(body)")
            expectTrue(await ask(path, login("operator")).body.contains("hidden"))
        }
        let health = await ask("/admin/cluster/health", login("reader")).body
        expectTrue(health.hasPrefix(#"{"healthy":false,"counts":{"leaderless":2,"#))
        let partitions = await ask("/admin/cluster/partitions", login("reader")).body
        expectEqual(partitions, #"{"partitions":[]}"# + "\n")
    }

    @Test(arguments: ["dead_letters", "share_group_refused", "link_delayed"])
    func `groups that the caller may not describe are not named`(kind: String) async {
        view.health = ClusterHealth([
            .condition(node: 1, kind: kind, message: "group hidden waits"),
            .condition(node: 1, kind: "stale_replica", message: "open-0 is stale"),
        ])
        _ = view.metrics.gauge("backlog", "", labels: ["group": "hidden", "topic": "open"])
        _ = view.metrics.gauge("size", "", labels: ["topic": "open"])
        for path in ["/metrics", "/admin/cluster/health"] {
            let body = await ask(path, login("watcher")).body
            expectContains(body, "open", "\(body)")
            expectTrue(!body.contains("hidden"), "\(body)")
            expectTrue(await ask(path, login("operator")).body.contains("hidden"))
        }
    }

    @Test func `refusals and changes are audited, and reads are not`() async {
        let path = "/admin/cluster/remove-node/3"
        _ = await ask("/metrics", login("reader"))
        _ = await ask(path, login("reader"), method: "POST")
        _ = await ask(path, login("operator"), method: "POST")
        _ = await ask(path, "Bearer \(token)", method: "POST", hasToken: true)
        let changed = AuditEvent.Details.changed(
            request: "POST \(path)",
            resource: "node:3",
            detail: "status 200"
        )
        expectEqual(
            access.events.map(\.details),
            [
                .refused(request: "POST \(path)", .alter, .cluster, name: "kafka-cluster"),
                changed, changed,
            ]
        )
        expectEqual(
            access.events.map { "\($0.client.principal) \($0.client.host)" },
            ["User:reader 192.0.2.1", "User:operator 192.0.2.1", "Token:admin 192.0.2.1"]
        )
    }
}
