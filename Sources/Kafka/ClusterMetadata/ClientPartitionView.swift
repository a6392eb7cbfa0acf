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
