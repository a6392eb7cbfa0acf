import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// The metadata leader raises the feature level once every node supports a higher one.
enum FeatureFinalization {
    /// Checked periodically: a heartbeat can complete the condition, not only a registration.
    static func finalizeIfDue(in metadata: isolated MetadataService) async {
        guard metadata.pipeline.isLeading, metadata.pipeline.decided.featureLevel < .newest else {
            return
        }
        let running = metadata.runningNodes
        guard FeatureLevelRules(metadata.pipeline.decided).dueFeatureLevel(running: running) != nil
        else { return }
        _ = await metadata.decide { controller in
            controller.maintain { finalize(running: running, isNewCluster: false, in: &$0) }
        }
    }

    /// Registers a node and, in the same batch, finalizes the level that this makes possible.
    ///
    /// So a new cluster and a standalone node are at the newest level before they serve clients.
    static func register(
        _ broker: BrokerRegistration,
        by command: MetadataCommand,
        running: [NodeID: UInt64],
        with controller: inout MetadataController
    ) -> Decision<MetadataResult> {
        var running = running
        let isNew = controller.decided.brokers.isEmpty
        // The first node of a cluster may register before its first heartbeat arrives.
        if isNew, running[broker.id] == nil {
            running[broker.id] = broker.incarnation.low
        }
        // A repair can leave the data of any release without its nodes.
        let isEmpty =
            isNew && controller.decided.featureLevel == .initial
            && controller.decided.allTopics.isEmpty
        let fenced = controller.decide { fencePredecessor(of: broker, running: running, in: &$0) }
        var decision = controller.handle(command)
        let finalized = controller.decide {
            finalize(running: running, isNewCluster: isNew, in: &$0)
            if isEmpty, $0.image.featureLevel >= .level6 {
                $0.add([.firstLevel($0.image.featureLevel)])
            }
        }
        decision.records = fenced.records + decision.records + finalized.records
        return decision
    }

    private static func finalize(
        running: [NodeID: UInt64],
        isNewCluster: Bool,
        in draft: inout MetadataDraft
    ) {
        FeatureManager.finalizeLevel(running: running, in: &draft)
        FeatureManager.identifyCluster(isNew: isNewCluster, in: &draft)
        if isNewCluster, draft.image.featureLevel >= .level5 {
            draft.add([.balancer(.onByDefault)])
        }
    }

    /// Fences the earlier incarnation of a node that has a new address, unless it still sends heartbeats.
    ///
    /// After a crash of the whole cluster, no leader was running that could have fenced it.
    private static func fencePredecessor(
        of new: BrokerRegistration,
        running: [NodeID: UInt64],
        in draft: inout MetadataDraft
    ) {
        guard let known = draft.image.broker(new.id), known.registration.raft != new.raft,
            !BrokerWatch.isResponsive(known, running)
        else { return }
        BrokerManager.fence(new.id, in: &draft)
    }
}
