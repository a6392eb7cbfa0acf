import NodeCore
import Platform
import Security
import ServerDefaults

/// Accepts client connections and spreads them over the event loops.
package actor SocketServer: LoopActor {
    package nonisolated let loop: EventLoop

    private static let sweepNanoseconds = Nanoseconds.seconds(10)
    private static let reportsPerTurn = 256

    private nonisolated let loops: [EventLoop]
    private let router: RequestRouter
    private let settings: BrokerSettings
    private let published: PublishedImage
    private var acceptLimits: AcceptLimits
    private let log: Logger
    private let limiter: LogLimiter
    package nonisolated let connectionCount: Gauge
    private let refusals: Counter
    private let perAddress: ConnectionsPerAddress
    private var listeners: [BoundListener] = []
    /// Keyed by arrival number, so that they can be visited in a deterministic order.
    private var connections: [Int: (connection: Connection, client: ClientConnection)] = [:]
    /// The number of accepted connections that have not ended, including those not yet handed to a
    /// loop.
    private var openCount = 0
    private var lastNumber = 0

    package init(
        loops: [EventLoop],
        router: RequestRouter,
        settings: BrokerSettings,
        published: PublishedImage = PublishedImage(),
        log: Logger,
        metrics: MetricsRegistry
    ) {
        loop = loops[0]
        self.loops = loops
        self.router = router
        self.settings = settings
        self.published = published
        acceptLimits = AcceptLimits(settings, published)
        self.log = log
        limiter = LogLimiter(every: .seconds(1), clock: loops[0].clock)
        connectionCount = metrics.gauge("chronik_connections", "Open client connections.")
        refusals = metrics.counter(
            "chronik_connections_refused_total",
            "Connections closed at once because of max.connections or a limit of their address."
        )
        perAddress = ConnectionsPerAddress(quotas: router.quotas, refusals: refusals)
    }

    /// Starts accepting connections on the listeners.
    package func start(_ listeners: [BoundListener]) {
        self.listeners = listeners
        for listener in listeners {
            Task.immediate(executorPreference: loop) { await self.acceptConnections(listener) }
        }
        sweepIdle()
    }

    /// The connections that count towards the limit, which includes those in a TLS handshake.
    package var usage: (used: Int, max: Int) {
        (openCount, AcceptLimits(settings, published).connections)
    }

    /// Stops listening and closes all open connections.
    package func stop() async {
        for listener in listeners { listener.socket.close() }
        listeners = []
        for (_, entry) in connections.sorted(by: { $0.key < $1.key }) {
            await entry.connection.close()
        }
        connections = [:]
    }

    /// The open connections, each read on its own loop; those in a TLS handshake are not among them.
    package nonisolated func reports() async -> [ConnectionReport] {
        let tasks = zip(loops, await connectionsByLoop()).map { loop, connections in
            Task(executorPreference: loop) {
                var reports: [ConnectionReport] = []
                for (number, connection) in connections {
                    reports.append(await connection.report(number: number))
                    // Requests on this loop must not wait for a long list.
                    if reports.count.isMultiple(of: Self.reportsPerTurn) {
                        await loop.sleep(for: 0)
                    }
                }
                return reports
            }
        }
        var reports: [ConnectionReport] = []
        for task in tasks { reports += await task.value }
        return reports
    }

    private func connectionsByLoop() -> [[(number: Int, connection: Connection)]] {
        var lists = [[(number: Int, connection: Connection)]](repeating: [], count: loops.count)
        for (number, entry) in connections {
            lists[loopIndex(of: number)].append((number, entry.connection))
        }
        return lists
    }

    /// Connections are numbered from 1, and go to the loops in turn.
    private func loopIndex(of number: Int) -> Int { (number - 1) % loops.count }

    private func acceptConnections(_ listener: BoundListener) async {
        await listener.socket.acceptAll(on: loop, log: log, limiter) { open($0, listener) }
    }

    private func open(_ accepted: AcceptedConnection, _ listener: BoundListener) {
        if acceptLimits.version != published.version {
            acceptLimits = AcceptLimits(settings, published)
        }
        guard openCount < acceptLimits.connections else {
            return refuse(accepted, listener.settings)
        }
        openCount += 1
        lastNumber += 1
        let number = lastNumber
        let target = loops[loopIndex(of: number)]
        let (router, limits, log, limiter) = (router, settings.connection, log, limiter)
        let setup = ConnectionSetup(
            loop: target,
            perAddress: perAddress,
            addressLimits: acceptLimits.perAddress
        )
        Task.immediate(executorPreference: target) { [weak self] in
            guard let opened = await setup.open(accepted, listener, router, limits, log, limiter)
            else {
                await setup.release()
                await self?.unregister(number)
                return
            }
            guard let self, await register(number, opened.connection, opened.client) else {
                return await opened.connection.close()
            }
            await opened.connection.serve()
            await setup.release()
            await self.unregister(number)
        }
    }

    private func refuse(_ accepted: AcceptedConnection, _ listener: ListenerSettings) {
        refusals.increment()
        guard let socket = try? loop.adopt(accepted) else { return }
        ClientConnection(
            peer: socket.peer,
            listener: listener,
            loop: loop,
            log: log,
            limiter: limiter
        )
        .reportBadInput("the limit on connections is reached")
        socket.close()
    }

    /// False if the server has stopped meanwhile, as it may during a TLS handshake.
    private func register(
        _ number: Int,
        _ connection: Connection,
        _ client: ClientConnection
    ) -> Bool {
        guard !listeners.isEmpty else { return false }
        connections[number] = (connection, client)
        connectionCount.set(connections.count)
        return true
    }

    private func unregister(_ number: Int) {
        openCount -= 1
        connections[number] = nil
        precondition(
            openCount >= connections.count,
            "\(connections.count) connections are counted as \(openCount)"
        )
        connectionCount.set(connections.count)
    }

    /// Closes connections that have been idle for too long.
    private func sweepIdle() {
        guard settings.options.maxIdleMilliseconds >= 0 else { return }
        _ = loop.schedule(in: Self.sweepNanoseconds) { [weak self] in
            self?.onLoop { $0.closeIdle() }
        }
    }

    private func closeIdle() {
        let moment = loop.clock.monotonic - settings.options.maxIdleMilliseconds.inNanoseconds
        let idle = connections.filter { $0.value.client.isIdle(since: moment) }
        for (_, entry) in idle.sorted(by: { $0.key < $1.key }) {
            let connection = entry.connection
            Task.immediate(executorPreference: connection.loop) { await connection.close() }
        }
        sweepIdle()
    }
}

/// Sets up an accepted connection on the loop that will serve it.
private actor ConnectionSetup: LoopActor {
    nonisolated let loop: EventLoop

    private let perAddress: ConnectionsPerAddress
    private let addressLimits: AddressLimits
    private var counted: ClientConnection?

    init(loop: EventLoop, perAddress: ConnectionsPerAddress, addressLimits: AddressLimits) {
        self.loop = loop
        self.perAddress = perAddress
        self.addressLimits = addressLimits
    }

    /// Stops counting the closed socket against its address.
    func release() {
        if let client = counted.take() { perAddress.remove(client) }
    }

    func open(
        _ accepted: AcceptedConnection,
        _ listener: BoundListener,
        _ router: RequestRouter,
        _ limits: ConnectionLimits,
        _ log: Logger,
        _ limiter: LogLimiter
    ) async -> (connection: Connection, client: ClientConnection)? {
        // Only a simulated loop refuses a connection.
        guard var socket = try? loop.adopt(accepted) else { return nil }
        let client = ClientConnection(
            peer: socket.peer,
            listener: listener.settings,
            loop: loop,
            log: log,
            limiter: limiter
        )
        guard perAddress.admit(client, within: addressLimits) else {
            socket.close()
            return nil
        }
        counted = client
        if let tls = listener.tls {
            guard let secured = await tls.secure(socket, of: client) else { return nil }
            socket = secured
        }
        let connection = Connection(
            socket: socket,
            loop: loop,
            router: router,
            limits: limits,
            client: client
        )
        return (connection, client)
    }
}
