import KafkaProtocol
import KafkaWire
import Platform

/// Raises the feature level, and refuses the nodes that do not support it.
package enum FeatureManager {
    /// Raises the feature level if a higher one is due; see `MetadataImage.dueFeatureLevel`.
    package static func finalizeLevel(running: [NodeID: UInt64], in draft: inout MetadataDraft) {
        guard let level = FeatureLevelRules(draft.image).dueFeatureLevel(running: running) else {
            return
        }
        let beginsSaving = draft.image.featureLevel < .level5 && level >= .level5
        draft.add([.featureLevel(level)])
        guard beginsSaving else { return }
        let earlier = draft.image.undo.all.filter(\.movesStart)
        draft.add(earlier.map { .undo(.positions(act: $0.id, .partlySaved)) })
    }

    /// Gives the cluster the proposed identity, if it has none and the feature level allows one.
    ///
    /// The id that clients see changes only if no client can have seen the cluster yet (`isNew`).
    package static func identifyCluster(isNew: Bool, in draft: inout MetadataDraft) {
        guard draft.image.featureLevel >= .level3, draft.image.identity == nil,
            let proposed = draft.settings.proposedIdentity
        else { return }
        let identity = ClusterIdentity(
            uuid: proposed.uuid,
            isShownToClients: isNew && proposed.isShownToClients
        )
        draft.add([.clusterIdentity(identity)])
    }

    /// Refuses a node that cannot read the cluster's formats, or that another node cannot address.
    ///
    /// Release 0.1.0 exits on this error code and prints the message.
    static func checkSupport(
        of broker: BrokerRegistration,
        in image: MetadataImage
    ) throws(MetadataError) {
        let (supported, finalized) = (broker.supportedLevel, image.featureLevel)
        guard supported >= finalized else {
            throw .init(.invalidRegistration, finalized.refusal(of: broker.id, supports: supported))
        }
        // Release 0.1.0 has no Raft id for node 0.
        let others = image.brokers.map(\.registration).filter { $0.id != broker.id }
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

extension FeatureLevel {
    /// Why a node cannot take part once this level is finalized, and the remedy.
    package func refusal(of node: NodeID, supports supported: FeatureLevel) -> String {
        "feature level \(self) is finalized, but node \(node) supports only \(supported): run a"
            + " release that supports level \(self), with feature.level.max unset or at least"
            + " \(self). A finalized level cannot be lowered"
    }
}
