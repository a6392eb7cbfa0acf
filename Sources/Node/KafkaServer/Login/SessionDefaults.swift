import ClusterMetadata
import NodeCore

/// Kafka's Kerberos defaults behind a session, which ends when a restore withdraws them.
///
/// A node that was not prepared for a restore serves as a new cluster until the restore begins.
struct SessionDefaults {
    private let published: PublishedImage
    private var didApply = true
    private var checkedVersion: UInt64?

    /// `nil` in a cluster that does not follow the defaults.
    init?(in published: PublishedImage) {
        guard published.read({ $0.beganAtLevel6 }) else { return nil }
        self.published = published
    }

    /// Called for every request; takes no lock while the metadata is unchanged.
    mutating func stillApply() -> Bool {
        let version = published.version
        if version != checkedVersion {
            didApply = published.read { $0.beganAtLevel6 }
            checkedVersion = version
        }
        return didApply
    }
}
