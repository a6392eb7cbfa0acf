import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// Erases purged records from the files of one replica whose partition is not deleted.
///
/// Its steps run in order, may be repeated, and leave ``awaited`` set where one cannot finish:
///
/// 1. ``dropSegments(on:)``: the deletion is applied, the Raft log has nothing from before it, and
///    whole segments are gone.
/// 2. ``trimFirstSegment(on:)``: the segment that holds the new start is rewritten.
/// 3. ``removeFiles(on:)``: no spare, old tail or replaced file is left.
final class ReplicaEraser: @unchecked Sendable {
    // Unchecked: only its steps change it, and they are isolated to the partition's shard.
    private(set) weak var partition: Partition?
    private(set) var awaited: String?
    private let isPurged: @Sendable (_ act: Int64) -> Bool
    /// `nil` unless a purged act has ended tiering.
    private let tieringEnd: PurgedTieringEnd?
    /// The end of the purged records, and an entry by which the replica has deleted them.
    private(set) var deletion: (end: Offset, index: LogIndex)?
    /// The segment that begins below that end, and was found to have no record there.
    private var checkedPath: String?
    private var hasFinished = false

    init(
        _ partition: Partition,
        isPurged: @escaping @Sendable (Int64) -> Bool,
        tieringEnd: PurgedTieringEnd?
    ) {
        self.partition = partition
        self.isPurged = isPurged
        self.tieringEnd = tieringEnd
    }

    /// False again if a snapshot, a repair or a download has brought another first segment.
    var isErased: Bool {
        guard hasFinished, let log = partition?.log, let deletion, obstacle(in: log) == nil else {
            return false
        }
        return firstSegment(of: log, below: deletion.end).map { $0.files.logPath == checkedPath }
            ?? true
    }

    /// Why the log does not start after the purged records; `nil` if it does.
    private func obstacle(in log: PartitionLog) -> String? {
        log.hidden.entries.contains { isPurged($0.act) }
            ? "has not deleted the records yet" : tieringEnd?.obstacle(in: log)
    }

    private func firstSegment(of log: PartitionLog, below end: Offset) -> Segment? {
        log.segments.first.flatMap { $0.baseOffset < end ? $0 : nil }
    }

    private func wait(for reason: String) {
        awaited = "\(partition.map { "\($0.id)" } ?? "a partition") \(reason)"
    }

    func dropSegments(on shard: isolated PartitionShard) async {
        (awaited, hasFinished) = (nil, false)
        guard let partition, !partition.hasFailed else { return wait(for: "is offline") }
        let log = partition.log
        if deletion == nil || obstacle(in: log) != nil {
            guard let index = try? await partition.replica.readIndex() else {
                return wait(for: "has no leader, or this replica lags")
            }
            if let obstacle = obstacle(in: log) { return wait(for: obstacle) }
            // The start also covers what was deleted without an act.
            let end = max(log.hidden.deletedBefore, log.logStartOffset)
            deletion = (end, max(index, LogIndex(log.appliedRaftIndex)))
        }
        guard let deletion, deletion.end > .zero else { return }
        // Entries that stayed in the Raft log could be written into the WAL's next file.
        partition.releaseWanted(by: partition.replica)
        await shard.flusher.flushAndWait(partition)
        if log.applyRetention(now: shard.localNode.clusterClock.now, expires: false) {
            await shard.flusher.flushAndWait(partition)
        }
        guard partition.replica.storage.firstIndex > deletion.index,
            log.segments.first?.nextOffset ?? .max > deletion.end
        else { return wait(for: "is being flushed") }
    }

    func trimFirstSegment(on shard: isolated PartitionShard) async {
        guard awaited == nil, let partition, let end = deletion?.end,
            let segment = firstSegment(of: partition.log, below: end),
            segment.files.logPath != checkedPath
        else { return }
        let log = partition.log
        // Later deletions are final too, and one may have passed a batch that cannot be split.
        let start = max(end, log.hidden.deletedBefore, log.logStartOffset)
        guard start < segment.nextOffset else { return wait(for: "is being flushed") }
        guard log.damage(of: segment).isEmpty else { return wait(for: "awaits a repair") }
        do {
            let check = SegmentTrim(segment, before: start, epochs: log.epochs)
            guard try await shard.step(.repair, { (try check.isNeeded(), 0) }) else {
                checkedPath = segment.files.logPath
                return
            }
            try await rewrite(segment, of: partition, from: start, on: shard)
        } catch let damage as SegmentDamage {
            partition.report(damage)
            wait(for: "awaits a repair")
        } catch is InvalidBatch {
            wait(
                for: "starts inside a batch that cannot be decoded; delete and purge the rest of"
                    + " the batch with offset \(start)"
            )
        } catch {
            wait(for: "cannot rewrite its first segment: \(error)")
        }
    }

    private func rewrite(
        _ segment: Segment,
        of partition: Partition,
        from start: Offset,
        on shard: isolated PartitionShard
    ) async throws {
        let (log, directory) = (partition.log, segment.files.directory)
        // The rewrite must leave space for producers.
        let needed =
            log.estimatedBytes(from: start) - log.estimatedBytes(from: segment.nextOffset)
            + shard.dataDisk.wal.fileBytes
        let free = try await shard.step(.repair) {
            (try directory.files.availableBytes(directory.path), 0)
        }
        guard free >= needed else {
            return wait(for: "needs \(needed) bytes of free space to rewrite its first segment")
        }
        // Another worker may have replaced the segment meanwhile.
        guard log.segments.first?.files === segment.files,
            let rewrite = log.beginRewrite(of: start..<start + 1)
        else { return wait(for: "is being flushed or compacted") }
        let trim = SegmentTrim(rewrite.sources[0], before: start, epochs: rewrite.epochs)
        do {
            while try await !shard.step(.cleaning, { try trim.step(into: rewrite) }) {}
        } catch {
            log.cancelRewrite(rewrite)
            shard.requestFlush(partition)
            throw error
        }
        if log.finishRewrite(rewrite) { checkedPath = log.segments.first?.files.logPath }
        // Frees the old file before the next partition writes its new one.
        await shard.flusher.flushAndWait(partition)
    }

    func removeFiles(on shard: isolated PartitionShard) async {
        guard awaited == nil, let partition, let end = deletion?.end else { return }
        let (log, writer) = (partition.log, shard.dataDisk.segmentWriter)
        guard end > .zero else {
            hasFinished = true
            return
        }
        if log.hasRetiredSegments { await shard.flusher.flushAndWait(partition) }
        // Begun and queued in one step, so that no later flush gets ahead of them.
        for job in log.releaseSpares(all: true) + [log.beginTrim()].compactMap({ $0 }) {
            writer.execute(job)
        }
        await writer.run {}
        if log.hasSpares {
            // A write was under way, so the old tail is left to the next flush.
            log.requireCheckpoint()
            await shard.flusher.flushAndWait(partition)
        }
        guard !log.hasSpares else { return wait(for: "is being flushed") }
        let files = StrayFiles(shard.dataDisk)
        let (directory, checked) = (files.path(of: partition.directory), checkedPath)
        let found = await shard.dataDisk.coldReader.run {
            Result { try files.syncedRecordFiles(in: directory, below: end) }
        }
        switch found.map({ $0.first { $0 != checked } }) {
        case .success(nil): hasFinished = true
        case .success(let path?):
            wait(for: "still has \(path), which a snapshot for another node may be using")
        case .failure(let error): wait(for: "cannot be checked: \(error)")
        }
    }
}
