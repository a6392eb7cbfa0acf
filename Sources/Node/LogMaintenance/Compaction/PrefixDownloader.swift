import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Downloads the records of one loop's compacted replicas that are only in the bucket, so that they
/// can clean.
///
/// Replicas take turns, one ``PrefixDownload`` at a time. It runs beside the cleaner, which a slow
/// store must not delay.
final class PrefixDownloader: @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.
    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let storage: NodeObjectStorage
    private let metrics: CleanerMetrics
    private let logger: Logger
    private let limiter: LogLimiter
    private var queue = PartitionQueue()
    private var isRunning = false

    /// `nil` on a node without an object store.
    init?(of shard: isolated PartitionShard, in maintenance: MaintenanceEnvironment) {
        guard let storage = maintenance.objectStorage else { return nil }
        self.shard = shard
        self.storage = storage
        loop = shard.loop
        metrics = maintenance.cleanerMetrics
        logger = shard.localNode.log
        limiter = LogLimiter(every: .seconds(60), clock: loop.clock)
    }

    func enqueue(_ partitions: [Partition], for cleaner: LogCleaner) {
        loop.preconditionInEventLoop()
        for partition in partitions where partition.log.needsPrefix { queue.append(partition) }
        guard !isRunning, !queue.isEmpty else { return }
        isRunning = true
        Task.immediate(executorPreference: loop) { [self] in
            while let partition = queue.popFirst() {
                guard partition.log.needsPrefix, let host = cleaner.host(for: partition) else {
                    continue
                }
                if await download(partition, host) { queue.append(partition) }
            }
            isRunning = false
        }
    }

    /// After a failure the cleaner's next check queues the partition again.
    private func download(_ partition: Partition, _ host: some CleaningHost) async -> Bool {
        do {
            try await PrefixDownload(partition.log, host: host).run { extent in
                let batches = try await storage.bucket.reader.batches(
                    ofWhole: [extent],
                    checkedOn: storage.uploadWorker
                )
                metrics.downloadedBytes.increment(by: extent.byteCount)
                return batches[0]
            }
            return true
        } catch is CleaningInterrupted, is SegmentRewrite.Cancelled {
            return false
        } catch {
            guard !partition.isRemoved else { return false }
            metrics.failures.increment()
            await report(error, of: partition)
            // Removes what the download had written.
            await host.flush()
            return false
        }
    }

    private func report(_ error: any Error, of partition: Partition) async {
        if let error = error as? ObjectStoreError {
            _ = await shard?.remoteReads.cannotRead(partition, error)
            return
        }
        limiter.limited { suppressed in
            logger.error(
                "a compacted partition could not be downloaded; the next check tries again",
                [
                    "partition": "\(partition.id)", "error": "\(error)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
    }
}

extension PartitionLog {
    /// During a restore a gap stands for the extents that are yet to be committed.
    fileprivate var needsPrefix: Bool {
        lacksPrefix && staysWhole && sections.restoreEpoch != CheckpointSections.restoreInProgress
    }
}
