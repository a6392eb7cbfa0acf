import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// Limits, in time and in offsets, the records that one replica has acknowledged without a sync.
///
/// Confined to the partition's loop.
final class CachedPartition: EntryCachePolicy {
    /// The limit on cached offsets beyond the segments; a loss skips this many, so no offset is
    /// reused.
    ///
    /// A release that lowered it would skip too few after an earlier release's crash.
    static let maxOffsets: Int64 = 1_000_000

    /// Cached entries of this age are flushed; at twice the age they are written to the WAL.
    private static let flushAge = (2 * TopicWriteCaching.syncMilliseconds / 5).inNanoseconds
    /// Fewer bytes cost less in the WAL's shared sync than in a flush of their own.
    private static let leastFlushBytes = 64 << 10
    /// A start writes a replica's cached entries to the WAL in one batch, whose size is limited.
    private static let maxBytes = 512 << 20

    /// The entries through `index` were cached at `time` or later.
    private struct Sample {
        let index: UInt64
        let time: MonotonicTime
    }

    let partition: Partition
    private unowned let owner: ShardCaching
    private var samples = Queue<Sample>()
    private var sampledIndex: UInt64 = 0
    private var flushRequestedThrough: UInt64 = 0
    /// When the entries that no sample covers began to arrive; `nil` while the replica is not marked.
    private var unsampledSince: MonotonicTime?

    init(_ partition: Partition, owner: ShardCaching) {
        self.partition = partition
        self.owner = owner
    }

    func mayCache(_ entry: RaftEntry) -> Bool {
        let payload = ByteSlice(entry.payload)
        guard payload.isRecordBatchEntry, let batch = RecordBatch(entry: payload),
            !mustBeSynced(batch), !partition.log.hasFailedWrite
        else { return false }
        let unflushed = batch.nextOffset - partition.log.flushedOffset
        if unflushed > Self.maxOffsets / 2 { owner.requestFlush(partition) }
        guard unflushed <= Self.maxOffsets, partition.log.unflushedBytes < Self.maxBytes else {
            return false
        }
        if unsampledSince == nil { unsampledSince = owner.startTiming(self) }
        return true
    }

    var flushedIndex: LogIndex { LogIndex(partition.log.flushedRaftIndex) }

    func makeEntriesDurable() {
        if partition.log.unflushedBytes < Self.leastFlushBytes {
            partition.replica.syncCachedEntries()
        } else {
            owner.requestFlush(partition)
        }
    }

    /// A transaction's commit is synced at its coordinator, so its records must be synced too.
    ///
    /// The same holds for the settling of a job and its dead letter.
    private func mustBeSynced(_ batch: RecordBatch) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .transactionCached { return batch.isGap }
        #endif
        return batch.isTransactional || batch.isControl || batch.isGap || batch.holdsDeadLetters
    }

    /// Makes old entries durable; returns false once nothing is cached and the mark is cleared.
    func syncOldEntries(now: MonotonicTime) -> Bool {
        let (log, replica) = (partition.log, partition.replica)
        let last = replica.lastIndex.rawValue
        let isIdle = last == sampledIndex
        if !isIdle { samples.append(Sample(index: last, time: unsampledSince ?? now)) }
        (sampledIndex, unsampledSince) = (last, now)
        let firstCached = max(replica.firstCachedIndex?.rawValue ?? .max, log.flushedRaftIndex + 1)
        while let oldest = samples.first, oldest.index < firstCached { samples.popFirst() }
        guard let oldest = samples.first else {
            guard isIdle else { return true }
            replica.clearCacheMark()
            unsampledSince = nil
            return false
        }
        guard now - oldest.time >= Self.flushAge else { return true }
        let isFlushing = oldest.index <= flushRequestedThrough
        if now - oldest.time >= 2 * Self.flushAge
            || !isFlushing && log.unflushedBytes < Self.leastFlushBytes
        {
            replica.syncCachedEntries()
        } else if !isFlushing {
            flushRequestedThrough = last
            owner.requestFlush(partition)
        }
        return true
    }
}
