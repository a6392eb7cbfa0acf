import KafkaProtocol
import Platform

/// A partition as a Metadata response describes it.
package struct ClientPartitionView: Sendable, Equatable {
    /// -1 if there is no leader, or its broker is fenced.
    package let leader: NodeID
    package let leaderEpoch: LeaderEpoch
    package let replicas: [NodeID]
    /// The in-sync replicas that the leader reported last, without the offline ones.
    package let inSync: [NodeID]
    /// Replicas whose brokers are fenced or unregistered.
    package let offline: [NodeID]
}

extension MetadataImage {
    /// The view never sends a client to a fenced broker.
    package func clientView(of partition: Partition) -> ClientPartitionView {
        let leadership = partition.leadership
        let isOffline = { (id: NodeID) in self.broker(id).map(\.isFenced) ?? true }
        let offline = partition.replicas.filter(isOffline)
        let hasLeader = leadership.leader >= 0 && !isOffline(leadership.leader)
        return ClientPartitionView(
            leader: hasLeader ? leadership.leader : -1,
            leaderEpoch: leadership.epoch,
            replicas: partition.replicas,
            inSync: leadership.inSync.filter {
                partition.replicas.contains($0) && !offline.contains($0)
            },
            offline: offline
        )
    }

    /// Whether the partition has had no leader yet, and enough of its replicas are up to elect one.
    package func expectsFirstLeader(of partition: Partition) -> Bool {
        guard partition.leadership.leader < 0 else { return false }
        let voters = partition.firstReplicas
        return voters.count { broker($0)?.isFenced == false } > voters.count / 2
    }
}
