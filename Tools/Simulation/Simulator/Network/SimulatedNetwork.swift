import Platform

/// The network between simulated machines: connections in memory with latency, bytes that arrive in
/// pieces, and faults.
package final class SimulatedNetwork {
    private struct Binding: Hashable {
        let host: String
        let port: UInt16
    }

    /// The route from one host to another.
    private struct Link: Hashable {
        let from: String
        let to: String
    }

    /// The bytes in flight or unread, beyond which a writer waits.
    static let windowBytes = 256 << 10
    private static let firstPort: UInt16 = 40_000
    private static let connectTimeout = Int64.seconds(2)
    private static let retransmissionTimeout = Int64.milliseconds(200)
    private static let longestRetransmission = Int64.seconds(5)

    unowned let simulation: Simulation
    /// The least time a piece takes.
    package var latency = Int64.microseconds(30)
    /// The maximum additional time that a piece takes.
    package var jitter = Int64.microseconds(200)
    /// The largest piece that arrives at once.
    package var maxPieceBytes = 32 << 10
    private var listeners: [Binding: SimulatedListener] = [:]
    private var cut: Set<Link> = []
    /// The extra delay of each piece on a clogged route.
    private var clogs: [Link: Int64] = [:]
    /// On a lossy route, one in this many pieces is lost.
    private var losses: [Link: Int] = [:]
    /// Bytes per second of each connection on a slow route.
    private var bandwidths: [Link: Int] = [:]
    /// Open connections in the order they were made.
    private var connections: [Connection] = []
    private var nextPort = SimulatedNetwork.firstPort

    private struct Connection {
        let client: ConnectionEnd
        let server: ConnectionEnd
    }

    package init(_ simulation: Simulation) { self.simulation = simulation }

    func drawLatency() -> Int64 {
        latency + Int64(simulation.generator.below(max(1, Int(jitter))))
    }

    func drawLatency(from source: String, to target: String) -> Int64 {
        let usual = drawLatency()
        if clogs.isEmpty && losses.isEmpty { return usual }
        let link = Link(from: source, to: target)
        return usual + drawClog(link) + drawRetransmissions(link)
    }

    private func drawClog(_ link: Link) -> Int64 {
        guard let more = clogs[link] else { return 0 }
        return more / 2 + Int64(simulation.generator.below(max(1, Int(more))))
    }

    /// The delay that retransmissions add before a piece gets through.
    private func drawRetransmissions(_ link: Link) -> Int64 {
        guard let pieces = losses[link] else { return 0 }
        var (waited, timeout) = (Int64(0), Self.retransmissionTimeout)
        while waited < Self.longestRetransmission, simulation.generator.chance(1, in: pieces) {
            waited += timeout
            timeout *= 2
        }
        return waited
    }

    /// The bytes that one host has sent to the other, over the connections that are still open.
    package func sentBytes(from source: String, to target: String) -> Int {
        connections.flatMap { [($0.client, $0.server), ($0.server, $0.client)] }
            .filter { $0.0.incarnation.host == source && $0.1.incarnation.host == target }
            .reduce(0) { $0 + $1.1.totalBytes }
    }

    // MARK: Faults

    /// Nothing passes between the two hosts until ``heal(_:_:)``; what is sent is delivered then.
    package func partition(_ a: String, _ b: String) {
        cutOff(from: a, to: b)
        cutOff(from: b, to: a)
    }

    /// Nothing passes in this direction, until ``heal(_:_:)``.
    package func cutOff(from source: String, to target: String) {
        cut.insert(Link(from: source, to: target))
    }

    /// Heals the partition between the two hosts, in both directions.
    package func heal(_ a: String, _ b: String) {
        let ways = [Link(from: a, to: b), Link(from: b, to: a)]
        guard ways.contains(where: cut.contains) else { return }
        cut.subtract(ways)
        for connection in connections {
            connection.client.deliver()
            connection.server.deliver()
        }
    }

    /// Delays each piece from one host to the other by about `nanoseconds`; 0 removes the delay.
    package func clog(from source: String, to target: String, by nanoseconds: Int64) {
        let link = Link(from: source, to: target)
        clogs[link] = nanoseconds > 0 ? nanoseconds : nil
    }

    /// Loses one in `pieces` pieces from one host to the other; `nil` for none.
    ///
    /// Connections handle a loss as TCP does: the piece is retransmitted after a while, and later
    /// pieces wait for it.
    package func lose(oneOf pieces: Int?, from source: String, to target: String) {
        losses[Link(from: source, to: target)] = pieces
    }

    /// Limits each connection from one host to the other; `nil` for no limit.
    package func limit(bytesPerSecond: Int?, from source: String, to target: String) {
        bandwidths[Link(from: source, to: target)] = bytesPerSecond
    }

    /// How long sending `bytes` occupies a connection.
    func transmissionTime(of bytes: Int, from source: String, to target: String) -> Int64 {
        guard !bandwidths.isEmpty, let rate = bandwidths[Link(from: source, to: target)] else {
            return 0
        }
        return .seconds(Int64(bytes)) / Int64(rate)
    }

    func isCut(from source: String, to target: String) -> Bool {
        !cut.isEmpty && cut.contains(Link(from: source, to: target))
    }

    private func isCut(_ a: String, _ b: String) -> Bool {
        isCut(from: a, to: b) || isCut(from: b, to: a)
    }

    /// Breaks every connection between the two hosts.
    package func reset(_ a: String, _ b: String) {
        breakConnections {
            let (client, server) = ($0.client.incarnation.host, $0.server.incarnation.host)
            return (client == a && server == b) || (client == b && server == a)
        }
    }

    /// Breaks one of the connections between the two hosts, which `choose` draws from their number.
    package func resetOne(_ a: String, _ b: String, choose: (Int) -> Int) {
        let between = connections.filter {
            let (client, server) = ($0.client.incarnation.host, $0.server.incarnation.host)
            return (client == a && server == b) || (client == b && server == a)
        }
        guard !between.isEmpty else { return }
        let chosen = between[choose(between.count)]
        breakConnections { $0.client === chosen.client }
    }

    /// Closes an ended process's connections; as with a kernel, the bytes that it had sent are
    /// delivered first.
    func hostEnded(_ incarnation: MachineIncarnation) {
        for (binding, listener) in listeners where listener.incarnation === incarnation {
            listeners[binding] = nil
        }
        for connection in connections {
            let ends = [connection.client, connection.server]
            guard ends.contains(where: { $0.incarnation === incarnation }) else { continue }
            for end in ends where end.incarnation !== incarnation { end.sendEnd() }
        }
        connections.removeAll { $0.client.isOver && $0.server.isOver }
    }

    private func breakConnections(_ isMeant: (Connection) -> Bool) {
        let broken = connections.filter(isMeant)
        connections.removeAll(where: isMeant)
        for connection in broken {
            for end in [connection.client, connection.server] {
                simulation.after(drawLatency()) { end.fail() }
            }
        }
    }

    func forget(_ end: ConnectionEnd) {
        connections.removeAll {
            ($0.client === end || $0.server === end) && $0.client.isOver
                && $0.server.isOver
        }
    }

    // MARK: Connections

    func bind(
        _ address: SocketAddress,
        on incarnation: MachineIncarnation,
        loop: SimulatedEventLoop
    ) throws(NetworkError) -> Listener {
        guard incarnation.isOn else { throw .closed }
        var bound = address
        if bound.port == 0 { bound.port = drawPort() }
        let binding = Binding(host: incarnation.host, port: bound.port)
        guard listeners[binding] == nil else {
            throw .cannotListen(address: "\(address)", reason: "address already in use")
        }
        let listener = SimulatedListener(bound, incarnation: incarnation, loop: loop) {
            [weak self] in
            self?.listeners[binding] = nil
        }
        listeners[binding] = listener
        return listener
    }

    private func drawPort() -> UInt16 {
        defer { nextPort = nextPort == .max ? Self.firstPort : nextPort + 1 }
        return nextPort
    }

    /// Connects to the host that the address names.
    func connect(
        to address: SocketAddress,
        from incarnation: MachineIncarnation,
        loop: SimulatedEventLoop
    ) async throws(NetworkError) -> Socket {
        if isCut(incarnation.host, address.host) {
            await loop.sleep(nanoseconds: Self.connectTimeout)
            throw .refused(address: "\(address)", reason: "timed out")
        }
        await loop.sleep(nanoseconds: drawLatency(from: incarnation.host, to: address.host))
        guard let listener = listeners[Binding(host: address.host, port: address.port)],
            listener.isListening
        else {
            throw .refused(address: "\(address)", reason: "connection refused")
        }
        let own = SocketAddress(host: incarnation.host, port: drawPort())
        let client = ConnectionEnd(self, incarnation: incarnation, peer: address)
        let server = ConnectionEnd(self, incarnation: listener.incarnation, peer: own)
        client.other = server
        server.other = client
        connections.append(Connection(client: client, server: server))
        listener.offer(server)
        await loop.sleep(nanoseconds: drawLatency(from: address.host, to: incarnation.host))
        return SimulatedSocket(client, on: loop)
    }
}
