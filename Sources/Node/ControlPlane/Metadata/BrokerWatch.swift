import ClusterMetadata
import KafkaMessages
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Which brokers are alive, as the leader of the metadata hears their beats; fences those that are
/// silent and takes them back.
///
/// A broker is back once it answers a recent beat. To hear it is not enough: beats that a partition
/// held up arrive when their process is long gone, and would take back an operator's word that its
/// disk is lost.
package actor BrokerWatch: LoopActor, MetadataObserver {
    private static let leastInterval = Int64.milliseconds(100)

    package nonisolated let loop: EventLoop

    private let nodeID: Int32
    private let incarnation: KafkaUUID
    /// Nanoseconds from one look to the next.
    private let interval: Int64
    private weak let metadata: MetadataService?
    private let network: ClusterNetwork
    private let voters: MetadataVoters
    private let manager: RaftReplicaManager
    /// Looks since this node began to lead; a broker has so many to be heard.
    private var looks = 0
    private var isWatching = false
    /// Times this node began or ceased to lead; looks planned before count no more.
    private var reign = 0
    private static let graceChecks = 20

    /// Looks as often as beats come: what is heard does not change more often.
    package init(_ metadata: MetadataService, network: ClusterNetwork) {
        loop = metadata.loop
        nodeID = network.nodeID
        incarnation = NodeIncarnation.id(of: network.identity.incarnation)
        let tick = Int64.milliseconds(Int64(network.settings.raft.tickMilliseconds))
        interval = max(Self.leastInterval, tick)
        self.metadata = metadata
        self.network = network
        voters = MetadataVoters(configured: network.settings.nodes.map(\.id))
        manager = metadata.shard.manager
    }

    package nonisolated func leadershipChanged(isLeader: Bool) { onLoop { $0.leads(isLeader) } }

    private func leads(_ leads: Bool) {
        looks = 0
        guard leads != isWatching else { return }
        isWatching = leads
        reign += 1
        if leads { schedule() }
    }

    private func schedule() {
        let reign = reign
        _ = loop.schedule(after: interval) { [weak self] in
            guard let self else { return }
            Task.immediate(executorPreference: self.loop) { await self.look(in: reign) }
        }
    }

    private func look(in planned: Int) async {
        guard planned == reign, let metadata else { return }
        looks += 1
        let (livePeers, isBackingOff) = (network.livePeers, looks < Self.graceChecks)
        let hasNews: @Sendable (MetadataImage.Broker) -> Bool = { [self] broker in
            if broker.id == nodeID { return broker.isFenced }
            guard Self.isResponsive(broker, livePeers) else {
                return !broker.isFenced && !isBackingOff
            }
            return broker.isFenced && manager.peers.isLinked(ReplicaID(node: broker.id))
        }
        if metadata.image.brokers.contains(where: hasNews) {
            await metadata.commitIfLeading { [self] draft in
                for broker in draft.image.brokers.filter(hasNews) {
                    if broker.isFenced {
                        let running =
                            broker.id == nodeID ? incarnation : broker.registration.incarnation
                        BrokerManager.unfence(broker.id, incarnation: running, in: &draft)
                    } else {
                        BrokerManager.fence(broker.id, in: &draft)
                    }
                }
            }
        }
        await voters.reconcile(in: metadata)
        await voters.finishRemovals(in: metadata)
        if metadata.image.recovery.lacksReplicas {
            _ = await metadata.decide { $0.maintain(ReplicaMover.restoreReplicationFactors) }
        }
        if metadata.image.brokers.contains(where: \.isDraining) {
            _ = await metadata.decide { $0.maintain(ReplicaMover.moveKeptReplicas) }
        }
        await FeatureFinalization.finalizeIfDue(in: metadata)
        if planned == reign { schedule() }
    }

    /// Whether the process that registered is heard, not another under its id.
    static func isResponsive(_ broker: MetadataImage.Broker, _ livePeers: [Int32: UInt64]) -> Bool {
        guard let incarnation = livePeers[broker.id] else { return false }
        return broker.registration.incarnation == NodeIncarnation.id(of: incarnation)
    }
}
