import LogStorage
import Platform

/// The periodic check that drops what is deleted, too much or too old from one loop's partitions.
struct RetentionCheck {
    private let clock: any Clock
    private let logger: Logger
    private var expiry = ExpiryClock()

    init(clock: any Clock, logger: Logger) {
        self.clock = clock
        self.logger = logger
    }

    mutating func run(on partitions: [Partition], flusher: SegmentFlusher, isDiskFull: Bool) {
        let expires = expiry.mayExpire(by: clock, newest: Self.newest(in: partitions)) { [logger] in
            logger.warning(
                "the system clock jumped; time-based retention is paused for an hour. Check the clock"
            )
        }
        let now = clock.wallMilliseconds
        for partition in partitions {
            partition.proposeRetention(now: now, expires: expires)
            // A full disk may commit no command until retention has freed space.
            if isDiskFull, case let log = partition.log, log.remote.isTiered {
                log.deleteRecords(before: log.tieredStart(now: now, expires: expires))
            }
            apply(to: partition, now: now, expires: expires, flusher)
        }
    }

    /// The time of the newest local record, or of the newest upload if that is earlier: a tiered log
    /// may have no local record that shows a wrong clock.
    private static func newest(in partitions: [Partition]) -> Int64? {
        let local = partitions.lazy.compactMap { $0.log.maxTimestamp?.timestamp }.max()
        let uploaded = partitions.lazy.compactMap { $0.log.remote.extents.last?.uploaded }.max()
        return [local, uploaded].compactMap { $0 }.min()
    }

    /// Only what concerns the local copies of tiered logs, which is due more often.
    func runLocal(on partitions: [Partition], flusher: SegmentFlusher) {
        let now = clock.wallMilliseconds
        for partition in partitions { apply(to: partition, now: now, expires: false, flusher) }
    }

    private func apply(
        to partition: Partition,
        now: Int64,
        expires: Bool,
        _ flusher: SegmentFlusher
    ) {
        let isDue = partition.log.applyRetention(now: now, expires: expires)
        if isDue || flusher.isDiskFull && partition.log.hasRetiredSegments {
            flusher.requestFlush(partition)
        }
    }
}
