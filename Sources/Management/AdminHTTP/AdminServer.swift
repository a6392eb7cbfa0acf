import Admin
import CMicroHTTPD
import Glibc
import Platform
import Security
import Synchronization

/// Serves ``HTTPRoutes`` over HTTP, on a thread of its own.
///
/// A request that asks the node suspends its connection, runs as a task on an event loop and
/// resumes the connection with the result. Responses are rendered and written on the server's
/// thread, so that no loop waits for a slow reader or a long text.
package final class AdminServer: Sendable {
    package struct Limits: Sendable {
        /// The limit on connections that wait for their client.
        package var connections = 64
        /// The limit on requests that wait for the node; by default equal to `connections`.
        package var waitingRequests: Int?
        /// The memory per connection, which also limits the request head.
        package var connectionBytes = 16 << 10
        package var bodyBytes = 4 << 10
        /// Time without a byte after which a connection is closed.
        package var idleSeconds = 10
        /// The time after which a request that still waits for the node gets a 503.
        package var deadlineNanoseconds = Int64.seconds(5)
        /// The same for a request that waits for the object store.
        package var storeDeadlineNanoseconds = RecoveryPointOutcome.timeout + .seconds(5)
        /// The same for a login, which may wait behind many wrong passwords.
        package var loginDeadlineNanoseconds = Int64.seconds(30)

        package init() {}
    }

    private struct Daemon: @unchecked Sendable {
        // Unchecked: libmicrohttpd synchronises itself; stopped once.
        let pointer: OpaquePointer
    }
    private struct State {
        var daemon: Daemon?
        var tls: TLSListener?
        var isStopping = false
        var waiting: [ObjectIdentifier: Suspension] = [:]
    }

    /// Where it listens, with the port the system chose if 0 was asked for.
    package let address: SocketAddress
    private let routes: any HTTPRoutes
    private let loop: EventLoop
    private let limits: Limits
    private let deadlines: Deadlines
    private let storeDeadlines: Deadlines
    private let loginDeadlines: Deadlines
    private let deadlineWorker: Worker
    private let drain: UploadDrain
    private let state = Mutex(State())
    private let connections: Mutex<OpenConnections>
    /// Keyed by the daemon's descriptor; an entry is replaced before that number is used again.
    private let relays = Mutex<[Int32: RelayedConnection]>([:])

    private init(
        _ address: SocketAddress,
        _ routes: any HTTPRoutes,
        _ loop: EventLoop,
        _ limits: Limits,
        _ worker: Worker
    ) {
        self.address = address
        self.routes = routes
        self.loop = loop
        self.limits = limits
        drain = UploadDrain(on: loop)
        connections = Mutex(
            OpenConnections(limit: limits.connections, waitingRequests: limits.waitingRequests)
        )
        deadlines = Deadlines(limits.deadlineNanoseconds, on: worker, clock: loop.clock)
        deadlineWorker = worker
        storeDeadlines = Deadlines(limits.storeDeadlineNanoseconds, on: worker, clock: loop.clock)
        loginDeadlines = Deadlines(limits.loginDeadlineNanoseconds, on: worker, clock: loop.clock)
    }

    /// Listens on `address` and serves; tasks that ask the node run on `loop`, and `platform`
    /// provides the thread for deadlines.
    package static func start(
        _ routes: any HTTPRoutes,
        on address: SocketAddress,
        loop: EventLoop,
        platform: any HostPlatform,
        limits: Limits = Limits()
    ) throws(AdminListenError) -> AdminServer {
        let listener = try AdminListener.open(address)
        return try start(routes, listener.address, listener.descriptor, loop, platform, limits)
    }

    /// Listens and serves over TLS, which runs on `tlsLoop`.
    ///
    /// If that loop does nothing else, `/livez` responds even while the node is stuck.
    package static func start(
        _ routes: any HTTPRoutes,
        on address: SocketAddress,
        tls: any TLSAcceptor,
        use: TLSUse = .required,
        tlsLoop: EventLoop,
        loop: EventLoop,
        platform: any HostPlatform,
        limits: Limits = Limits()
    ) async throws(AdminListenError) -> AdminServer {
        let opened = await Task(executorPreference: tlsLoop) {
            Result { () throws(NetworkError) in try tlsLoop.listen(address) }
        }.value
        let listener: TLSListener
        do {
            listener = TLSListener(
                listener: try opened.get(),
                tls: tls,
                use: use,
                loop: tlsLoop,
                writeTimeout: .seconds(Int64(limits.idleSeconds))
            )
        } catch .cannotListen(_, let reason) {
            throw AdminListenError(address: address, reason: reason)
        } catch {
            throw AdminListenError(address: address, reason: "\(error)")
        }
        do {
            let server = try start(routes, listener.listener.address, nil, loop, platform, limits)
            server.state.withLock { $0.tls = listener }
            listener.start(for: server)
            return server
        } catch {
            listener.close()
            throw error
        }
    }

    private static func start(
        _ routes: any HTTPRoutes,
        _ address: SocketAddress,
        _ listener: Int32?,
        _ loop: EventLoop,
        _ platform: any HostPlatform,
        _ limits: Limits
    ) throws(AdminListenError) -> AdminServer {
        let worker = platform.makeWorker(name: "admin-deadlines")
        let server = AdminServer(address, routes, loop, limits, worker)
        // Released by ``stop()``; a server that is not stopped stays until the process ends.
        let context = Unmanaged.passRetained(server)
        guard
            let daemon = chronik_mhd_start(
                listener ?? -1,
                // Higher than the limits on open connections, so that the daemon never stops
                // accepting.
                UInt32(
                    limits.connections + (limits.waitingRequests ?? limits.connections)
                        + PortLogins.maxConnections + 64
                ),
                limits.connectionBytes,
                UInt32(limits.idleSeconds),
                AdminServer.handle,
                AdminServer.complete,
                AdminServer.track,
                context.toOpaque()
            )
        else {
            // The listener is not closed: the library may have done so.
            context.release()
            throw AdminListenError(address: address, reason: "the HTTP server does not start")
        }
        server.state.withLock { $0.daemon = Daemon(pointer: daemon) }
        return server
    }

    /// Ends the thread and closes every connection, including those of waiting requests; blocks
    /// until done.
    package func stop() {
        let (daemon, waiting) = state.withLock { state in
            state.isStopping = true
            state.tls.take()?.close()
            defer {
                state.daemon = nil
                state.waiting = [:]
            }
            return (state.daemon, state.waiting)
        }
        guard let daemon else { return }
        for suspension in waiting.values {
            suspension.settle { [routes] in .now(routes.error(503, "the node is stopping")) }
        }
        loginDeadlines.stop()
        storeDeadlines.stop()
        deadlines.stop()
        deadlineWorker.stop()
        MHD_stop_daemon(daemon.pointer)
        Unmanaged.passUnretained(self).release()
    }

    /// Takes over `descriptor`, which carries the plaintext of the connection `original`.
    func add(_ descriptor: Int32, peerOf original: Int32, _ relayed: RelayedConnection) {
        // Under the lock, so that the daemon is not stopped meanwhile.
        state.withLock { state in
            guard let daemon = state.daemon else { return _ = close(descriptor) }
            relays.withLock { $0[descriptor] = relayed }
            chronik_mhd_add(daemon.pointer, descriptor, original)
        }
    }

    /// Whether a request waits for the node.
    var isAnyoneWaiting: Bool { state.withLock { !$0.waiting.isEmpty } }

    // MARK: Called by the daemon's thread

    private static let handle: MHD_AccessHandlerCallback = {
        context,
        connection,
        url,
        method,
        _,
        body,
        bodyCount,
        slot in
        guard let context, let connection, let url, let method, let bodyCount, let slot else {
            return .NO
        }
        let server = Unmanaged<AdminServer>.fromOpaque(context).takeUnretainedValue()
        let path = AdminServer.unescaped(String(cString: url).utf8)
        let limit = server.routes.maxBodyBytes(of: path) ?? server.limits.bodyBytes
        guard let held = slot.pointee else {
            let exchange = Exchange()
            slot.pointee = Unmanaged.passRetained(exchange).toOpaque()
            return server.begin(connection, limit: limit)
        }
        let exchange = Unmanaged<Exchange>.fromOpaque(held).takeUnretainedValue()
        if bodyCount.pointee > 0 {
            let bytes = UnsafeRawBufferPointer(start: body, count: bodyCount.pointee)
            bodyCount.pointee = 0
            let readsOn = exchange.body.withLock {
                $0.append(bytes, limit: limit, drain: server.drain)
            }
            return readsOn ? .YES : .NO
        }
        if let outcome = exchange.suspension.withLock({ $0.take() })?.takeOutcome() {
            return server.proceed(outcome, exchange, connection)
        }
        return server.respond(
            exchange,
            connection,
            path: String(cString: url),
            method: String(cString: method),
            limit: limit
        )
    }

    private static let complete: MHD_RequestCompletedCallback = { context, _, slot, _ in
        guard let context, let slot, let held = slot.pointee else { return }
        let server = Unmanaged<AdminServer>.fromOpaque(context).takeUnretainedValue()
        let exchange = Unmanaged<Exchange>.fromOpaque(held).takeRetainedValue()
        slot.pointee = nil
        server.forget(exchange)
    }

    private static let track: MHD_NotifyConnectionCallback = { context, connection, _, code in
        guard let context, let connection else { return }
        let server = Unmanaged<AdminServer>.fromOpaque(context).takeUnretainedValue()
        let descriptor = chronik_mhd_descriptor(connection)
        guard chronik_mhd_is_opened(code) != 0 else {
            server.connections.withLock { $0.remove(descriptor) }
            server.relays.withLock { $0[descriptor] = nil }
            return
        }
        // The daemon owns the descriptors: it notices their shutdown and closes them.
        for evicted in server.connections.withLock({ $0.accept(descriptor) }) {
            shutdown(evicted, Int32(SHUT_RDWR))
        }
    }

    /// Checks the request head; the response waits for the end of the body.
    private func begin(_ connection: OpaquePointer, limit: Int) -> MHD_Result {
        guard let text = Self.header("Content-Length", of: connection) else { return .YES }
        guard let length = Int(text), length <= limit else {
            let task = drain.begin(chronik_mhd_descriptor(connection))
            relayed(connection)?.drain.withLock { $0 = task }
            return refuseBody(over: limit, connection)
        }
        return .YES
    }

    private func relayed(_ connection: OpaquePointer) -> RelayedConnection? {
        relays.withLock { $0[chronik_mhd_descriptor(connection)] }
    }

    private func respond(
        _ exchange: Exchange,
        _ connection: OpaquePointer,
        path: String,
        method: String,
        limit: Int
    ) -> MHD_Result {
        var request = AdminRequest(
            method: method,
            path: Self.unescaped(path.utf8),
            authorization: Self.header("Authorization", of: connection),
            origin: Self.header("Origin", of: connection),
            host: Self.header("Host", of: connection),
            clientHost: Self.clientHost(of: connection)
        )
        request.segments = path.utf8.split(separator: UInt8(ascii: "/")).map(Self.unescaped)
        request.query = Self.query(of: connection)
        guard let body = exchange.body.withLock({ $0.bytes }) else {
            return refuseBody(over: limit, connection)
        }
        request.body = body
        request.certificate = relayed(connection)?.chain.withLock { $0 }
        request.cookies = Self.header("Cookie", of: connection)
        request.fetchSite = Self.header("Sec-Fetch-Site", of: connection)
        request.consoleKey = Self.header("X-Chronik-Console", of: connection)
        return proceed(routes.respond(request), exchange, connection)
    }

    private func proceed(
        _ outcome: AdminOutcome,
        _ exchange: Exchange,
        _ connection: OpaquePointer
    ) -> MHD_Result {
        let descriptor = chronik_mhd_descriptor(connection)
        switch outcome {
        case .now(let response): return send(response, to: exchange, connection)
        case .loggingIn(let logIn):
            guard connections.withLock({ $0.waitForLogin(descriptor) }) else { return .NO }
            return suspend(exchange, connection, loginDeadlines, until: logIn)
        case .asking(let ask), .askingStore(let ask):
            guard connections.withLock({ $0.waitForNode(descriptor) }) else {
                return send(
                    routes.error(503, "too many requests wait for the node; retry"),
                    connection
                )
            }
            let deadlines = if case .asking = outcome { deadlines } else { storeDeadlines }
            return suspend(exchange, connection, deadlines) {
                let render = await ask()
                return { .now(render()) }
            }
        }
    }

    private func suspend(
        _ exchange: Exchange,
        _ connection: OpaquePointer,
        _ deadlines: Deadlines,
        until work: @escaping @Sendable () async -> @Sendable () -> AdminOutcome
    ) -> MHD_Result {
        let suspension = Suspension(of: MHDConnection(pointer: connection))
        let isSuspended = state.withLock { state in
            guard !state.isStopping else { return false }
            MHD_suspend_connection(connection)
            state.waiting[ObjectIdentifier(exchange)] = suspension
            return true
        }
        guard isSuspended else {
            return send(routes.error(503, "the node is stopping"), connection)
        }
        exchange.suspension.withLock { $0 = suspension }
        deadlines.begin(suspension)
        Task(executorPreference: loop) { suspension.settle(await work()) }
        return .YES
    }

    private func forget(_ exchange: Exchange) {
        state.withLock { _ = $0.waiting.removeValue(forKey: ObjectIdentifier(exchange)) }
    }

    private func refuseBody(over limit: Int, _ connection: OpaquePointer) -> MHD_Result {
        send(routes.error(413, "a body may have at most \(limit) bytes"), connection)
    }

    /// Sends a response, which names compression as the cause if a route could not read the body.
    ///
    /// `Content-Encoding` alone causes no refusal, because some clients put the character set
    /// there.
    private func send(
        _ response: AdminResponse,
        to exchange: Exchange,
        _ connection: OpaquePointer
    ) -> MHD_Result {
        guard [400, 422].contains(response.status),
            let encoding = Self.header("Content-Encoding", of: connection),
            encoding.lowercased() != "identity", !exchange.body.withLock({ $0.isText })
        else { return send(response, connection) }
        let message = "a Content-Encoding is not supported; send the body uncompressed, as UTF-8"
        return send(routes.error(415, message), connection)
    }

    private func send(_ response: AdminResponse, _ connection: OpaquePointer) -> MHD_Result {
        connections.withLock { $0.respond(chronik_mhd_descriptor(connection)) }
        var body = response.body
        let made = body.withUTF8 { bytes in
            MHD_create_response_from_buffer(
                bytes.count,
                UnsafeMutableRawPointer(mutating: bytes.baseAddress),
                .RESPMEM_MUST_COPY
            )
        }
        guard let made else { return .NO }
        defer { MHD_destroy_response(made) }
        MHD_add_response_header(made, "Content-Type", response.contentType)
        MHD_add_response_header(made, "Cache-Control", "no-store")
        MHD_add_response_header(made, "X-Content-Type-Options", "nosniff")
        if [401, 403].contains(response.status),
            relayed(connection)?.isPlain.load(ordering: .relaxed) == true
        {
            MHD_add_response_header(made, TLSUse.optionalHeader, "available")
        }
        for header in response.headers { MHD_add_response_header(made, header.name, header.value) }
        return MHD_queue_response(connection, UInt32(response.status), made)
    }

    private static func clientHost(of connection: OpaquePointer) -> String {
        var text = [UInt8](repeating: 0, count: 64)
        chronik_mhd_peer(connection, &text, text.count)
        return ClientIdentity.host(ofPeer: String(decoding: text.prefix { $0 != 0 }, as: UTF8.self))
    }

    private static func query(of connection: OpaquePointer) -> [AdminRequest.Argument] {
        let collect: MHD_KeyValueIteratorN = { context, _, name, nameCount, value, valueCount in
            let texts = [(name, nameCount), (value, valueCount)].map {
                AdminServer.unescaped(UnsafeRawBufferPointer(start: $0, count: $1))
            }
            // An empty argument, as after a trailing "&".
            guard nameCount > 0 || valueCount > 0 else { return .YES }
            context?.assumingMemoryBound(to: [AdminRequest.Argument].self).pointee
                .append((texts[0], texts[1]))
            return .YES
        }
        var arguments: [AdminRequest.Argument] = []
        withUnsafeMutablePointer(to: &arguments) {
            _ = MHD_get_connection_values_n(connection, .GET_ARGUMENT_KIND, collect, $0)
        }
        return arguments
    }

    private static func unescaped(_ text: some Collection<UInt8>) -> String {
        var bytes = text.map(CChar.init(bitPattern:)) + [0]
        let count = MHD_http_unescape(&bytes)
        return String(decoding: bytes.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    private static func header(_ name: String, of connection: OpaquePointer) -> String? {
        MHD_lookup_connection_value(connection, .HEADER_KIND, name).map { String(cString: $0) }
    }
}
