import ClusterMetadata
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Raft

/// The features that higher layers attach to one shard, before its first partition starts.
///
/// The shard keeps its features alive, so they must refer to it weakly.
package final class PartitionFeatures {
    /// In the order in which they are notified.
    private(set) var observers: [any PartitionObserver] = []
    private(set) var commitObservers: [any CommitObserver] = []
    /// The registered kinds of state; a replica stops at an entry that none of them accepts.
    package var states: [any PartitionState.Type] = []
    /// At most one gate may have work after an election.
    package var leadershipGates: [any LeadershipGate] = []
    package var readGate: (any CompactedReadGate)?
    package var recordHolds: [any RecordHold] = []
    /// Without one, no transaction can begin.
    package var transactionVerifier: (any TransactionVerifying)?
    package var schemaValidator: (any SchemaValidating)?
    /// `nil` without `object.store.url`.
    package var remoteStorage: (any RemoteStorage)?

    package func add(_ observer: any PartitionObserver) {
        observers.append(observer)
        if let observer = observer as? any CommitObserver { commitObservers.append(observer) }
    }
}

/// A feature that commits entries between a replica's election and its first request.
package protocol LeadershipGate: AnyObject, Sendable {
    /// If true, the gate calls ``Partition/serve(in:)`` later.
    func defersServing(_ partition: Partition, in term: Term, on loop: EventLoop) -> Bool
}

/// Decides before each read whether a log that is or was compacted may be served.
package protocol CompactedReadGate: AnyObject, Sendable {
    func mayServe(_ partition: Partition, from offset: Offset) async -> Bool
}

/// Asks a transaction's coordinator whether partitions belong to it.
package protocol TransactionVerifying: AnyObject, Sendable {
    /// Returns one error code per partition.
    func verify(_ request: VerificationRequest, on loop: EventLoop) async -> [ErrorCode]
}

/// The part of tiered storage that produces and fetches use; called on the shard's loop.
package protocol RemoteStorage: AnyObject, Sendable {
    var bucket: Bucket { get }
    var reader: RemoteReader { get }
    /// The error with which uploading partitions refuse records; `nil` while they accept them.
    var appendRefusal: AppendError? { get }

    /// Changes `log` into the configuration of a log that uploads.
    func configure(_ log: inout LogConfiguration, for tiering: TopicTiering)
    func objectMayBeLost(_ object: ObjectName)
}
