package import Bytes

/// Serves the only call that a node may make before it is a peer: the exchange of member lists.
///
/// The transport has already checked the secret and the certificate chain.
package protocol MemberService: Sendable {
    /// The response; `nil` for a malformed request.
    ///
    /// `isHost` says whether the caller's certificate names a host, and is true without TLS.
    func exchange(_ request: ByteSlice, isHost: (String) -> Bool) -> ByteSlice?

    /// Whether the cluster has removed the node that had this data directory.
    func isRemoved(directory: String) -> Bool
}
