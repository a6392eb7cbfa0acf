import ClusterMetadata
import KafkaProtocol
import Platform

/// The state of one partition of an internal topic, and the decisions on it.
///
/// A shard has no clock, I/O or threads: requests, times and the outcome of writes go in, and
/// ``CoordinatorEffects`` come out. Every replica replays the log; only the leader's shard is
/// given anything else.
package protocol CoordinatorShard: AnyObject {
    associatedtype Reply: Sendable
    /// Work that the shard needs done outside, such as writing transaction markers.
    associatedtype Action: Sendable
    typealias Effects = CoordinatorEffects<Reply, Action>

    /// Applies a committed record; `isLoading` unless this node leads.
    ///
    /// A new shard replays the segments on a worker thread, so this must not use an event loop.
    func replay(_ record: CoordinatorRecord, from origin: RecordOrigin, isLoading: Bool)

    /// Ends the transaction whose records were replayed with that producer id.
    func replay(_ marker: TransactionMarker)

    /// This node leads in that Raft term, and has replayed all that earlier leaders committed.
    func lead(epoch: LeaderEpoch, now: Uptime) -> Effects

    /// This node has lost leadership: fails every waiting request, and keeps only the committed
    /// state.
    func unload() -> Effects

    /// A write is committed and replayed (`.none`), or failed with a produce's error code.
    func appendFinished(_ id: UInt64, _ code: ErrorCode, now: Uptime) -> Effects

    /// When to call ``expire(now:)``; `.max` for never.
    var nextDeadline: Uptime { get }

    func expire(now: Uptime) -> Effects

    /// Removes what has outlived its retention; called periodically while the clock is plausible.
    func removeExpired(image: MetadataImage, now: Uptime) -> Effects

    /// How many records a snapshot of the state takes; O(1), and changed only by replay.
    var recordCount: Int { get }

    /// Records that this release cannot read; the log is not truncated while it has any.
    var unknownRecords: Int { get }

    /// The names of the groups or transactional ids, sorted.
    var snapshotKeys: [String] { get }

    /// The committed state of one key, in as few records as possible.
    func records(of key: String) -> [CoordinatorRecord]
}

/// Where a replayed record lies in the log.
package struct RecordOrigin: Sendable, Equatable {
    package let offset: Offset
    /// Set if the record counts only once a commit marker of this producer follows.
    package let transaction: ProducerIdentity?

    package init(offset: Offset, transaction: ProducerIdentity? = nil) {
        self.offset = offset
        self.transaction = transaction
    }
}
