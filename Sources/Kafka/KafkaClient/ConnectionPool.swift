import KafkaMessages
import Platform

/// Lends each request a connection of its own, so that a long poll delays no other request.
final class ConnectionPool {
    /// Below the idle timeouts of brokers and load balancers.
    private static let maxIdleNanoseconds = Nanoseconds.seconds(45)

    private let settings: ClientSettings
    private let connector: any BrokerConnector
    private let loop: EventLoop
    private var idle: [SocketAddress: [(connection: any BrokerConnection, since: MonotonicTime)]] =
        [:]

    init(_ settings: ClientSettings, _ connector: any BrokerConnector, on loop: EventLoop) {
        self.settings = settings
        self.connector = connector
        self.loop = loop
    }

    func take(_ address: SocketAddress) async throws(ClientError) -> any BrokerConnection {
        while let (connection, since) = idle[address]?.popLast() {
            let isFresh = loop.clock.monotonic - since < Self.maxIdleNanoseconds
            if isFresh && connection.isReusable { return connection }
            connection.close()
        }
        return try await connector.connect(to: address, settings, on: loop)
    }

    /// If the connection has ended, the idle ones to the same broker are closed too.
    func giveBack(_ connection: any BrokerConnection) {
        guard connection.isOpen else { return close(connection.address) }
        idle[connection.address, default: []].append((connection, loop.clock.monotonic))
    }

    /// In a fixed order, which the simulator needs.
    func close() { idle.keys.sorted { ($0.host, $0.port) < ($1.host, $1.port) }.forEach(close) }

    private func close(_ address: SocketAddress) {
        for entry in idle.removeValue(forKey: address) ?? [] { entry.connection.close() }
    }
}
