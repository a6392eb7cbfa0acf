import Authentication
import ClusterMetadata
import KafkaMessages
import Security

/// The users in this node's metadata.
package struct StoredUsers: CredentialSource {
    package let published: PublishedImage

    package init(_ published: PublishedImage) { self.published = published }

    package func credential(of user: String, _ mechanism: ScramMechanism) -> ScramCredential? {
        published.read { $0.users.credential(of: user, mechanism) }
    }

    package func sampleCredential(_ mechanism: ScramMechanism) -> ScramCredential? {
        published.read { $0.users.sampleCredential(mechanism) }
    }

    /// The directory id of the first broker: random, replicated, and shown only after a login.
    ///
    /// A key derived from a credential would let unauthenticated clients test passwords against a
    /// decoy's salt.
    package var decoyKey: [UInt8] {
        let id = published.read { $0.brokers.first?.registration.directoryID } ?? .zero
        return Array(id.description.utf8)
    }
}
