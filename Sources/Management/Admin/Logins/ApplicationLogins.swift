import Security

/// The logins of Kafka listeners, on an HTTP port.
///
/// Each request is checked anew, so expired credentials are refused even on a connection that stays
/// open.
package protocol ApplicationLogins: Sendable {
    /// What the listeners that take this kind of login demand; `nil` if none takes it.
    func demand(for kind: LoginKind) -> LoginDemand?

    /// Checks the credential, with the certificate that its listener requires, on other threads.
    ///
    /// Of a password, only that certificate is checked.
    func logIn(
        _ kind: LoginKind,
        _ credential: [UInt8],
        certificate: (any PresentedChain)?
    ) async -> ApplicationLogin
}

/// A kind of login; the raw value is its mechanism in the audit log.
package enum LoginKind: String, Sendable, CaseIterable {
    case password = "Basic"
    case token = "Bearer"
    case ticket = "Negotiate"
    case certificate
}

package enum LoginDemand: Sendable {
    case alone, withCertificate
}

/// The result of checking a credential; a reason never quotes it.
package enum ApplicationLogin: Sendable, Equatable {
    /// `expiresAt` is in wall milliseconds; `reply` proves the node to a client of Kerberos.
    case accepted(Principal, groups: [Principal] = [], expiresAt: Int64? = nil, reply: [UInt8] = [])
    /// The user and the reason are for the audit log.
    case rejected(user: String?, reason: String)
    /// The credentials cannot be checked, for example while a provider's keys cannot be fetched.
    case unavailable(reason: String)
}
