import Platform
import Synchronization

/// The state that a node's logs share for writing and freeing segments; used from any thread.
package final class SegmentDisk: Sendable {
    /// Below this much free space there are no spares, files are freed at once, and each write
    /// checks the free space.
    static let ampleBytes = 1 << 30

    package let spareBudget: SpareBudget
    let settings: SegmentWriteSettings
    let clock: any Clock
    let reclaimer: FileReclaimer
    let reusedFiles: Counter
    private let bufferedWrites: Counter
    private let chooser: Mutex<WriteModeChooser>

    /// Files are freed on `worker`.
    package init(
        _ settings: SegmentWriteSettings,
        clock: any Clock,
        worker: Worker,
        metrics: MetricsRegistry = MetricsRegistry()
    ) {
        self.settings = settings
        self.clock = clock
        spareBudget = SpareBudget(settings, clock: clock)
        reclaimer = FileReclaimer(worker: worker, stepBytes: settings.stepBytes)
        chooser = Mutex(WriteModeChooser(trialWrites: settings.trialWrites))
        reusedFiles = metrics.counter(
            "chronik_segment_files_reused_total",
            "Segments that were begun in the file of one that retention had dropped."
        )
        bufferedWrites = metrics.counter(
            "chronik_direct_writes_buffered_total",
            "Direct writes that went through the page cache."
        )
    }

    var buffersAppends: Bool { (settings.mode ?? chooser.withLock { $0.appendMode }) == .buffered }

    /// False if the operator has chosen a mode that bypasses the page cache.
    var mayKeepInPageCache: Bool { settings.mode ?? .buffered == .buffered }

    func reusesFile(ofBytes count: Int) -> Bool {
        if let mode = settings.mode { return mode == .reuse }
        return count >= settings.stepBytes && chooser.withLock { $0.reusesFiles }
    }

    /// Counts a direct write that has just been synced.
    func count(_ mode: SegmentWriteMode) {
        switch mode {
        case .unbuffered: CoverageMark.writtenUnbuffered.hit()
        case .reuse: CoverageMark.writtenOverOldBytes.hit()
        case .buffered:
            CoverageMark.writtenBuffered.hit()
            bufferedWrites.increment()
        }
    }

    /// Adds the time of such a write to the comparison of the modes.
    func measure(_ mode: SegmentWriteMode, bytes: Int, since start: MonotonicTime) {
        let nanoseconds = clock.monotonic - start
        chooser.withLock { $0.record(mode, bytes: bytes, nanoseconds: nanoseconds) }
    }
}
