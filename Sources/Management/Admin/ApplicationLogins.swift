import Security

/// The tokens and client certificates of Kafka listeners, as logins on an HTTP port.
///
/// Each request is checked anew, so expired credentials are refused even on a connection that stays
/// open.
package protocol ApplicationLogins: Sendable {
    var takesTokens: Bool { get }
    var tokensNeedCertificate: Bool { get }
    /// Whether a certificate alone is a login.
    var takesCertificates: Bool { get }

    /// Both logins do their work on another thread.
    func logIn(token: [UInt8], certificate: (any PresentedChain)?) async -> ApplicationLogin
    func logIn(certificate: any PresentedChain) async -> ApplicationLogin
}

/// The result of checking a token or a certificate; a reason never quotes the token.
package enum ApplicationLogin: Sendable, Equatable {
    case accepted(Principal)
    /// The user and the reason are for the audit log.
    case rejected(user: String?, reason: String)
    /// The credentials cannot be checked, for example while a provider's keys cannot be fetched.
    case unavailable(reason: String)
}
