import KafkaProtocol
import KafkaWire
import Platform

/// When the cluster may finalize a higher feature level.
package struct FeatureLevelRules {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// The highest level that every node supports, if that is above the finalized one.
    ///
    /// `running` has the incarnation of the leader and of each node whose heartbeats arrive,
    /// registered or not. A registered node that is not among them holds the level back, because it
    /// may be in the middle of a rollback to an older release.
    package func dueFeatureLevel(running: [NodeID: UInt64]) -> FeatureLevel? {
        let levels = running.values.map { NodeIncarnation.supportedLevel(of: $0) }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .levelFinalizedEarly {
            return levels.max().flatMap { $0 > image.featureLevel ? $0 : nil }
        }
        #endif
        let isEveryNodeRunning = image.brokers.allSatisfy { broker in
            running[broker.id].map(NodeIncarnation.id(of:)) == broker.registration.incarnation
        }
        guard !image.brokers.isEmpty, isEveryNodeRunning, let level = levels.min(),
            level > image.featureLevel
        else { return nil }
        return level
    }
}
