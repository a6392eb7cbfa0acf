import Security

/// The server's side of one authentication with one mechanism.
package protocol SaslExchange {
    /// Takes the client's next message; only a ``SaslStep/challenge(_:)`` is followed by another.
    mutating func respond(to message: [UInt8]) async -> SaslStep
}

package enum SaslStep: Equatable, Sendable {
    case challenge([UInt8])
    /// Success, with the server's last message and the credential's expiry in wall milliseconds.
    /// `token` is the id of the delegation token that the client has used.
    case authenticated(
        user: String,
        message: [UInt8],
        expiresAt: Int64?,
        token: String? = nil,
        groups: [Principal] = []
    )
    case failed(SaslFailure)
    /// The credentials cannot be checked now. Clients take an authentication error as final, so the
    /// connection is closed without one, and they retry.
    case unavailable(reason: String)
}

package struct SaslFailure: Error, Equatable, Sendable {
    /// The name that the client claimed, if it got that far.
    package var user: String?
    /// For the audit log; it may say whether the user exists, and never holds a secret.
    package var reason: String
    /// For the client; `nil` for the general message about invalid credentials.
    package var message: String?
    /// Sent as a challenge, which the client acknowledges before it gets the error (RFC 7628, 3.2.2).
    package var challenge: [UInt8]?
    /// Whether the next attempt may succeed; the connection is then closed without an error.
    package var mayPass = false

    package init(
        user: String? = nil,
        reason: String,
        message: String? = nil,
        challenge: [UInt8]? = nil
    ) {
        self.user = user
        self.reason = reason
        self.message = message
        self.challenge = challenge
    }

    /// A failure that is audited and delayed like any other, and that the client retries.
    package static func passing(user: String? = nil, reason: String) -> SaslFailure {
        var failure = SaslFailure(user: user, reason: reason)
        failure.mayPass = true
        return failure
    }

    static func malformed(_ error: MalformedSaslMessage, user: String? = nil) -> SaslFailure {
        SaslFailure(
            user: user,
            reason: "malformed message: \(error)",
            message: "Authentication failed: \(error)"
        )
    }

    /// The failure for a client that asks to act as another user, which is never allowed.
    static func otherAuthorizationID(user: String) -> SaslFailure {
        SaslFailure(
            user: user,
            reason: "the authorization id is not the user",
            message: "Authentication failed: the authorization id must be empty or the user's name"
        )
    }
}
