import Bytes
import KafkaProtocol
import Platform
import Synchronization

/// New segments that will replace some of a log's, written next to them under a new generation.
///
/// It is used on the worker that writes the partition's files, one call at a time. The log begins
/// it, and then finishes or cancels it. After an error it can only be cancelled. It has then
/// already removed its files, because if they filled the disk, no checkpoint could be written to
/// retire them.
package final class SegmentRewrite: @unchecked Sendable {
    // Unchecked: except for the atomic flag, the loop touches it only between the worker's calls.

    /// The log was deleted or replaced by a snapshot, and its directory may now belong to another
    /// log.
    package struct Cancelled: Error {}

    /// Bytes written between two checks of the free space.
    private static let checkIntervalBytes = 1 << 20

    /// The segments to replace, oldest first; none if the new ones go before the log's first.
    package let sources: [Segment]
    package let offsets: Range<Offset>
    package let epochs: LeaderEpochs

    private let writer: SegmentWriter
    private let isCancelled = Atomic(false)
    private var kept: [Segment] = []
    /// The first offset that nothing covers yet.
    private var nextOffset: Offset
    /// The source that holds the last batch written.
    private var source = 0
    private var uncheckedBytes = 0
    private(set) var isFinished = false

    init(
        _ sources: [Segment],
        in directory: PartitionDirectory,
        epochs: LeaderEpochs,
        generation: UInt32,
        configuration: LogConfiguration
    ) {
        self.sources = sources
        self.epochs = epochs
        offsets = sources[0].baseOffset..<sources[sources.count - 1].nextOffset
        nextOffset = offsets.lowerBound
        writer = SegmentWriter(
            in: sources[0].files.directory,
            generation: generation,
            configuration: configuration,
            pacer: WritePacer(for: [directory]),
            created: sources[0].created
        )
    }

    /// Segments for offsets below those that the log has on its disk.
    init(of offsets: Range<Offset>, in log: PartitionLog, generation: UInt32, created: ClusterTime)
    {
        sources = []
        epochs = log.epochs
        self.offsets = offsets
        nextOffset = offsets.lowerBound
        writer = SegmentWriter(
            in: log.directory.place.segments(ofSnapshot: log.checkpoint.snapshotIndex),
            generation: generation,
            configuration: log.configuration,
            pacer: WritePacer(for: [log.directory.place]),
            created: created
        )
    }

    /// Appends a checked batch that lies within ``offsets``, after all earlier ones.
    ///
    /// Skipped offsets become a gap; a gap batch counts as skipped, so adjacent gaps merge, unless
    /// it carries a producer's last sequence.
    package func append(_ batch: RecordBatch) throws {
        try perform {
            guard !batch.isGap || batch.hasProducer else { return }
            precondition(batch.nextOffset <= offsets.upperBound, "a batch beyond its rewrite")
            try skip(to: batch.baseOffset)
            try write(batch)
        }
    }

    /// Leaves a source as it is; nothing at or after its base offset may have been appended.
    package func keep(_ source: Segment) throws {
        try perform {
            try skip(to: source.baseOffset)
            try writer.seal()
        }
        kept.append(source)
        nextOffset = source.nextOffset
    }

    /// Covers the remaining offsets by a gap, and makes the new segments durable.
    package func finish() throws {
        try perform {
            try skip(to: offsets.upperBound)
            try writer.seal()
            try writer.finish()
            // Keep space for a checkpoint, without which the sources cannot be removed.
            try writer.requireFreeSpace(0)
        }
        isFinished = true
    }

    private func skip(to offset: Offset) throws(FileError) {
        precondition(offset >= nextOffset, "offset \(offset) is rewritten after \(nextOffset)")
        while nextOffset < offset {
            let end =
                nextOffset + min(offset - nextOffset, RecordBatch.longestGap)
            try write(.gap(nextOffset..<end, leaderEpoch: epochs.epoch(at: end - 1)))
        }
    }

    private func write(_ batch: RecordBatch) throws(FileError) {
        // Retention dates records without a usable timestamp by when their segment was begun.
        while source < sources.count, sources[source].nextOffset <= batch.baseOffset {
            source += 1
            writer.created = sources[source].created
        }
        // Fail before taking the last free space from the write-ahead log and flushes.
        uncheckedBytes += batch.bytes.count
        if uncheckedBytes >= Self.checkIntervalBytes {
            try writer.requireFreeSpace(uncheckedBytes + SegmentWriter.bufferBytes)
            uncheckedBytes = 0
        }
        try writer.append(batch)
        nextOffset = batch.nextOffset
    }

    private func perform(_ step: () throws -> Void) throws {
        if isCancelled.load(ordering: .acquiring) { throw Cancelled() }
        do {
            try step()
        } catch {
            writer.abandon()
            throw error
        }
    }

    // MARK: For the log

    func cancel() { isCancelled.store(true, ordering: .releasing) }

    var replacements: [Segment] {
        (kept + writer.segments).sorted { $0.baseOffset < $1.baseOffset }
    }

    var begunFiles: [SegmentFiles] { writer.begun }
}
