import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Raft

/// What is needed to start a partition.
struct PartitionStart: Sendable {
    let id: TopicPartition
    let topicID: KafkaUUID
    let groupID: UInt64
    let configuration: EffectiveTopicConfiguration
    /// How the replica begins where nothing is remembered of it.
    let beginning: PartitionBeginning
    /// A founder may have voted up to this term, on a disk that is gone.
    var votedUpTo = Term.zero
    /// What the WAL remembered of the group.
    var recovered: RecoveredGroup?
    /// Called on the shard's loop before the replica campaigns, with what the segments hold; sets the
    /// partition's observer.
    var prepare: (@Sendable (Partition, [RecordBatch]) -> Void)?
}

/// Why a partition could not be started.
enum StartProblem: Error, CustomStringConvertible {
    case missingEntries(TopicPartition, found: String, hasOthers: Bool)

    var description: String {
        switch self {
        case .missingEntries(let id, let found, let hasOthers):
            "\(id) lacks entries between its segments and the write-ahead log: its directory is"
                + " gone or incomplete (\(found)); "
                + (hasOthers
                    ? "stop the node and delete the partition's directory, and it is fetched from"
                        + " another replica"
                    : "no other replica has them: restore the directory from a backup, or delete"
                        + " the topic")
        }
    }
}
