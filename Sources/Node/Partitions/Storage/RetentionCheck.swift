import ClusterMetadata
import LogStorage
import NodeCore
import Platform

/// The periodic check that drops deleted, excess or expired records from one loop's partitions.
struct RetentionCheck {
    let localNode: LocalNode

    private var clock: ClusterClock { localNode.clusterClock }

    func run(
        on partitions: [Partition],
        observers: [any PartitionObserver],
        flusher: SegmentFlusher,
        isDiskFull: Bool
    ) {
        for partition in partitions {
            let limits = partition.log.configuration
            let expires = clock.mayExpire(
                after: limits.retentionMilliseconds < 0
                    ? limits.producerMilliseconds : limits.retentionMilliseconds
            )
            let now = clock.now
            for observer in observers {
                observer.retentionDue(for: partition, now: now, expires: expires)
            }
            // A full disk may be unable to commit a command until retention has freed space.
            if isDiskFull, case let log = partition.log, log.remote.isTiered {
                log.deleteRecords(before: log.tieredStart(now: now, expires: expires))
            }
            apply(to: partition, now: now, expires: expires, flusher)
            guard partition.applyOwnRetention(in: localNode) else { continue }
            apply(to: partition, now: now, expires: expires, flusher)
            flusher.requestFlush(partition)
        }
    }

    /// Applies only the local retention of tiered logs, which is due more often.
    func runLocal(on partitions: [Partition], flusher: SegmentFlusher) {
        let now = clock.now
        for partition in partitions { apply(to: partition, now: now, expires: false, flusher) }
    }

    private func apply(
        to partition: Partition,
        now: ClusterTime,
        expires: Bool,
        _ flusher: SegmentFlusher
    ) {
        if flusher.isDiskFull { partition.log.abandonWrittenAhead(now: now, expires: expires) }
        let isDue = partition.log.applyRetention(now: now, expires: expires)
        partition.chargeMemory()
        if isDue || flusher.isDiskFull && partition.log.hasRetiredSegments {
            flusher.requestFlush(partition)
        }
    }
}

extension EffectiveTopicConfiguration {
    /// False for a topic whose deletion is undone, so that its owner can still raise its limits.
    func retainsLess(than old: Self) -> Bool {
        !old.undo.isKept
            && zip(retentionLimits, old.retentionLimits).contains { new, old in
                new >= 0 && (old < 0 || new < old)
            }
    }

    /// A negative value means no limit.
    private var retentionLimits: [Int64] {
        let (time, bytes) = (retentionMilliseconds, retentionBytes)
        let times: [Milliseconds] = [
            time, tiering.localMilliseconds, undo.retention?.milliseconds ?? time,
            ownRetention?.milliseconds ?? time,
        ]
        let sizes: [Int64] = [
            bytes, tiering.localBytes, undo.retention?.bytes ?? bytes, ownRetention?.bytes ?? bytes,
        ]
        return times.map(\.rawValue) + sizes
    }
}
