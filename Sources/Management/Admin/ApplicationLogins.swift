import Security

/// The tokens and client certificates of Kafka listeners, as logins on an HTTP port.
///
/// Each request is checked anew, so nothing that has expired counts on a connection that stays open.
package protocol ApplicationLogins: Sendable {
    var takesTokens: Bool { get }
    var tokensNeedCertificate: Bool { get }
    /// Whether a certificate alone is a login.
    var takesCertificates: Bool { get }

    /// Both do their work off the caller's thread.
    func logIn(token: [UInt8], certificate: (any PresentedChain)?) async -> ApplicationLogin
    func logIn(certificate: any PresentedChain) async -> ApplicationLogin
}

/// The result of checking a token or a certificate; a reason never quotes the token.
package enum ApplicationLogin: Sendable, Equatable {
    case accepted(Principal)
    /// For the audit log.
    case rejected(user: String?, reason: String)
    /// Nothing is known about the credentials, as while a provider's keys cannot be fetched.
    case unavailable(reason: String)
}
