import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import WriteAheadLog

/// A read of one segment for a fetch; it runs on a worker while the loop starts the next.
final class SegmentFetch: @unchecked Sendable {
    // Unchecked: the worker only reads `cold` and sets `found`, before it fires `done`.
    typealias Found = Result<ReadBatches, any Error>

    /// The worker has other jobs too.
    private static let longestPause = Nanoseconds.milliseconds(20)

    let cold: ColdRead
    /// The position at which the read begins.
    let cursor: ReadCursor
    /// The aborted transactions when the read began; compaction or retention may remove entries
    /// meanwhile.
    let aborted: AbortedIndex?
    /// Charged in advance; otherwise all reads that wait for the disk would count on the same free
    /// memory.
    let chargedBytes: Int
    private let done = Signal()
    private var found: Found?

    init(_ cold: ColdRead, at cursor: ReadCursor, of partition: Partition, for item: ReadItem) {
        self.cold = cold
        self.cursor = cursor
        aborted = item.isReadCommitted ? partition.log.producers.transactions.aborted : nil
        if case .overlapping(let bytes) = item.mode {
            chargedBytes = bytes
        } else {
            chargedBytes = max(ConnectionLimits.socketQueueBytes, cold.expectedBytes)
        }
    }

    /// The worker then pauses for as long as the read has delayed the WAL's commits.
    func start(on worker: Worker, beside wal: GroupCommitWAL, clock: any Clock) {
        worker.execute { [self] in
            let step = BackgroundStep(beside: wal, clock: clock)
            found = Result { try cold.perform() }
            done.fire()
            worker.pause(for: min(step.commitDelay, Self.longestPause).rawValue)
        }
    }

    func result() async -> Found {
        await done.wait()
        guard let found = found.take() else { preconditionFailure("a read was awaited twice") }
        return found
    }
}
