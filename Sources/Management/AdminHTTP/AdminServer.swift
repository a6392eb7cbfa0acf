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
        /// The same where a head may hold a token or a ticket; by default the largest that listeners accept.
        package var connectionBytesWithTokens = 128 << 10
        package var bodyBytes = 4 << 10
        /// Time without a byte after which a connection is closed.
        package var idleSeconds = 10
        /// The time after which a request that still waits for the node gets a 503.
        package var deadlineNanoseconds = Nanoseconds.seconds(5)
        /// The same for a request that waits for the object store.
        package var storeDeadlineNanoseconds = RecoveryPointOutcome.timeout + .seconds(5)
        /// The same for a login, which may wait behind many wrong passwords.
        package var loginDeadlineNanoseconds = Nanoseconds.seconds(30)

        package init() {}
    }

    private struct Daemon: @unchecked Sendable {
        // Unchecked: libmicrohttpd synchronises itself; stopped once.
        let pointer: OpaquePointer
    }
    private struct State {
        var daemon: Daemon?
        var tls: TLSListener?
    }

    /// What a connection takes besides `connectionBytes`, and what its TLS and relay add.
    private static let overheadBytes = (plain: 2 << 10, tls: 64 << 10)

    /// Where it listens, with the port the system chose if 0 was asked for.
    package let address: SocketAddress
    private let routes: any HTTPRoutes
    private let loop: EventLoop
    private let limits: Limits
    private let waiting: WaitingRequests
    private let drain: UploadDrain
    private let state = Mutex(State())
    private let connections: Mutex<OpenConnections>
    /// Keyed by the daemon's descriptor; an entry is replaced before that number is used again.
    private let relays = Mutex<[Int32: RelayedConnection]>([:])
    /// The fixed memory of each connection, by descriptor.
    private let leases = Mutex<[Int32: PortMemory.Lease]>([:])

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
        waiting = WaitingRequests(of: routes, on: worker, clock: loop.clock)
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
                writeTimeout: .seconds(Int64(min(limits.idleSeconds, 10)))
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
        let daemon = state.withLock { state in
            state.tls.take()?.close()
            return state.daemon.take()
        }
        guard let daemon else { return }
        waiting.stop()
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
    var isAnyoneWaiting: Bool { !waiting.isEmpty }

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
        guard let held = slot.pointee else {
            return server.begin(String(cString: method), String(cString: url), connection, slot)
        }
        let exchange = Unmanaged<Exchange>.fromOpaque(held).takeUnretainedValue()
        if bodyCount.pointee > 0 {
            let bytes = UnsafeRawBufferPointer(start: body, count: bodyCount.pointee)
            bodyCount.pointee = 0
            return exchange.receive(bytes, drain: server.drain) ? .YES : .NO
        }
        if let outcome = server.waiting.remove(exchange)?.takeOutcome() {
            return server.proceed(outcome, exchange, connection)
        }
        return server.respond(exchange, connection)
    }

    private static let complete: MHD_RequestCompletedCallback = { context, _, slot, code in
        guard let context, let slot, let held = slot.pointee else { return }
        let server = Unmanaged<AdminServer>.fromOpaque(context).takeUnretainedValue()
        let exchange = Unmanaged<Exchange>.fromOpaque(held).takeRetainedValue()
        slot.pointee = nil
        server.waiting.remove(exchange)
        if chronik_mhd_is_completed(code) == 0 { exchange.reportLoss(isCertain: true) }
        // The backend may hold the exchange for longer than the descriptor is valid.
        exchange.lease?.stopWaiting()
        if !exchange.hasEnded { exchange.lease?.resize(to: 0) }
        server.lease(of: exchange.socket)?.wait(for: .nextRequest, on: exchange.socket)
    }

    private static let track: MHD_NotifyConnectionCallback = { context, connection, _, code in
        guard let context, let connection else { return }
        let server = Unmanaged<AdminServer>.fromOpaque(context).takeUnretainedValue()
        let descriptor = chronik_mhd_descriptor(connection)
        guard chronik_mhd_is_opened(code) == 0 else { return server.accept(connection) }
        server.connections.withLock { _ = $0.remove(descriptor) }
        server.relays.withLock { $0[descriptor] = nil }
        server.leases.withLock { $0[descriptor] = nil }
    }

    private func accept(_ connection: OpaquePointer) {
        let socket = DaemonSocket(descriptor: chronik_mhd_descriptor(connection))
        for evicted in connections.withLock({ $0.accept(socket.descriptor) }) {
            DaemonSocket(descriptor: evicted).close()
        }
        guard let lease = makeLease() else { return }
        let overhead =
            relayed(connection) == nil ? Self.overheadBytes.plain : Self.overheadBytes.tls
        lease.resize(to: limits.connectionBytes + overhead)
        lease.wait(for: .nextRequest, on: socket)
        leases.withLock { $0[socket.descriptor] = lease }
    }

    private func makeLease() -> PortMemory.Lease? {
        routes.memory.map { PortMemory.Lease(of: $0, clock: loop.clock) }
    }

    private func lease(of socket: DaemonSocket) -> PortMemory.Lease? {
        leases.withLock { $0[socket.descriptor] }
    }

    private func relayed(_ connection: OpaquePointer) -> RelayedConnection? {
        relays.withLock { $0[chronik_mhd_descriptor(connection)] }
    }

    /// Checks the request head; the response waits for the end of the body.
    private func begin(
        _ method: String,
        _ path: String,
        _ connection: OpaquePointer,
        _ slot: UnsafeMutablePointer<UnsafeMutableRawPointer?>
    ) -> MHD_Result {
        let socket = DaemonSocket(descriptor: chronik_mhd_descriptor(connection))
        guard lease(of: socket)?.stopWaiting() != false else { return .NO }
        let head = AdminRequest(method: method, path: path, of: connection, relayed(connection))
        let limit = routes.maxBodyBytes(of: head.path) ?? limits.bodyBytes
        let length = header("Content-Length", of: connection).map { Int($0) ?? .max }
        let exchange = Exchange(head, on: socket, length: length, limit: limit, lease: makeLease())
        slot.pointee = Unmanaged.passRetained(exchange).toOpaque()
        exchange.lease?.wait(for: .transfer, on: socket)
        guard let length, length > limit else { return .YES }
        let task = drain.begin(socket.descriptor)
        relayed(connection)?.drain.withLock { $0 = task }
        return refuseLength(of: exchange, connection)
    }

    private func respond(_ exchange: Exchange, _ connection: OpaquePointer) -> MHD_Result {
        guard exchange.lease?.stopWaiting() != false else { return .NO }
        var request = exchange.head
        let refusal: RequestBody.Refusal?
        (request.body, refusal) = exchange.body.withLock { ($0.bytes, $0.refusal) }
        switch refusal {
        case nil: return proceed(routes.respond(request), exchange, connection)
        case .tooLong: return refuseLength(of: exchange, connection)
        case .noMemory:
            let message = "the port's memory is full; retry, send less, or raise memory.bytes"
            return send(routes.error(503, message), exchange, connection)
        }
    }

    private func proceed(
        _ outcome: AdminOutcome,
        _ exchange: Exchange,
        _ connection: OpaquePointer
    ) -> MHD_Result {
        typealias Next = @Sendable () -> AdminOutcome
        func refuse(_ message: String) -> MHD_Result {
            send(routes.error(503, message), exchange, connection)
        }
        /// `work` returns `nil` if the server has responded in its place.
        func suspend(
            _ timeout: Nanoseconds,
            isServed: Bool = false,
            until work: @escaping @Sendable () async -> Next?
        ) -> MHD_Result {
            guard
                let wait = waiting.begin(exchange, connection, timeout: timeout, isServed: isServed)
            else { return refuse("the node is stopping") }
            Task(executorPreference: loop) { if let next = await work() { wait.settle(next) } }
            return .YES
        }
        func ask(
            _ timeout: Nanoseconds,
            _ ask: @escaping @Sendable () async -> @Sendable () -> AdminResponse
        ) -> MHD_Result {
            suspend(timeout) {
                let render = await ask()
                return { .now(render()) }
            }
        }
        let descriptor = exchange.socket.descriptor
        switch outcome {
        case .now(let response): return send(response, exchange, connection)
        case .loggingIn(let logIn):
            guard connections.withLock({ $0.waitForLogin(descriptor) }) else { return .NO }
            return suspend(limits.loginDeadlineNanoseconds, until: logIn)
        case _ where !connections.withLock({ $0.waitForNode(descriptor) }):
            return refuse("too many requests wait for the node; retry")
        case .asking(let work): return ask(limits.deadlineNanoseconds, work)
        case .askingStore(let work): return ask(limits.storeDeadlineNanoseconds, work)
        case .serving(let serve):
            return suspend(limits.deadlineNanoseconds, isServed: true) {
                let response = await serve(exchange)
                guard exchange.respond(with: response) else { return nil }
                return { .now(response) }
            }
        }
    }

    private func refuseLength(of exchange: Exchange, _ connection: OpaquePointer) -> MHD_Result {
        let limit = exchange.body.withLock { $0.limit }
        return send(
            routes.error(413, "a body may have at most \(limit) bytes"),
            exchange,
            connection
        )
    }

    /// Names compression as the cause if a route could not read the body.
    ///
    /// `Content-Encoding` alone causes no refusal, because some clients put the character set
    /// there.
    private func explained(
        _ response: AdminResponse,
        body: [UInt8],
        _ connection: OpaquePointer
    ) -> AdminResponse {
        guard [400, 422].contains(response.status),
            let encoding = header("Content-Encoding", of: connection),
            encoding.lowercased() != "identity", String(validating: body, as: UTF8.self) == nil
        else { return response }
        let message = "a Content-Encoding is not supported; send the body uncompressed, as UTF-8"
        return routes.error(415, message)
    }

    private func send(
        _ response: AdminResponse,
        _ exchange: Exchange,
        _ connection: OpaquePointer
    ) -> MHD_Result {
        connections.withLock { $0.respond(exchange.socket.descriptor) }
        var response = explained(response, body: exchange.body.withLock { $0.take() }, connection)
        response = routes.finish(response, to: exchange.head)
        if exchange.respond(with: response) {
            exchange.lease?.wait(for: .transfer, on: exchange.socket)
        }
        exchange.reportLoss(isCertain: false)
        let hasBody = response.status != 204
        let made = response.body.withUTF8 { bytes in
            MHD_create_response_from_buffer(
                hasBody ? bytes.count : 0,
                UnsafeMutableRawPointer(mutating: bytes.baseAddress),
                .RESPMEM_MUST_COPY
            )
        }
        guard let made else { return .NO }
        defer { MHD_destroy_response(made) }
        if hasBody { MHD_add_response_header(made, "Content-Type", response.contentType) }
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
}
