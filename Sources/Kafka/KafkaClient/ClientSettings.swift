import Authentication
import Cryptography
import Platform
import Security

/// How a client connects to every broker of a cluster.
package struct ClientSettings: Sendable {
    package var clientID: String
    package var tls: (any TLSConnector)?
    package var sasl: SaslLogin?
    package var check: (any ConnectionCheck)?
    /// For the TCP connection, and again for each of the TLS handshake, ApiVersions and SASL.
    package var connectTimeout = Nanoseconds.seconds(10)
    /// Longer than the 30 s that requests give the broker, so that its own timeout comes first.
    package var requestTimeout = Nanoseconds.seconds(35)
    /// How long a request that keeps failing is sent again, from its first failure.
    package var retryTimeout = Nanoseconds.seconds(15)
    package var maxResponseBytes = 256 << 20

    package init(clientID: String) { self.clientID = clientID }
}

/// The client's side of TLS; the program supplies OpenSSL's.
package protocol TLSConnector: Sendable {
    /// Performs the handshake and verifies that the certificate names the address's host.
    ///
    /// Closing `socket` ends the handshake. After an error the caller closes it.
    func secure(_ socket: Socket, to address: SocketAddress) async throws(ClientError) -> Socket
}

/// Examines each new connection after its login; an error keeps all other requests off it.
package protocol ConnectionCheck: Sendable {
    func admit(_ connection: SocketConnection, timeout: Nanoseconds) async throws(ClientError)
}

/// A SASL mechanism with its credentials.
package enum SaslLogin: Sendable {
    case plain(user: String, password: [UInt8])
    /// With `isToken`, the user is the id of a delegation token, and the password its secret.
    case scram(
        ScramMechanism,
        user: String,
        password: [UInt8],
        isToken: Bool = false,
        nonces: SecureRandom
    )
    case oauthBearer(any TokenSource)
    case gssapi(any TicketSource)

    /// A login with PLAIN or SCRAM; SCRAM-SHA-256 unless `mechanism` names one of the others.
    package static func password(
        _ text: String,
        of user: String,
        isToken: Bool,
        mechanism: SaslMechanism?,
        nonces: SecureRandom
    ) -> Self {
        let password = Array(text.utf8)
        if mechanism == .plain { return .plain(user: user, password: password) }
        let hash: ScramMechanism = mechanism == .scramSHA512 ? .sha512 : .sha256
        return .scram(hash, user: user, password: password, isToken: isToken, nonces: nonces)
    }

    /// `nil` for a token or a ticket, whose user the broker decides.
    package var user: String? {
        switch self {
        case .plain(let user, _), .scram(_, let user, _, false, _): user
        case .scram, .oauthBearer, .gssapi: nil
        }
    }

    package var mechanism: SaslMechanism {
        switch self {
        case .plain: .plain
        case .scram(let hash, _, _, _, _): hash.sasl
        case .gssapi: .gssapi
        case .oauthBearer: .oauthBearer
        }
    }
}
