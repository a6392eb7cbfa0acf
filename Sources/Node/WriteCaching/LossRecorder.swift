import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Makes a leader that may lack cached records record the loss, and skip their offsets, before it
/// serves.
///
/// Consumers may have read and committed those offsets. If new records got them, a group would
/// silently skip the new records. Each step is a Raft entry, so a later leader continues where this
/// one stops.
final class LossRecorder: LeadershipGate {
    private let logger: Logger
    private let clock: ClusterClock

    init(in localNode: LocalNode) {
        logger = localNode.log
        clock = localNode.clusterClock
    }

    func defersServing(_ partition: Partition, in term: Term, on loop: EventLoop) -> Bool {
        let (section, end) = (partition.log.writeCaching, partition.log.logEndOffset)
        guard section.suspectsLoss || section.loss?.offsets.contains(end) == true else {
            return false
        }
        Task(executorPreference: loop) { await self.run(partition, in: term, on: loop) }
        return true
    }

    private func run(_ partition: Partition, in term: Term, on loop: EventLoop) async {
        while partition.isElected(in: term) {
            let replica = partition.replica
            var isDone = false
            do {
                _ = try await replica.applied { () throws(RaftError) in
                    guard partition.isElected(in: term) else { throw .stopped }
                    let entry = nextEntry(of: partition, in: term)
                    isDone = entry == nil
                    return try entry.map { entry throws(RaftError) in try replica.propose(entry) }
                }
            } catch {
                await loop.sleep(for: .milliseconds(100))
            }
            guard isDone, partition.isElected(in: term) else { continue }
            report(partition)
            return partition.serve(in: term)
        }
    }

    private func nextEntry(of partition: Partition, in term: Term) -> RaftPayload? {
        let (section, end) = (partition.log.writeCaching, partition.log.logEndOffset)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cacheLossUnreported { return nil }
        #endif
        if section.suspectsLoss {
            CoverageMark.cacheLoss.hit(partition.groupID, UInt64(end.rawValue))
            let loss = CachedWriteLoss(
                time: max(0, clock.now),
                offsets: end..<end + CachedPartition.maxOffsets
            )
            return RaftPayload(CachingCommand.recordLoss(loss).entry)
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cachedOffsetsReused { return nil }
        #endif
        guard let skipped = section.loss?.offsets, skipped.contains(end) else { return nil }
        let gap = RecordBatch.gap(
            end..<skipped.upperBound,
            leaderEpoch: LeaderEpoch(term)
        )
        return RaftPayload(gap.bytes)
    }

    private func report(_ partition: Partition) {
        guard let skipped = partition.log.writeCaching.loss?.offsets else { return }
        logger.error(
            "a partition with write.caching may have lost its last records, because most of its"
                + " replicas had not synced them; it skips their offsets",
            [
                "partition": "\(partition.id)", "from": "\(skipped.lowerBound)",
                "next": "\(skipped.upperBound)",
            ]
        )
    }
}
