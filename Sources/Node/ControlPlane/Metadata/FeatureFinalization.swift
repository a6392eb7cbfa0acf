import ClusterMetadata
import KafkaMessages

/// The metadata leader raises the feature level once every node supports a higher one.
enum FeatureFinalization {
    /// Checked periodically: a heartbeat can complete the condition, not only a registration.
    static func finalizeIfDue(in metadata: isolated MetadataService) async {
        guard metadata.pipeline.isLeading, metadata.pipeline.decided.featureLevel < .newest else {
            return
        }
        let running = metadata.runningNodes
        guard metadata.pipeline.decided.dueFeatureLevel(running: running) != nil else { return }
        _ = await metadata.decide { controller in
            var records = controller.finalizeFeatureLevel(running: running).records
            records += controller.identifyCluster(isNew: false)
            return Decision(records: records, result: .outcomes([]))
        }
    }
}

extension MetadataController {
    /// Registers a node and, in the same batch, finalizes the level that this makes possible.
    ///
    /// So a new cluster and a standalone node are at the newest level before they serve clients.
    mutating func handleRegistration(
        _ command: MetadataCommand,
        of broker: BrokerRegistration,
        running: [Int32: UInt64]
    ) -> Decision<MetadataResult> {
        var running = running
        let isNew = decided.brokers.isEmpty
        // The first node of a cluster may register before its first heartbeat arrives.
        if isNew, running[broker.id] == nil {
            running[broker.id] = broker.incarnation.low
        }
        let ended = endPredecessor(of: broker, livePeers: running)
        var decision = handle(command)
        decision.records = ended + decision.records + finalizeFeatureLevel(running: running).records
        decision.records += identifyCluster(isNew: isNew)
        return decision
    }
}
