import KafkaWire
import Security

/// Decides whether a bearer token is valid, and whose it is.
package protocol TokenValidator: Sendable {
    /// Called on a loop, so it must not block; it must return within some seconds.
    func validate(_ token: [UInt8]) async -> TokenVerdict
}

/// A reason goes to the log and never to the client; it must not quote the token.
package enum TokenVerdict: Equatable, Sendable {
    case valid(TokenClaims)
    case invalid(reason: String)
    /// Nothing is known about the token, for example before any key could be fetched.
    case unavailable(reason: String)
}

/// What a valid token says, with its names in the form that ACLs and quotas have.
package struct TokenClaims: Equatable, Sendable {
    package let principal: Principal
    /// `nil` if the token has no claim for them, or the node reads none.
    package let groups: [Principal]?
    /// The end of its sessions, in wall milliseconds.
    package let expiresAt: Int64

    /// Takes the names as the token spells them.
    package init(subject: String, groups: [String]? = nil, expiresAt: Int64) {
        principal = Principal(user: String(wireBytes: subject.utf8))
        self.groups = groups?.map { Principal(group: String(wireBytes: $0.utf8)) }
        self.expiresAt = expiresAt
    }
}
