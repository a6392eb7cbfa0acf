import Bytes
import Platform
import Synchronization
import TestSupport
import Testing

@testable import Admin
@testable import AdminHTTP

@Suite(.serialized, .timeLimit(.minutes(10))) struct `The server of the HTTP port` {
    private static let platform = RealPlatform(loopCount: 2)
    private let backend = ScriptedProxy()
    private let memory = PortMemory(limit: 16 << 20)
    private let loop = platform.loops[1]

    /// Runs `body` on the clients' loop, with a server that times nothing out unless `limits` say so.
    private func withServer(
        _ change: (inout AdminServer.Limits) -> Void = { _ in },
        _ body: @escaping @Sendable (AdminServer) async throws -> Void
    ) async throws {
        let routes = ProxyRoutes()
        routes.publish(backend, access: ScriptedAccess(), memory: memory)
        var limits = AdminServer.Limits()
        (limits.idleSeconds, limits.deadlineNanoseconds) = (3600, .seconds(3600))
        change(&limits)
        let server = try AdminServer.start(
            routes,
            on: SocketAddress(host: "127.0.0.1", port: 0),
            loop: Self.platform.loops[0],
            platform: Self.platform,
            limits: limits
        )
        defer { server.stop() }
        try await Task(executorPreference: loop) { try await body(server) }.value
    }

    private func send(
        _ line: String,
        _ headers: String = "",
        body: Int = 0,
        to server: AdminServer
    ) async throws -> Socket {
        let socket = try await loop.connect(server.address)
        let head = "\(line) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\(headers)\r\n"
        try await socket.write(ByteRope(ByteSlice(head + String(repeating: "x", count: body))))
        return socket
    }

    /// All that comes until the server closes.
    private func response(on socket: Socket) async -> String {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 16, alignment: 1)
        defer { buffer.deallocate() }
        defer { socket.close() }
        var bytes: [UInt8] = []
        while let count = try? await socket.read(into: buffer), count > 0 {
            bytes += buffer[..<count]
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func post(_ bytes: Int, to server: AdminServer) async throws -> String {
        let length = "Content-Length: \(bytes)\r\n"
        return await response(on: try await send("POST /t", length, body: bytes, to: server))
    }

    private func wait(until holds: () -> Bool) async {
        while !holds() { await loop.sleep(nanoseconds: .milliseconds(5)) }
    }

    @Test func `passes on the headers that the backend reads`() async throws {
        try await withServer { server in
            let headers =
                "Accept: a/b\r\nContent-Type: c/d\r\nLast-Event-ID: 0:7\r\n"
                + "X-Forwarded-Proto: https\r\n"
            _ = await response(on: try await send("GET /t", headers, to: server))
            _ = try await post(3, to: server)
        }
        let requests = backend.requests.withLock { $0 }
        expectEqual(
            requests.map { [$0.accept, $0.contentType, $0.lastEventID] },
            [["a/b", "c/d", "0:7"], [nil, nil, nil]]
        )
        expectEqual(requests.map(\.usesTLS), [true, false])
        expectEqual(requests.map(\.body.count), [0, 3])
    }

    @Test func `sends no body with 204`() async throws {
        try await withServer { server in
            let text = await response(on: try await send("DELETE /nothing", to: server))
            expectTrue(text.hasPrefix("HTTP/1.1 204 ") && text.hasSuffix("\r\n\r\n"))
            expectTrue(!text.contains("Content-Type:"))
        }
    }

    @Test func `notifies the backend of clients that have left, and frees their places`()
        async throws
    {
        try await withServer({ $0.waitingRequests = 20 }) { server in
            var sockets: [Socket] = []
            for _ in 0..<20 { sockets.append(try await send("GET /wait?bytes=1000", to: server)) }
            await wait { backend.requestCount == 20 }
            try await expectContains(post(1, to: server), "too many requests wait")
            expectEqual(backend.endings, 0)
            for socket in sockets { socket.close() }
            await wait { backend.endings == 20 && memory.usedBytes == 0 }
            try await expectContains(post(1, to: server), " 200 OK")
        }
    }

    @Test(arguments: [("/wait", " 503 "), ("/wait/events", "\nretry: ")])
    func `ends a request at its deadline, readably for its page`(
        _ path: String,
        _ text: String
    ) async throws {
        try await withServer({ $0.deadlineNanoseconds = .milliseconds(50) }) { server in
            let origin = "Origin: https://app.example\r\n"
            let late = await response(on: try await send("GET \(path)", origin, to: server))
            expectContains(late, text)
            expectContains(late, "did not respond in time")
            expectContains(late, "Access-Control-Allow-Origin: https://app.example")
            await wait { backend.endings == 1 && memory.usedBytes == 0 }
        }
    }

    @Test func `notifies the backend of its stop`() async throws {
        try await withServer { server in
            let socket = try await send("GET /wait", to: server)
            await wait { backend.requestCount == 1 }
            server.stop()
            await wait { backend.endings == 1 }
            expectTrue(await !response(on: socket).contains(" 200 "))
        }
    }

    @Test func `refuses a long body before it is sent`() async throws {
        try await withServer { server in
            let length = "Content-Length: \(ProxyLimits.bodyBytes + 1)\r\n"
            let text = await response(on: try await send("POST /t", length, to: server))
            expectTrue(text.hasPrefix("HTTP/1.1 413 "))
            expectContains(text, "error_code")
        }
    }

    @Test func `counts what has arrived, not what is announced`() async throws {
        try await withServer { server in
            var sockets: [Socket] = []
            for _ in 0..<10 {
                let length = "Content-Length: \(ProxyLimits.bodyBytes)\r\n"
                sockets.append(try await send("POST /t", length, body: 100_000, to: server))
            }
            await wait { memory.usedBytes >= 10 * (100_000 + (16 << 10)) }
            try await expectContains(post(1, to: server), " 200 OK")
            expectTrue(memory.usedBytes < 10 * 250_000)
            for socket in sockets { socket.close() }
            await wait { memory.usedBytes == 0 }
        }
    }

    @Test func `frees the part of a body that arrives together with its client's close`()
        async throws
    {
        try await withServer { server in
            for _ in 0..<20 {
                let length = "Content-Length: 1000000\r\n"
                try await send("POST /t", length, body: 100_000, to: server).close()
            }
            try await expectContains(post(1, to: server), " 200 OK")
            await wait { memory.usedBytes == 0 }
            expectEqual(backend.requestCount, 1)
        }
    }

    @Test(arguments: [true, false])
    func `closes a slow client for another one`(sends: Bool) async throws {
        try await withServer { server in
            let length = "Content-Length: \(8 << 20)\r\n"
            var slow: [Socket] = []
            if sends {
                for _ in 0..<2 {
                    slow.append(
                        try await send(
                            "POST /t",
                            "Content-Length: \(7 << 20)\r\n",
                            body: (7 << 20) - 1,
                            to: server
                        )
                    )
                }
            } else {
                slow.append(try await send("GET /large?bytes=\(14 << 20)", to: server))
                _ = try await slow[0].peek()
            }
            await wait { memory.usedBytes >= 14 << 20 }
            await loop.sleep(for: PortMemory.minWait)
            let other = try await send("POST /t", length, body: 8 << 20, to: server)
            await expectContains(response(on: other), " 200 OK")
            expectTrue(await response(on: slow[0]).utf8.count < 14 << 20)
            for socket in slow.dropFirst() { socket.close() }
            await wait { memory.usedBytes == 0 }
        }
    }

    @Test func `asks for a retry while the backend holds the memory`() async throws {
        try await withServer { server in
            let holder = try await send("GET /wait?bytes=\(15 << 20)", to: server)
            await wait { memory.usedBytes >= 15 << 20 }
            let refused = try await post(2 << 20, to: server)
            expectTrue(refused.hasPrefix("HTTP/1.1 503 "))
            expectContains(refused, "Retry-After: 1")
            expectEqual(backend.requestCount, 1)
            holder.close()
            await wait { memory.usedBytes == 0 }
            try await expectContains(post(2 << 20, to: server), " 200 OK")
        }
    }
}
