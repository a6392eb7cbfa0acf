import Coordinators
import KafkaProtocol
import Platform
import ShareDelivery

/// An offset in the partition that a Raft group holds.
struct OffsetReference: Sendable, Hashable {
    let raftGroupID: UInt64
    let offset: Offset
}

/// The records of a partition from some offset on, as its leader sees them.
struct Backlog: Sendable, Equatable {
    var endOffset: Offset
    /// The age of the first record, 0 if there is none; `nil` if it could not be read in time.
    var milliseconds: Milliseconds?
    /// The offset that was asked for, or the log's start if that is later; 0 from other nodes below
    /// feature level 3.
    var firstOffset: Offset = 0
    /// Whether only transaction markers, aborted records and gaps are left.
    var isExhausted = false
}

/// A group's summary and offsets, as its coordinator has them.
struct GroupOffsets: Sendable, Equatable {
    var summary: GroupSummary
    /// The group's commits in the partitions that exist, sorted by topic and partition.
    ///
    /// A share group has offset 0 in each of its partitions, because only their leaders know its
    /// progress.
    var offsets: [OffsetReference]
}

/// How far a group is behind in one partition.
struct PartitionLag: Sendable, Equatable {
    let id: TopicPartition
    /// For a share group, its start offset; -1 if that is unknown.
    let committedOffset: Offset
    /// `nil` if the partition has no leader, or the leader did not respond in time.
    let backlog: Backlog?
    /// In place of ``backlog``, for a share group.
    var share: ShareBacklog?
    /// The jobs that a share group's workers hold; `nil` if the leader has not reported them.
    var lockedJobs: Int64? = 0

    var endOffset: Offset? { backlog?.endOffset }
    /// The number of offsets in the log from the commit on, whatever they hold.
    var offsets: Int64? {
        share?.summary.lag
            ?? backlog.map { max(0, $0.endOffset - max(committedOffset, $0.firstOffset)) }
    }
    /// Like ``offsets``, but 0 if none of them holds a record that a consumer would get.
    var records: Int64? { backlog?.isExhausted == true ? 0 : offsets }
    /// The age of the oldest record that the group has not committed.
    var seconds: Double? {
        (share?.milliseconds ?? backlog?.milliseconds)?.fractionalSeconds
    }
}

/// A group with its lag in each partition that it has committed an offset for.
struct GroupLag: Sendable, Equatable {
    let summary: GroupSummary
    /// Sorted by topic and partition.
    let partitions: [PartitionLag]
}

extension Sequence<PartitionLag> {
    /// `nil` if the lag of any partition is unknown.
    var totalRecords: Int64? { total(of: \.records) }

    func total(of figure: (PartitionLag) -> Int64?) -> Int64? {
        reduce(0) { total, lag in total.flatMap { total in figure(lag).map { total &+ $0 } } }
    }

    /// `nil` if the lag of any partition is unknown.
    var maxSeconds: Double? {
        reduce(0) { most, lag in most.flatMap { most in lag.seconds.map { Swift.max(most, $0) } } }
    }
}
