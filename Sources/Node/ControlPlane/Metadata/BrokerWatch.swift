import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// On the metadata leader, fences brokers whose heartbeats stop, and unfences them when they
/// return.
///
/// A broker is back once it responds to a recent heartbeat. Receiving its heartbeats is not enough:
/// those delayed by a network partition can arrive long after their process is gone, and would
/// cancel an operator's declaration that its disk is lost.
package actor BrokerWatch: LoopActor, MetadataObserver {
    private static let leastInterval = Nanoseconds.milliseconds(100)

    package nonisolated let loop: EventLoop

    private let nodeID: NodeID
    private let incarnation: KafkaUUID
    /// Nanoseconds between checks.
    private let interval: Nanoseconds
    private weak let metadata: MetadataService?
    private let network: ClusterNetwork
    private let voters: MetadataVoters
    private let manager: RaftReplicaManager
    /// Checks since this node began to lead; brokers have `graceChecks` to send a heartbeat.
    private var checkCount = 0
    private var isWatching = false
    /// Counts this node's leadership changes, to invalidate checks that were scheduled earlier.
    private var generation = 0
    private static let graceChecks = 20

    /// Checks once per heartbeat interval, since liveness does not change more often.
    package init(_ metadata: MetadataService, network: ClusterNetwork) {
        loop = metadata.loop
        nodeID = network.nodeID
        incarnation = NodeIncarnation.id(of: network.identity.incarnation)
        let tick = Nanoseconds.milliseconds(Int64(network.settings.raft.tickMilliseconds))
        interval = max(Self.leastInterval, tick)
        self.metadata = metadata
        self.network = network
        voters = MetadataVoters(configured: network.settings.nodes.map(\.id))
        manager = metadata.shard.manager
    }

    package nonisolated func leadershipChanged(isLeader: Bool) { onLoop { $0.leads(isLeader) } }

    private func leads(_ leads: Bool) {
        checkCount = 0
        guard leads != isWatching else { return }
        isWatching = leads
        generation += 1
        if leads { schedule() }
    }

    private func schedule() {
        let generation = generation
        _ = loop.schedule(in: interval) { [weak self] in
            guard let self else { return }
            Task.immediate(executorPreference: self.loop) { await self.check(in: generation) }
        }
    }

    private func check(in planned: Int) async {
        guard planned == generation, let metadata else { return }
        checkCount += 1
        let (livePeers, isInGracePeriod) = (network.livePeers, checkCount < Self.graceChecks)
        let needsChange: @Sendable (MetadataImage.Broker) -> Bool = { [self] broker in
            if broker.id == nodeID { return broker.isFenced }
            guard Self.isResponsive(broker, livePeers) else {
                return !broker.isFenced && !isInGracePeriod
            }
            return broker.isFenced && manager.peers.isLinked(ReplicaID(node: broker.id))
        }
        if metadata.image.brokers.contains(where: needsChange) {
            await metadata.commitIfLeading { [self] draft in
                for broker in draft.image.brokers.filter(needsChange) {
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
        if planned == generation { schedule() }
    }

    /// Whether heartbeats arrive from the registered process, rather than another with its node id.
    static func isResponsive(_ broker: MetadataImage.Broker, _ livePeers: [NodeID: UInt64]) -> Bool
    {
        guard let incarnation = livePeers[broker.id] else { return false }
        return broker.registration.incarnation == NodeIncarnation.id(of: incarnation)
    }
}
