import Platform

/// The server's side of TLS on one listener.
///
/// The program supplies OpenSSL's; a simulation its own.
package protocol TLSAcceptor: Sendable {
    /// Performs the handshake, on the socket's loop and within the listener's handshake timeout.
    ///
    /// Closing `socket` ends the handshake. After an error the caller closes it.
    func accept(_ socket: Socket, on loop: EventLoop) async throws(TLSRefusal) -> TLSConnection

    /// Returns the subject of a certificate from another connection, if this listener would accept
    /// it now.
    ///
    /// It checks signatures, so do not call it on a loop.
    func verifiedSubject(of chain: any PresentedChain) throws(TLSRefusal) -> String

    /// The earliest expiry in the chain in use, in seconds since 1970.
    var certificateExpiry: Int64 { get }
}

/// A client's certificate, whose key it has proved to hold, and the issuers that it sent along.
///
/// Nothing in it is verified, and only a ``TLSAcceptor`` can read it.
package protocol PresentedChain: Sendable {}

/// A connection whose handshake has succeeded.
package struct TLSConnection: Sendable {
    /// Reads and writes plaintext.
    package let socket: Socket
    /// The subject of the client's verified certificate, in the form of RFC 2253.
    package let subject: String?
    /// The unverified chain, set instead of `subject` on a port that leaves verification to
    /// listeners.
    package let chain: (any PresentedChain)?

    package init(socket: Socket, subject: String?, chain: (any PresentedChain)? = nil) {
        self.chain = chain
        self.socket = socket
        self.subject = subject
    }
}

/// Why a handshake did not succeed; the texts are for the log.
package enum TLSRefusal: Error, Equatable {
    /// The connection ended without an error of TLS, as that of a port probe does.
    case closed
    /// The client's certificate is missing or not trusted.
    case certificate(String)
    /// Another protocol, no common version or cipher, an alert from the client, or a timeout.
    case handshake(String)
}
