import ClusterMetadata
import NodeCore
import Synchronization

/// The configurations of share groups, resolved once per published image.
package final class ShareConfigurations: Sendable {
    /// Any client with a session can name a group.
    private static let maxCached = 1_024

    private let published: PublishedImage
    private let staticConfigs: [String: String]
    private let cache = Mutex<(version: UInt64, groups: [String: ShareGroupConfiguration])>(
        (0, [:])
    )

    init(published: PublishedImage, staticConfigs: [String: String]) {
        self.published = published
        self.staticConfigs = staticConfigs
    }

    package subscript(group: String) -> ShareGroupConfiguration {
        let version = published.version
        if let known = cache.withLock({ $0.version == version ? $0.groups[group] : nil }) {
            return known
        }
        let configuration = resolve(group, in: published.current)
        cache.withLock {
            if $0.version != version || $0.groups.count >= Self.maxCached { $0 = (version, [:]) }
            $0.groups[group] = configuration
        }
        return configuration
    }

    func resolve(_ group: String, in image: MetadataImage) -> ShareGroupConfiguration {
        GroupConfigurationResolver(image).shareGroupConfiguration(
            group,
            staticBroker: staticConfigs
        )
    }
}
