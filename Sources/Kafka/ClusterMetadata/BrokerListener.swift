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

    /// For interfaces that have one address per broker: that of PLAINTEXT, or else the first.
    package var mainAddress: BrokerEndpoint? {
        address(ofListener: BrokerListener.defaultName) ?? registeredListeners?.first?.address
    }
}

/// The listeners of one registration of a broker; the next registration drops them.
///
///     id i32 | epoch i64 | list of (name text | protocol text | host text | port u16)
package struct BrokerListeners: Sendable, Equatable {
    package var id: Int32
    package var epoch: Int64
    package var listeners: [BrokerListener]

    package init(id: Int32, epoch: Int64, _ listeners: [BrokerListener]) {
        self.id = id
        self.epoch = epoch
        self.listeners = listeners
    }

    func write(to writer: inout ByteWriter) {
        writer.write(id)
        writer.write(epoch)
        writer.write(list: listeners) { writer, listener in
            writer.write(text: listener.name)
            writer.write(text: listener.securityProtocol.rawValue)
            writer.write(text: listener.address.host)
            writer.write(listener.address.port)
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        id = try reader.read()
        epoch = try reader.read()
        listeners = try reader.readList(elementBytes: 8) { (reader) throws(MalformedBytes) in
            let name = try reader.readText()
            guard let securityProtocol = SecurityProtocol(rawValue: try reader.readText()) else {
                throw .unexpectedNull(field: "securityProtocol")
            }
            let address = BrokerEndpoint(host: try reader.readText(), port: try reader.read())
            return BrokerListener(name: name, securityProtocol, at: address)
        }
    }
}
