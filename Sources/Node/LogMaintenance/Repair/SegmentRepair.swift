import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// Rewrites one damaged segment from its own intact batches and those that the bucket or other
/// replicas have.
///
/// Only the damaged ranges cross the network. Offsets below the log's start need no copy and become
/// a gap. Nothing is replaced unless every other offset is accounted for.
actor SegmentRepair: LoopActor {
    enum Outcome: Equatable {
        case repaired
        /// No replica could send this offset.
        case noGoodCopy(Offset)
        /// The log changed or is busy.
        case interrupted
        case failed(String)
    }

    private enum Stop: Error {
        case noGoodCopy(Offset)
        case interrupted
        case cleanedDifferently(CleaningMarks)
    }

    /// Free space that a repair leaves to flushes.
    private static let reserveBytes = 2 << 20

    nonisolated let loop: EventLoop

    private let shard: PartitionShard
    private let partition: Partition
    private let maintenance: MaintenanceEnvironment
    private let segment: Segment
    /// Where the last attempt found no copy.
    private let blockedAt: Offset?

    init(
        _ segment: Segment,
        of partition: Partition,
        on shard: PartitionShard,
        in maintenance: MaintenanceEnvironment,
        blockedAt: Offset?
    ) {
        loop = shard.loop
        self.shard = shard
        self.partition = partition
        self.maintenance = maintenance
        self.segment = segment
        self.blockedAt = blockedAt
    }

    private var log: PartitionLog { partition.log }

    func run() async -> Outcome {
        do {
            do {
                try await repair(takingOver: nil)
            } catch Stop.cleanedDifferently(let marks) {
                // That peer still has aborted records which this log no longer lists as such.
                guard marks.cleanedThrough >= log.producers.transactions.aborted.compactedBefore
                else {
                    return .noGoodCopy(
                        log.damage(of: segment).first?.offsets.lowerBound ?? segment.baseOffset
                    )
                }
                try await repair(takingOver: marks)
                CoverageMark.repairWidened.hit()
            }
            return .repaired
        } catch Stop.noGoodCopy(let offset) {
            return .noGoodCopy(offset)
        } catch is Stop, is SegmentRewrite.Cancelled {
            return .interrupted
        } catch {
            return .failed("\(error)")
        }
    }

    /// With a peer's marks, everything that either side has cleaned comes from that peer.
    private func repair(takingOver peerMarks: CleaningMarks?) async throws {
        let ownMarks = log.cleaningMarks
        var download = makeDownload()
        var ranges = log.damage(of: segment).map(\.offsets)
        var extent = segment.offsets
        var replaced: Range<Offset>?
        if let peerMarks, let first = log.segments.first {
            let end = max(ownMarks.cleanedThrough, peerMarks.cleanedThrough, first.baseOffset)
            guard end <= log.flushedOffset else {
                await shard.requestFlush(partition)
                throw Stop.interrupted
            }
            download.replaceEverything(below: end, takingOver: peerMarks)
            replaced = first.baseOffset..<end
            ranges.append(first.baseOffset..<end)
            extent = first.baseOffset..<max(end, segment.nextOffset)
        }
        try await probe(ranges, download)
        try await checkFreeSpace(toRewrite: extent)
        guard !partition.isRemoved, log.cleaningMarks == ownMarks,
            let rewrite = log.beginRewrite(of: extent)
        else { throw Stop.interrupted }
        do {
            try await fill(rewrite, replacing: replaced, &download)
            try await shard.step(.repair) { (try rewrite.finish(), 0) }
        } catch {
            log.cancelRewrite(rewrite)
            // The next flush removes its files.
            await shard.requestFlush(partition)
            throw error
        }
        guard log.finishRewrite(rewrite) else { throw Stop.interrupted }
        log.cleaningMarks = download.marks
        await shard.requestFlush(partition)
    }

    private func makeDownload() -> RangeDownload {
        let others = partition.replica.info.membership.members.map(\.node)
        return RangeDownload(
            PartitionReference(partition.id, groupID: partition.groupID),
            epochs: log.epochs,
            marks: log.cleaningMarks,
            from: others.filter { $0 != shard.nodeID }.sorted(),
            shard.localNode.repairPeers
        )
    }

    /// Fails before a whole segment is copied in vain, as it would be at every retry.
    private func probe(_ ranges: [Range<Offset>], _ download: RangeDownload) async throws {
        var download = download
        var offsets = ranges.map { $0.clamped(to: log.logStartOffset..<Offset.max) }
        if let blockedAt, let range = offsets.first(where: { $0.contains(blockedAt) }) {
            offsets.insert(blockedAt..<range.upperBound, at: 0)
        }
        for range in offsets where !range.isEmpty {
            _ = try await piece(
                of: range.lowerBound..<range.lowerBound + 1,
                in: range,
                within: Offset.zero..<Offset.max,
                &download
            )
        }
    }

    /// A rewrite that fills the disk would stop the produces of the whole node, at every retry.
    private func checkFreeSpace(toRewrite offsets: Range<Offset>) async throws {
        let sources = log.segments.filter { $0.offsets.overlaps(offsets) }
        let needed = sources.reduce(Self.reserveBytes) { $0 + $1.size }
        let directory = segment.files.directory
        let available = try await shard.step(.repair) {
            (try directory.files.availableBytes(directory.path), 0)
        }
        guard available >= needed else {
            throw FileError(.noSpace, operation: "rewrite a segment in", path: directory.path)
        }
    }

    private func fill(
        _ rewrite: SegmentRewrite,
        replacing replaced: Range<Offset>?,
        _ download: inout RangeDownload
    ) async throws {
        guard var next = rewrite.sources.first?.baseOffset,
            let end = rewrite.sources.last?.nextOffset
        else { throw Stop.interrupted }
        if let replaced, next < replaced.upperBound {
            next = try await fetch(
                next..<replaced.upperBound,
                before: end,
                into: rewrite,
                &download
            )
        }
        for source in rewrite.sources where source.nextOffset > next {
            let survey = SegmentSurvey(source, epochs: rewrite.epochs)
            while !survey.isDone {
                let damaged = try await shard.step(.repair) { [next] in
                    try Self.copyIntactBatches(from: survey, startingAt: next, into: rewrite)
                }
                guard let damaged, !damaged.isEmpty, damaged.upperBound > next else { continue }
                let offsets = max(next, damaged.lowerBound)..<damaged.upperBound
                next = try await fetch(offsets, before: end, into: rewrite, &download)
            }
        }
    }

    /// One step, which ends early at damage and returns its offsets; blocks.
    private static func copyIntactBatches(
        from survey: SegmentSurvey,
        startingAt start: Offset,
        into rewrite: SegmentRewrite
    ) throws -> (result: Range<Offset>?, bytes: Int) {
        let before = survey.bytesRead
        var damaged: Range<Offset>?
        while damaged == nil,
            let finding = try survey.next(readingUpTo: before + SegmentSurvey.stepBytes)
        {
            switch finding {
            case .batch(let batch):
                if !batch.isGap, batch.baseOffset >= start { try rewrite.append(batch) }
            case .damaged(let range): damaged = range.offsets
            }
        }
        // Read once and written once.
        return (damaged, 2 * (survey.bytesRead - before))
    }

    /// Appends the peers' batches of `offsets`; returns the offset after them.
    private func fetch(
        _ offsets: Range<Offset>,
        before end: Offset,
        into rewrite: SegmentRewrite,
        _ download: inout RangeDownload
    ) async throws -> Offset {
        var next = offsets.lowerBound
        while next < offsets.upperBound {
            let rest = next..<offsets.upperBound
            let piece = try await self.piece(of: rest, in: rest, within: next..<end, &download)
            #if CHRONIK_PLANT
            let batches = piece.batches.dropFirst(
                PlantedMistake.inForce == .repairLosesRecords ? 1 : 0
            )
            #else
            let batches = piece.batches
            #endif
            let bytes = batches.reduce(0) { $0 + $1.bytes.count }
            try await shard.step(.repair) {
                for batch in batches { try rewrite.append(batch) }
                return ((), bytes)
            }
            maintenance.repairMetrics.repairedBytes.increment(by: bytes)
            next = piece.nextOffset
        }
        return next
    }

    /// Fetches the first piece of `offsets`, which begin the damaged `range`.
    ///
    /// If a peer's retention has passed these offsets and no replica has them, this log's start
    /// advances too, as it does with a snapshot, but no further than the damage. Internal topics
    /// instead wait for their command to delete records, which follows the records that replace
    /// them.
    private func piece(
        of offsets: Range<Offset>,
        in range: Range<Offset>,
        within bounds: Range<Offset>,
        _ download: inout RangeDownload
    ) async throws(Stop) -> RangeDownload.Piece {
        while log.logStartOffset < offsets.upperBound {
            let start = max(offsets.lowerBound, log.logStartOffset)
            let fromBucket = await pieceFromBucket(of: start..<offsets.upperBound, within: bounds)
            if case .success(let piece) = fromBucket { return piece }
            do {
                return try await download.piece(of: start..<offsets.upperBound, within: bounds)
            } catch {
                switch error {
                case .cleanedDifferently(let marks): throw .cleanedDifferently(marks)
                case .noGoodCopy: throw .noGoodCopy(start)
                case .deleted(let logStart):
                    guard !partition.isInternal, fromBucket == nil else { throw .noGoodCopy(start) }
                    try await deleteRecords(before: min(logStart, range.upperBound))
                }
            }
        }
        return RangeDownload.Piece(nextOffset: offsets.upperBound)
    }

    /// `nil` unless the bucket has the first of `offsets`; the peers may have dropped it then.
    private func pieceFromBucket(
        of offsets: Range<Offset>,
        within bounds: Range<Offset>
    ) async -> Result<RangeDownload.Piece, Stop>? {
        let first = offsets.lowerBound
        guard log.remote.hasOriginals(of: first..<first + 1, log.compactionState),
            let extent = log.remote.extents(from: first).first, extent.offsets.contains(first)
        else { return nil }
        let reader = maintenance.objectStorage?.reader
        let block = try? await reader?.batches(of: extent, from: first, epochs: log.epochs)
        let batches = (block ?? []).prefix { $0.baseOffset < offsets.upperBound }
        let records = batches.filter { !$0.isGap }
        guard let last = batches.last,
            records.allSatisfy({
                $0.baseOffset >= bounds.lowerBound && $0.nextOffset <= bounds.upperBound
            })
        else { return .failure(.noGoodCopy(first)) }
        CoverageMark.damageLeftToBucket.hit()
        let next = last.isGap ? min(last.nextOffset, offsets.upperBound) : last.nextOffset
        return .success(RangeDownload.Piece(batches: records, nextOffset: next))
    }

    private func deleteRecords(before offset: Offset) async throws(Stop) {
        guard !partition.isRemoved, offset <= log.logEndOffset else { throw .interrupted }
        CoverageMark.damageExpired.hit()
        log.deleteRecords(before: offset)
        shard.localNode.log.warning(
            "damaged records have expired on the other replicas; the log's start moves past them",
            ["partition": "\(partition.id)", "log-start": "\(offset)"]
        )
        await shard.requestFlush(partition)
    }
}
