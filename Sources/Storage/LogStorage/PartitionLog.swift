import Bytes
import KafkaProtocol
import Platform

/// The committed records of a partition: the newest in memory, the rest in segments.
///
/// Confined to its event loop. Only committed batches are appended, so nothing that is read is ever
/// truncated. Flushes take them to segments later, in large writes; until then the write-ahead log
/// has them too, or references to where a ``DirectWrite`` has put them (``WrittenAhead``).
package final class PartitionLog: @unchecked Sendable {
    // Unchecked: a worker opens it and hands it to its partition, which checks the loop.
    package var configuration: LogConfiguration
    package var remoteStore: (any RemoteStoreStatus)?
    /// Called whenever an offset that a fetch reports may change; it must not look at the log.
    package var onChange: (() -> Void)?
    /// The first offset that is stored; clients see ``visibleStartOffset``.
    package private(set) var logStartOffset: Offset { didSet { onChange?() } }
    /// The offset after the last committed record: the high watermark.
    package private(set) var logEndOffset: Offset { didSet { onChange?() } }
    package private(set) var epochs: LeaderEpochs
    package var producers = ProducerTable()
    package var features: FeatureSections
    package private(set) var remote: RemoteLog
    /// Objects that the bucket may have lost; local retention spares their records.
    package var lostObjects: Set<ObjectName> = []
    /// The last applied Raft entry, and its term.
    package private(set) var appliedRaftIndex: UInt64
    package private(set) var appliedTerm: LeaderEpoch
    /// The last Raft entry that the segments and the checkpoint cover.
    package private(set) var flushedRaftIndex: UInt64
    /// Bytes of batches that went into segments since the log was opened.
    package private(set) var flushedBytes = 0

    /// The offset after the last batch in segments.
    package private(set) var flushedOffset: Offset
    /// The checkpoint's sections; the next flush saves any change.
    package var sections: CheckpointSections {
        didSet {
            pruneAborted()
            guard sections != oldValue else { return }
            needsCheckpoint = true
            onChange?()
        }
    }

    private enum Lifecycle {
        case open
        /// A snapshot is about to replace the whole log.
        case replacing
        /// The log is deleted; any further write would recreate its directory, so none is made.
        case discarded
    }

    let directory: ClaimedDirectory
    private let cache: TailCache
    private(set) var manifest: SegmentManifest
    private var lifecycle = Lifecycle.open
    private(set) var writers = LogWriters()
    private(set) var writtenAhead = WrittenAhead()
    private var rewrite: SegmentRewrite?
    private var lastGeneration: UInt32
    var retention = LogRetention()
    var backlogReaders = BacklogReaders()
    private var needsCheckpoint = false
    /// The last Raft entry whose reference in the write-ahead log may name a retired file.
    private var abandonedThrough: UInt64 = 0
    /// The leftovers found at opening, which must be cleared before anything is written.
    package private(set) var leftovers: Leftovers
    /// Whether, at opening, the newest segment's file was longer than its batches.
    package let hadTrailingBytes: Bool
    private(set) var tail = BatchWindow()
    /// The last checkpoint that was written.
    private(set) var checkpoint: Checkpoint

    // MARK: Opening

    /// Opens the log as its checkpoint describes it; blocks, and looks at no data.
    ///
    /// Its directory is made when something is flushed or a snapshot arrives. Segments that are
    /// missing or short are in ``damage``. A directory on the volume `synced` needs no sync of its own.
    ///
    /// - Throws: `FileError`, ``ForeignDirectory``, or ``LogDamage`` when the checkpoint is damaged.
    package static func open(
        directory: ClaimedDirectory,
        configuration: LogConfiguration,
        cache: TailCache,
        synced: (any Volume)? = nil
    ) throws -> PartitionLog {
        PartitionLog(
            try LogRecovery(directory, synced: synced),
            directory: directory,
            configuration: configuration,
            cache: cache
        )
    }

    private init(
        _ found: LogRecovery,
        directory: ClaimedDirectory,
        configuration: LogConfiguration,
        cache: TailCache
    ) {
        let checkpoint = found.checkpoint ?? Checkpoint()
        self.configuration = configuration
        self.directory = directory
        self.cache = cache
        self.checkpoint = checkpoint
        leftovers = found.leftovers
        hadTrailingBytes = found.hasTrailingBytes
        logStartOffset = checkpoint.logStartOffset
        logEndOffset = checkpoint.logEndOffset
        flushedOffset = checkpoint.logEndOffset
        epochs = checkpoint.epochs
        appliedRaftIndex = checkpoint.raftIndex
        appliedTerm = checkpoint.raftTerm
        flushedRaftIndex = checkpoint.raftIndex
        sections = checkpoint.sections
        remote = checkpoint.remote
        features = checkpoint.features
        manifest = SegmentManifest(checkpoint.segments)
        lastGeneration = checkpoint.segments.map(\.generation).max() ?? 0
        for damage in found.damage { _ = manifest.record(damage) }
        producers.restore(from: checkpoint)
        pruneAborted()
    }

    // MARK: Committed batches

    /// Appends the next committed batch, and advances the log end.
    ///
    /// `now` is evaluated only for a producer's batch that this node
    /// did not stage as leader.
    package func append(
        batch: RecordBatch,
        raftIndex: UInt64,
        term: LeaderEpoch,
        now: @autoclosure () -> ClusterTime = .min
    ) {
        precondition(batch.baseOffset == logEndOffset, "\(batch.baseOffset) after \(logEndOffset)")
        if term > epochs.latest { epochs.append(term, startingAt: batch.baseOffset) }
        cache.added(tail.append(batch))
        logEndOffset = batch.nextOffset
        producers.commit(batch, now: now())
        advance(raftIndex: raftIndex, term: term)
    }

    /// Starts a new group's log after an initial Raft entry that was never written.
    package func begin(raftIndex: UInt64, term: LeaderEpoch) {
        precondition(appliedRaftIndex == 0, "a log at entry \(appliedRaftIndex) begins again")
        appliedRaftIndex = raftIndex
        appliedTerm = term
        flushedRaftIndex = raftIndex
        checkpoint.raftIndex = raftIndex
        checkpoint.raftTerm = term
    }

    /// Records that an entry without records was applied.
    package func advance(raftIndex: UInt64, term: LeaderEpoch) {
        precondition(raftIndex > appliedRaftIndex, "entry \(raftIndex) after \(appliedRaftIndex)")
        appliedRaftIndex = raftIndex
        appliedTerm = term
    }

    /// Moves the log start; the next retention check drops whole segments below it.
    package func deleteRecords(before offset: Offset) {
        guard offset > logStartOffset, offset <= logEndOffset else { return }
        logStartOffset = offset
        epochs.truncate(before: offset)
        pruneAborted()
        needsCheckpoint = true
    }

    /// Applies a committed command that moves the start, in the bucket too.
    package func deleteRecords(before offset: Offset, raftIndex: UInt64) {
        guard offset <= logEndOffset else { return }
        deleteRecords(before: offset)
        guard remote.isTiered else { return }
        remote.deleteRecords(before: offset, raftIndex: raftIndex)
        remoteChanged()
    }

    /// Applies a committed report of an upload.
    package func apply(_ upload: UploadCommand, raftIndex: UInt64, term: LeaderEpoch) {
        remote.apply(upload, raftIndex: raftIndex, term: term, logEnd: logEndOffset)
        remoteChanged()
    }

    /// Applies a committed command that ends tiering; records that this replica lacks from
    /// `logStart` on stay ``MissingRecords``.
    package func endTiering(logStart: Offset, raftIndex: UInt64) {
        remote.endTiering(raftIndex: raftIndex)
        deleteRecords(before: logStart)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tieredReplicaEmptied, !remote.isTiered {
            deleteRecords(before: localStartOffset)
        }
        #endif
        needsCheckpoint = true
    }

    /// Applies a committed command that restores an empty log from a recovery point.
    package func restore(_ saved: PartitionManifest, raftIndex: UInt64) {
        guard logEndOffset == .zero else { return }
        (logStartOffset, logEndOffset) = (saved.offsets.lowerBound, saved.offsets.upperBound)
        (flushedOffset, epochs) = (logEndOffset, saved.state.epochs)
        producers.restore(from: saved.state)
        features = saved.state.features
        // The checkpoint may have the remote log and the sections as of a later entry.
        if raftIndex > remote.raftIndex {
            remote.restore(saved.extents, raftIndex: raftIndex)
            sections = saved.state.sections
        }
        pruneAborted()
        needsCheckpoint = true
    }

    /// Adopts another replica's committed remote log, if it is as of a later entry.
    package func adopt(_ other: RemoteLog) {
        guard lifecycle == .open, let start = other.start, other.raftIndex > remote.raftIndex else {
            return
        }
        remote = other
        deleteRecords(before: min(start, logEndOffset))
        remoteChanged()
    }

    private func remoteChanged() {
        deleteRecords(before: remote.start ?? .zero)
        needsCheckpoint = true
        deferLocalRetention()
    }

    private func pruneAborted() {
        guard producers.transactions.isUsed else { return }
        producers.transactions.aborted.remove(before: logStartOffset)
        let compacted = CompactionState(sections).tombstonesDroppedBefore
        producers.transactions.aborted.removeCompacted(before: compacted)
    }

    /// Whether the last checkpoint keeps many forgotten producers in memory, which a flush would free.
    package var retainsForgottenProducers: Bool {
        checkpoint.producers.count > 2 * producers.producers.count + 16
    }

    package var unflushedBytes: Int { tail.unflushedBytes }

    /// The memory that the unflushed batches are charged in the ``TailCache``.
    package var unflushedMemory: Int { tail.unflushedMemory }

    /// Frees the memory of a deleted log, which is never flushed again.
    package func discard() {
        lifecycle = .discarded
        abandonRewrite()
        forget()
    }

    private func forget() {
        cache.removed(
            ObjectIdentifier(self),
            bytes: tail.memory,
            unflushed: tail.unflushedMemory
        )
        tail = BatchWindow()
        retention.unflushedSince = nil
        manifest = SegmentManifest()
        writtenAhead = WrittenAhead()
        checkpoint.segments = []
    }

    // MARK: Damage

    /// The known damage by offset, until its segment is replaced or dropped.
    package var damage: [SegmentDamage] { manifest.damage }

    /// The segment that has the damage; `nil` if it was dropped or replaced since it was read.
    package func segment(of damage: SegmentDamage) -> Segment? { manifest.segment(of: damage) }

    /// Records damage, and returns whether it is new and in a current segment.
    @discardableResult
    package func recordDamage(_ damage: SegmentDamage) -> Bool { manifest.record(damage) }

    /// Replaces a segment's known damage with the result of a complete check.
    package func setDamage(_ damage: [SegmentDamage], of segment: Segment) {
        manifest.setDamage(damage, of: segment)
    }

    // MARK: Flushing

    var mayFlush: Bool { !isFlushing && lifecycle == .open }

    /// Whether files wait for a checkpoint before they can be removed.
    package var hasRetiredSegments: Bool { !manifest.retired.isEmpty }

    /// Makes the next flush write a checkpoint, even if nothing has changed.
    package func requireCheckpoint() { needsCheckpoint = true }

    /// Begins a flush; `nil` if there is nothing to write, or a write is in progress.
    ///
    /// `membership` is the group's as of ``appliedRaftIndex``. With `besideWrites`, a flush that
    /// only adopts may overlap with direct writes.
    package func beginFlush(
        now: ClusterTime,
        membership: @autoclosure () -> ByteSlice,
        format: LogFormat = .level2,
        besideWrites: Bool = false,
        servesConsumers: Bool = false
    ) -> FlushWork? {
        let onlyAdopts = besideWrites && lifecycle == .open && canFlushBesideWrites
        guard mayFlush || onlyAdopts, appliedRaftIndex > flushedRaftIndex || needsCheckpoint else {
            return nil
        }
        writers.begin(onlyAdopts ? .adopting : .exclusive)
        needsCheckpoint = false
        var checkpoint = Checkpoint(of: self)
        checkpoint.membership = membership()
        retention.segmentGrowth.observe(logEndOffset, at: now)
        var work = begin(checkpoint, format, now: now)
        work.batches = tail.takeUnflushed()
        // Batches that were deleted before their flush are not written, if that leaves no gap.
        if segments.isEmpty, !hasWrittenAhead {
            work.batches.removeFirst(work.batches.firstPosition { $0.nextOffset > logStartOffset })
        }
        work.places = writtenAhead.planFlush(of: work.batches, checkpoint)
        work.remains = writtenAhead.remains(newest: segments.last)
        work.sealsNewest = manifest.isNewestSealed
        work.cache = keepsInPageCache(servesConsumers: servesConsumers, now: now) ? .keep : .bypass
        return work
    }

    /// Whether the retired files may go only after a whole flush, and not by
    /// ``beginRemoval(now:format:)``.
    package var isRetiredReferenced: Bool { flushedRaftIndex < abandonedThrough }

    /// Begins a flush that only removes dropped or rewritten segments from the checkpoint; `nil`
    /// during another flush.
    ///
    /// It needs almost no disk space. Unflushed batches stay due.
    package func beginRemoval(now: ClusterTime, format: LogFormat = .level2) -> FlushWork? {
        guard mayFlush, !isRetiredReferenced else { return nil }
        writers.begin(.exclusive)
        return begin(Checkpoint(afterRemovalsOf: self), format, now: now)
    }

    private func begin(_ checkpoint: Checkpoint, _ format: LogFormat, now: ClusterTime) -> FlushWork
    {
        defer { manifest.retired = [] }
        return FlushWork(
            directory: directory,
            checkpoint: checkpoint,
            stored: self.checkpoint,
            hasWrittenAhead: hasWrittenAhead,
            onlyAdopts: isAdopting,
            end: writers.end,
            retired: manifest.retired,
            configuration: configuration,
            format: format,
            syncsAlone: writers.hasFailed,
            now: now
        )
    }

    /// Applies the result of a flush; its batches stay in memory if they are `wanted` there.
    ///
    /// - Throws: The flush's error; ``flushedRaftIndex`` is unchanged, and another flush may begin.
    package func finishFlush(_ result: FlushResult, wanted: Bool = true) throws(FileError) {
        writers.finish(result)
        if lifecycle != .discarded {
            manifest.retired += result.retired
            if result.hasRemovedRemains { writtenAhead.remainsRemoved() }
            writtenAhead.lose(result.lost)
            if let written = result.written { take(written, wanted: wanted) }
        }
        if let error = result.error {
            needsCheckpoint = true
            throw error
        }
        flushedRaftIndex = checkpoint.raftIndex
    }

    /// Records the batches that are in segments, even if the checkpoint is not durable.
    private func take(_ written: FlushWork.Staged, wanted: Bool) {
        let segmentsEnd = written.appended.last?.nextOffset ?? logEndOffset
        precondition(
            segmentsEnd <= logEndOffset,
            "a checkpoint names batches up to \(segmentsEnd), committed up to \(logEndOffset)"
        )
        checkpoint = written.checkpoint
        manifest.apply(.append(written.appended))
        writtenAhead.adopted(before: checkpoint.logEndOffset)
        // A restore may have moved the offset while a flush of the empty log was in progress.
        flushedOffset = max(flushedOffset, checkpoint.logEndOffset)
        let memory = tail.unflushedMemory
        let count = tail.markFlushed(through: flushedOffset)
        guard count > 0 else { return }
        retention.unflushedSince = nil
        deferLocalRetention()
        flushedBytes += count
        let (end, id) = (flushedOffset, ObjectIdentifier(self))
        cache.flushed(memory - tail.unflushedMemory, of: id, wanted: wanted) { [unowned self] in
            tail.evict(through: end)
        }
    }

    /// Returns work that truncates the newest segment's padding, so that Kafka's tools can read it.
    ///
    /// The work must be given to the flush worker before another flush begins. It is `nil` during a
    /// flush or while batches are written ahead, since it would truncate them.
    package func beginTrim() -> (@Sendable () -> Void)? {
        guard mayFlush, !hasWrittenAhead, let newest = segments.last else { return nil }
        return { SegmentWriter.trim(newest) }
    }

    // MARK: Direct writes

    func requireTrim() { writtenAhead.requireTrim() }

    /// Begins a write of all batches that the segments lack; `nil` if the entries must go through
    /// the write-ahead log.
    ///
    /// It overwrites batches that are no longer in the Raft log, so their replacements must be
    /// durable. The given batches start at the Raft log's last, and may end early at an unloaded
    /// entry.
    package func beginDirectWrite(
        unappliedNewestFirst: some Sequence<RecordBatch>,
        reserveBytes: Int,
        servesConsumers: Bool = false,
        now: ClusterTime
    ) -> DirectWrite? {
        let newest = segments.last
        // A new file would take the name of an empty segment, which the checkpoint may still have.
        guard writers.admitsDirectWrite, lifecycle == .open, newest?.size != 0,
            !hasRetiredNameAhead,
            let batches = writtenAhead.planWrite(
                unapplied: unappliedNewestFirst,
                unflushed: tail.unflushedNewestFirst,
                flushedOffset: flushedOffset,
                newest: newest
            )
        else { return nil }
        writers.beginDirectWrite()
        let keeps = keepsInPageCache(servesConsumers: servesConsumers, now: now)
        return DirectWrite(batches, to: self, reserveBytes: reserveBytes, keeps: keeps, now: now)
    }

    /// Applies the result of a direct write; after an error none of its batches is in place.
    package func finishDirectWrite(_ result: DirectWriteResult) throws(DirectWriteError) {
        writers.finish(result)
        precondition(
            result.error == nil || result.written.isEmpty,
            "\(result.written.count) batches of a failed write would get references"
        )
        if case .file = result.error { needsCheckpoint = true }
        if lifecycle != .discarded, result.homePath == home.path {
            if result.hasRemovedRemains { writtenAhead.remainsRemoved() }
            writtenAhead.append(result.written)
        }
        if let error = result.error { throw error }
    }

    /// Adds the intact batches of a scan, and removes their files from the ``leftovers``.
    package func finishScan(_ found: RecoveredWrittenAhead) {
        precondition(!hasWrittenAhead, "a second scan of \(directory.path)")
        writtenAhead.append(found.batches)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .startDeletesReferenced { return }
        #endif
        for batch in found.batches where batch.baseOffset == batch.segment.baseOffset {
            leftovers.keep(batch.segment.files)
        }
    }

    // MARK: Rewriting

    /// Makes later writes begin a new segment; returns false while the newest may still grow.
    @discardableResult
    package func sealNewestSegment() -> Bool {
        defer { manifest.sealNewest() }
        return !isNewestHeld
    }

    /// Begins to replace the segments that overlap a range; only from feature level 2 on.
    ///
    /// `nil` if there are none, and while another rewrite, a snapshot or a write into one of them
    /// is under way. ``finishRewrite(_:)`` or ``cancelRewrite(_:)`` must follow.
    package func beginRewrite(of offsets: Range<Offset>) -> SegmentRewrite? {
        let sources = segments.filter { $0.offsets.overlaps(offsets) }
        guard lifecycle == .open, rewrite == nil, let last = sources.last,
            last.files !== segments.last?.files || sealNewestSegment()
        else { return nil }
        lastGeneration += 1
        rewrite = SegmentRewrite(
            sources,
            in: directory.place,
            epochs: epochs,
            generation: lastGeneration,
            configuration: configuration
        )
        return rewrite
    }

    /// Begins segments that go before the first, like ``beginRewrite(of:)``.
    func beginPrepending(_ offsets: Range<Offset>, created: ClusterTime) -> SegmentRewrite? {
        guard lifecycle == .open, rewrite == nil else { return nil }
        lastGeneration += 1
        rewrite = SegmentRewrite(
            of: offsets,
            in: self,
            generation: lastGeneration,
            created: created
        )
        return rewrite
    }

    /// Installs a finished rewrite's segments; the next flush makes that durable.
    ///
    /// - Returns: False if its sources are gone; the rewrite is then cancelled.
    package func finishRewrite(_ finished: SegmentRewrite) -> Bool {
        precondition(finished.isFinished, "a rewrite that is not synced")
        guard rewrite === finished,
            manifest.apply(.replace(old: finished.sources, new: finished.replacements))
        else {
            cancelRewrite(finished)
            return false
        }
        rewrite = nil
        needsCheckpoint = true
        cache.evicted(tail.evict(through: finished.offsets.upperBound))
        return true
    }

    /// Cancels a rewrite between two of its calls; the next flush removes its files.
    package func cancelRewrite(_ cancelled: SegmentRewrite) {
        guard rewrite === cancelled else { return }
        abandonRewrite()
        manifest.retired += cancelled.begunFiles
        if hasRetiredSegments { needsCheckpoint = true }
    }

    /// Cancels the rewrite, whose files are removed or replaced with the whole directory.
    private func abandonRewrite() {
        rewrite?.cancel()
        rewrite = nil
    }

    /// Updates the entry counts of a sealed segment whose indexes were rebuilt.
    package func replaceIndexes(of segment: Segment) {
        if manifest.apply(.reindex(segment)) { needsCheckpoint = true }
    }

    // MARK: Snapshots

    /// From now on nothing is flushed, until ``finishReplacing(with:)``.
    package func beginReplacing() {
        if lifecycle == .open { lifecycle = .replacing }
        abandonRewrite()
    }

    /// Replaces the log's state with a snapshot's; with `nil` the log continues unchanged.
    package func finishReplacing(with replacement: LogReplacement?) {
        if lifecycle == .replacing { lifecycle = .open }
        guard let checkpoint = replacement?.checkpoint else { return }
        forget()
        self.checkpoint = checkpoint
        // Each replica applies its own retention, so records deleted here do not come back.
        logStartOffset = min(
            max(logStartOffset, checkpoint.logStartOffset),
            checkpoint.logEndOffset
        )
        logEndOffset = checkpoint.logEndOffset
        flushedOffset = checkpoint.logEndOffset
        epochs = checkpoint.epochs
        epochs.truncate(before: logStartOffset)
        producers.restore(from: checkpoint)
        features = checkpoint.features
        appliedRaftIndex = checkpoint.raftIndex
        appliedTerm = checkpoint.raftTerm
        flushedRaftIndex = checkpoint.raftIndex
        let trimmed = logStartOffset > checkpoint.logStartOffset ? sections[.trimmed] : nil
        sections = checkpoint.sections
        if let trimmed { sections[.trimmed] = trimmed }
        remote = checkpoint.remote
        manifest = SegmentManifest(checkpoint.segments)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .logStartGoesBack {
            logStartOffset = checkpoint.logStartOffset
        }
        #endif
        needsCheckpoint = logStartOffset > checkpoint.logStartOffset
        if needsCheckpoint { CoverageMark.snapshotBehindLogStart.hit() }
    }

    // MARK: Retention

    /// Drops records that are expired, in excess, or below the log start (``LogRetention``).
    ///
    /// - Parameters:
    ///   - now: The time that ages are measured at.
    ///   - expires: Whether records may expire by age; false while the clock may be wrong.
    /// - Returns: Whether a flush is due, which also removes the files.
    package func applyRetention(now: ClusterTime, expires: Bool = true) -> Bool {
        guard lifecycle == .open else { return false }
        let decision = retention.decide(for: self, now: now, expires ? .all : .withoutExpiry)
        if expires { producers.expire(before: now - configuration.producerMilliseconds) }
        // Otherwise direct writes could hold the segment that is due for deletion until it is full.
        if retention.deferred != nil, isWritingDirectly || hasWrittenAhead { manifest.sealNewest() }
        if decision.sealsNewest { manifest.sealNewest() }
        manifest.apply(.dropPrefix(count: decision.drop))
        let hasDropped = decision.drop > 0 || decision.logStart > logStartOffset
        deleteRecords(before: decision.logStart)
        guard hasDropped || decision.flushes else { return false }
        if hasDropped { CoverageMark.retentionDropped.hit() }
        if hasDropped, localStartOffset > logStartOffset { CoverageMark.localSegmentDropped.hit() }
        needsCheckpoint = true
        return true
    }

    /// Deletes all records if retention keeps none, and then gives up the batches written ahead.
    ///
    /// They hold their segment until a flush adopts them, which must also write all later batches.
    /// A full disk has no space for that.
    package func abandonWrittenAhead(now: ClusterTime, expires: Bool) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .newestSegmentHeld { return }
        #endif
        guard mayFlush, !remote.isTiered, let last = writtenAhead.lastSegment(or: nil),
            last.nextOffset <= logEndOffset,
            retention.removesAll(of: self, now: now, expires ? .all : .withoutExpiry)
        else { return }
        CoverageMark.writtenAheadAbandoned.hit()
        deleteRecords(before: logEndOffset)
        manifest.retired += writtenAhead.abandon(after: segments.last)
        manifest.apply(.dropPrefix(count: segments.count))
        (abandonedThrough, needsCheckpoint) = (appliedRaftIndex, true)
    }

    /// Whether ``applyDeferredRetention(now:)`` has something to check.
    package var isRetentionDue: Bool { retention.deferred != nil && !isNewestHeld }

    /// Runs the retention check that a flush had limited, or that an upload or a flush of a tiered
    /// log requires; returns whether another flush is due.
    package func applyDeferredRetention(now: ClusterTime) -> Bool {
        retention.deferred.take().map { applyRetention(now: now, expires: $0 == .all) } ?? false
    }

    private func deferLocalRetention() {
        if remote.isTiered, retention.deferred == nil { retention.deferred = .withoutExpiry }
    }
}
