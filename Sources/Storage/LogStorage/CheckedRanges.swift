import Bytes
import KafkaProtocol
import Platform
import Synchronization

/// The ranges of segment files that a node's reads have checked in the last few seconds, so that
/// consumers of the same batches share one check; used from any thread.
///
/// A check counts only for the same version of the file, and only while the range is in the page
/// cache (docs/decisions/0101-cold-reads-share-the-page-cache.md).
package final class CheckedRanges: Sendable {
    /// Adjacent batches, none of which is a gap.
    struct Run {
        var bytes: Range<Int>
        var offsets: Range<Offset>
        /// See ``RecordBatch/thinnedBytes``; of the last batch.
        var thinnedTailBytes: Int
    }

    private struct Key: Hashable {
        let file: FileVersion
        let position: Int
    }

    private struct State {
        var newer: [Key: Run] = [:]
        var older: [Key: Run] = [:]
        var agedAt = MonotonicTime(Int64.min / 2)

        mutating func age(at now: MonotonicTime) {
            guard now - agedAt >= CheckedRanges.period || newer.count >= CheckedRanges.mostRuns
            else { return }
            older = now - agedAt < 2 * CheckedRanges.period ? newer : [:]
            (newer, agedAt) = ([:], now)
        }
    }

    /// A run ends with the batch that crosses a multiple of this position, so that reads with
    /// different bounds find each other's runs.
    static let runBytes = 128 << 10
    /// A check is remembered for one to three times as long.
    package static let period = Nanoseconds.seconds(1)
    private static let mostRuns = 16_384

    private let clock: any Clock
    private let state = Mutex(State())
    /// The bytes that were served on the strength of an earlier read's check.
    let sharedBytes: Counter

    package init(clock: any Clock, metrics: MetricsRegistry = MetricsRegistry()) {
        self.clock = clock
        sharedBytes = metrics.counter(
            "chronik_segment_read_shared_check_bytes_total",
            "Bytes sent from segments that another read had checked seconds before."
        )
    }

    /// A read has failed, so the page cache may hold bytes that differ from those that were checked.
    func forgetAll() { state.withLock { ($0.newer, $0.older) = ([:], [:]) } }

    fileprivate func run(of file: FileVersion, at position: Int) -> Run? {
        let (key, now) = (Key(file: file, position: position), clock.monotonic)
        return state.withLock { state in
            state.age(at: now)
            return state.newer[key] ?? state.older[key]
        }
    }

    fileprivate func add(_ run: Run, of file: FileVersion) {
        let now = clock.monotonic
        state.withLock { state in
            state.age(at: now)
            state.newer[Key(file: file, position: run.bytes.lowerBound)] = run
        }
    }
}

/// One read's use of the ``CheckedRanges``: it finds the runs of earlier reads, and adds its own.
struct SharedChecks {
    private let ranges: CheckedRanges
    private let file: FileVersion
    /// The page cache had all bytes of the read below this position when the read began.
    private let cachedEnd: Int
    private var open: CheckedRanges.Run?

    /// `file` is the version from before the read's first byte, so that a later write voids its runs.
    init(_ ranges: CheckedRanges, of file: FileVersion, cachedEnd: Int) {
        self.ranges = ranges
        self.file = file
        self.cachedEnd = cachedEnd
    }

    func run(at position: Int) -> CheckedRanges.Run? {
        guard open == nil, position < cachedEnd, let run = ranges.run(of: file, at: position) else {
            return nil
        }
        return run.bytes.upperBound <= cachedEnd ? run : nil
    }

    /// Adds a batch that has passed its checks.
    mutating func add(_ batch: RecordBatch, at position: Int) {
        if batch.isGap || open?.bytes.upperBound != position { finish() }
        guard !batch.isGap else { return }
        let end = position + batch.bytes.count
        open = CheckedRanges.Run(
            bytes: (open?.bytes.lowerBound ?? position)..<end,
            offsets: (open?.offsets.lowerBound ?? batch.baseOffset)..<batch.nextOffset,
            thinnedTailBytes: batch.thinnedBytes
        )
        if position / CheckedRanges.runBytes < end / CheckedRanges.runBytes { finish() }
    }

    mutating func finish() {
        if let run = open.take() { ranges.add(run, of: file) }
    }
}
