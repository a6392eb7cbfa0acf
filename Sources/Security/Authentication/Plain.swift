import KafkaWire
import Security

/// The one message of PLAIN: `[authorization id] NUL user NUL password` (RFC 4616).
package struct PlainMessage {
    package let authorizationID: String?
    package let user: String
    package let password: [UInt8]

    package init(authorizationID: String? = nil, user: String, password: [UInt8]) {
        self.authorizationID = authorizationID
        self.user = user
        self.password = password
    }

    package init(_ message: [UInt8]) throws(MalformedSaslMessage) {
        let parts = message.split(separator: 0, maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 3 else {
            throw MalformedSaslMessage("expected an authorization id, a user and a password")
        }
        guard !parts[1].isEmpty else { throw MalformedSaslMessage("the user name is empty") }
        guard !parts[2].isEmpty else { throw MalformedSaslMessage("the password is empty") }
        authorizationID = parts[0].isEmpty ? nil : String(wireBytes: parts[0])
        user = String(wireBytes: parts[1])
        password = Array(parts[2])
    }

    package var bytes: [UInt8] {
        Array([authorizationID?.wireBytes ?? [], user.wireBytes, password].joined(separator: [0]))
    }
}

/// The server's side of PLAIN.
package struct PlainServer: SaslExchange {
    private let verifier: PasswordVerifier
    private let host: String
    private let listed: PlainUsers?
    private let hasLeft: () -> Bool

    /// With `listed`, only those users log in, as in Kafka.
    package init(
        verifier: PasswordVerifier,
        host: String,
        listed: PlainUsers? = nil,
        hasLeft: @escaping () -> Bool = { false }
    ) {
        self.hasLeft = hasLeft
        self.listed = listed
        self.verifier = verifier
        self.host = host
    }

    package func respond(to message: [UInt8]) async -> SaslStep {
        let login: PlainMessage
        do {
            login = try PlainMessage(message)
        } catch {
            return .failed(.malformed(error))
        }
        guard login.authorizationID ?? login.user == login.user else {
            return .failed(.otherAuthorizationID(user: login.user))
        }
        let verdict =
            if let listed {
                listed.verify(user: login.user, password: login.password)
            } else {
                await verifier.verify(
                    user: login.user,
                    password: login.password,
                    from: host,
                    hasLeft: hasLeft
                )
            }
        switch verdict {
        case .accepted: return .authenticated(user: login.user, message: [], expiresAt: nil)
        case .rejected(let reason):
            // Kafka's text, which applications match.
            let message = "Authentication failed: Invalid username or password"
            return .failed(SaslFailure(user: login.user, reason: reason, message: message))
        case .unconfirmed(let reason): return .failed(.passing(user: login.user, reason: reason))
        case .abandoned: return .unavailable(reason: "the client left while its password waited")
        }
    }
}
