import Bytes

/// Decides from a call's metadata and connection whether any of its messages is read.
package protocol CallAuthenticator: Sendable {
    /// Throws the reason why the call is refused; runs on gRPC's thread.
    ///
    /// `token` is the metadata `chronik-token-bin`; `certificate` is PEM, and already verified.
    func check(token: ByteSlice?, certificate: ByteSlice?) throws

    /// Checks a call of `ExchangeMembers`, whose caller may not know the cluster's name yet.
    func checkMemberCall(token: ByteSlice?) throws

    /// Whether the certificate names the host; true without TLS.
    func isOf(certificate: ByteSlice?, host: String) -> Bool
}
