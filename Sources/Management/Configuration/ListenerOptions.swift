import Platform
import Security
import ServerDefaults

/// The client listeners, and the limits on connections per IP address.
package struct ListenerOptions: Sendable {
    /// At least one; the controller's listeners are left out.
    var addresses = [ListenerAddress(address: SocketAddress(host: "127.0.0.1", port: 9092))]
    var advertised: [ListenerAddress]?
    var protocols: [ListenerProtocol]?
    package internal(set) var maxConnectionsPerAddress = Int(Int32.max)
    package internal(set) var addressLimits: [AddressLimit]?

    func securityProtocol(of name: String) -> SecurityProtocol? {
        protocols?.first { $0.name == name }?.securityProtocol ?? SecurityProtocol(rawValue: name)
    }

    /// An advertised address without a name belongs to the only listener, or to PLAINTEXT.
    func listenerName(of advertised: ListenerAddress) -> String {
        advertised.name ?? (addresses.count == 1 ? addresses[0] : advertised).effectiveName
    }

    func givenAdvertised(for name: String) -> SocketAddress? {
        advertised?.first { listenerName(of: $0) == name }?.address
    }

    /// A listener's advertised address; for one on all interfaces, the machine's name unless
    /// another was given.
    func advertised(for listener: ListenerAddress) -> SocketAddress {
        var address = givenAdvertised(for: listener.effectiveName) ?? listener.address
        if address.port == 0 { address.port = listener.address.port }
        if ServerConfiguration.isWildcard(address.host) {
            address.host = ServerConfiguration.machineName()
        }
        return address
    }

    /// Replaces port 0 in an advertised address with the listener's port.
    mutating func completeAdvertisedPorts() {
        advertised = advertised?.map { item in
            var item = item
            let listener = addresses.first { $0.effectiveName == listenerName(of: item) }
            if item.address.port == 0, let listener { item.address.port = listener.address.port }
            return item
        }
    }

    /// The advertised listeners that follow from a node's entry in `[[nodes]]`.
    ///
    /// The entry has one address: that of PLAINTEXT, or else of the listener on the same port. The
    /// other listeners on all interfaces share its host.
    func advertised(reachedAt reached: SocketAddress, boundPort: UInt16?) -> [ListenerAddress] {
        let described =
            addresses.first { $0.effectiveName == SecurityProtocol.plaintext.rawValue }
            ?? addresses.first { $0.address.port == boundPort }
        return addresses.map { item in
            if item == described { return ListenerAddress(name: item.name, address: reached) }
            var item = item
            if ServerConfiguration.isWildcard(item.address.host) {
                item.address.host = reached.host
            }
            return item
        }
    }
}

extension ServerConfiguration {
    /// The listeners for clients.
    package var listeners: [ListenerSettings] {
        listenerOptions.addresses.map { item in
            forListener(item.effectiveName).settings(of: item)
        }
    }

    /// Called on the configuration that has the listener's overrides.
    private func settings(of item: ListenerAddress) -> ListenerSettings {
        var settings = ListenerSettings(
            name: item.effectiveName,
            listenerOptions.securityProtocol(of: item.effectiveName) ?? .plaintext,
            address: item.address,
            advertised: listenerOptions.advertised(for: item)
        )
        settings.tls = tlsSettings(of: settings)
        settings.sasl = sasl.resolved(on: settings.name)
        if isGiven("sasl.server.max.receive.size") {
            settings.sasl.maxTicketBytes = sasl.maxReceiveBytes
        }
        return settings
    }

    /// Whether any listener or ACL identifies clients; if so, no other port may bypass that.
    package var authenticationIsOn: Bool {
        authorization.isEnabled
            || listeners.contains { $0.securityProtocol.usesSASL || $0.asksForCertificates }
    }

    /// Whether some listener serves clients without authentication.
    package var admitsAnonymousClients: Bool { listeners.contains(where: \.admitsAnonymousClients) }

    /// The address of the first listener.
    package var listenAddress: SocketAddress { listenerOptions.addresses[0].address }

    /// The advertised address of the first listener, if one was given.
    var advertisedAddress: SocketAddress? {
        listenerOptions.givenAdvertised(for: listenerOptions.addresses[0].effectiveName)
    }
}
