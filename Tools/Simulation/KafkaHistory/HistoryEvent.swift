import Bytes
import KafkaProtocol

/// A client's request or response, an action on the cluster, or the content of a node.
///
/// The names are those of `docs/internals/history-format.md`.
package struct HistoryEvent: Sendable {
    /// The start of an operation, or its outcome.
    package enum Phase: String, Sendable {
        case invoke, ok, fail, unknown
    }

    package enum Acks: String, Sendable {
        case all
        case leader = "1"
        case none = "0"
    }

    /// One record as a consumer or a replica has it.
    package struct Entry: Sendable, Equatable {
        package let offset: Int64
        package let key: String?
        package let value: String?

        package init(offset: Int64, key: String?, value: String?) {
            self.offset = offset
            self.key = key
            self.value = value
        }
    }

    /// How long a compacted topic must keep records, in milliseconds of the history's clock.
    package struct CompactionDelays: Sendable, Equatable {
        package let minLag: Int64
        package let deleteRetention: Int64

        package init(minLag: Int64, deleteRetention: Int64) {
            self.minLag = minLag
            self.deleteRetention = deleteRetention
        }
    }

    package enum What: Sendable {
        case producer(process: String, acks: Acks, isIdempotent: Bool, isOrdered: Bool)
        case sends(
            process: String,
            id: Int,
            topic: String,
            partition: Int32?,
            key: String?,
            value: String?
        )
        case sent(Phase, process: String, id: Int, partition: Int32, offset: Int64)
        case durable(process: String, id: Int, nodes: Int, replicas: Int)
        case assign(process: String, TopicPartition, offset: Int64)
        case poll(process: String, TopicPartition, [Entry])
        case finished(process: String, TopicPartition)
        case watermark(
            process: String,
            node: Int32,
            incarnation: Int,
            TopicPartition,
            low: Int64?,
            high: Int64?
        )
        case leader(node: Int32, TopicPartition, epoch: Int32)
        case createTopic(Phase, topic: String, partitions: Int)
        case deleteTopic(String)
        case compacted(topic: String, CompactionDelays)
        /// The replicas that follow have had the time to clean everything below this offset.
        case cleaned(TopicPartition, offset: Int64)
        /// The partition skips these offsets, and may have lost what was acknowledged from `since` on.
        case cacheLoss(TopicPartition, offsets: Range<Int64>, since: Int64)
        case topics([(name: String, partitions: Int)])
        case commit(Phase, process: String, group: String, TopicPartition, offset: Int64)
        case committed(process: String, group: String, TopicPartition, offset: Int64)
        case asksCommitted(process: String, group: String)
        case transaction(TransactionEvent)
        case fault(String)
        case replica(node: Int32, TopicPartition, low: Int64, high: Int64, batches: [ByteSlice])
    }

    /// Nanoseconds of a clock that never goes back.
    package let time: Int64
    package let what: What

    package init(time: Int64, _ what: What) {
        self.time = time
        self.what = what
    }
}

/// A rule that a history violates.
package struct HistoryViolation: Sendable, Hashable, CustomStringConvertible {
    package enum Rule: String, Sendable, CaseIterable {
        case acknowledgedRecordLost = "acknowledged record lost"
        case acknowledgedBeforeDurable = "acknowledged before it was durable"
        case duplicate
        case reordering
        case phantomRecord = "phantom record"
        case inconsistentOffset = "inconsistent offset"
        case sendOutOfOrder = "send out of order"
        case gapInOffsets = "gap in offsets"
        case replicasDiffer = "replicas differ"
        case epochGoingBack = "epoch going back"
        case damagedBatch = "damaged batch"
        case pollOutOfOrder = "poll out of order"
        case readRecordLost = "read record lost"
        case unseenRecords = "unseen records"
        case watermarkGoingBack = "watermark going back"
        case twoLeaders = "two leaders"
        case topicLost = "topic lost"
        case committedOffsetLost = "committed offset lost"
        case compactedEarly = "compacted too early"
        case deletedKeyReturned = "deleted key returned"
        case notCompacted = "not compacted"
        case abortedRead = "aborted read"
        case tornTransaction = "torn transaction"
        case committedTransactionLost = "committed transaction lost"
        case inputProcessedTwice = "input processed twice"
        case offsetsNotAtomic = "offsets not atomic"
        case zombieNotFenced = "zombie not fenced"
        case hangingTransaction = "hanging transaction"
        case malformedHistory = "malformed history"
        /// Only in simulations: the cluster did not recover after the faults.
        case notConverged = "not converged"
        /// Only in simulations: a client got a response that it should not get.
        case wrongResponse = "wrong answer"
        /// Only in simulations: two members of a group owned a partition at once.
        case twoOwners = "two owners"
        /// Only in simulations: the bucket lacks an object that is needed.
        case objectLost = "object lost"
        /// Only in simulations: the bucket keeps an object that nothing names.
        case objectLeaked = "object leaked"
        /// Only in simulations: a file or an object holds a record after its purge.
        case purgedRecordKept = "purged record kept"
        /// Only in simulations: a remedy for a full disk freed nothing.
        case spaceNotFreed = "space not freed"
        /// Only in simulations: a cluster changed a prefix that it does not own.
        case notOwner = "not the owner"
        /// Only in simulations: a client was served without being authorized.
        case unauthorized = "unauthorized access"
        /// Only in simulations: a node or a recovery point has outdated users, ACLs or quotas.
        case securityChangeLost = "security change lost"
        /// Only in simulations: an id, or a subject's version, named two schemas.
        case twoSchemas = "two schemas"
        /// Only in simulations: a registry lacks a registration or a deletion.
        case schemaChangeLost = "schema change lost"
        // The rules of a ``ShareHistory``.
        case settledRecordDelivered = "settled record delivered"
        case recordNotSettled = "record not settled"
        case wrongDeadLetter = "wrong dead letter"
        case twoLocks = "two locks"
        case wrongDeliveryCount = "wrong delivery count"
        case keyOrder = "key out of order"
        case deliveredEarly = "delivered early"
        case expiredEarly = "expired early"
        case waitTooLong = "wait too long"
        case lastAttemptShared = "last attempt not alone"
        case deadLetterCircle = "dead letters in a circle"
        // The rules of a link.
        case mirrorDiffers = "mirror differs"
        case wrongPromotion = "wrong promotion"
        case wrongPosition = "wrong position"
        case differenceNotReported = "difference not reported"
        case inputSkipped = "input skipped"
        // The rules of a swarm run.
        case guaranteeBroken = "guarantee broken"
        case replicaIncomplete = "replica incomplete"
        case unsafeMove = "unsafe move"
        case unboundedGrowth = "unbounded growth"
        case recordInClear = "record in the clear"
        case storeDisturbed = "disturbed by the store"
        case needlessTraffic = "needless traffic"
        case tableDiffers = "table differs"
    }

    package let rule: Rule
    package let what: String

    package init(_ rule: Rule, _ what: String) {
        self.rule = rule
        self.what = what
    }

    package var description: String { "\(rule.rawValue): \(what)" }
}
