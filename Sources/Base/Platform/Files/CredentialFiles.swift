/// The paths of a node's certificate, its key and the trusted authorities, all in PEM.
package struct CredentialFiles: Sendable, Equatable {
    /// The node's certificate, followed by any intermediate certificates.
    package var certificate: String
    package var key: String
    package var authority: String

    package init(certificate: String, key: String, authority: String) {
        self.certificate = certificate
        self.key = key
        self.authority = authority
    }
}
