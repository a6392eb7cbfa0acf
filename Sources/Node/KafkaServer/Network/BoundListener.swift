import ClusterMetadata
import Platform
import Security

/// A listener that is bound to its address.
///
/// Its settings have the port that the system chose.
package struct BoundListener: Sendable {
    package let settings: ListenerSettings
    package let socket: Listener
    /// Set before connections are accepted, if the protocol uses TLS.
    var tls: ListenerTLS?

    /// Binds all listeners, or none.
    ///
    /// Call it on `loop`.
    package static func bind(
        _ listeners: [ListenerSettings],
        on loop: EventLoop
    ) throws(NetworkError) -> [BoundListener] {
        var bound: [BoundListener] = []
        do {
            for var settings in listeners {
                let socket = try loop.bind(settings.address)
                settings.address = socket.address
                bound.append(BoundListener(settings: settings, socket: socket))
            }
        } catch {
            for listener in bound { listener.socket.close() }
            throw error
        }
        return bound
    }
}

extension BrokerEndpoint {
    package init(_ address: SocketAddress) { self.init(host: address.host, port: address.port) }
}

extension BrokerListener {
    package init(_ bound: ListenerSettings) {
        self.init(
            name: bound.name,
            bound.securityProtocol,
            at: BrokerEndpoint(bound.advertisedAddress)
        )
    }
}
