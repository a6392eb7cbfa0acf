import JSONParsing
import Platform
import TestSupport
import Testing

@testable import Admin

struct `The admin routes` {
    private let view = ScriptedView()

    private func routes(token: String? = nil) -> AdminRoutes {
        let routes = AdminRoutes(token: token.flatMap(AdminToken.init))
        routes.publish(view)
        return routes
    }

    private func get(
        _ path: String,
        method: String = "GET",
        authorization: String? = nil,
        origin: String? = nil,
        from given: AdminRoutes? = nil
    ) async -> AdminResponse {
        let request = AdminRequest(
            method: method,
            path: path,
            authorization: authorization,
            origin: origin
        )
        return await (given ?? routes()).respond(request).response()
    }

    @Test func `members are written as JSON`() async {
        let response = await get("/admin/cluster/members")
        expectEqual(response.status, 200)
        expectEqual(response.contentType, "application/json")
        let parts: [String] = [
            #"{"cluster_id":"c\"1","cluster_uuid":null,"#,
            #""node_id":1,"metadata_leader":2,"#,
            #""feature_level":1,"members":["#,
            #"{"id":1,"kafka_address":"a:1","raft_address":"a:2","rack":"r","#,
            #""registered":true,"fenced":false,"stopping":false,"voter":true,"alive":true,"#,
            #""draining":false,"cordoned":false,"emptied":false,"disk_failed":false,"#,
            #""version":null,"max_feature_level":null,"listeners":[]},"#,
            #"{"id":2,"kafka_address":"b:1","raft_address":null,"rack":null,"#,
            #""registered":true,"fenced":false,"stopping":false,"voter":true,"alive":false,"#,
            #""draining":false,"cordoned":false,"emptied":false,"disk_failed":false,"#,
            #""version":null,"max_feature_level":null,"listeners":[]}]}"#,
            "\n",
        ]
        expectEqual(response.body, parts.joined())
    }

    @Test func `partitions are written as JSON`() async {
        let response = await get("/admin/cluster/partitions")
        expectEqual(
            response.body,
            #"{"partitions":[{"topic":"t","partition":0,"leader":null,"#
                + #""leader_epoch":-1,"replicas":[1,2],"in_sync_replicas":[],"#
                + #""log_start_offset":null,"high_watermark":7,"#
                + #""local_start_offset":null,"remote_end_offset":null}]}"# + "\n"
        )
    }

    @Test func `health reports every reason, and counts them`() async {
        expectTrue(await get("/admin/cluster/health").body.hasPrefix(#"{"healthy":true,"counts":"#))
        view.health = ClusterHealth([
            .leaderless(topic: "t", partition: 3),
            .underReplicated(topic: "t", partition: 4, missing: [2, 3]), .nodeDown(2),
            .diskFull(node: 3), .other("x"),
        ])
        let body = await get("/admin/cluster/health").body
        expectTrue(
            body.hasPrefix(
                #"{"healthy":false,"counts":{"leaderless":1,"under_replicated":1,"#
                    + #""node_down":1,"disk_full":1,"other":1,"offline":0,"damaged":0,"#
                    + #""object_store":0},"reasons":["#
                    + #"{"kind":"leaderless","topic":"t","partition":3,"message":"t-3 has no leader"},"#
                    + #"{"kind":"disk_full","node":3,"message":"the disk of node 3 is full"},"#
                    + #"{"kind":"other","message":"x"},"#
                    + #"{"kind":"node_down","node":2,"message":"node 2 is down"},"#
                    + #"{"kind":"under_replicated","topic":"t","partition":4,"missing":[2,3],"#
                    + #""message":"t-4 is not in sync on node 2, node 3"}],"causes":["#
            )
        )
    }

    @Test func `health names offline replicas and damaged records`() async {
        let records = DamagedRecords(topic: "t", partition: 4, file: "0.log", offsets: 5..<8)
        view.health = ClusterHealth(
            [.damaged(node: 2, records), .offline(node: 3, topic: "t", partition: 1)],
            unlistedDamage: 6
        )
        let body = await get("/admin/cluster/health").body
        expectTrue(body.contains(#""offline":1,"damaged":7,"#))
        expectTrue(
            body.contains(
                #"{"kind":"damaged","node":2,"topic":"t","partition":4,"file":"0.log","#
                    + #""first_offset":5,"last_offset":7,"#
                    + #""message":"offsets 5 to 7 of t-4 are damaged in 0.log on node 2"}"#
            )
        )
        expectTrue(body.contains(#"{"kind":"offline","node":3,"topic":"t","partition":1,"#))
    }

    @Test func `health names failures of the object store`() async {
        view.health = ClusterHealth([
            .objectStore(node: 2, "full"), .objectStore(node: nil, "late"),
        ])
        expectTrue(
            await get("/admin/cluster/health").body.contains(
                #""object_store":2},"reasons":["#
                    + #"{"kind":"object_store","node":2,"message":"node 2: full"},"#
                    + #"{"kind":"object_store","node":null,"message":"late"}],"#
            )
        )
    }

    @Test func `an unknown route has another code than an unknown node`() async {
        expectTrue(await get("/admin/nothing").body.contains(#""code":"unknown_route""#))
        await expectEqual(
            get("/admin/cluster/remove-node/9", method: "POST").body,
            #"{"error":"there is no node 9","status":404,"code":"not_found"}"# + "\n"
        )
    }

    @Test func `a removal that waits for kept replicas has a code of its own`() {
        let moving = NodeChangeResult.movingKeptReplicas(reason: "x").response(of: 1, "removed")
        expectEqual(moving.status, 503)
        expectTrue(moving.body.contains(#""code":"kept_replicas_moving""#))
    }

    @Test func `every other error has the code of its status`() {
        let codes: [Int: String] = [
            400: "invalid_request", 401: "unauthenticated", 403: "forbidden", 404: "not_found",
            405: "method_not_allowed", 409: "conflict", 413: "too_large",
            415: "unsupported_media_type", 429: "too_many_requests", 500: "internal_error",
            502: "bad_gateway", 503: "unavailable", 504: "timed_out",
        ]
        for (status, code) in codes {
            expectTrue(AdminResponse.error(status, "x").body.contains(#""code":"\#(code)""#))
        }
    }

    @Test func `a recovery point is taken by POST, and the points are listed by GET`() async {
        let (take, list) = ("/admin/cluster/recovery-point", "/admin/cluster/recovery-points")
        await expectEqual(get(take).status, 405)
        await expectEqual(get(take, method: "POST", origin: "http://page").status, 403)
        await expectEqual(
            get(take, method: "POST", from: routes(token: "0123456789abcdef")).status,
            401
        )
        await expectEqual(get(take, method: "POST").status, 409)
        expectTrue(await get(list).body.contains("object.store.url"))
        view.point = .failed(reason: "t-0 has no leader")
        await expectEqual(get(take, method: "POST"), .error(503, "t-0 has no leader"))
        view.point = .written(.init(id: "1-2", time: 7, topics: 3, tieredTopics: 2, byteCount: 9))
        let point = #"{"id":"1-2","time_ms":7,"topics":3,"tiered_topics":2,"bytes":9}"#
        await expectEqual(get(take, method: "POST").body, point + "\n")
        await expectEqual(
            get(list).body,
            #"{"recovery_points":[\#(point)],"unreadable":["points/1-1: damaged"]}"# + "\n"
        )
    }

    @Test func `no cause hides another, and the worst comes first`() async throws {
        var issues: [ClusterHealth.Issue] = [.nodeDown(3)]
        for index in 0..<300 as Range<Int32> {
            issues.append(.underReplicated(topic: "a", partition: index, missing: [3]))
            issues.append(.leaderless(topic: "z", partition: index))
        }
        view.health = ClusterHealth(issues + [.condition(node: 2, kind: "odd", message: "m")])
        let json = try JSONReader.parse(await get("/admin/cluster/health").body[...])
        func all(_ list: String, _ name: String) -> [String] {
            (json[list]?.arrayValue ?? []).compactMap { $0[name]?.stringValue }
        }
        let kinds = ["leaderless", "odd", "node_down", "under_replicated"]
        expectEqual(all("causes", "kind"), kinds)
        expectEqual(all("reasons", "kind"), Array(repeating: "leaderless", count: 96) + kinds)
        let last = try unwrap(all("causes", "message").last)
        expectTrue(last.hasPrefix("300 partitions are not in sync on node 3: a-0, a-1,"))
        expectTrue(last.hasSuffix("a-9 and 290 more"))
        expectEqual(json["counts"]?["odd"]?.integerValue, 1)
    }

    @Test func `a warning leaves the cluster healthy`() async {
        view.health = ClusterHealth(warnings: [.condition(node: 2, kind: "odd", message: "m")])
        let body = await get("/admin/cluster/health").body
        expectTrue(body.hasPrefix(#"{"healthy":true,"#))
        let warning = #""warnings":[{"kind":"odd","node":2,"count":1,"message":"node 2: m","#
        expectTrue(body.contains(warning + #""runbook":"/#/runbooks/odd"}]"#))
    }

    @Test func `many reasons are counted, and not all written`() async {
        view.health = ClusterHealth((0..<5_000).map { .leaderless(topic: "t", partition: $0) })
        let body = await get("/admin/cluster/health").body
        expectTrue(body.contains(#""leaderless":5000"#))
        expectEqual(body.split(separator: "has no leader").count, 101)
    }

    @Test(
        arguments: [
            (LeadershipTransfer.transferred, 200), (.alreadyLeader, 200), (.unknownPartition, 404),
            (.notAReplica(replicas: [1, 2]), 409), (.leaderless, 503), (.busy, 409),
            (.targetUnavailable(reason: "node 3 is down"), 409), (.timedOut, 504),
            (.failed(reason: "x"), 500),
        ] as [(LeadershipTransfer, Int)]
    )
    func `a transfer's outcome is its status`(_ outcome: LeadershipTransfer, _ status: Int) async {
        view.transfer = outcome
        let path = "/admin/cluster/transfer-leader/my.topic/7/3"
        let response = await get(path, method: "POST")
        expectEqual(response.status, status)
        expectEqual(view.asked, "my.topic 7 3")
        expectEqual(response.body.contains("\"error\""), (status != 200))
    }

    @Test(arguments: [
        ("t/x/1", "partition is 'x'"), ("t/-1/1", "partition is '-1'"), ("t/1/", "to_node is ''"),
        ("t/1/99999999999", "to_node is '99999999999'"), ("t/+1/1", "partition is '+1'"),
        ("t/1", "is not /admin/cluster/transfer-leader/{topic}/{partition}/{to_node}"),
        ("t/1/2/3", "is not /admin"), ("/1/2", "is not /admin"), ("", "is not /admin"),
    ])
    func `a transfer that names no partition is refused`(_ rest: String, _ says: String) async {
        let path = "/admin/cluster/transfer-leader/\(rest)"
        let response = await get(path, method: "POST")
        expectTrue(response.status == 400, "\(response.body)")
        expectTrue(response.body.contains(says), "\(response.body)")
        expectNil(view.asked)
    }

    @Test func `unknown paths name the nearest`() async {
        let response = await get("/admin/cluster/member")
        expectEqual(response.status, 404)
        expectContains(response.body, "did you mean /admin/cluster/members?")
        expectTrue(
            await get("/quite/unlike/any/other/path").body.contains("expected one of /livez")
        )
        await expectEqual(get("").status, 404)
    }

    @Test func `the wrong method names the right one`() async {
        let response = await get("/admin/cluster/members", method: "POST")
        expectEqual(response.status, 405)
        expectEqual(response.headers, [.init(name: "Allow", value: "GET, HEAD")])
        let path = "/admin/cluster/transfer-leader/t/1/2"
        await expectEqual(get(path).headers, [.init(name: "Allow", value: "POST")])
        expectNil(view.asked)
        await expectEqual(get("/livez", method: "HEAD").status, 200)
    }

    @Test func `a node that is down is given up by an order`() async {
        let path = "/admin/cluster/replace-node/"
        await expectEqual(get(path + "3").headers, [.init(name: "Allow", value: "POST")])
        let done = await get(path + "3", method: "POST")
        expectTrue(done.status == 200 && done.body.contains(#""may_be_replaced":true"#))
        await expectEqual(get(path + "1", method: "POST").status, 409)
        await expectEqual(get(path + "9", method: "POST").status, 404)
        expectTrue(await get(path + "x", method: "POST").body.contains("node is 'x'"))
        let removed = await get("/admin/cluster/remove-node/3", method: "POST")
        expectTrue(removed.status == 200 && removed.body.contains(#""removed":true"#))
        let drained = await get("/admin/cluster/drain-node/3", method: "POST")
        expectTrue(drained.status == 200 && drained.body.contains(#""draining":true"#))
    }

    @Test func `web pages give no orders`() async {
        let path = "/admin/cluster/transfer-leader/t/1/2"
        let response = await get(path, method: "POST", origin: "http://evil.example")
        expectEqual(response.status, 403)
        expectNil(view.asked)
    }

    @Test func `a node that is not ready says why`() async {
        await expectEqual(get("/readyz"), .plain("ready\n"))
        view.ready = .notReady(reason: "the log is gone")
        let response = await get("/readyz")
        expectTrue(response.status == 503)
        expectContains(response.body, "the log is gone")
    }

    @Test func `a node that only a restart can help is not alive, and says why`() async {
        await expectEqual(get("/livez"), .plain("live\n"))
        view.reasonToRestart = "the log failed"
        let response = await get("/livez")
        expectTrue(response.status == 503)
        expectContains(response.body, "the log failed")
    }

    @Test func `before the node and after it nothing is ready, and all is alive`() async {
        let routes = AdminRoutes(token: nil)
        for _ in 0..<2 {
            await expectEqual(get("/livez", from: routes).status, 200)
            for path in ["/readyz", "/metrics", "/admin/cluster/health"] {
                await expectEqual(get(path, from: routes).status, 503)
            }
            routes.publish(view)
            await expectEqual(get("/readyz", from: routes).status, 200)
            routes.withdraw()
        }
    }

    @Test func `metrics have the media type of their format`() async {
        view.metrics.counter("c_total", "C.").increment()
        let response = await get("/metrics")
        expectEqual(response.contentType, "text/plain; version=0.0.4; charset=utf-8")
        expectTrue(response.body.hasSuffix("c_total 1\n"))
    }
}

struct `The admin token` {
    private let secret = "0123456789abcdef"

    @Test func `what could be guessed or not be sent is not a token`() {
        expectNil(AdminToken("short"))
        expectNil(AdminToken("0123456789abcde "))
        expectNil(AdminToken("0123456789abcdé"))
        expectNil(AdminToken(String(repeating: "a", count: 1_025)))
        #expect(AdminToken(secret) != nil)
    }

    @Test func `only the whole token admits`() throws {
        let token = try unwrap(AdminToken(secret))
        expectTrue(token.admits("Bearer \(secret)"))
        expectTrue(token.admits("bearer \(secret)"))
        let wrong = [
            nil, "", "Bearer", "Bearer ", secret, "Basic \(secret)", "Bearer \(secret)0",
            "Bearer \(secret)\(secret)", "Bearer \(secret.dropLast())", "Bearer 0123456789abcdeF",
            "Bearer 1123456789abcdef", "Bearer  \(secret)",
        ]
        for given in wrong { expectTrue(!token.admits(given), "\(given ?? "none")") }
    }

    @Test func `it is asked for everywhere but where probes look`() async {
        let routes = AdminRoutes(token: AdminToken(secret))
        routes.publish(ScriptedView())
        let open = ["/livez", "/readyz"]
        let closed = ["/metrics", "/admin/cluster/members", "/admin/nothing", "/", "/livez/"]
        for path in open + closed {
            for given in [nil, "Bearer \(secret)"] {
                let reply = routes.respond(
                    AdminRequest(method: "GET", path: path, authorization: given)
                )
                var isRefused = false
                if case .now(let response) = reply { isRefused = response.status == 401 }
                expectEqual(isRefused, (given == nil && closed.contains(path)), "\(path)")
            }
        }
    }
}
