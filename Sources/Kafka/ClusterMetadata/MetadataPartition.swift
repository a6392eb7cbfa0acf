import KafkaProtocol
import KafkaWire
import Platform

/// The brokers that replicate a partition, and those that are being added or removed.
///
/// A move is a Raft membership change: a new broker starts as a learner and becomes a voter through
/// a joint change. Only then are the old replicas removed.
package struct ReplicaAssignment: Sendable, Equatable {
    /// All replicas: the target in its order, then those being removed.
    ///
    /// The first is the preferred leader, unless the topic has a ``PreferredRack``.
    package var replicas: [NodeID]
    /// The replicas of the target that are not voters yet.
    package var adding: [NodeID] = []
    /// The replicas that are being removed.
    package var removing: [NodeID] = []
    /// Voters whose disk was lost; they must leave the group before they rejoin it.
    package var renewing: [NodeID] = []
    /// Renewed replicas that have left the group and must be added again.
    package var rejoining: [NodeID] = []
    /// The replicas before the reassignment under way; empty when there is none.
    package var original: [NodeID] = []
    /// Increases with every change, so that a leader's report on an earlier assignment is
    /// recognized.
    package var revision: Int32 = 0
    /// The group's commit index when its leader last reported a removal; all entries that removed
    /// replicas may have acknowledged are before it.
    package var settledIndex: UInt64 = 0
    /// Needs ``FeatureLevel/level3``.
    package var election: SurvivorElection?

    package init(
        replicas: [NodeID],
        adding: [NodeID] = [],
        removing: [NodeID] = [],
        renewing: [NodeID] = [],
        rejoining: [NodeID] = [],
        original: [NodeID] = [],
        revision: Int32 = 0,
        settledIndex: UInt64 = 0
    ) {
        self.replicas = replicas
        self.adding = adding
        self.removing = removing
        self.renewing = renewing
        self.rejoining = rejoining
        self.original = original
        self.revision = revision
        self.settledIndex = settledIndex
    }

    /// The replicas once every move is done.
    package var target: [NodeID] {
        removing.isEmpty ? replicas : replicas.filter { !removing.contains($0) }
    }

    /// The nodes that lose a replica to the reassignment under way; a former target had none.
    package var sources: [NodeID] { removing.filter(original.contains) }

    /// Whether a reassignment is in progress.
    package var isReassigning: Bool { !adding.isEmpty || !removing.isEmpty }

    /// Whether the group's members have to change.
    package var isMoving: Bool {
        isReassigning || !renewing.isEmpty || !rejoining.isEmpty || election?.isPending == true
    }

    /// Whether a broker may still have a copy that a ``SurvivorElection`` left out.
    package func isStale(on broker: NodeID) -> Bool { election?.stale.contains(broker) == true }

    /// Whether a broker should have the partition's files.
    package func isHosted(on broker: NodeID) -> Bool {
        replicas.contains(broker) && !renewing.contains(broker) && !isStale(on: broker)
    }
}

/// A partition's leadership, as its leader last reported it.
///
/// Raft elects the leader; this is a copy for nodes outside the group. Terms only increase.
package struct PartitionLeadership: Sendable, Equatable {
    package var leader: NodeID
    /// The leader's Raft term.
    package var epoch: LeaderEpoch
    /// The replicas that were recently caught up with the leader, including the leader.
    ///
    /// The list is only for Kafka's clients. Acknowledgements depend on a majority of the voters,
    /// not on this list.
    package var inSync: [NodeID]

    package init(leader: NodeID, epoch: LeaderEpoch, inSync: [NodeID]) {
        self.leader = leader
        self.epoch = epoch
        self.inSync = inSync
    }

    /// The value before any leader has reported.
    package static let unknown = PartitionLeadership(leader: -1, epoch: -1, inSync: [])
}

extension MetadataImage {
    package struct Partition: Sendable, Equatable {
        package let index: Int32
        /// The Raft group that replicates the partition; an id is never reused.
        package let groupID: UInt64
        /// The members the group began with.
        package let firstReplicas: [NodeID]
        /// The first members that never left; only they may start as voters with an empty log,
        /// since they have not voted before.
        package private(set) var initialVoters: [NodeID]
        package internal(set) var assignment: ReplicaAssignment {
            didSet {
                let asked = assignment
                initialVoters.removeAll {
                    !asked.replicas.contains($0) || asked.adding.contains($0)
                        || asked.renewing.contains($0) || asked.rejoining.contains($0)
                }
            }
        }
        package internal(set) var leadership = PartitionLeadership.unknown

        package init(index: Int32, groupID: UInt64, replicas: [NodeID]) {
            self.index = index
            self.groupID = groupID
            firstReplicas = replicas
            initialVoters = replicas
            assignment = ReplicaAssignment(replicas: replicas)
        }

        init(
            index: Int32,
            groupID: UInt64,
            firstReplicas: [NodeID],
            initialVoters: [NodeID],
            assignment: ReplicaAssignment,
            leadership: PartitionLeadership
        ) {
            self.index = index
            self.groupID = groupID
            self.firstReplicas = firstReplicas
            self.initialVoters = initialVoters
            self.assignment = assignment
            self.leadership = leadership
        }

        package var replicas: [NodeID] { assignment.replicas }

        /// How a broker without files of this partition starts its replica.
        package enum Beginning: Sendable, Equatable {
            /// As one of the group's first voters.
            case initialVoter(voters: [NodeID])
            /// Without a vote, until the group's leader has added it.
            ///
            /// The broker's earlier votes and acknowledgements, on this disk or another, were for
            /// no later term and no later index: a leader of that term or an earlier one has
            /// reported its removal.
            case addedReplica(after: LeaderEpoch, index: UInt64)
        }

        /// `nil` if the broker must not start a replica: it has none, or its lost one still counts
        /// as a voter.
        package func beginning(on broker: NodeID) -> Beginning? {
            guard assignment.isHosted(on: broker) else { return nil }
            return initialVoters.contains(broker)
                ? .initialVoter(voters: firstReplicas)
                : .addedReplica(after: max(0, leadership.epoch), index: assignment.settledIndex)
        }
    }

    /// The topic and partition that a Raft group replicates.
    package struct PartitionKey: Sendable, Hashable {
        package let topicID: KafkaUUID
        package let topic: String
        package let index: Int32
    }
}

extension PartitionLeadership {
    /// Terms only rise, and a term has one leader.
    func supersedes(_ old: PartitionLeadership) -> Bool {
        epoch > old.epoch || (epoch == old.epoch && leader == old.leader && inSync != old.inSync)
    }
}

extension MetadataImage.Partition {
    mutating func assign(_ new: ReplicaAssignment) {
        assignment = new
        leadership.inSync.removeAll { !new.replicas.contains($0) }
    }
}
