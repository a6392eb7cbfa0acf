import KafkaProtocol
import Platform

/// Chooses leadership transfers so that every broker leads its share of the partitions.
///
/// A partition goes to its preferred leader; placement spreads those evenly. If the preferred
/// leader cannot lead, the other replicas balance their leader counts; only those in the topic's
/// preferred rack, if one of them can lead. Balancing by count never reverses a move to a preferred
/// leader or rack, so the rounds terminate.
package struct LeaderBalance {
    package struct Transfer: Sendable, Equatable {
        package let partition: TopicPartition
        package let groupID: UInt64
        package let from: NodeID
        package let to: NodeID
    }

    private struct Led {
        let id: TopicPartition
        let groupID: UInt64
        let leader: NodeID
        let preferred: NodeID
        /// Replicas that can lead, in order of preference.
        let eligible: [NodeID]
    }

    private let partitions: [Led]
    private var counts: [NodeID: Int] = [:]
    /// Whether every partition that has a leader is led by its preferred replica.
    ///
    /// If so, no transfer is needed until a broker joins or leaves, or a partition is not
    /// `isSettled`.
    package private(set) var isSettled = true

    /// `full` are the brokers without free disk space; they lead only partitions that no other
    /// broker can.
    package init(_ image: MetadataImage, full: Set<NodeID> = []) {
        let usable = Set(image.brokers.filter { $0.isUsable && !$0.isDraining }.map(\.id))
            .subtracting(full)
        var partitions: [Led] = []
        for topic in image.storedTopics {
            for partition in topic.partitions {
                let leader = partition.leadership.leader
                if !Self.isSettled(partition, in: image) { isSettled = false }
                if image.broker(leader)?.isDraining == true { isSettled = false }
                counts[leader, default: 0] += 1
                let able = partition.replicas.filter {
                    usable.contains($0) && Self.canLead($0, partition)
                }
                let eligible = PlacementRules(image).preferredLeaders(
                    among: able,
                    ofGroup: partition.groupID
                )
                guard leader >= 0,
                    let preferred = PlacementRules(image).preferredLeader(of: partition),
                    eligible.contains(where: { $0 != leader })
                else { continue }
                partitions.append(
                    Led(
                        id: TopicPartition(topic: topic.name, partition: partition.index),
                        groupID: partition.groupID,
                        leader: leader,
                        preferred: preferred,
                        eligible: eligible
                    )
                )
            }
        }
        self.partitions = partitions
    }

    /// Whether a partition may stay with its leader, as long as that one's broker is usable.
    package static func isSettled(
        _ partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> Bool {
        let leader = partition.leadership.leader
        return leader < 0
            || PlacementRules(image).preferredLeader(of: partition) == leader
                && canLead(leader, partition)
    }

    /// Whether a replica is in sync, and neither joins nor leaves.
    package static func canLead(_ replica: NodeID, _ partition: MetadataImage.Partition) -> Bool {
        let assignment = partition.assignment
        return partition.leadership.inSync.contains(replica)
            && !assignment.removing.contains(replica) && !assignment.renewing.contains(replica)
            && !assignment.rejoining.contains(replica) && !assignment.adding.contains(replica)
    }

    /// The transfers of this round, at most `limit`; none if leadership is balanced.
    package consuming func transfers(limit: Int) -> [Transfer] {
        var transfers: [Transfer] = []
        // Transfers from stopping or full brokers, and into a preferred rack, come first.
        for urgent in [true, false] {
            for partition in partitions where transfers.count < limit {
                let mustLeave = !partition.eligible.contains(partition.leader)
                guard mustLeave == urgent, let to = successor(of: partition) else { continue }
                counts[partition.leader, default: 0] -= 1
                counts[to, default: 0] += 1
                transfers.append(
                    Transfer(
                        partition: partition.id,
                        groupID: partition.groupID,
                        from: partition.leader,
                        to: to
                    )
                )
            }
        }
        return transfers
    }

    private func successor(of partition: Led) -> NodeID? {
        if partition.eligible.contains(partition.preferred) {
            return partition.preferred == partition.leader ? nil : partition.preferred
        }
        let count = { (id: NodeID) in counts[id] ?? 0 }
        let least = partition.eligible.filter { $0 != partition.leader }
            .min { count($0) < count($1) }
        guard let least else { return nil }
        if !partition.eligible.contains(partition.leader) { return least }
        return count(partition.leader) - count(least) >= 2 ? least : nil
    }
}
