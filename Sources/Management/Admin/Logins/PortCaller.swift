import Security

/// The sender of an HTTP request, as its login shows it.
package struct PortCaller: Sendable {
    package enum Login: Sendable, Equatable {
        case anonymous
        case adminToken
        /// With the fingerprint of the stored credentials that the password was checked against.
        case password(fingerprint: [UInt8], hasCertificate: Bool)
        /// A token, a ticket or a certificate, or single sign-on; the expiry is in wall milliseconds.
        case application(expiresAt: Int64?)
    }

    let login: Login
    let identity: ClientIdentity
}

/// Why a request is not served.
enum LoginRefusal: Error {
    /// It needs credentials, and has none.
    case missing
    case rejected
    /// The credentials cannot be judged now; the text is for the client.
    case unavailable(String)
}
