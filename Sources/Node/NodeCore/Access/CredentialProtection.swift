import ClusterMetadata

/// Makes the files that can hold credentials inaccessible to other users of the machine.
package protocol CredentialProtection: Sendable {
    /// Called on an event loop, and often: only the first call may do any work.
    func protect()
}

extension MetadataRecord {
    package var holdsCredential: Bool {
        if case .security(.credential) = self { true } else { false }
    }
}
