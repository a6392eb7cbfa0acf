import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft

/// The parameters for starting a partition's replica.
package struct PartitionStart: Sendable {
    let id: TopicPartition
    /// See ``Partition/directory``.
    package var directory: TopicPartition
    let topicID: KafkaUUID
    let groupID: UInt64
    let configuration: EffectiveTopicConfiguration
    /// How the replica starts if the node has no stored state for it.
    let beginning: PartitionBeginning
    /// An initial voter starts above this term.
    ///
    /// It may have voted in the term on a lost disk, or clients may know the term from an earlier
    /// topic of the same name.
    package var votedUpTo = Term.zero
    /// The highest leader epoch that an earlier topic of the same name can have had.
    package var epochFloor: LeaderEpoch = 0
    /// The group's state as recovered from the WAL.
    var recovered: RecoveredGroup?
    /// Set if the data directory is an old copy.
    package var abstention: RollbackAbstention?
    /// The topics whose deletion is committed; only their directories may be deleted to make way
    /// for this partition.
    var deletedTopics: [KafkaUUID] = []
    /// A volume that was synced after the last change of the partition's directory.
    package var syncedVolume: (any Volume)?
    /// For an internal topic: loaded from the segments before the replica campaigns.
    package var state: (any ReplicatedState)?

    package init(
        id: TopicPartition,
        topicID: KafkaUUID,
        groupID: UInt64,
        configuration: EffectiveTopicConfiguration,
        beginning: PartitionBeginning,
        votedUpTo: Term = Term.zero,
        recovered: RecoveredGroup? = nil,
        abstention: RollbackAbstention? = nil,
        deletedTopics: [KafkaUUID] = [],
        state: (any ReplicatedState)? = nil
    ) {
        self.id = id
        directory = id
        self.topicID = topicID
        self.groupID = groupID
        self.configuration = configuration
        self.beginning = beginning
        self.votedUpTo = votedUpTo
        self.recovered = recovered
        self.abstention = abstention
        self.deletedTopics = deletedTopics
        self.state = state
    }
}

/// A partition's files are damaged or missing, and no other replica can refill it.
package struct PartitionStartError: Error, CustomStringConvertible {
    let partition: TopicPartition
    let finding: String
    let isStandalone: Bool

    package var description: String {
        let remedy =
            if isStandalone {
                "stop the node and run `chronik-server repair`, which shows what would be lost"
            } else if partition == MetadataPartition.id {
                "run `chronik-server inspect`, which names the next step"
            } else {
                "delete the topic and create it again"
            }
        return "\(partition) cannot be opened: \(finding). Its files are unchanged, and no other"
            + " replica has them. Undo the change to the files, or \(remedy)"
    }
}
