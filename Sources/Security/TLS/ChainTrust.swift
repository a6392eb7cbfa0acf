package import Bytes

/// Compares one node's certificates with another's authorities, without a handshake.
package enum ChainTrust {
    /// Whether a certificate of the chain is an authority, or is signed by one; both are PEM.
    ///
    /// No handshake succeeds without that. One may still fail for another reason, such as expiry.
    package static func reaches(_ authorities: ByteSlice, from chain: ByteSlice) -> Bool {
        defer { ErrorQueue.clear() }
        guard let chain = try? Credentials.certificates(chain, "the chain"),
            let authorities = try? Credentials.certificates(authorities, "the authorities")
        else { return false }
        return chain.contains { own in
            authorities.contains { own.isSigned(by: $0) || own.pem == $0.pem }
        }
    }
}
