import ClusterMetadata
import ControlPlane
import NodeCore

/// Whether the cluster has finalized a feature level.
package enum LevelStatus: Sendable {
    case reached
    case notReached
    /// This node's image may lag, and the metadata leader has not confirmed it.
    case unknown
}

/// Checks the feature level for the APIs that need one.
package struct FeatureLevels: Sendable {
    package let published: PublishedImage
    package let metadata: MetadataService
    /// The highest level that this node supports.
    package let supported: FeatureLevel

    package init(published: PublishedImage, metadata: MetadataService, supported: FeatureLevel) {
        self.published = published
        self.metadata = metadata
        self.supported = supported
    }

    /// The status according to this node's image alone.
    package func localStatus(of level: FeatureLevel) -> LevelStatus {
        if published.current.featureLevel >= level { return .reached }
        return supported >= level ? .unknown : .notReached
    }

    /// Asks the metadata leader before reporting that a level is not reached.
    ///
    /// Clients give up on a refusal, and this node's image may lag behind the one that let them
    /// start.
    package func status(of level: FeatureLevel) async -> LevelStatus {
        let local = localStatus(of: level)
        guard local == .unknown else { return local }
        guard let current = try? await metadata.linearizableImage() else { return .unknown }
        return current.featureLevel >= level ? .reached : .notReached
    }
}
