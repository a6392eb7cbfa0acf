/// Decides whether a bearer token is valid, and whose it is.
package protocol TokenValidator: Sendable {
    /// Called on a loop, so it must not block; it must return within some seconds.
    func validate(_ token: [UInt8]) async -> TokenVerdict
}

/// A reason goes to the log and never to the client; it must not quote the token.
package enum TokenVerdict: Equatable, Sendable {
    /// The subject as the token spells it, and the expiry of its sessions in wall milliseconds.
    case valid(subject: String, expiresAt: Int64)
    case invalid(reason: String)
    /// Nothing is known about the token, for example before any key could be fetched.
    case unavailable(reason: String)
}
