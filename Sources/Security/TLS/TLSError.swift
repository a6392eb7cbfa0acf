package import Platform

/// The reason why a connection is refused, or why certificates cannot be used.
package enum TLSError: Error, Equatable {
    /// A file with this node's certificate, key or trusted authorities cannot be used.
    case unusable(file: String, reason: String)
    /// The peer's certificate does not chain to a trusted authority, or is invalid now or for this
    /// use.
    case untrusted(reason: String)
    /// The peer presented no certificate.
    case noCertificate
    /// The certificate is trusted, but names other hosts.
    case wrongName(node: String, expected: String, presented: [String])
    /// The peer's node id is not in this node's list of hosts.
    case unknownNode(String)
    /// The handshake failed because of a protocol error or an alert from the peer.
    case handshake(reason: String)
    /// The peer closed before the handshake was over.
    case ended
    case network(NetworkError)
}

extension TLSError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .unusable(let file, let reason): "\(file) cannot be used for TLS: \(reason)"
        case .untrusted(let reason): "the peer's certificate is not trusted: \(reason)"
        case .noCertificate: "the peer shows no certificate"
        case .wrongName(let node, let expected, let presented):
            "node \(node) is reached at \(expected), but the certificate shown is of "
                + (presented.isEmpty ? "no host" : presented.joined(separator: ", "))
        case .unknownNode(let node): "node \(node) is not a member of the cluster"
        case .handshake(let reason): "the TLS handshake failed: \(reason)"
        case .ended: "the peer closed during the TLS handshake"
        case .network(let error): "the network failed during the TLS handshake: \(error)"
        }
    }
}
