import ClusterMetadata

/// Makes the files that can hold credentials inaccessible to other users of the machine.
package protocol CredentialProtection: Sendable {
    /// Called on an event loop, and often: only the first call may do any work.
    func protect()
}

extension MetadataRecord {
    package var holdsCredential: Bool {
        switch self {
        case .security(.credential), .delegationToken(.token): true
        default: false
        }
    }
}
