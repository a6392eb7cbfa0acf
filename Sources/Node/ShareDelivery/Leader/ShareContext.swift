import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// The node's resources that the share partitions of one event loop use.
final class ShareContext: Sendable {
    let loop: EventLoop
    let localNode: LocalNode
    let dataDisk: DataDisk
    let codecWorker: CodecWorker
    let memory: MemoryShare
    let waitingRecords: Int
    let configurations: ShareConfigurations
    let archiveHold: ArchiveHold
    weak let shard: PartitionShard?
    weak let deadLetters: DeadLetterSink?

    init(
        shard: PartitionShard,
        configurations: ShareConfigurations,
        deadLetters: DeadLetterSink,
        archiveHold: ArchiveHold
    ) {
        self.shard = shard
        self.configurations = configurations
        self.deadLetters = deadLetters
        self.archiveHold = archiveHold
        loop = shard.loop
        localNode = shard.localNode
        dataDisk = shard.dataDisk
        codecWorker = shard.codecWorker
        memory = shard.memory.stateMemory.shareDelivery
        waitingRecords = shard.memory.shareWaitingRecords
    }

    var now: ClockReading {
        ClockReading(clusterTime: localNode.clusterClock.present, monotonic: loop.clock.uptime)
    }

    func partition(ofGroup groupID: UInt64) -> Partition? {
        shard?.assumeIsolated { $0.partition(ofGroup: groupID) }
    }

    /// Reads at least one batch from `offset` on, from memory, a segment or the bucket.
    ///
    /// - Returns: `nil` if there is nothing now: the offset is outside the log, or its download has
    ///   only just ended, or goes on because `awaitsDownload` is false.
    func read(
        _ partition: Partition,
        from offset: Offset,
        maxBytes: Int,
        committed: Bool,
        awaitsDownload: Bool = true
    ) async throws(ShareError) -> LogExcerpt? {
        guard let shard else { throw ShareError(.notLeaderOrFollower) }
        var item = ReadItem(
            groupID: partition.groupID,
            offset: offset,
            maxBytes: maxBytes,
            mode: .inOrder(ResponseSpace(bytes: maxBytes)),
            isReadCommitted: committed,
            waits: awaitsDownload
        )
        item.copies = true
        var outcomes: [ReadOutcome] = []
        await shard.read([item], into: &outcomes)
        if let download = outcomes[0].download, awaitsDownload {
            let signal = Signal()
            _ = download.notify { signal.fire() }
            await signal.wait()
            await shard.read([item], into: &outcomes)
        }
        let outcome = outcomes[0]
        guard outcome.error == .none || outcome.error == .offsetOutOfRange else {
            throw ShareError(outcome.error)
        }
        guard let count = outcome.source?.offsets, count > 0, let bytes = outcome.records.joined()
        else { return nil }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .abortedRecordsDelivered {
            return LogExcerpt(bytes, offsets: offset..<offset + count, aborted: [])
        }
        #endif
        return LogExcerpt(bytes, offsets: offset..<offset + count, aborted: outcome.aborted)
    }
}
