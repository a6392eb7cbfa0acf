import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// Lets a partition's replica store large entries directly in the segments.
///
/// It translates between Raft entries and batches; ``DirectWriter`` decides when they are written.
final class PartitionEntryStore: EntryStore, @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    enum State: Equatable {
        case idle
        case queued(since: MonotonicTime)
        case writing
    }

    /// An entry whose payload is a record batch.
    struct BatchEntry: Sendable {
        let index: LogIndex
        let term: Term
        let batch: RecordBatch
    }

    let partition: Partition
    let leastEntryBytes: Int
    var state = State.idle { didSet { partition.loop.preconditionInEventLoop() } }
    /// When its last direct write began.
    var lastWrite: MonotonicTime?
    /// The time since which the partition has had bytes beyond the checkpoint without a flush;
    /// `nil` if it has none.
    var heldSince: MonotonicTime?
    private unowned let writer: DirectWriter

    init(_ partition: Partition, writer: DirectWriter, leastEntryBytes: Int) {
        self.partition = partition
        self.writer = writer
        self.leastEntryBytes = leastEntryBytes
    }

    func takes(_ offer: EntryOffer) -> Bool { writer.enqueue(self, offer) }

    var candidate: WriteRoundPolicy.Candidate {
        WriteRoundPolicy.Candidate(
            waitingBytes: partition.replica.writer.waitingEntries?.bytes ?? 0,
            olderBytes: partition.log.unwrittenBytes
        )
    }

    /// The batches that are not applied yet, from `last` down to the first that is not in memory.
    func unappliedBatches(downFrom last: LogIndex) -> some Sequence<BatchEntry> {
        let (storage, applied) = (partition.replica.walStorage, partition.log.appliedRaftIndex)
        return sequence(state: last) { (index: inout LogIndex) -> BatchEntry? in
            while index.rawValue > applied, let entry = storage?.loadedEntry(at: index) {
                index = index - 1
                let payload = ByteSlice(entry.payload)
                guard entry.kind == .normal, payload.isRecordBatchEntry else { continue }
                return RecordBatch(entry: payload).map {
                    BatchEntry(index: entry.index, term: entry.term, batch: $0)
                }
            }
            return nil
        }
    }

    /// The entries of a range that get a reference in the WAL, oldest first.
    ///
    /// A batch is recognized in its segment by its leader epoch, so that must be the entry's term.
    func largeEntries(in range: ClosedRange<LogIndex>) -> [BatchEntry] {
        unappliedBatches(downFrom: range.upperBound)
            .prefix { $0.index >= range.lowerBound }
            .filter {
                $0.batch.bytes.count >= leastEntryBytes
                    && $0.batch.partitionLeaderEpoch == LeaderEpoch($0.term)
            }
            .reversed()
    }
}

extension LeaderEpoch {
    /// A partition's leader epoch is its Raft term.
    package init(_ term: Term) { self.init(Int32(truncatingIfNeeded: term.rawValue)) }

    package var term: Term { Term(UInt64(rawValue)) }
}

extension ByteSlice {
    /// Whether a partition's entry is a batch, not a command; see ``PartitionStateMachine``.
    package var isRecordBatchEntry: Bool { !isEmpty && self[0] == 0 }
}

extension RecordBatch {
    /// `nil` unless the payload is exactly one batch.
    package init?(entry payload: ByteSlice) {
        guard let batch = try? RecordBatch.framed(payload), batch.bytes.count == payload.count
        else { return nil }
        self = batch
    }
}
