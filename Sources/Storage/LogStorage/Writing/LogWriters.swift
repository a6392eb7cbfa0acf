import KafkaProtocol
import Platform

/// Tracks the flush and the direct write that are writing a log's files.
///
/// A flush that only adopts touches no file that a direct write does, so the two may overlap. Any
/// other flush runs alone.
struct LogWriters {
    enum Flush { case idle, adopting, exclusive }

    private(set) var flush = Flush.idle
    private(set) var isWritingDirectly = false
    /// True from a failure until an exclusive flush succeeds, which rewrites the data that a failed
    /// sync may have lost.
    private(set) var hasFailed = false
    private(set) var end: SegmentWriter.SegmentEnd?
    /// When a direct write last found ample free space.
    private(set) var ampleSpaceAt: ClusterTime?

    var isIdle: Bool { flush == .idle && !isWritingDirectly }

    var admitsDirectWrite: Bool { !isWritingDirectly && !hasFailed && flush != .exclusive }

    mutating func begin(_ kind: Flush) {
        if isWritingDirectly { CoverageMark.adoptedBesideWrite.hit() }
        flush = kind
    }

    mutating func beginDirectWrite() {
        if flush == .adopting { CoverageMark.adoptedBesideWrite.hit() }
        isWritingDirectly = true
    }

    mutating func finish(_ result: FlushResult) {
        precondition(flush != .idle, "a flush ends that has not begun")
        if flush == .exclusive { (hasFailed, end) = (false, result.written?.end) }
        if result.error != nil { fail() }
        for files in result.written?.begun ?? [] where files.hasReusedSize {
            CoverageMark.segmentFileReused.hit()
        }
        flush = .idle
    }

    mutating func finish(_ result: DirectWriteResult) {
        precondition(isWritingDirectly, "a direct write ends that has not begun")
        (isWritingDirectly, end, ampleSpaceAt) = (false, result.end, result.ampleSpaceAt)
        if case .file = result.error { fail() }
        for batch in result.written where batch.baseOffset == batch.segment.baseOffset {
            if batch.segment.files.hasReusedSize { CoverageMark.segmentFileReused.hit() }
        }
    }

    private mutating func fail() { (hasFailed, end, ampleSpaceAt) = (true, nil, nil) }
}

extension PartitionLog {
    /// Whether a flush or a direct write is under way.
    var isFlushing: Bool { !writers.isIdle }

    package var isWritingDirectly: Bool { writers.isWritingDirectly }

    /// Whether a flush is in progress that overlaps with direct writes.
    package var isAdopting: Bool { writers.flush == .adopting }

    /// Whether a new segment could need the name of a file that is yet to be removed.
    var hasRetiredNameAhead: Bool { manifest.retired.contains { $0.baseOffset >= flushedOffset } }

    /// Whether a write has failed, so that ``flushedOffset`` may lie beyond what a restart would
    /// find.
    package var hasFailedWrite: Bool { writers.hasFailed }

    /// Whether a flush that began now would only adopt.
    package var canFlushBesideWrites: Bool {
        guard writers.flush == .idle, !writers.hasFailed, !hasRetiredNameAhead else { return false }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .flushOverlapsWrite { return true }
        #endif
        return hasWrittenAhead && writtenAhead.holdsAll(of: tail.unflushed, term: appliedTerm)
    }
}
