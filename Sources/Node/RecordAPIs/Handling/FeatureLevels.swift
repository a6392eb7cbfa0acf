import ClusterMetadata
import ControlPlane
import NodeCore

/// Whether the cluster has finalized a feature level.
package enum LevelStatus: Sendable {
    case reached
    case notReached
    /// This node's image may lag, and the metadata's leader has not confirmed it.
    case unknown
}

/// For the APIs that need a feature level.
package struct FeatureLevels: Sendable {
    package let published: PublishedImage
    package let metadata: MetadataService
    /// The highest that this node accepts.
    package let supported: FeatureLevel

    package init(published: PublishedImage, metadata: MetadataService, supported: FeatureLevel) {
        self.published = published
        self.metadata = metadata
        self.supported = supported
    }

    /// What this node knows without asking another.
    package func localStatus(of level: FeatureLevel) -> LevelStatus {
        if published.current.featureLevel >= level { return .reached }
        return supported >= level ? .unknown : .notReached
    }

    /// Asks the metadata's leader before it answers no: clients give up on a refusal, and this
    /// node's image may lag behind the one that let them begin.
    package func status(of level: FeatureLevel) async -> LevelStatus {
        let local = localStatus(of: level)
        guard local == .unknown else { return local }
        guard let current = try? await metadata.linearizableImage() else { return .unknown }
        return current.featureLevel >= level ? .reached : .notReached
    }
}
