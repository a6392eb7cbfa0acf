import Bytes
import KafkaProtocol
import Security

/// One listener of a broker, as its clients reach it.
package struct BrokerListener: Sendable, Equatable {
    /// The listener that ``BrokerRegistration/kafka`` stands for.
    static let defaultName = SecurityProtocol.plaintext.rawValue

    package var name: String
    package var securityProtocol: SecurityProtocol
    package var address: BrokerEndpoint

    package init(name: String, _ securityProtocol: SecurityProtocol, at address: BrokerEndpoint) {
        self.name = name
        self.securityProtocol = securityProtocol
        self.address = address
    }
}

extension BrokerListener: BinaryCodable {
    package static let layout = Layout(Self.init, \.name, \.securityProtocol, \.address)
}

extension SecurityProtocol: BinaryCodable {
    package static let layout = String.layout.map(
        SecurityProtocol.init(rawValue:),
        encoding: \.rawValue,
        else: { _ in .unexpectedNull(field: "securityProtocol") }
    )
}

extension [BrokerListener] {
    /// The address for a registration, which release 0.1.0 gives to every client.
    ///
    /// Port 0 says that there is no plain listener named PLAINTEXT, so that no node ever sends a
    /// client to a listener of another name.
    package var registrationAddress: BrokerEndpoint {
        first { $0.name == BrokerListener.defaultName && $0.securityProtocol == .plaintext }?
            .address
            ?? BrokerEndpoint(host: first?.address.host ?? "", port: 0)
    }
}

extension MetadataImage.Broker {
    /// Until the broker has registered its listeners, at most PLAINTEXT is known.
    package var listeners: [BrokerListener] {
        if let registeredListeners { return registeredListeners }
        let plain = BrokerListener(
            name: BrokerListener.defaultName,
            .plaintext,
            at: registration.kafka
        )
        return port == 0 ? [] : [plain]
    }

    package func address(ofListener name: String) -> BrokerEndpoint? {
        if let registeredListeners { return registeredListeners.first { $0.name == name }?.address }
        return name == BrokerListener.defaultName && port != 0 ? registration.kafka : nil
    }

    /// The address of PLAINTEXT, or else of the first listener, for APIs with one address per
    /// broker.
    package var mainAddress: BrokerEndpoint? {
        address(ofListener: BrokerListener.defaultName) ?? registeredListeners?.first?.address
    }
}

/// The listeners of one registration of a broker; the next registration drops them.
package struct BrokerListeners: Sendable, Equatable, BinaryCodable {
    package var id: NodeID
    package var epoch: BrokerEpoch
    package var listeners: [BrokerListener]

    package init(id: NodeID, epoch: BrokerEpoch, _ listeners: [BrokerListener]) {
        self.id = id
        self.epoch = epoch
        self.listeners = listeners
    }

    package static let layout = Layout(Self.init(id:epoch:_:), \.id, \.epoch, \.listeners)
}
