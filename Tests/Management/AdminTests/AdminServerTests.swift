import Bytes
import Platform
import Synchronization
import TestSupport
import Testing

@testable import Admin
@testable import AdminHTTP

@Suite(.serialized, .timeLimit(.minutes(10))) struct `The admin server` {
    private static let platform = RealPlatform(loopCount: 2)
    private let view = ScriptedView()

    private func start(
        _ limits: AdminServer.Limits = .init(),
        access: ScriptedAccess? = nil
    ) throws -> AdminServer {
        let routes = AdminRoutes(token: nil, users: access == nil ? .none : .required)
        routes.publish(view, access: access)
        return try AdminServer.start(
            routes,
            on: SocketAddress(host: "127.0.0.1", port: 0),
            loop: Self.platform.loops[0],
            platform: Self.platform,
            limits: limits
        )
    }

    /// Sends `text` and returns all that comes back until the server closes.
    private func exchange(_ text: String, with server: AdminServer) async throws -> String {
        let (address, loop) = (server.address, Self.platform.loops[1])
        return try await Task(executorPreference: loop) {
            let socket = try await loop.connect(address)
            defer { socket.close() }
            var rope = ByteRope()
            rope.append(ByteSlice(text))
            try await socket.write(rope)
            var bytes: [UInt8] = []
            let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 16, alignment: 1)
            defer { buffer.deallocate() }
            while true {
                let count = (try? await socket.read(into: buffer)) ?? 0
                if count == 0 { return String(decoding: bytes, as: UTF8.self) }
                bytes += buffer[..<count]
            }
        }.value
    }

    private func get(
        _ path: String,
        method: String = "GET",
        _ headers: String = "",
        with server: AdminServer
    ) async throws -> String {
        try await exchange(
            "\(method) \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\(headers)\r\n",
            with: server
        )
    }

    @Test func `requests on one connection get their responses in order`() async throws {
        let server = try start()
        defer { server.stop() }
        let one = "GET /admin/cluster/members HTTP/1.1\r\nHost: localhost\r\n\r\n"
        let last = "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        let response = try await exchange(one + one + last, with: server)
        expectEqual(response.split(separator: "HTTP/1.1 200 OK").count, 3)
        expectEqual(response.split(separator: "\"cluster_id\"").count, 3)
        expectTrue(response.hasSuffix("\r\nlive\n"))
    }

    @Test func `escapes of a path are undone, and its query is passed over`() async throws {
        let server = try start()
        defer { server.stop() }
        let path = "/admin/cluster/transfer-leader/my%2Dtopic/0/1?x=y"
        let response = try await get(path, method: "POST", with: server)
        expectTrue(response.hasPrefix("HTTP/1.1 200 OK\r\n"))
        expectEqual(view.asked, "my-topic 0 1")
    }

    @Test func `a response that does not come in time is a 503, and a late one is dropped`()
        async throws
    {
        var limits = AdminServer.Limits()
        limits.deadlineNanoseconds = .milliseconds(50)
        let server = try start(limits)
        defer { server.stop() }
        view.stall()
        let response = try await get("/admin/cluster/members", with: server)
        expectTrue(response.hasPrefix("HTTP/1.1 503 "))
        expectContains(response, "the node did not respond in time")
        view.release()
        expectTrue(try await get("/admin/cluster/members", with: server).contains(" 200 OK"))
    }

    @Test func `a stuck loop keeps nobody waiting, and liveness probes do not need it`()
        async throws
    {
        var limits = AdminServer.Limits()
        limits.deadlineNanoseconds = .milliseconds(50)
        let server = try start(limits)
        defer { server.stop() }
        let stuck = Switch()
        let begun = Switch()
        Self.platform.loops[0].execute {
            begun.turn()
            while !stuck.isTurned {}
        }
        while !begun.isTurned { await Task.yield() }
        let response = try await get("/admin/cluster/health", with: server)
        let alive = try await get("/livez", with: server)
        stuck.turn()
        expectTrue(response.hasPrefix("HTTP/1.1 503 "))
        expectContains(alive, " 200 OK")
        expectTrue(try await get("/admin/cluster/health", with: server).contains(" 200 OK"))
    }

    @Test func `a stop ends waiting requests, and their late responses are dropped`() async throws {
        // Only the stop may end the wait, however late this task gets its turn to see it.
        var limits = AdminServer.Limits()
        limits.deadlineNanoseconds = .seconds(3600)
        let server = try start(limits)
        view.stall()
        async let response = get("/admin/cluster/members", with: server)
        while !server.isAnyoneWaiting { await Task.yield() }
        server.stop()
        expectTrue(try await !response.contains(" 200 "))
        view.release()
    }

    @Test func `a body is passed over when small, and refused when large`() async throws {
        let server = try start()
        defer { server.stop() }
        let small = try await exchange(
            "POST /admin/cluster/transfer-leader/t/0/1 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                + "Content-Length: 5\r\n\r\nhello",
            with: server
        )
        expectTrue(small.hasPrefix("HTTP/1.1 200 "))
        let large = try await get(
            "/admin/cluster/transfer-leader/t/0/1",
            method: "POST",
            "Content-Length: 1000000\r\n",
            with: server
        )
        expectTrue(large.hasPrefix("HTTP/1.1 413 "))
        let chunks = String(
            repeating: "1000\r\n" + String(repeating: "x", count: 4096) + "\r\n",
            count: 4
        )
        let endless = try await get(
            "/admin/cluster/transfer-leader/t/0/2",
            method: "POST",
            "Transfer-Encoding: chunked\r\n\r\n" + chunks + "0\r\n",
            with: server
        )
        expectTrue(!endless.contains(" 200 "))
        expectTrue(view.asked == "t 0 1")
    }

    @Test func `a head too long for a connection is refused`() async throws {
        let server = try start()
        defer { server.stop() }
        let long = "X: " + String(repeating: "x", count: 40_000) + "\r\n"
        let response = try await get("/livez", long, with: server)
        expectTrue(!response.contains(" 200 "))
        expectTrue(try await get("/livez", with: server).contains(" 200 "))
    }

    @Test(arguments: ["\0\0\0\u{1}", "GET\r\n\r\n", "\r\n\r\n\r\n", "A B C D\r\n\r\n"])
    func `what is no HTTP is refused, and others are served`(_ text: String) async throws {
        var limits = AdminServer.Limits()
        limits.idleSeconds = 1
        let server = try start(limits)
        defer { server.stop() }
        expectTrue(try await !exchange(text, with: server).contains(" 200 "))
        expectTrue(try await get("/livez", with: server).contains(" 200 "))
    }

    @Test func `connections that never finish a request do not keep a probe out`() async throws {
        var limits = AdminServer.Limits()
        limits.connections = 4
        limits.idleSeconds = 3600
        let server = try start(limits)
        defer { server.stop() }
        let (address, loop) = (server.address, Self.platform.loops[1])
        try await Task(executorPreference: loop) {
            var slow: [Socket] = []
            defer { for socket in slow { socket.close() } }
            for _ in 0..<50 {
                let socket = try await loop.connect(address)
                slow.append(socket)
                var rope = ByteRope()
                rope.append(ByteSlice("GET /li"))
                try await socket.write(rope)
            }
            expectTrue(try await get("/livez", with: server).contains(" 200 OK"))
            expectTrue(try await get("/admin/cluster/members", with: server).contains(" 200 OK"))
        }.value
    }

    @Test func `requests that wait for the node do not keep a probe out`() async throws {
        var limits = AdminServer.Limits()
        limits.connections = 1
        limits.deadlineNanoseconds = .seconds(3600)
        let server = try start(limits)
        defer { server.stop() }
        view.stall()
        async let waiting = get("/admin/cluster/members", with: server)
        while !server.isAnyoneWaiting { await Task.yield() }
        expectTrue(
            try await get("/admin/cluster/members", with: server).contains("too many requests")
        )
        expectTrue(try await get("/livez", with: server).contains(" 200 OK"))
        view.release()
        expectTrue(try await waiting.contains(" 200 OK"))
    }

    private func logIn(
        _ password: String = "pass:word",
        at server: AdminServer
    ) async throws -> String {
        let pair = Base64.standard.encode(Array("operator:\(password)".utf8))
        return try await get(
            "/admin/cluster/members",
            "Authorization: Basic \(pair)\r\n",
            with: server
        )
    }

    @Test func `logins that wait displace neither a probe nor each other`() async throws {
        var limits = AdminServer.Limits()
        limits.connections = 1
        limits.deadlineNanoseconds = .seconds(3600)
        limits.loginDeadlineNanoseconds = .seconds(3600)
        let gate = Gate()
        let access = ScriptedAccess(gate: gate)
        let server = try start(limits, access: access)
        defer { server.stop() }
        async let first = logIn(at: server)
        while access.slowChecks < 1 { await Task.yield() }
        async let second = logIn("wrong", at: server)
        while access.slowChecks < 2 { await Task.yield() }
        try await expectContains(get("/readyz", with: server), " 200 OK")
        gate.open()
        try await expectContains(first, " 200 OK")
        try await expectContains(second, " 401 ")
    }

    @Test(arguments: [false, true])
    func `a stop or a deadline ends a login that waits, and its late verdict is dropped`(
        stops: Bool
    ) async throws {
        var limits = AdminServer.Limits()
        limits.loginDeadlineNanoseconds = stops ? .seconds(3600) : .milliseconds(50)
        let gate = Gate()
        let access = ScriptedAccess(gate: gate)
        let server = try start(limits, access: access)
        async let waiting = logIn(at: server)
        while access.slowChecks < 1 { await Task.yield() }
        if stops { server.stop() }
        let response = try await waiting
        gate.open()
        if !stops { server.stop() }
        expectTrue(
            stops ? !response.contains(" 200 ") : response.hasPrefix("HTTP/1.1 503 "),
            "\(response)"
        )
    }

    @Test func `an address that is taken says so`() throws {
        let server = try start()
        defer { server.stop() }
        let failure = #expect(throws: AdminListenError.self) {
            _ = try AdminServer.start(
                AdminRoutes(token: nil),
                on: server.address,
                loop: Self.platform.loops[0],
                platform: Self.platform
            )
        }
        expectEqual(failure.map { "\($0)" }, "\(server.address): Address already in use")
    }

    @Test func `a host that does not exist says so`() {
        let failure = #expect(throws: AdminListenError.self) {
            _ = try AdminServer.start(
                AdminRoutes(token: nil),
                on: SocketAddress(host: "no.such.host.invalid", port: 0),
                loop: Self.platform.loops[0],
                platform: Self.platform
            )
        }
        expectEqual(failure?.address.host, "no.such.host.invalid")
    }
}

/// Something one thread does once and others wait for.
private final class Switch: Sendable {
    private let state = Atomic(false)

    var isTurned: Bool { state.load(ordering: .sequentiallyConsistent) }

    func turn() { state.store(true, ordering: .sequentiallyConsistent) }
}
