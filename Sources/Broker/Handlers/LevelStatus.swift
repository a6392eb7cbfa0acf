import ClusterMetadata

/// Whether the cluster has finalized a feature level.
enum LevelStatus {
    case reached
    case notReached
    /// The metadata's leader cannot be asked now.
    case unknown
}

extension BrokerServices {
    /// Asks the metadata's leader before it answers no: clients give up on a refusal, and this
    /// node's image may lag behind the one that let them begin.
    func status(of level: FeatureLevel) async -> LevelStatus {
        if image.featureLevel >= level { return .reached }
        guard settings.maxFeatureLevel >= level else { return .notReached }
        guard let current = try? await metadata.linearizableImage() else { return .unknown }
        return current.featureLevel >= level ? .reached : .notReached
    }
}
