import Platform

/// One named address on which a node accepts Kafka clients, and its security requirements.
package struct ListenerSettings: Sendable {
    /// In upper case, as Kafka compares the names.
    package var name: String
    package var securityProtocol: SecurityProtocol
    /// The address to bind; port 0 takes any free one.
    package var address: SocketAddress
    /// The address advertised to clients, if it differs; port 0 stands for the port of ``address``.
    package var advertised: SocketAddress?
    /// The TLS settings, from which the program creates `tlsAcceptor`; a TLS protocol requires
    /// both.
    package var tls: ListenerTLSSettings?
    package var tlsAcceptor: (any TLSAcceptor)?
    /// Applies if the protocol uses SASL.
    package var sasl = SaslSettings()

    /// Without a name, a listener is named after its protocol.
    package init(
        name: String? = nil,
        _ securityProtocol: SecurityProtocol = .plaintext,
        address: SocketAddress,
        advertised: SocketAddress? = nil
    ) {
        self.name = name ?? securityProtocol.rawValue
        self.securityProtocol = securityProtocol
        self.address = address
        self.advertised = advertised
    }

    /// Whether the listener serves clients that do not authenticate.
    package var admitsAnonymousClients: Bool {
        !securityProtocol.usesSASL && tls?.clientAuthentication != .required
    }

    package var asksForCertificates: Bool { tls.map { $0.clientAuthentication != .none } ?? false }

    /// Whether a client's certificate gives its principal; with SASL it never does, as in Kafka.
    package var takesCertificates: Bool { !securityProtocol.usesSASL && asksForCertificates }

    /// Whether a login here may depend on a certificate.
    package var checksCertificates: Bool {
        takesCertificates || tls?.clientAuthentication == .required
    }

    /// With its own list of users, PLAIN does not accept the stored users.
    package var offersStoredPasswords: Bool {
        securityProtocol.usesSASL
            && !Set(sasl.mechanisms).isDisjoint(
                with: [.scramSHA256, .scramSHA512] + (sasl.plainUsers == nil ? [.plain] : [])
            )
    }

    package var takesTokens: Bool {
        securityProtocol.usesSASL && sasl.mechanisms.contains(.oauthBearer)
    }

    package var takesTickets: Bool {
        securityProtocol.usesSASL && sasl.mechanisms.contains(.gssapi)
    }

    /// The address that is advertised to the clients of this listener.
    package var advertisedAddress: SocketAddress {
        guard let advertised else { return address }
        return advertised.port == 0
            ? SocketAddress(host: advertised.host, port: address.port) : advertised
    }
}
