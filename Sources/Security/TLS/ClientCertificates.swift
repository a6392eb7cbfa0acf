package import Platform
package import Security

/// One read of a client's key and trust stores, for their status.
package struct ClientCertificates: Sendable {
    package let status: CertificateStatus
    private let stores: KeyStoreOptions
    private let contents: Credentials.Contents?

    /// Reads the files synchronously, and opens the stores only if they differ from `previous`.
    package init(_ stores: KeyStoreOptions, fileSystem: FileSystem, previous: Self?) {
        var settings = ClientTLS.Settings()
        settings.stores = stores
        let role = TLSRole.client(settings)
        var contents: Credentials.Contents?
        do {
            let read = try Credentials.Contents(role, fileSystem)
            contents = read
            if let previous, previous.stores == stores, previous.contents == read {
                status = previous.status
            } else {
                status = CertificateStatus(
                    expiries: try Credentials(read, role).expiries,
                    refusal: nil
                )
            }
        } catch {
            status = CertificateStatus(expiries: [], refusal: "\(error)")
        }
        (self.stores, self.contents) = (stores, contents)
    }
}
