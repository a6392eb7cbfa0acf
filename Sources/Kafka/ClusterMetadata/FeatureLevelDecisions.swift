import KafkaProtocol
import KafkaWire

#if CHRONIK_PLANT
import Platform
#endif

/// When the feature level rises, and which nodes it keeps out.
extension MetadataController {
    /// Raises the feature level if a higher one is due; see `MetadataImage.dueFeatureLevel`.
    package mutating func finalizeFeatureLevel(running: [Int32: UInt64]) -> Decision<Void> {
        decide(decided.dueFeatureLevel(running: running).map { [.featureLevel($0)] } ?? [], ())
    }

    /// Refuses a node that cannot read what the cluster writes, or that others could not talk to.
    ///
    /// Release 0.1.0 ends on this error code and prints the message.
    func checkFeatureLevel(of broker: BrokerRegistration) throws(MetadataError) {
        let (supported, finalized) = (broker.supportedLevel, decided.featureLevel)
        guard supported >= finalized else {
            throw .init(.invalidRegistration, finalized.refusal(of: broker.id, supports: supported))
        }
        // Release 0.1.0 has no Raft id for node 0.
        let others = decided.brokers.map(\.registration).filter { $0.id != broker.id }
        guard ([broker] + others).contains(where: { $0.id == 0 }) else { return }
        if let old = ([broker] + others).first(where: { $0.supportedLevel < .level2 }) {
            throw .init(
                .invalidRegistration,
                "node id 0 needs feature level \(FeatureLevel.level2), but node \(old.id) supports"
                    + " only \(old.supportedLevel): upgrade that node and unset its"
                    + " feature.level.max, or choose another node.id"
            )
        }
    }
}

extension MetadataImage {
    /// The highest level that every node supports, if that is above the finalized one.
    ///
    /// `running` has the incarnation of the leader and of each node whose heartbeats arrive,
    /// registered or not. A registered node that is not among them holds the level back: it may be
    /// on its way back to an older release.
    package func dueFeatureLevel(running: [Int32: UInt64]) -> FeatureLevel? {
        let levels = running.values.map { NodeIncarnation.supportedLevel(of: $0) }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .levelFinalizedEarly {
            return levels.max().flatMap { $0 > featureLevel ? $0 : nil }
        }
        #endif
        let isEveryNodeRunning = brokers.allSatisfy { broker in
            running[broker.id].map(NodeIncarnation.id(of:)) == broker.registration.incarnation
        }
        guard !brokers.isEmpty, isEveryNodeRunning, let level = levels.min(), level > featureLevel
        else { return nil }
        return level
    }
}

extension FeatureLevel {
    /// Why a node cannot take part once this level is finalized, and the remedy.
    package func refusal(of node: Int32, supports supported: FeatureLevel) -> String {
        "feature level \(self) is finalized, but node \(node) supports only \(supported): run a"
            + " release that supports level \(self), with feature.level.max unset or at least"
            + " \(self). A finalized level cannot be lowered"
    }
}
